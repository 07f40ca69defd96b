package tier

import (
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol"
)

// checkpointer does a broker's part in the backup.Checkpoints. It confirms the pending checkpoint for the partitions
// that the broker leads. The leader of the first partition of __consumer_offsets also takes new checkpoints.
type checkpointer struct {
	*job
	due time.Time // when this broker may take the next checkpoint; used only by steps
	// pending is when this broker first saw the pending checkpoint, or nil. seen is its Taken, used only by steps.
	pending atomic.Pointer[time.Time]
	seen    time.Time
}

// startCheckpoints starts the checkpointer, unless it runs. Called with mu held.
func (m *Manager) startCheckpoints() {
	if m.checkpointer != nil {
		return
	}
	c := &checkpointer{job: m.newJob(m.readers)}
	c.run, m.checkpointer = c.step, c
	c.schedule(m.pollInterval())
}

func (c *checkpointer) step() (time.Duration, error) {
	generation, err := c.m.cfg.Generation()
	offsets, ok := c.m.cfg.Image().Topic(protocol.ConsumerOffsetsTopic)
	if err != nil || !ok || !c.m.cfg.HasSession() { // without a session, this broker may no longer be a leader
		return c.m.pollInterval(), nil
	}
	if err = c.update(offsets, generation); errors.Is(err, objstore.ErrConflict) {
		err = nil // another broker came first
	}
	return c.m.pollInterval(), c.warn(OpSnapshot, err, "topic", offsets.Name)
}

func (c *checkpointer) update(offsets *metadata.Topic, generation int64) error {
	stored, err := backup.LoadCheckpoints(c.ctx, c.m.cfg.Store, offsets.ID)
	if err != nil && !manifest.Lost(err) {
		return err
	}
	if stored.Generation < generation { // the metadata may have gone back
		stored.Pending = nil
	}
	changed := false
	if stored.Pending == nil {
		c.pending.Store(nil)
		if changed, err = c.take(stored, offsets, generation); !changed {
			return err
		}
	}
	if !c.seen.Equal(stored.Pending.Taken) {
		c.seen = stored.Pending.Taken
		c.pending.Store(new(c.now()))
	}
	changed = c.confirm(stored) || changed
	if len(stored.Waiting) == 0 && c.m.cfg.StoredMetadata() >= stored.Pending.MetadataOffset {
		stored.Safe, stored.Pending = stored.Pending, nil
	} else if !changed {
		return nil
	}
	return stored.Write(c.ctx, c.m.cfg.Store)
}

// take makes a new checkpoint the pending one, if this broker is to do so now.
func (c *checkpointer) take(stored *backup.Checkpoints, offsets *metadata.Topic, generation int64) (taken bool, _ error) {
	cfg := &c.m.cfg
	first, missing := cfg.Replicas.Partition(offsets.Name, 0)
	if missing != nil || !first.Leadership().IsLeader || c.now().Before(c.due) {
		return false, nil
	}
	next, err := backup.NewCheckpoint(c.ctx, cfg.Store, offsets, c.now())
	if err != nil || slices.Max(next.Sequences) == 0 {
		c.due = c.now().Add(cfg.SnapshotInterval / 10) // the first checkpoint is urgent
		return false, err
	}
	c.due = c.now().Add(cfg.SnapshotInterval)
	image := cfg.Image() // after the snapshots, so that it has the topics of their time
	stored.Pending, stored.Generation, next.MetadataOffset = next, generation, image.Version
	stored.Waiting = map[metadata.UUID][]int32{}
	for t := range image.Topics() {
		for i := range t.Partitions {
			stored.Waiting[t.ID] = append(stored.Waiting[t.ID], int32(i))
		}
	}
	return true, nil
}

// confirm removes the partitions from Waiting for which the pending checkpoint need not wait any more, and reports
// whether there were any.
func (c *checkpointer) confirm(stored *backup.Checkpoints) (changed bool) {
	image := c.m.cfg.Image()
	if image.Version < stored.Pending.MetadataOffset {
		return false
	}
	for _, id := range slices.SortedFunc(maps.Keys(stored.Waiting), func(a, b metadata.UUID) int { return slices.Compare(a[:], b[:]) }) {
		t, exists := image.TopicByID(id)
		needless, before := !exists || t.Internal || !c.m.cfg.Protected(t), len(stored.Waiting[id])
		left := slices.DeleteFunc(stored.Waiting[id], func(index int32) bool {
			p := manifest.Partition{TopicID: id, Index: index}
			uploader := c.m.uploader(p)
			if needless || uploader == nil || !uploader.covers(stored.Pending.Taken) {
				return needless
			}
			stored.Pending.Require(p, uploader.goal.end)
			return true
		})
		if stored.Waiting[id], changed = left, changed || len(left) < before; len(left) == 0 {
			delete(stored.Waiting, id)
		}
	}
	return changed
}

// goal is the offset up to which a checkpoint needs a partition's records in the store.
type goal struct {
	checkpoint time.Time
	end        int64
	// decided is false while a transaction that began before the checkpoint is open. end then moves past its marker.
	decided bool
}

// covers reports whether the store has the records that the log had at the first call for a checkpoint, and the
// markers of their transactions. Only the checkpointer calls it.
func (t *task) covers(checkpoint time.Time) bool {
	if !t.current() || t.replica.Activate() != nil || t.replica.Restoring() {
		return false
	}
	g := &t.goal
	if !g.checkpoint.Equal(checkpoint) {
		*g = goal{checkpoint: checkpoint, end: t.log.LogEndOffset()}
	}
	if !g.decided && t.log.FirstOpenTxnOffset() >= g.end {
		g.decided, g.end = true, t.log.LogEndOffset()
	}
	return g.decided && t.stored.Load() >= g.end && t.current()
}
