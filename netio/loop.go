package netio

import (
	"log/slog"
	"math"
	"runtime"
	"slices"
	"sync/atomic"
	"time"
)

// Loop is one event loop: a goroutine, locked to its thread, that owns its connections, memory,
// timers and kernel event queue. Each iteration, called a turn, runs posted functions and due
// timers, serves the connections that have work, tears down closed connections, and then waits once
// for kernel events and dispatches them.
//
// Fields below belong to the loop's thread unless they say otherwise.
type Loop struct {
	srv     *Server
	index   int
	handler Handler
	log     *slog.Logger
	drv     driver
	mail    *mailbox
	stats   loopStats    // atomic
	open    atomic.Int64 // number of connections, including those being handed over to this loop
	lost    atomic.Bool  // the loop has failed; atomic

	mem        arena
	trimTimer  *Timer // pending while mem has blocks to trim
	start      time.Time
	now        time.Time
	nowNs      int64 // since start
	yieldedNs  int64 // see wait
	rhythm     rhythm
	timers     timerHeap
	turnNo     uint64 // incremented before every wait
	shares     int    // connections served in turn sharesTurn
	sharesTurn uint64

	conns     []*Conn  // by slot, nil: free
	gens      []uint32 // by slot
	freeSlots []uint32
	nconns    int

	ready   []*Conn    // have work this turn
	later   []*Conn    // used up their share and wait for a later turn, in FIFO order
	dying   []*Conn    // to be torn down this turn
	freeReq []*Request // for reuse

	attempts attempts
	watches  []*watch // by slot, nil: free

	idle      connList // all connections, longest idle first
	stalled   connList // connections with unsent output, longest stalled first
	idleTimer *Timer   // for the head of idle, nil when none is needed
	outTimer  *Timer   // for the head of stalled
	frames    connList // connections with an incomplete frame, least recently checked first
	frameTick *Timer   // for the head of frames

	charged      int64   // bytes not yet applied to the shared budget
	starved      []*Conn // stopped reading because the input budget is exhausted
	budgetExempt *Conn   // may finish its frame although the budget is exhausted
	budgetTimer  *Timer  // runs while the budget is exhausted or starved is not empty
	wantsMemory  atomic.Bool

	reclaiming atomic.Bool // reclaimFiles is posted

	listeners    []*listener
	shuttingDown bool
	stopping     bool
	kept         int // kept frames that are not answered yet

	done        chan struct{} // closed when the loop has ended
	quiet       chan struct{} // closed when the last connection is gone in a shutdown
	quietClosed bool          // quiet has been closed
	failed      error         // the error that ended the loop; nil after a normal stop
}

func newLoop(s *Server, index int) (*Loop, error) {
	mail, err := newMailbox()
	if err != nil {
		return nil, err
	}
	now := time.Now()
	l := &Loop{
		srv: s, index: index, handler: s.handler, log: s.cfg.Logger.With("loop", index),
		mail: mail, mem: newArena(), start: now, now: now, quiet: make(chan struct{}),
		idle: connList{which: listIdle}, stalled: connList{which: listStalled}, frames: connList{which: listFrames},
	}
	l.trimTimer = l.NewTimer(l.mem.trim)
	l.attempts.watchdog = time.AfterFunc(math.MaxInt64, func() { s.cfg.Scope.Go(l.replaceThread) })
	l.attempts.watchdog.Stop()
	return l, nil
}

// Index is the loop's number, from 0 to Config.Loops-1.
func (l *Loop) Index() int { return l.index }

// Post runs f on the loop, after all functions posted earlier. Any goroutine may call it, and it
// never blocks. One eventfd write wakes a sleeping loop for any number of calls. Functions posted
// before Server.Start run when the loop starts; those posted after the server has closed are
// dropped.
func (l *Loop) Post(f func()) { l.post(f) }

// post is Post; it reports whether f will run.
func (l *Loop) post(f func()) bool { return l.send(func(m *mailbox) { m.queue = append(m.queue, f) }) }

func (l *Loop) send(add func(*mailbox)) bool {
	taken, woke := l.mail.send(add)
	if woke {
		l.stats.wakeups.Add(1)
	}
	return taken
}

// Now is the time at the start of the loop's turn. Loop thread only.
func (l *Loop) Now() time.Time { return l.now }

// run is the loop's goroutine. Its thread exits with it, because a ring belongs to the thread that
// created it. run sends the result of opening the back-end to opened. On success, it reads from
// proceed whether to serve or to exit at once.
func (l *Loop) run(backend Backend, opened chan<- error, proceed <-chan bool) {
	runtime.LockOSThread()
	drv, err := openDriver(l, backend)
	opened <- err
	if err != nil {
		close(l.done)
		return
	}
	l.drv = drv
	if !<-proceed {
		if err := drv.close(); err != nil {
			l.log.Error("cannot close the event queue", "err", err)
		}
		close(l.done)
		return
	}
	l.serve()
}

// serve runs turns until the loop ends, or another thread replaces this one.
func (l *Loop) serve() {
	runtime.LockOSThread()
	for l.failed == nil && !(l.finished() && l.mail.seal()) {
		l.serveFileUsers()
		if !l.runAttempts() {
			return
		}
		l.turn()
	}
	l.shutdown()
	close(l.done)
}

func openDriver(l *Loop, backend Backend) (driver, error) {
	if backend == BackendUring {
		return newUringDriver(l)
	}
	return newEpollDriver(l)
}

func (l *Loop) turn() {
	l.mail.run()
	l.runTimers()
	l.runReady()
	if l.shuttingDown && !l.quietClosed && l.nconns == 0 && len(l.listeners) == 0 {
		l.quietClosed = true
		close(l.quiet)
	}
	l.watchMemory()
	timeout := l.timeout()
	if timeout != 0 && !l.mail.sleep() {
		timeout = 0
	}
	l.turnNo++
	l.settleCharge()
	end := int64(time.Since(l.start))
	l.stats.busy.Add(end - l.nowNs)
	l.stats.longestTurn.observe(end-l.nowNs, end)
	err := l.wait(timeout)
	l.stats.turns.Add(1)
	if err != nil {
		l.fail(err)
	}
	// Work caused by the completions is done in the next turn, which starts at once.
}

// watchMemory publishes the arena's sizes, and schedules a trim if there is memory to return. An idle
// loop therefore stops waking up once it has returned its blocks.
func (l *Loop) watchMemory() {
	cached, trimmable := l.mem.cached()
	l.stats.memory.Store(l.mem.inUse)
	l.stats.cachedMemory.Store(int64(cached))
	if trimmable > 0 && !l.trimTimer.pending() {
		l.trimTimer.Start(trimInterval)
	}
}

// tick notes that the loop is awake, and updates its cached time. The driver calls it after each wait, and the value is used
// for the dispatch and the following turn.
func (l *Loop) tick() {
	l.mail.asleep.Store(false)
	l.now = time.Now()
	l.nowNs = int64(l.now.Sub(l.start))
}

// timeout is how long the loop may sleep.
func (l *Loop) timeout() time.Duration {
	if len(l.ready)+len(l.later)+len(l.dying)+len(l.attempts.queue) > 0 || l.finished() {
		return 0
	}
	if len(l.timers) == 0 {
		return -1
	}
	// The clock has moved since the turn began.
	return max(time.Duration(l.timers[0].when)-time.Since(l.start), 0)
}

// enqueue adds a connection to the ready list, unless it is already queued.
func (l *Loop) enqueue(c *Conn) {
	if !c.queued {
		c.queued = true
		l.ready = append(l.ready, c)
	}
}

// long counts one more connection as served in this turn. It reports whether the turn has now
// served more than fullShares connections and lasted turnTime.
func (l *Loop) long() bool {
	if l.sharesTurn != l.turnNo {
		l.sharesTurn, l.shares = l.turnNo, 0
	}
	l.shares++
	return l.shares > fullShares && time.Since(l.start)-time.Duration(l.nowNs) >= turnTime
}

// postpone defers a connection to a later turn, because it has used up its share of this turn.
func (l *Loop) postpone(c *Conn) {
	if !c.queued {
		c.queued, c.late, c.lateAt = true, true, l.turnNo
		l.later = append(l.later, c)
	}
}

// laterTime is how long one turn may spend on postponed connections. It bounds the delay that they
// add to new work on other connections.
const laterTime = time.Millisecond

// runReady serves the connections that have work: it sends output, delivers buffered frames and
// tears down closed connections. Connections postponed in earlier turns come last, oldest first,
// for up to laterTime. The loop then polls the kernel again.
func (l *Loop) runReady() {
	l.runNew()
	if len(l.later) == 0 {
		return
	}
	begin := time.Since(l.start)
	n := 0
	for n < len(l.later) && l.later[n].lateAt != l.turnNo {
		c := l.later[n]
		l.later[n] = nil
		n++
		c.queued, c.late = false, false
		c.work()
		if time.Since(l.start)-begin >= laterTime {
			break
		}
	}
	l.later = slices.Delete(l.later, 0, n)
	l.runNew()
}

// runNew serves the connections in the ready list and tears down those that are closing.
func (l *Loop) runNew() {
	for len(l.ready)+len(l.dying) > 0 {
		for i := 0; i < len(l.ready); i++ {
			c := l.ready[i]
			l.ready[i] = nil
			c.queued = false
			c.work()
		}
		l.ready = l.ready[:0]
		for i := 0; i < len(l.dying); i++ {
			c := l.dying[i]
			l.dying[i] = nil
			c.teardown()
		}
		l.dying = l.dying[:0]
	}
}

// finished reports whether a stopping loop has no connections or listeners left.
func (l *Loop) finished() bool {
	return l.stopping && l.nconns == 0 && len(l.listeners) == 0 && len(l.attempts.queue) == 0 && l.drv.idle()
}

// stop closes all connections and lets the loop end. Runs on the loop.
func (l *Loop) stop(reason error) {
	l.stopping = true
	l.closeListeners()
	for _, c := range l.conns {
		if c != nil {
			c.Close(reason)
		}
	}
}

// beginShutdown stops accepting and lets the connections finish their pending requests. It runs on the loop.
func (l *Loop) beginShutdown() {
	if l.shuttingDown {
		return
	}
	l.shuttingDown = true
	l.closeListeners()
	l.dropGonePeers()
	for _, c := range l.conns {
		if c != nil {
			l.enqueue(c)
		}
	}
}

// fail ends a loop whose kernel event queue is broken, which is never expected. The loop's
// connections are lost, but the process can continue.
func (l *Loop) fail(err error) {
	l.log.Error("event loop failed", "err", err)
	l.failed = err
	l.lost.Store(true)
}

// shutdown releases what the loop holds, after its last turn.
func (l *Loop) shutdown() {
	if l.failed != nil {
		l.abandon()
	}
	l.settleCharge()
	if err := l.drv.close(); err != nil {
		l.log.Error("cannot close the event queue", "err", err)
	}
	if err := l.mail.close(); err != nil {
		l.log.Error("cannot close the eventfd", "err", err)
	}
	for _, u := range l.mail.takeUsers() { // only after a failure
		u.skipped()
	}
	if l.kept > 0 || l.failed != nil {
		// A worker may still be reading a kept frame, or the kernel may still be using a buffer. The memory
		// therefore stays mapped until the process exits.
		l.log.Warn("requests still pending at shutdown", "requests", l.kept)
		return
	}
	l.mem.close()
}

// abandon closes the connections of a failed loop without its driver.
func (l *Loop) abandon() {
	l.drv = &lostDriver{loop: l, driver: l.drv}
	l.stop(l.failed)
	l.runReady()
}

// lostDriver replaces a driver that has failed. It closes descriptors without waiting for the kernel.
type lostDriver struct {
	driver
	loop *Loop
}

func (d *lostDriver) setRead(*Conn, bool)                   {}
func (d *lostDriver) send(*Conn, []byte) (int, bool, error) { return 0, false, d.loop.failed }
func (d *lostDriver) awaitWritable(*Conn)                   {}
func (d *lostDriver) detach(c *Conn)                        { d.loop.onDetached(c) }
func (d *lostDriver) listen(*listener)                      {}
func (d *lostDriver) unlisten(ln *listener)                 { d.loop.onUnlistened(ln) }
