package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kserver/schema/catalog"
)

const (
	// readTimeout limits a read of the log, beyond the time that it may wait for records.
	readTimeout = 10 * time.Second
	watchWait   = 5 * time.Second
	// retryBackoff is the pause after the log has failed.
	retryBackoff = 100 * time.Millisecond
	// maxAbsence is how long a store may be cut off before it loads the log again, because compaction may have
	// removed tombstones that it has not read. It is far below the default of delete.retention.ms.
	maxAbsence = time.Hour
	// minMaxBytes is the least MaxBytes that limits a load. One change may exceed a smaller one by far.
	minMaxBytes = 4 << 20
)

var errSlow = fmt.Errorf("the log of schemas was not read in time: %w", context.DeadlineExceeded)

// round is one attempt to read up to the high watermark.
type round struct {
	done chan struct{}
	err  error // set before done is closed
}

// request returns a round that begins after the call.
func (s *Store) request() *round {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.started && s.ctx.Err() == nil {
		s.started = true
		s.running.Go(s.follow)
		s.running.Go(s.watch)
	}
	if s.next == nil {
		s.next = &round{done: make(chan struct{})}
		s.wake <- struct{}{}
	}
	return s.next
}

// await waits for one round.
func (s *Store) await(ctx context.Context, limit time.Duration) error {
	r, timer := s.request(), time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-r.done:
		return r.err
	case <-timer.C:
		return errSlow
	case <-ctx.Done():
		return ctx.Err()
	case <-s.ctx.Done():
		return ErrClosed
	}
}

// catchUp returns a snapshot with all records that were committed before the call. It waits for a leader.
func (s *Store) catchUp(ctx context.Context, limit time.Duration) (*snapshot, error) {
	deadline := time.Now().Add(limit)
	var noLeader error
	for {
		err := s.await(ctx, time.Until(deadline))
		if errors.Is(err, ErrNoLeader) {
			noLeader = err
			err = s.sleep(ctx, retryBackoff)
			if err == nil && time.Now().Before(deadline) {
				continue
			}
		} else if err == nil {
			return s.current.Load(), nil
		}
		if noLeader != nil && (err == nil || errors.Is(err, context.DeadlineExceeded)) {
			return nil, noLeader
		}
		return nil, err
	}
}

// follower is the state of the goroutine that reads the log.
type follower struct {
	*Store
	catalog  *catalog.Catalog // not yet published
	at       Position
	lastRead time.Time
	// reloaded is set from restart until the next publish.
	reloaded bool
	// expected holds the ids that were known before the round's first read, so the log has lost those that it lacks.
	// checked is its value at the last publish.
	expected, checked *usedIDs
	// unsupported is the catalog's UnsupportedCount at the last publish.
	unsupported int
}

func (s *Store) follow() {
	f := follower{Store: s, catalog: catalog.New(s.config.Parser), lastRead: time.Now()}
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-s.wake:
		}
		s.mu.Lock()
		r := s.next
		s.next = nil
		s.mu.Unlock()
		r.err = f.readToEnd()
		s.unreachable.Store(r.err != nil)
		if s.ctx.Err() != nil {
			r.err = ErrClosed
		} else if r.err != nil {
			s.warn("cannot read the log of schemas", "err", r.err)
		}
		close(r.done)
	}
}

// readToEnd reads up to the high watermark of its first read, and publishes the state.
func (f *follower) readToEnd() error {
	f.expected = f.used.Load()
	for target := int64(-1); f.at.Offset < target || target < 0; {
		records, next, end, err := f.read(f.ctx, f.at, 0)
		missedTombstones := err == nil && next.Offset > f.at.Offset && time.Since(f.lastRead) > maxAbsence
		switch {
		case f.at != Position{} && (errors.Is(err, ErrDiverged) || missedTombstones):
			f.restart()
			target = -1
			continue
		case err != nil:
			return err
		case next.Offset == f.at.Offset && next.Offset < max(target, end):
			return fmt.Errorf("%w: no records at offset %d, below the high watermark", ErrNoLeader, next.Offset)
		case target < 0:
			target = end
		}
		if err := f.apply(records); err != nil {
			return err
		}
		f.at, f.lastRead = next, time.Now()
	}
	f.publish()
	return nil
}

// apply may fail halfway. Each later round then fails too, so that state is never published.
func (f *follower) apply(records Records) error {
	for r, err := range records {
		switch limit := max(f.config.MaxBytes, f.config.LoadBytes, minMaxBytes); {
		case f.ctx.Err() != nil:
			return ErrClosed
		case f.catalog.Bytes()/2 > limit:
			return fmt.Errorf("the schemas in the log take more than twice schema.registry.max.bytes (%d): raise it", limit)
		case err == nil:
			before := f.catalog.Bytes()
			err = f.catalog.Apply(r)
			f.freed.Add(max(0, before-f.catalog.Bytes()))
		case !errors.Is(err, ErrSkipped):
			return err
		}
		if err != nil {
			f.foreign.Add(1)
			f.warn("skipping a record in the log of schemas", "key", string(r.Key[:min(len(r.Key), 200)]), "err", err)
		}
	}
	return nil
}

func (s *Store) read(ctx context.Context, from Position, wait time.Duration) (Records, Position, int64, error) {
	ctx, cancel := context.WithTimeout(ctx, wait+readTimeout)
	defer cancel()
	records, next, end, err := s.config.Log.Read(ctx, from, wait)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%w: it does not answer", ErrNoLeader)
	}
	return records, next, end, err
}

// restart begins to load the log again. The old snapshot is served until that is done.
func (f *follower) restart() {
	f.config.Logger.Warn("loading the log of schemas again: it may have lost records that were read", "offset", f.at.Offset)
	f.reloads.Add(1)
	f.freed.Add(f.catalog.Bytes())
	f.noteIDs(f.catalog.MaxIDs())
	f.catalog, f.at, f.reloaded, f.expected = catalog.New(f.config.Parser), Position{}, true, f.used.Load()
}

func (f *follower) publish() {
	var lost map[string]int32
	if f.expected != f.checked {
		lost, f.checked = f.catalog.RaiseIDs(f.expected.max), f.expected
	}
	old := f.current.Load()
	if old != nil && old.at == f.at && !f.reloaded && len(lost) == 0 {
		return
	}
	conflicts := f.catalog.IDConflicts()
	if len(conflicts) > 0 && (old == nil || len(conflicts) > old.idConflicts) {
		f.config.Logger.Error("the log of schemas gives one id to several schemas: records with these ids may be decoded wrongly",
			"count", len(conflicts), "ids", conflicts[:min(len(conflicts), 20)])
	}
	f.warnOfUnsupported()
	f.current.Store(&snapshot{catalog: f.catalog, at: f.at, idConflicts: len(conflicts)})
	f.catalog, f.reloaded = f.catalog.Clone(), false
	if len(lost) == 0 {
		return
	}
	f.config.Logger.Error("the log of schemas has lost schemas: their ids stay reserved, and can be imported again", "maxIDs", lost)
	// Other nodes may not have seen the ids. An empty log is left alone: a write would create a topic that was deleted.
	if f.at.Offset > 0 && !f.config.Constraints().Mirrored {
		f.running.Go(f.repair)
	}
}

// warnOfUnsupported names what an adoption could not carry over: after the load, and whenever there is more of it.
func (f *follower) warnOfUnsupported() {
	before := f.unsupported
	if f.unsupported = f.catalog.UnsupportedCount(); f.unsupported <= before {
		return
	}
	for consequence, places := range f.catalog.Unsupported() {
		f.config.Logger.Warn("the log of schemas uses a feature that this registry lacks",
			"consequence", consequence, "count", len(places), "where", places[:min(len(places), 20)])
	}
}

// watch asks for a round whenever the log has more records, or has failed.
func (s *Store) watch() {
	for s.ctx.Err() == nil {
		if now := s.current.Load(); now != nil && !s.unreachable.Load() {
			s.awaitRecords(s.ctx, now.at, watchWait)
		}
		if s.await(s.ctx, watchWait) != nil {
			_ = s.sleep(s.ctx, 5*retryBackoff) // the loop ends if the store is closed
		}
	}
}

// awaitRecords returns when the log has records at a position or has lost it, or else after about the wait, and never
// at once. The next round reads the records, or meets the error.
func (s *Store) awaitRecords(ctx context.Context, at Position, wait time.Duration) {
	began := time.Now()
	if _, next, _, err := s.read(ctx, at, wait); (err != nil || next.Offset == at.Offset) && !errors.Is(err, ErrDiverged) {
		_ = s.sleep(ctx, retryBackoff-time.Since(began)) // the caller's next step fails in the same way
	}
}
