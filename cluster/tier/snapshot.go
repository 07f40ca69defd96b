package tier

import (
	"errors"
	"time"

	"kserver/cluster/replica"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine"
	"kserver/engine/objstore"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// snapshotter keeps a snapshot of a compacted partition in the store, on its leader. A step copies at most one part.
type snapshotter struct {
	*task
	writer   backup.Snapshotter
	interval time.Duration // between two snapshots

	// Only steps use the other fields.
	generation int64     // the last one in which the store could be written
	due        time.Time // when the next snapshot begins, unless a cut comes first
	// writing is the content of the snapshot that is being written, or nil: the share of a cut, or one of its own.
	writing *share
	begun   bool // writer has begun a snapshot of writing
}

// assignSnapshots gives a partition the snapshotter that its replica r, which may be nil, needs now. Called with mu held.
func (m *Manager) assignSnapshots(id manifest.Partition, r *replica.Partition, settings Settings) {
	needed := r != nil && r.Leadership().IsLeader && !settings.Enabled && r.Log().Config().Compact &&
		replica.Snapshotted(r.TopicPartition().Topic) && m.ctx.Err() == nil
	if s := m.snapshotters[id]; s != nil {
		if needed && s.replica == r && s.inEpoch() {
			return
		}
		if s.finishes() && !s.hasRole() && m.ctx.Err() == nil {
			s.wake() // it stops by itself
		} else {
			s.stop()
		}
		delete(m.snapshotters, id)
	}
	if needed {
		s := newSnapshotter(m.newTask(&partition{id: id}, r, settings))
		m.snapshotters[id] = s
		s.log.BeforeDeletion(s.beforeDeletion)
		s.start(s.step, m.PollInterval())
	}
}

func newSnapshotter(t *task) *snapshotter {
	cfg := &t.m.cfg
	interval := cfg.SnapshotInterval
	if t.log.TopicPartition().Topic == protocol.SchemasTopic { // as often as the metadata: both hold reserved ids, for the next loss
		interval = t.m.PollInterval()
	}
	// The first snapshot is due at the broker's next interval, so that frequent elections do not put it off for ever.
	due := t.now().Add(interval - t.now().Sub(t.m.started)%interval)
	s := &snapshotter{task: t, interval: interval, due: due, writer: backup.Snapshotter{
		Store: cfg.Store, Log: t.log, Partition: t.p.id, LeaderEpoch: t.epoch, MayGiveUp: t.mayGiveUp, Grace: cfg.Grace, Needed: t.needed,
		KeepsDeleted: t.keepsDeleted, Majority: cfg.Majority,
	}}
	s.complete.Store(t.now().UnixNano())
	releaseTask := t.release
	t.release = func() {
		s.unpin()
		releaseTask()
	}
	return s
}

// PollInterval is the time between two steps of an idle job of the backups. Each recovery point waits for such steps.
func (m *Manager) PollInterval() time.Duration {
	return min(m.cfg.Interval, m.cfg.SnapshotInterval, max(m.pointInterval(), time.Second))
}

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
	if s.writing != nil && (s.writing.result() != nil || s.writing.task == nil && !s.hasRole()) {
		s.unpin()
	}
	if s.writing == nil {
		if s.writing = s.next(); s.writing == nil {
			return min(max(s.due.Sub(now), minBackoff), s.m.PollInterval()), nil
		}
	}
	if !s.begun {
		switch pinned := s.writing.pinned; {
		case pinned.End == 0 && s.epoch < backup.EpochMargin: // a restored partition may have left a version to delete
			s.finish(operations.Mark{})
			return 0, nil
		case s.log.HighWatermark() < pinned.End && (now.Sub(s.writing.pinnedAt) > max(s.interval, maxBackoff) || s.log.Err() != nil):
			s.writing.settle(outcome{failure: "its last records are not replicated"})
			return 0, nil
		case s.log.HighWatermark() < pinned.End:
			return s.retryDelay(s.writing), nil
		case !s.writing.keeps() && !s.writer.Outdated(pinned, s.generation, now):
			s.finish(s.writer.Mark())
			return 0, nil
		}
	}
	delay, err := time.Duration(0), unwritable // the store reports why it may not be written
	if err == nil {
		delay, err = s.advance()
	}
	if err != nil && s.writing.rescue == nil && (!s.begun && s.writing.task == nil || s.backoff.AtMax()) { // a pin takes disk space
		s.writing.settle(uploadFails)
	}
	if delay == never {
		delay = 0 // a cut may be waiting
	}
	return min(delay, s.m.PollInterval()), err
}

// next returns the content of the next snapshot, or nil. Snapshots are taken for recovery points and rescues, and otherwise only
// when they are overdue.
func (s *snapshotter) next() *share {
	// Below a stale high watermark, compaction may have dropped records in favour of later ones.
	unfit := !s.hasRole() || s.log.HighWatermark() == 0 || s.replica.HighWatermarkStale()
	if s.now().Before(s.due) || unfit || s.m.points.awaitsPredecessor(s.task) {
		return s.owed()
	}
	own := &share{pinned: engine.UploadsOf(s.log).PinCommitted(), pinnedAt: s.now()}
	if owed := s.owed(); owed != nil { // it may end earlier, and so must come first
		own.pinned.Release()
		return owed
	}
	return own
}

// finish ends a snapshot that the store has.
func (s *snapshotter) finish(mark operations.Mark) {
	if s.due = s.writing.pinnedAt.Add(s.interval); s.writing.task != nil {
		s.due = s.due.Add(s.interval) // the next point comes first
	}
	s.stored.Store(s.writing.pinned.End)
	s.historyBytes.Store(s.writer.HistoryBytes())
	s.fulfil(s.writing, mark)
	s.unpin()
}

// needed implements backup.Snapshotter.Needed.
func (t *task) needed(content int64) bool {
	if content == 0 { // the checkpoint of an earlier release serves until the first point
		return t.log.TopicPartition().Topic == protocol.ConsumerOffsetsTopic && !t.m.points.publishedAfter(time.Time{})
	}
	return t.m.points.needsOf(t).match(func(m operations.Mark) bool { return m.Snapshot == content })
}

// advance takes the next step in the snapshot of writing. It returns never when the store has the snapshot.
func (s *snapshotter) advance() (time.Duration, error) {
	if !s.begun {
		err := s.begin()
		if errors.Is(err, backup.ErrLaterLeader) && !s.hasRole() && s.writing.rescue != nil { // no fault of the store, and final
			s.unpin() // owed reports it
			return 0, nil
		} else if err != nil {
			return 0, s.report(OpSnapshot, err)
		}
	}
	wait := s.quotaWait()
	if wait == 0 && !s.writer.Copied() {
		admitted := 0
		err := s.writer.CopyPart(func(bytes int) bool {
			if wait = s.reserveQuota(bytes); wait == 0 {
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
	if !s.current() {
		return 0, errDeposed
	}
	if s.writing.result() != nil { // the pin has ended during the last read
		return 0, nil
	}
	committed, err := s.writer.Commit(s.writing.keeps())
	if errors.Is(err, objstore.ErrConflict) {
		s.begun = false
	}
	if err = s.report(OpSnapshot, err); !committed {
		return 0, err
	}
	s.finish(s.writer.Mark())
	return never, nil // the next snapshot deletes the old parts if this one could not
}

func (s *snapshotter) begin() error {
	generation, err := s.m.cfg.Generation()
	if err != nil {
		return err
	}
	givesUp, err := s.writer.Begin(s.ctx, s.writing.pinned, s.m.cfg.Image().Identity(), generation, s.now())
	if s.refused.Store(errors.Is(err, backup.ErrLogLacks)); err != nil {
		return err
	}
	if givesUp {
		s.logger().Error("replacing a snapshot that has records which the leader's log lacks, as after an unclean election: " +
			"its objects are kept for the grace period")
	}
	s.begun = true
	return nil
}

func (s *snapshotter) unpin() {
	s.writing.settle(leaderChanged)
	s.cancelReservation()
	s.writing, s.begun = nil, false
}

// lag returns the age of the oldest record that the store lacks, rounded up to the previous step.
func (s *snapshotter) lag() time.Duration {
	if s.replica.Loaded() && s.log.HighWatermark() <= s.stored.Load() {
		return 0
	}
	return max(0, s.now().Sub(time.Unix(0, s.complete.Load())))
}
