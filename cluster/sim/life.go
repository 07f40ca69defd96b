package sim

import (
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/internal/clock"
	"kserver/internal/serial"
)

// life is one run of a node's process, from start to crash. The node's timers and executors end with it.
type life struct {
	w    *world
	node int32
	over bool
	// asleep is when the current freeze of the whole process ends. A freeze models, for example, the
	// migration of a virtual machine.
	asleep time.Time
	// skew is how far this machine's clock is ahead of the simulation's clock.
	skew time.Duration

	// threads holds the executors of the node's components; disks is the executor of its log directories.
	threads []*executor
	disks   *executor
	current *executor // the running executor; nil in timers and workers
	// hung is when the disk hang ends, and stalled is when the last stall of any kind ends.
	hung, stalled time.Time
	// diskLatency is added to the disk's operations until slowUntil.
	diskLatency time.Duration
	slowUntil   time.Time
}

var _ clock.Clock = (*life)(nil)

// Now implements clock.Clock.
func (l *life) Now() time.Time { return l.w.Now().Add(l.skew) }

// AfterFunc implements clock.Clock.
func (l *life) AfterFunc(d time.Duration, f func()) (stop func()) {
	return l.w.AfterFunc(d, func() { l.run(f) })
}

// run runs a function of the node. It delays the function while the node is frozen, and drops it after
// a crash.
func (l *life) run(f func()) {
	if l.over {
		return
	}
	if d := l.asleep.Sub(l.w.Now()); d > 0 {
		l.AfterFunc(d, f)
		return
	}
	l.w.checks.ran[l.node] = true
	f()
}

// Read implements io.Reader with random bytes.
func (l *life) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(l.w.rand.Uint32())
	}
	return len(p), nil
}

// peers is the node's peer.Client. It delays responses while the node is frozen.
type peers struct {
	peer.Pool
	life *life
}

// Send implements peer.Client. The network finds nodes by id, so a bootstrap address, which has no id,
// is resolved here and marked with an empty host.
func (p peers) Send(to peer.Node, class string, req kmsg.Request, timeout time.Duration, done func(kmsg.Response, error)) {
	if id, err := strconv.Atoi(strings.TrimPrefix(to.Host, hostPrefix)); err == nil && to.ID < 0 {
		to.ID, to.Host = int32(id), ""
	}
	p.Pool.Send(to, class, req, timeout, func(r kmsg.Response, err error) { p.life.run(func() { done(r, err) }) })
}

// Connect implements peer.Pool.
func (p peers) Connect(to peer.Node, timeout time.Duration, done func(error)) {
	p.Pool.Connect(to, timeout, func(err error) { p.life.run(func() { done(err) }) })
}

// executor returns an executor that waits up to pause before each function, to model a busy machine.
func (l *life) executor(pause time.Duration) *executor {
	e := &executor{life: l, pause: pause}
	e.turn = func() { l.run(e.step) }
	return e
}

// thread returns the executor of a component.
func (l *life) thread() serial.Executor {
	e := l.executor(100 * time.Microsecond)
	l.threads = append(l.threads, e)
	return e
}

// stall records a stall of duration d, and returns when it ends.
func (l *life) stall(d time.Duration) time.Time {
	until := l.w.Now().Add(d)
	if until.After(l.stalled) {
		l.stalled = until
	}
	return until
}

// freeze stops the whole process for d.
func (l *life) freeze(d time.Duration) { l.asleep = l.stall(d) }

// stallThread stops one component for d, while the others go on.
func (l *life) stallThread(d time.Duration) { pick(l.w, l.threads...).blocked = l.stall(d) }

// hangDisk makes the disk hang for d. The log directories do no background work, and any other
// executor blocks after its next sync. It cannot block inside the sync, because one goroutine runs
// everything.
func (l *life) hangDisk(d time.Duration) {
	l.hung = l.stall(d)
	l.disks.blocked = l.hung
}

// savesHandOff decides whether a thread does work that it could pass on. Only every sixth seed does so, because a hand-off lets more
// events come in between.
func (w *world) savesHandOff() bool { return w.cfg.Seed%6 == 5 && pick(w, true, true, false) }

// syncs is called for each sync, and blocks the current executor if the disk hangs or is slow. It is the
// When function of a vfs.Rule, and never injects an error.
func (l *life) syncs() (fails bool) {
	if e := l.current; e != nil && l.hung.After(e.blocked) {
		e.blocked = l.hung
	}
	if e, until := l.current, l.w.Now().Add(l.diskDelay()); e != nil && e != l.disks && until.After(e.blocked) {
		e.blocked = until
	}
	return false
}

// executor implements serial.Executor in virtual time.
type executor struct {
	life    *life
	pause   time.Duration
	posted  []func()
	task    *coroutine // runs the current function if it may pause, or has paused
	running bool
	blocked time.Time // runs nothing before this time
	turn    func()    // calls step once the node is not frozen
}

// Post implements serial.Executor.
func (e *executor) Post(f func()) {
	e.posted = append(e.posted, f)
	if !e.running {
		e.running = true
		e.later()
	}
}

func (e *executor) later() {
	d := e.life.w.upTo(e.pause)
	if e == e.life.disks {
		d += e.life.diskDelay()
	}
	e.life.w.AfterFunc(d, e.turn)
}

func (e *executor) step() {
	if d := e.blocked.Sub(e.life.w.Now()); d > 0 {
		e.life.w.AfterFunc(d, e.turn)
		return
	}
	e.life.current = e
	e.call()
	e.life.current = nil
	if e.running = len(e.posted) > 0 || e.task != nil; e.running {
		e.later()
	}
}
