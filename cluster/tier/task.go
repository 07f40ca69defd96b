package tier

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"kserver/cluster/replica"
	"kserver/engine"
)

// never is the delay after the last step of a task.
const never = time.Duration(math.MaxInt64)

// A task waits for minBackoff after an error, and twice as long after each further one, up to maxBackoff.
const (
	minBackoff = 500 * time.Millisecond
	maxBackoff = 30 * time.Second
)

// errDeposed ends a step whose replica has left the task's leader epoch.
var errDeposed = errors.New("the leader epoch has ended")

// task is the work of one replica in one leader epoch.
type task struct {
	m       *Manager
	p       *partition
	replica *replica.Partition
	log     *engine.Log
	epoch   int32
	leading bool
	// enabled is false if the task deletes the remote data of a topic that is no longer tiered.
	enabled  bool
	settings atomic.Pointer[Settings]
	ctx      context.Context // ends with stop
	cancel   context.CancelFunc

	pool *pool
	// step does the next piece of work, and returns the delay before it is called again.
	step    func() (time.Duration, error)
	backoff time.Duration // the last one, or 0 after a step without error; used only by steps
	// failing is true after a step with an error. delayed is true while the topic's settings hold uploads back.
	failing, delayed atomic.Bool

	mu        sync.Mutex // orders stop with the last effects of a step
	stopTimer func()
}

func (m *Manager) startTask(p *partition, r *replica.Partition, s Settings) *task {
	l := r.Leadership()
	t := &task{m: m, p: p, replica: r, log: r.Log(), epoch: l.LeaderEpoch, leading: l.IsLeader, enabled: s.Enabled}
	t.settings.Store(&s)
	t.ctx, t.cancel = context.WithCancel(m.ctx)
	if t.leading {
		t.pool, t.step = m.uploaders, (&leader{task: t}).step
	} else {
		t.pool, t.step = m.readers, (&follower{task: t}).step
	}
	t.schedule(0)
	return t
}

// stop cancels the task without waiting for its step. The log keeps its segments until another task has
// compared it with the manifest.
func (t *task) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cancel()
	if t.stopTimer != nil {
		t.stopTimer()
	}
	t.log.SetUploaded(0)
}

func (t *task) schedule(delay time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.ctx.Err() != nil || delay == never:
	case delay <= 0:
		t.pool.post(t.run)
	default:
		t.stopTimer = t.m.cfg.Clock.AfterFunc(delay, func() { t.schedule(0) })
	}
}

func (t *task) run() {
	if !t.current() {
		return
	}
	var delay time.Duration
	err := t.replica.Activate()
	if err == nil && t.replica.Restoring() { // the log does not yet agree with the manifest
		delay = min(minBackoff, t.m.cfg.Interval)
	} else if err == nil {
		delay, err = t.step()
	}
	if !t.current() {
		return // Apply starts the next task
	}
	t.failing.Store(err != nil)
	if err != nil {
		t.backoff = min(max(2*t.backoff, minBackoff), maxBackoff)
		delay = t.backoff
	} else {
		t.backoff = 0
	}
	t.schedule(delay)
}

// inEpoch reports whether the replica still has the task's role and leader epoch.
func (t *task) inEpoch() bool {
	l := t.replica.Leadership()
	return l.LeaderEpoch == t.epoch && l.IsLeader == t.leading
}

// current reports whether the task may still act. If so, all that it has read from the log was read in
// its epoch.
func (t *task) current() bool { return t.ctx.Err() == nil && t.inEpoch() && t.log.Err() == nil }

// setUploaded lets the log delete its local segments up to end, the end of a remote segment. The log
// would cap a higher offset than its high watermark, and might then start inside a remote segment.
func (t *task) setUploaded(end int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current() && end <= t.log.HighWatermark() {
		t.log.SetUploaded(end)
	}
}

// raiseStart raises the log start offset durably, if it is below offset.
func (t *task) raiseStart(offset int64) error {
	if offset <= t.log.LogStartOffset() {
		return nil
	}
	if !t.current() {
		return errDeposed
	}
	return t.log.SetLogStartOffset(offset)
}

// report counts and logs the error of an operation, if there is one, and returns it.
func (t *task) report(op Operation, err error) error {
	if err == nil || !t.current() {
		return err
	}
	t.m.counters.errors[op].Add(1)
	if suppressed, ok := t.m.warnings.AllowCounted(op, t.now()); ok {
		t.logger().Warn("tiered storage operation failed: retrying", "operation", op.String(), "err", err, "suppressed", suppressed)
	}
	return err
}

func (t *task) now() time.Time { return t.m.cfg.Clock.Now() }

func (t *task) logger() *slog.Logger {
	tp := t.log.TopicPartition()
	return t.m.cfg.Logger.With("topic", tp.Topic, "partition", tp.Partition, "epoch", t.epoch)
}
