package partlog

import (
	"context"
	"fmt"
)

type durableWaiter struct {
	end  int64
	done chan error
}

// DurableEndOffset is the end (exclusive) of the records that meet the topic's flush policy: synced to
// disk if flush.messages is 1, otherwise written. Only truncation lowers it.
func (l *Log) DurableEndOffset() int64 { l.awaitLoaded(); return l.durable.Load() }

// SetDurableListener sets the listener that is notified when the durable end offset advances or the
// log fails. Durable is called on any goroutine, also an event loop's, after a round, and on the appender's
// goroutine for relaxed logs. Calls for one log may overlap and may arrive after a truncation. Failed
// is called at most once per listener, even if the failure happened before the listener was set.
// Neither may block or append to the log.
func (l *Log) SetDurableListener(d DurableListener) {
	l.viewMu.Lock()
	l.listener = d
	failure := l.failure
	l.viewMu.Unlock()
	if failure != nil && d != nil {
		d.Failed(failure)
	}
}

func (l *Log) currentListener() DurableListener {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.listener
}

// WaitDurable blocks until everything below end is durable. Errors: ErrStorage, ErrLogClosed, or the
// context's error.
func (l *Log) WaitDurable(ctx context.Context, end int64) error {
	if err := l.Load(); err != nil {
		return err
	}
	l.viewMu.Lock()
	if l.durable.Load() >= end {
		l.viewMu.Unlock()
		return nil
	}
	if l.failure != nil {
		l.viewMu.Unlock()
		return l.failure
	}
	done := make(chan error, 1)
	l.waiters = append(l.waiters, durableWaiter{end, done})
	l.viewMu.Unlock()
	l.dir().Committer.Drive()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err() // the next commit round removes the waiter from the list
	}
}

// advanceDurable raises the durable end offset to end, or further to what is committed, and notifies the waiters and the
// listener. No lock is held.
func (l *Log) advanceDurable(end int64) {
	l.viewMu.Lock()
	end = max(end, l.commits.End()) // read under viewMu, because a truncation lowers it
	if end <= l.durable.Load() {
		l.viewMu.Unlock()
		return
	}
	if leo := l.logEnd.Load(); end > leo {
		panic(fmt.Sprintf("engine: %s: durable end offset %d is past the log end offset %d", l.tp, end, leo))
	}
	l.durable.Store(end)
	kept := l.waiters[:0]
	for _, w := range l.waiters {
		if w.end <= end {
			w.done <- nil
		} else {
			kept = append(kept, w)
		}
	}
	clear(l.waiters[len(kept):])
	l.waiters = kept
	listener := l.listener
	l.viewMu.Unlock()
	if listener != nil {
		listener.Durable()
	}
}

// fail marks the log as failed and passes err to the waiters and the listener. Only the first call has
// an effect. No lock is held.
func (l *Log) fail(err error) {
	l.viewMu.Lock()
	if l.failure != nil {
		l.viewMu.Unlock()
		return
	}
	l.failure = err
	for _, w := range l.waiters {
		w.done <- err
	}
	l.waiters = nil
	listener := l.listener
	l.viewMu.Unlock()
	if listener != nil {
		listener.Failed(err)
	}
}

// Err returns why the log cannot be used any more: its directory is offline (ErrStorage), it is damaged
// (ErrCorrupt), or it was deleted or closed (ErrLogClosed). It returns nil for a healthy log.
func (l *Log) Err() error {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.failure
}
