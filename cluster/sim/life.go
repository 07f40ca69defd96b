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

// life is one run of a node, from its start to its crash. What its rooms have set going ends with it.
type life struct {
	w    *world
	node int32
	over bool
	// asleep is until when the whole process stands still, as a virtual machine that is moved does.
	asleep time.Time
	// skew is how far the clock of the machine is ahead of the others'.
	skew time.Duration

	// threads are the executors of the node's components, and disks is that of its log directories.
	threads []*executor
	disks   *executor
	current *executor // that runs now; nil in timers and workers
	// hung is until when the disk hangs, and stalled until when anything stands still.
	hung, stalled time.Time
}

var _ clock.Clock = (*life)(nil)

// Now implements clock.Clock.
func (l *life) Now() time.Time { return l.w.Now().Add(l.skew) }

// AfterFunc implements clock.Clock.
func (l *life) AfterFunc(d time.Duration, f func()) (stop func()) {
	return l.w.AfterFunc(d, func() { l.run(f) })
}

// run runs a function of the node, once it is awake.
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

// peers is the node's way to others, which hears nothing while the node stands still.
type peers struct {
	peer.Client
	life *life
}

// Send implements peer.Client. The network finds nodes by id, so a bootstrap address, which has
// none, is resolved here. It is marked by an empty host.
func (p peers) Send(to peer.Node, class string, req kmsg.Request, timeout time.Duration, done func(kmsg.Response, error)) {
	if id, err := strconv.Atoi(strings.TrimPrefix(to.Host, hostPrefix)); err == nil && to.ID < 0 {
		to.ID, to.Host = int32(id), ""
	}
	p.Client.Send(to, class, req, timeout, func(r kmsg.Response, err error) { p.life.run(func() { done(r, err) }) })
}

// executor returns one that takes up to pause before each function, as a busy machine does.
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

// stall notes that something stands still for d, and returns until when.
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
// executor blocks after its next sync: one goroutine runs everything, so it cannot block within.
func (l *life) hangDisk(d time.Duration) {
	l.hung = l.stall(d)
	l.disks.blocked = l.hung
}

// syncs hears of each sync. It is the When of a vfs.Rule that never fails one.
func (l *life) syncs() (fails bool) {
	if e := l.current; e != nil && l.hung.After(e.blocked) {
		e.blocked = l.hung
	}
	return false
}

// executor implements serial.Executor in virtual time.
type executor struct {
	life    *life
	pause   time.Duration
	posted  []func()
	running bool
	blocked time.Time // until when it runs nothing
	turn    func()    // step, once the node is awake
}

// Post implements serial.Executor.
func (e *executor) Post(f func()) {
	e.posted = append(e.posted, f)
	if !e.running {
		e.running = true
		e.later()
	}
}

func (e *executor) later() { e.life.w.AfterFunc(e.life.w.upTo(e.pause), e.turn) }

func (e *executor) step() {
	if d := e.blocked.Sub(e.life.w.Now()); d > 0 {
		e.life.w.AfterFunc(d, e.turn)
		return
	}
	f := e.posted[0]
	e.posted = e.posted[1:]
	e.life.current = e
	f()
	e.life.current = nil
	if e.running = len(e.posted) > 0; e.running {
		e.later()
	}
}
