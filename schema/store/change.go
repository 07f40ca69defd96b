package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"kserver/schema/catalog"
)

const (
	// maxWaitingBytes limits the records of the changes that are queued on a node. A change counts as at least
	// minChangeBytes, and as at most half of the limit, so that the largest can be made beside others.
	maxWaitingBytes = 64 << 20
	minChangeBytes  = maxWaitingBytes / 1024
	// maxBatchBytes limits a batch of several records.
	maxBatchBytes = 1 << 20
)

var errMirrored = &catalog.Error{Code: catalog.NotPermitted, Message: "The registry is read-only, because a cluster link copies " +
	"its schemas. Make the change at the link's source, or first run kserver link promote or failover with --topics _schemas."}

// writer lets one change of this node write at a time, in the order of arrival.
type writer struct {
	waiting atomic.Int64  // bytes
	writing chan struct{} // has a value while a change writes; that change owns pace
	pace    pace
}

type planner = func(*catalog.Catalog) ([]catalog.Record, error)

// Change calls plan with the current catalog, and returns when the records that it returns are committed. If another
// change comes first, it calls plan again: the last call counts. While the leader is unreachable, a plan without
// records succeeds on what is known here, so that clients that register their schema at every start continue.
//
// Errors: those of plan and of View, ErrBusy, ErrTooLarge, a *catalog.Error if the catalog is full. After a timeout
// the change may still be committed.
func (s *Store) Change(ctx context.Context, plan func(*catalog.Catalog) ([]catalog.Record, error)) error {
	ctx, cancel := context.WithTimeout(ctx, s.config.Timeout)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()

	// The first plan is made outside the queue: most find their schema registered, and the others parse it here.
	var (
		planned *catalog.Catalog
		records []catalog.Record
	)
	planOnce := func(c *catalog.Catalog) (_ []catalog.Record, err error) {
		if c != planned {
			planned = nil
			demands := s.config.Constraints()
			if records, err = plan(c.Above(demands.ReservedID).Linked(demands.LinkGap)); len(records) > 0 && demands.Mirrored {
				return nil, errMirrored
			}
			if err == nil {
				planned = c
			}
		}
		return records, err
	}
	view := func(c *catalog.Catalog) error {
		_, err := planOnce(c)
		return err
	}
	err := s.viewForChange(ctx, view)
	if err == nil && len(records) > 0 {
		if err = s.planAndWrite(ctx, size(records), planOnce); err == nil && len(records) > 0 {
			s.changes.Add(1)
		}
	}
	if errors.Is(err, ErrBusy) || errors.Is(err, ErrTooLarge) {
		s.refused.Add(1)
	}
	if errors.Is(err, context.Canceled) && s.ctx.Err() != nil {
		return ErrClosed
	}
	return err
}

// viewForChange is ViewKnown, but more careful not to serve a version that was deleted. It asks the leader even if that
// was unreachable, and does not use a snapshot that lacks a change of this node.
func (s *Store) viewForChange(ctx context.Context, view func(*catalog.Catalog) error) error {
	fresh := s.await(ctx, staleAfter) == nil
	known := s.current.Load()
	if fresh {
		return view(known.catalog)
	}
	if s.ctx.Err() == nil && known != nil && !known.outdated.Load() && view(known.catalog) == nil {
		return nil
	}
	return s.View(ctx, view)
}

func size(records []catalog.Record) (bytes int64) {
	for _, r := range records {
		bytes += int64(len(r.Key) + len(r.Value))
	}
	return bytes
}

// repair writes the catalog's repairs without waiting for a change.
func (s *Store) repair() {
	ctx, cancel := context.WithTimeout(s.ctx, s.config.Timeout)
	defer cancel()
	if err := s.planAndWrite(ctx, 0, func(*catalog.Catalog) ([]catalog.Record, error) { return nil, nil }); err != nil && s.ctx.Err() == nil {
		s.warn("cannot record the reserved ids of schemas: the next change on this node does", "err", err)
	}
}

// planAndWrite plans and writes until that succeeds or is refused. bytes is what the change holds while it waits.
func (s *Store) planAndWrite(ctx context.Context, bytes int64, plan planner) error {
	w := &s.writer
	bytes = min(max(bytes, minChangeBytes), maxWaitingBytes/2)
	defer w.waiting.Add(-bytes)
	if w.waiting.Add(bytes) > maxWaitingBytes {
		return ErrBusy
	}
	select {
	case w.writing <- struct{}{}:
		defer func() { <-w.writing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if pause := w.pace.pause(time.Now()); pause > 0 {
		if err := s.sleep(ctx, pause); err != nil {
			return err
		}
	}
	for lost := (*snapshot)(nil); ; {
		began := time.Now()
		now, err := s.catchUp(ctx, s.config.Timeout)
		if err != nil {
			return err
		}
		if now == lost { // the change that came first is not committed yet
			s.awaitRecords(ctx, now.at, retryBackoff)
			lost = nil
			continue
		}
		c := now.catalog
		records := c.Repairs()
		isRepair := len(records) > 0
		if !isRepair {
			if records, err = plan(c); err != nil || len(records) == 0 {
				return err
			}
		}
		after, err := s.outcome(c, records)
		if err != nil {
			return err
		}
		switch err := s.write(ctx, now, records); {
		case errors.Is(err, ErrConflict) || errors.Is(err, ErrDiverged):
			s.conflicts.Add(1)
			lost, w.pace.contended = now, time.Now()
		case err != nil:
			return err
		case !isRepair:
			now.outdated.Store(true)
			s.noteIDs(after.MaxIDs()) // in case the log loses them before they are read
			w.pace.wrote(began, time.Now())
			s.known(ctx) // so that the change is served here even if the leader fails now
			return nil
		}
	}
}

// outcome returns the catalog after a change, unless it is too large.
func (s *Store) outcome(c *catalog.Catalog, records []catalog.Record) (*catalog.Catalog, error) {
	after := c.Clone()
	for _, r := range records {
		if err := after.Apply(r); err != nil {
			return nil, &catalog.Error{Code: catalog.TooLarge, Message: fmt.Sprintf("The change cannot be stored: %v.", err)}
		}
	}
	was, is, limit := c.Size(), after.Size(), s.config.MaxBytes
	if is.Versions <= was.Versions {
		limit += max(limit/8, 64<<10) // a change of a setting may be needed to delete something
	}
	if is.Bytes > was.Bytes && is.Bytes > limit {
		s.refused.Add(1)
		return nil, &catalog.Error{Code: catalog.NotPermitted, Message: fmt.Sprintf(
			"The registry is full: its schemas take %d bytes, and the limit is %d. Delete subjects permanently to make room.",
			was.Bytes, s.config.MaxBytes)}
	}
	return after, nil
}

// write appends records as one batch or, if they are too large for that, as several with nothing in between.
func (s *Store) write(ctx context.Context, base *snapshot, records []catalog.Record) error {
	for limit := int64(maxBatchBytes); ; {
		batch := firstRecords(records, limit)
		err := s.append(ctx, base, batch)
		if errors.Is(err, ErrTooLarge) && len(batch) > 1 {
			limit = size(batch) / 2
			continue
		}
		if records = records[len(batch):]; err != nil || len(records) == 0 {
			return err
		}
		now, err := s.catchUp(ctx, s.config.Timeout)
		if err != nil {
			return err
		}
		if now.at.Offset != base.at.Offset+int64(len(batch)) {
			return ErrConflict
		}
		base = now
	}
}

// firstRecords returns as many records as fit into limit bytes, and at least one.
func firstRecords(records []catalog.Record, limit int64) []catalog.Record {
	for i := range records {
		if limit -= size(records[i : i+1]); limit < 0 {
			return records[:max(i, 1)]
		}
	}
	return records
}

// append is Log.Append, repeated until the outcome is known. That is safe, because at most one append at a position
// succeeds.
func (s *Store) append(ctx context.Context, base *snapshot, records []catalog.Record) error {
	for at, inDoubt := base.at, false; ; {
		err := s.config.Log.Append(ctx, at, records)
		others, isNewLeader := errors.AsType[*NewLeaderError](err)
		if isNewLeader {
			s.noteIDs(others.MaxIDs)
			if len(base.catalog.Clone().RaiseIDs(others.MaxIDs)) == 0 {
				continue
			}
			err = ErrConflict
		}
		switch {
		case errors.Is(err, ErrConflict) && inDoubt:
			found, next, _, readErr := s.read(ctx, at, retryBackoff)
			switch {
			case readErr == nil && startsWith(found, records):
				return nil
			case isNewLeader || readErr == nil && next.Offset > at.Offset || errors.Is(readErr, ErrDiverged):
				return ErrConflict
			}
		case err == nil || errors.Is(err, ErrConflict) || errors.Is(err, ErrDiverged) || errors.Is(err, ErrTooLarge):
			return err
		case !errors.Is(err, ErrNoLeader):
			inDoubt = true
		}
		if stop := s.sleep(ctx, retryBackoff); stop != nil {
			if inDoubt {
				return fmt.Errorf("the change may or may not be stored (%v): %w", err, stop)
			}
			if errors.Is(stop, context.DeadlineExceeded) {
				return err
			}
			return stop
		}
	}
}

func startsWith(records Records, prefix []catalog.Record) bool {
	for r, err := range records {
		if err != nil || !bytes.Equal(r.Key, prefix[0].Key) || !bytes.Equal(r.Value, prefix[0].Value) {
			return false
		}
		if prefix = prefix[1:]; len(prefix) == 0 {
			return true
		}
	}
	return false
}
