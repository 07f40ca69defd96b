package partlog

import (
	"cmp"
	"fmt"
	"slices"

	"kserver/internal/planted"
)

// SetLogStartOffset raises the log start offset (DeleteRecords) and returns once it is durable.
// Earlier records become unreadable, and the next retention check deletes their segments. A smaller
// offset is ignored.
//
// Errors: ErrOffsetOutOfRange (offset above the high watermark), ErrStorage, ErrLogClosed.
func (l *Log) SetLogStartOffset(offset int64) error {
	return l.env.SetLogStartOffsets([]LogStart{{l, offset}})[0]
}

// LogStart holds the receiver and the argument of Log.SetLogStartOffset.
type LogStart struct {
	Log    *Log
	Offset int64
}

// SetLogStartOffsets is like Log.SetLogStartOffset for many logs, with one checkpoint write per directory. It
// returns the result of each.
func (e *Env) SetLogStartOffsets(starts []LogStart) []error {
	errs := make([]error, len(starts))
	raised := make(map[*Dir][]*Log)
	for i, s := range starts {
		defer s.Log.stay()()
		errs[i] = s.Log.deleteBelow(s.Offset)
		if errs[i] == nil && !planted.Is(planted.StartNotDurable) {
			raised[s.Log.dir()] = append(raised[s.Log.dir()], s.Log)
		}
	}
	written := make(map[*Dir]error)
	for _, d := range e.Dirs {
		written[d] = d.writeLogStarts(raised[d]...)
	}
	for i, s := range starts {
		errs[i] = cmp.Or(errs[i], written[s.Log.dir()])
	}
	return errs
}

// deleteBelow raises the log start offset in memory.
func (l *Log) deleteBelow(offset int64) error {
	if err := l.Load(); err != nil {
		return err
	}
	l.announceDeletion(offset)
	l.appendMu.Lock()
	err := l.usableLocked()
	if err == nil {
		err = l.raiseStart(offset)
	}
	l.appendMu.Unlock()
	if err == nil {
		l.logStartMoved(offset)
	}
	return err
}

func (l *Log) raiseStart(offset int64) error {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	if hw := l.highWatermark.Load(); offset > hw || offset < 0 {
		return fmt.Errorf("%w: %s: new log start offset %d is above the high watermark %d", ErrOffsetOutOfRange, l.tp, offset, hw)
	}
	if offset >= l.logStart.Load() {
		l.tier.forgetMissing()
	}
	if offset > l.logStart.Load() {
		l.publishOffsets(offset, l.highWatermark.Load(), l.logEnd.Load())
		l.epochs.truncateFromStart(offset)
	}
	return nil
}

// FollowLogStart raises a follower's log start offset to the leader's, capped at the high watermark.
// It stores the offset in the background, because the leader or a mirror's source may not return after a crash.
// It does nothing if the log is not loaded.
//
// Errors: ErrFencedEpoch, ErrStorage, ErrLogClosed.
func (w Writer) FollowLogStart(offset int64) error {
	l := w.log
	if !l.isLoaded() || offset <= l.logStart.Load() {
		return nil
	}
	l.announceDeletion(offset)
	err := w.locked(func() error {
		offset = min(offset, l.highWatermark.Load())
		return l.raiseStart(offset)
	})
	if err != nil {
		return err
	}
	l.logStartMoved(offset)
	l.dir().queueLogStarts()
	return nil
}

// writeRaisedStarts makes the log start offsets durable that are ahead of the checkpoint.
func (d *Dir) writeRaisedStarts() error {
	return d.writeLogStarts(slices.DeleteFunc(d.Owner.Logs(), func(l *Log) bool {
		return !l.isLoaded() || l.orderedStart() <= d.Checkpoints.Get(l.tp).LogStart
	})...)
}
