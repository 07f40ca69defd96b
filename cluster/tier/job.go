package tier

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"kserver/internal/clock"
)

// never is the delay after the last step of a job.
const never = time.Duration(math.MaxInt64)

// A job waits for minBackoff after an error, and twice as long after each further one, up to maxBackoff.
const (
	minBackoff = 500 * time.Millisecond
	maxBackoff = 30 * time.Second
)

// job is a series of steps that run in a pool, one at a time.
type job struct {
	m      *Manager
	ctx    context.Context // ends with stop
	cancel context.CancelFunc

	pool *pool
	// run does the next piece of work, and returns the delay before it is called again.
	run func() (time.Duration, error)
	// release frees what the steps hold. It is called after stop, when no step runs, and perhaps again. It may be nil.
	release func()
	backoff clock.Backoff // reset by a step without error; used only by steps
	failing atomic.Bool   // the last step had an error

	mu        sync.Mutex // orders stop with the last effects of a step
	stopTimer func()     // nil unless the job waits for its timer
	running   bool
	woken     bool // since the last step began
}

func (m *Manager) newJob(p *pool) *job {
	j := &job{m: m, pool: p, backoff: clock.Backoff{Min: minBackoff, Max: maxBackoff}}
	j.ctx, j.cancel = context.WithCancel(m.ctx)
	return j
}

// stop cancels the job without waiting for its step.
func (j *job) stop() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.cancel()
	if j.stopTimer != nil {
		j.stopTimer()
	}
	if !j.running && j.release != nil {
		j.release()
	}
}

func (j *job) schedule(delay time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case j.ctx.Err() != nil || delay == never:
	case delay <= 0 || j.woken:
		j.pool.post(j.runStep)
	default:
		j.stopTimer = j.m.cfg.Clock.AfterFunc(delay, j.wake)
	}
}

// wake makes the next step begin without delay.
func (j *job) wake() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.woken = true; j.stopTimer != nil && j.ctx.Err() == nil {
		j.stopTimer()
		j.stopTimer = nil
		j.pool.post(j.runStep)
	}
}

func (j *job) runStep() {
	if !j.setRunning(true) {
		return
	}
	delay, err := j.run()
	j.failing.Store(err != nil)
	if err != nil {
		delay = j.backoff.Next()
	} else {
		j.backoff.Reset()
	}
	if j.setRunning(false) {
		j.schedule(delay)
	}
}

// setRunning notes that a step begins or has ended. It returns false if the job was stopped.
func (j *job) setRunning(running bool) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	stopped := j.ctx.Err() != nil
	j.woken = j.woken && !running
	if j.running = running && !stopped; stopped && j.release != nil {
		j.release()
	}
	return !stopped
}

// warn counts and logs the error of an operation, if there is one, and returns it.
func (j *job) warn(op Operation, err error, attrs ...any) error {
	if err == nil || j.ctx.Err() != nil {
		return err
	}
	j.m.counters.errors[op].Add(1)
	if suppressed, ok := j.m.warnings.AllowCounted(op, j.now()); ok {
		j.m.cfg.Logger.Warn("tiered storage operation failed: retrying",
			append(attrs, "operation", op.String(), "err", err, "suppressed", suppressed)...)
	}
	return err
}

func (j *job) now() time.Time { return j.m.cfg.Clock.Now() }

// earliest and latest are now, for times by which objects expire; see clock.Majority.
func (j *job) earliest() time.Time { return j.m.cfg.Majority.Earliest(j.now()) }
func (j *job) latest() time.Time   { return j.m.cfg.Majority.Latest(j.now()) }
