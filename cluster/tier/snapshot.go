package tier

import (
	"errors"
	"sync/atomic"
	"time"

	"kserver/cluster/replica"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine"
	"kserver/engine/objstore"
	"kserver/protocol"
)

// snapshotter keeps a snapshot of a compacted partition in the store, on its leader. A step copies at most one part.
type snapshotter struct {
	*task
	writer   backup.Snapshotter
	interval time.Duration // between two snapshots
	// complete is the last time, in Unix nanoseconds, at which all records of the log were in the store, or in the
	// snapshot that has been written since. It is the start of the task before that.
	complete atomic.Int64

	// Only steps use the other fields.
	generation int64     // the last one in which the store could be written
	due        time.Time // when the next snapshot begins
	// pinned is the content of the snapshot that is being written, or nil. pinnedAt is when it was pinned.
	pinned   *engine.Pinned
	pinnedAt time.Time
	begun    bool // writer has begun a snapshot of pinned
}

// assignSnapshots gives a partition the snapshotter that its replica r, which may be nil, needs now. Called with mu held.
func (m *Manager) assignSnapshots(id manifest.Partition, r *replica.Partition, settings Settings) {
	needed := r != nil && r.Leadership().IsLeader && !settings.Enabled && r.Log().Config().Compact &&
		replica.Snapshotted(r.TopicPartition().Topic) && m.ctx.Err() == nil
	if s := m.snapshotters[id]; s != nil {
		if needed && s.replica == r && s.inEpoch() {
			return
		}
		s.stop()
		delete(m.snapshotters, id)
	}
	if needed {
		s := newSnapshotter(m.newTask(&partition{id: id}, r, settings))
		m.snapshotters[id] = s
		s.start(s.step, m.pollInterval())
	}
}

func newSnapshotter(t *task) *snapshotter {
	cfg := &t.m.cfg
	interval := cfg.SnapshotInterval
	if t.log.TopicPartition().Topic == protocol.SchemasTopic { // as often as the metadata: both hold reserved ids, for the next loss
		interval = t.m.pollInterval()
	}
	// The first snapshot is due at the broker's next interval, so that frequent elections do not put it off for ever.
	due := t.now().Add(interval - t.now().Sub(t.m.started)%interval)
	s := &snapshotter{task: t, interval: interval, due: due, writer: backup.Snapshotter{
		Store: cfg.Store, Log: t.log, Partition: t.p.id, LeaderEpoch: t.epoch, MayGiveUp: t.mayGiveUp, Grace: cfg.Grace,
	}}
	s.complete.Store(t.now().UnixNano())
	t.release = s.unpin
	return s
}

// pollInterval is the time between two steps of an idle job of the backups.
func (m *Manager) pollInterval() time.Duration { return min(m.cfg.Interval, m.cfg.SnapshotInterval) }

func (s *snapshotter) step() (time.Duration, error) {
	now := s.now()
	generation, unwritable := s.m.cfg.Generation()
	if unwritable == nil && generation != s.generation { // after a claim, it may be another store
		s.generation = generation
		s.stored.Store(0)
	}
	if s.log.HighWatermark() <= s.stored.Load() {
		s.complete.Store(now.UnixNano())
	}
	if s.pinned == nil {
		if left := s.due.Sub(now); left > 0 {
			return min(left, s.m.pollInterval()), nil
		}
		// Below a stale high watermark, compaction may have dropped records in favour of later ones.
		if s.log.HighWatermark() == 0 || s.replica.HighWatermarkStale() {
			return s.m.pollInterval(), nil
		}
		if !s.writer.Outdated(s.generation, now) {
			s.due = now.Add(s.interval)
			return s.m.pollInterval(), nil
		}
		if unwritable != nil {
			return 0, unwritable // the store reports why it may not be written
		}
		pinned, err := s.log.PinCommitted()
		if errors.Is(err, engine.ErrWouldBlock) { // other snapshots have the open files
			return minBackoff, nil
		} else if err != nil {
			return 0, s.report(OpSnapshot, err)
		}
		s.pinned, s.pinnedAt = pinned, now
	}
	delay, err := s.advance()
	if delay == never || err != nil && (!s.begun || s.backoff.AtMax()) { // pins keep files open, and on the disk
		s.unpin()
	}
	return min(delay, s.m.pollInterval()), err
}

// advance takes the next step in the snapshot of pinned. It returns never when the store has the snapshot.
func (s *snapshotter) advance() (time.Duration, error) {
	if !s.begun {
		if err := s.begin(); err != nil {
			return 0, s.report(OpSnapshot, err)
		}
	}
	wait := s.quotaWait()
	if wait == 0 && !s.writer.Copied() {
		admitted := 0
		err := s.writer.CopyPart(func(bytes int) bool {
			if wait = s.takeTurn(bytes); wait == 0 {
				admitted = bytes
			}
			return wait == 0
		})
		if err != nil {
			return 0, s.report(OpSnapshot, err)
		}
		s.sent += int64(admitted)
	}
	if !s.writer.Copied() {
		return wait, nil
	}
	if !s.current() { // the log may have been truncated
		return 0, errDeposed
	}
	committed, err := s.writer.Commit()
	if errors.Is(err, objstore.ErrConflict) {
		s.begun = false
	}
	if err = s.report(OpSnapshot, err); !committed {
		return 0, err
	}
	s.stored.Store(s.pinned.End)
	s.complete.Store(max(s.complete.Load(), s.pinnedAt.UnixNano()))
	return never, nil // the next snapshot deletes the old parts if this one could not
}

func (s *snapshotter) begin() error {
	generation, err := s.m.cfg.Generation()
	if err != nil {
		return err
	}
	givesUp, err := s.writer.Begin(s.ctx, s.pinned, s.m.cfg.Image().Identity(), generation, s.now())
	if s.refused.Store(errors.Is(err, backup.ErrLogLacks)); err != nil {
		return err
	}
	if givesUp {
		s.logger().Error("replacing a snapshot that has records which the leader's log lacks, as after an unclean election: " +
			"its objects are kept for the grace period")
	}
	s.begun, s.due = true, s.pinnedAt.Add(s.interval)
	return nil
}

func (s *snapshotter) unpin() {
	if s.pinned != nil {
		s.pinned.Release()
	}
	s.pinned, s.begun, s.turn = nil, false, nil
}

// lag returns the age of the oldest record that the store lacks, rounded up to the previous step.
func (s *snapshotter) lag() time.Duration {
	if s.replica.Loaded() && s.log.HighWatermark() <= s.stored.Load() {
		return 0
	}
	return max(0, s.now().Sub(time.Unix(0, s.complete.Load())))
}
