package engine

import "fmt"

// invalidation is a request to remove a log from the commit journal.
type invalidation struct {
	log  *Log
	done chan error // capacity 1
}

func completeInvalidations(invalidations []invalidation, err error) {
	for _, d := range invalidations {
		d.done <- err
	}
}

// invalidate waits for a round that syncs the logs' segments and invalidates their journal entries. Errors:
// ErrStorage, ErrLogClosed.
func (c *committer) invalidate(logs []*Log) error {
	invalidations := make([]invalidation, len(logs))
	for i, l := range logs {
		invalidations[i] = invalidation{l, make(chan error, 1)}
	}
	c.mu.Lock()
	if c.stopped {
		c.mu.Unlock()
		if err := c.dir.offline(); err != nil {
			return err
		}
		return fmt.Errorf("%w: %s", ErrLogClosed, logs[0].tp)
	}
	for _, d := range invalidations { // commit in the same round: the segments must be durable before the entries are invalidated
		if !d.log.commitQueued {
			c.enqueueLocked(d.log)
		}
	}
	c.invalidations = append(c.invalidations, invalidations...)
	c.mu.Unlock()
	c.wakeUp()
	if c.dir.m.cfg.Stepped {
		c.turn()
	}
	for _, d := range invalidations { // one round serves all of them
		if err := <-d.done; err != nil {
			return err
		}
	}
	return nil
}

// invalidate invalidates the journal entries of the round's invalidations. Their segments are durable, and the round no
// longer holds their locks. If the journal is broken or has no room for that, it is dropped: on a full disk it would
// otherwise block the retention that frees space.
func (r *round) invalidate() error {
	d := r.c.dir
	j, fits := d.journal, true
	r.writer.Begin()
	for _, i := range r.invalidations {
		if name := i.log.tp.String(); j.ready.Load() && j.mayHold(i.log) {
			fits = fits && r.writer.Fits(name, 1, 0, j.maxFrame())
			r.writer.Invalidate(name)
		}
	}
	if !r.writer.Empty() && !j.broken.Load() {
		if fits = fits && r.place(); fits {
			r.write()
			if err := r.confirm(); err != nil {
				return err
			}
		}
	}
	if !fits || j.broken.Load() {
		return d.keeper.dropJournal()
	}
	return nil
}
