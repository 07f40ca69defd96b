package tier

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/internal/throttle"
	"kserver/protocol/operations"
)

// errDeposed ends a step whose replica has left the task's leader epoch.
var errDeposed = errors.New("the leader epoch has ended")

// task is the job of one replica in one leader epoch.
type task struct {
	*job
	p       *partition
	replica *replica.Partition
	log     *engine.Log
	epoch   int32
	leading bool
	// enabled is false if the topic is not tiered. The task then deletes its remote data, or takes its snapshots.
	enabled bool
	// deleted is true if the task uploads the rest of a deleted topic. Its log is closed, but still knows its offsets
	// and leader epochs.
	deleted  bool
	settings atomic.Pointer[Settings]
	// delayed is true while the topic's settings hold uploads back.
	delayed atomic.Bool
	// refused is true while the store keeps records that the log lacks, and so takes no new ones.
	refused atomic.Bool
	// stored is the offset up to which a leader has seen to it that the store has its records.
	stored atomic.Int64
	// complete is the last time, in Unix nanoseconds, before which all records of the log are known to be in the store.
	complete atomic.Int64
	// historyBytes is the size of the partition's objects that hold only deleted or replaced records.
	historyBytes atomic.Int64
	started      time.Time

	// raised is the highest argument of raiseStart.
	raised atomic.Int64

	// shareMu guards share, the partition's part of the last cut, and rescues, oldest first. It is held while the log is pinned.
	shareMu sync.Mutex
	share   *share
	rescues []*rescue

	// Only steps use these. reservation is the next upload's place in the queue for the quota, if it has one. sent counts
	// the bytes of all uploads.
	reservation *throttle.Reservation
	sent        int64
}

func (m *Manager) newTask(p *partition, r *replica.Partition, s Settings) *task {
	l := r.Leadership()
	t := &task{job: m.newJob(m.readers), p: p, replica: r, log: r.Log(), epoch: l.LeaderEpoch, leading: l.IsLeader, enabled: s.Enabled}
	t.started, t.release = t.now(), func() {
		t.cancelReservation()
		for r := t.firstRescue(); r != nil; r = t.firstRescue() {
			if t.deleted || t.stored.Load() >= r.End {
				t.endRescue()
			} else {
				t.giveUpRescue(errDeposed)
			}
		}
	}
	if t.settings.Store(&s); t.leading {
		t.pool = m.uploaders
	}
	return t
}

func (m *Manager) startTask(p *partition, r *replica.Partition, s Settings) *task {
	t := m.newTask(p, r, s)
	if t.leading && t.enabled {
		t.log.BeforeDeletion(t.beforeDeletion)
	}
	if t.leading {
		t.start((&leader{task: t}).step, 0)
	} else {
		t.start((&follower{task: t}).step, 0)
	}
	return t
}

// start schedules the first step. Steps run only while the task is current, and when the log is loaded and restored.
func (t *task) start(step func() (time.Duration, error), delay time.Duration) {
	t.run = func() (time.Duration, error) {
		defer func() {
			if !t.current() {
				t.job.stop() // Apply starts the next task
				t.unsettled().settle(leaderChanged)
			}
		}()
		if !t.current() {
			return never, nil
		}
		if err := t.replica.Activate(); t.hasRole() && (err != nil || t.replica.Restoring()) { // the log does not yet agree with the store
			return min(minBackoff, t.m.cfg.Interval), err
		}
		delay, err := step()
		if err != nil && (t.backoff.AtMax() || t.finishes() && !t.hasRole()) { // a pin takes disk space
			t.unsettled().settle(uploadFails)
			t.giveUpOldRescues(err)
		}
		return delay, err
	}
	t.schedule(delay)
}

// stop cancels the task without waiting for its step. The log keeps its segments until another task has
// compared it with the manifest.
func (t *task) stop() {
	t.job.stop()
	t.unsettled().settle(leaderChanged)
	t.log.SetUploaded(0)
}

// hold pins the log for a share, and holds the partition there.
func (t *task) hold(s *share) {
	t.shareMu.Lock()
	defer t.shareMu.Unlock()
	t.replica.Hold(func() int64 {
		s.pinned, s.pinnedAt = engine.UploadsOf(t.log).Pin(), t.now()
		end := s.pinned.End
		// An upload waits for open transactions, and those of a mirror stay open for as long as its source is down.
		if open := t.log.FirstOpenTxnOffset(); open < end && t.enabled && t.replica.Leadership().Mirror.ReadOnly() {
			s.pinned.Release()
			s.pinned = engine.UploadsOf(t.log).PinTo(max(open, t.log.LogStartOffset()))
		}
		return end
	})
	if t.enabled {
		s.target = &operations.Mark{Start: s.pinned.Start, End: s.pinned.End, LastEpoch: s.pinned.EpochBefore(s.pinned.End)}
	}
	if t.share = s; t.ctx.Err() != nil || !t.hasRole() {
		s.settle(leaderChanged)
	}
}

// unsettled returns the share that waits for this task, or nil.
func (t *task) unsettled() *share {
	t.shareMu.Lock()
	defer t.shareMu.Unlock()
	if t.share != nil && t.share.result() != nil {
		t.share = nil
	}
	return t.share
}

// fulfil settles a share whose records the store has.
func (t *task) fulfil(s *share, mark operations.Mark) {
	if t.current() { // otherwise the log may have been truncated
		t.complete.Store(max(t.complete.Load(), s.pinnedAt.UnixNano()))
		s.settle(outcome{mark: mark})
	}
}

// logStart returns the offset from which the store is to have the log. A DeleteRecords after a cut does not count until the
// share is settled: the point needs the records that their consumer had not yet processed. Nor does a deletion count
// while its records are being rescued.
func (t *task) logStart() int64 {
	start := t.log.LogStartOffset() // first, because a rescue begins before it rises
	if s := t.unsettled(); s != nil {
		start = min(start, max(s.pinned.Start, t.raised.Load()))
	}
	if r := t.firstRescue(); r != nil {
		start = min(start, max(r.Start, t.raised.Load()))
	}
	return start
}

// inEpoch reports whether the replica still has the task's role and leader epoch.
func (t *task) inEpoch() bool {
	l := t.replica.Leadership()
	return l.LeaderEpoch == t.epoch && l.IsLeader == t.leading
}

// hasRole reports whether the replica is in the task's epoch, and has not been deleted.
func (t *task) hasRole() bool { return t.inEpoch() && t.log.Err() == nil }

// finishes reports whether the task owes a snapshot to a recovery point or a rescue, which it completes even after its epoch.
func (t *task) finishes() bool { return !t.enabled && (t.unsettled() != nil || t.firstRescue() != nil) }

// current reports whether the task may still act. If so, all that it has read from the log was read in
// its epoch, or from a pin of that epoch.
func (t *task) current() bool {
	return t.ctx.Err() == nil && (t.deleted || t.hasRole() || t.finishes())
}

// setUploaded lets the log delete its local segments up to end, the end of a remote segment. It does nothing
// while the log lacks the outcome of a transaction before end, as after an unclean election: a leader would take
// that transaction for one from the bucket, and wait for a restore.
func (t *task) setUploaded(end int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current() && end <= t.log.LastStableOffset() {
		t.log.SetUploaded(end)
	}
}

// raiseStart raises the log start offset durably, if it is below offset.
func (t *task) raiseStart(offset int64) error {
	if t.raised.Store(max(t.raised.Load(), offset)); offset <= t.log.LogStartOffset() || t.deleted {
		return nil
	}
	if !t.current() {
		return errDeposed
	}
	return t.log.SetLogStartOffset(offset)
}

// reserveQuota returns the time until an upload of the given size may begin, or 0 if it must begin now. An upload waits
// for its own bytes and for those of all uploads that asked earlier, so that partitions share the quota in turn.
func (t *task) reserveQuota(bytes int) time.Duration {
	if t.reservation == nil {
		t.reservation = new(t.m.quota.Reserve(bytes, t.now()))
	}
	wait := t.quotaWait()
	if wait == 0 {
		t.reservation = nil
	}
	return wait
}

// cancelReservation leaves the quota of an abandoned upload to the others.
func (t *task) cancelReservation() {
	if t.reservation != nil {
		t.m.quota.Cancel(*t.reservation, t.now())
		t.reservation = nil
	}
}

// quotaWait returns the time until the reservation that the task waits for, or 0.
func (t *task) quotaWait() time.Duration {
	if t.reservation == nil {
		return 0
	}
	return t.m.quota.Until(*t.reservation, t.now())
}

// report counts and logs the error of an operation, if there is one, and returns it.
func (t *task) report(op Operation, err error) error {
	if err == nil || !t.current() {
		return err
	}
	tp := t.log.TopicPartition()
	return t.warn(op, err, "topic", tp.Topic, "partition", tp.Partition, "epoch", t.epoch)
}

func (t *task) logger() *slog.Logger {
	tp := t.log.TopicPartition()
	return t.m.cfg.Logger.With("topic", tp.Topic, "partition", tp.Partition, "epoch", t.epoch)
}

// retryDelay is the time until a task looks again whether a share can be uploaded. It doubles, since most waits are short.
func (t *task) retryDelay(s *share) time.Duration {
	return min(max(minBackoff/10, t.now().Sub(s.pinnedAt)), t.m.PollInterval())
}
