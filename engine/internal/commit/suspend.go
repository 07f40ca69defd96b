package commit

import (
	"fmt"
	"slices"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/internal/planted"
)

// Suspend syncs the journaled data of logs to their segments, invalidates their journal entries, and keeps them out of the
// journal until resume is called. It may wait for a round.
//
// Errors: ondisk.ErrStorage, ondisk.ErrLogClosed.
func (c *Committer) Suspend(logs []*State) (resume func(), err error) {
	for _, l := range logs {
		l.suspensions.Add(1)
	}
	resume = func() {
		for _, l := range logs {
			l.suspensions.Add(-1)
		}
	}
	held := slices.DeleteFunc(slices.Clone(logs), func(l *State) bool { return !c.journal.mayHold(l) })
	if len(held) == 0 || !c.journal.ready.Load() || planted.Is(planted.JournalNotSuspended) {
		return resume, nil // a round loads ready before it captures a log, so any later one sees the raised suspensions
	}
	if err := c.invalidate(held); err != nil {
		resume()
		return nil, err
	}
	return resume, nil
}

// invalidation is a request to remove a log from the commit journal.
type invalidation struct {
	log  *State
	done chan error // capacity 1
}

func completeInvalidations(invalidations []invalidation, err error) {
	for _, d := range invalidations {
		d.done <- err
	}
}

// invalidate waits for a round that syncs the logs' segments and invalidates their journal entries. Errors:
// ondisk.ErrStorage, ondisk.ErrLogClosed.
func (c *Committer) invalidate(logs []*State) error {
	invalidations := make([]invalidation, len(logs))
	for i, l := range logs {
		invalidations[i] = invalidation{l, make(chan error, 1)}
	}
	c.mu.Lock()
	if c.stopped {
		c.mu.Unlock()
		if err := c.dir.Offline(); err != nil {
			return err
		}
		return fmt.Errorf("%w: %s", ondisk.ErrLogClosed, logs[0].owner.TopicPartition())
	}
	for _, d := range invalidations { // commit in the same round: the segments must be durable before the entries are invalidated
		if !d.log.queued {
			c.enqueueLocked(d.log)
		}
	}
	c.invalidations = append(c.invalidations, invalidations...)
	c.mu.Unlock()
	c.Wake()
	c.Drive()
	for _, d := range invalidations { // one round serves all of them
		if err := <-d.done; err != nil {
			return err
		}
	}
	return nil
}

// deleted reports whether the log has lost its name. Its entries were invalidated before that, and any later ones of that name belong
// to another log.
func (s *State) deleted() bool {
	at, _ := s.owner.Freeze(place.OnWorker)
	s.owner.Thaw()
	return at.Deleted
}

// invalidate invalidates the journal entries of the round's invalidations. Their segments are durable, and the round no
// longer holds their locks. If the journal is broken or has no room for that, it is dropped: on a full disk it would
// otherwise block the retention that frees space.
func (r *round) invalidate() error {
	j, fits := r.c.journal, true
	r.writer.Begin()
	for _, i := range r.invalidations {
		if name := i.log.owner.TopicPartition().String(); j.ready.Load() && j.mayHold(i.log) && !i.log.deleted() {
			fits = fits && r.writer.Fits(name, 1, 0, j.maxFrame())
			r.writer.Invalidate(name)
		}
	}
	if !r.writer.Empty() && !j.broken.Load() {
		if fits = fits && r.reserve(place.OnWorker); fits {
			r.write()
			if err := r.confirm(); err != nil {
				return err
			}
		}
	}
	if !fits || j.broken.Load() {
		return r.c.keeper.dropJournal()
	}
	return nil
}
