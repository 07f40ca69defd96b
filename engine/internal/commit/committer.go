package commit

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/engine/internal/background"
	"kserver/engine/internal/disk"
	"kserver/internal/commitdelay"
	"kserver/internal/histogram"
	"kserver/internal/planted"
	"kserver/netio/uring"
)

// Committer does group commit for the logs of one directory. A round takes all queued logs, makes
// their writes durable together, in their segments or in the commit journal, and advances their
// durable end offsets. Appends during a round wait for the next round, which starts as soon as it may. Only if
// all its requests are delayable may it wait for more of them; see package commitdelay.
//
// Rounds begin in turns; requests only enqueue. If the policy allows, a round that needs only one journal frame writes it in
// the background, so that the next one can overlap it. Rounds always finish in order. In a round with many appends, other
// goroutines share the work on the logs (Config.Threads): capturing their writes, copying them into the journal's frame, and
// notifying their owners.
type Committer struct {
	dir     *disk.Dir
	cfg     Config
	journal *commitJournal
	keeper  *keeper
	loop    background.Loop
	delay   background.Delay

	turnMu  sync.Mutex // held during a turn, and by Exclude
	failed  sync.Once
	spender spender

	mu            sync.Mutex
	queue         []*State
	queuedAt      time.Time // when the oldest queued log was enqueued
	requests      int       // calls of Enqueue since the queue was taken: about one for each append
	delayable     bool      // WakeDelayed was called since then
	timing        commitdelay.Rounds
	invalidations []invalidation
	running       []*round // oldest first
	spare         []*round // for their memory
	stopped       bool

	// Owned by the oldest running round.
	syncer  syncer
	targets []disk.SyncTarget // scratch space

	rounds, logs, files atomic.Uint64
	took                histogram.Histogram // durations of the rounds
}

// New returns the committer of a directory. The caller calls Wake when the directory fails.
func New(d *disk.Dir, cfg Config) *Committer {
	c := &Committer{dir: d, cfg: cfg, syncer: syncer{d: d, threads: cfg.SyncThreads, uring: cfg.Uring && uring.Available() == nil}}
	c.loop, c.delay = d.Runner.NewLoop(c.delayedTurn), d.Runner.NewDelay()
	c.journal = newCommitJournal(d, &c.cfg, c.Wake)
	c.keeper = newKeeper(c.journal)
	return c
}

// Start starts the background work.
func (c *Committer) Start() {
	c.loop.Start()
	c.keeper.loop.Start()
}

// Request asks for a round that covers everything written to l so far.
func (c *Committer) Request(l *State) {
	if c.Enqueue(l) {
		c.Wake()
	}
}

// Enqueue adds l to the next round. If it returns true, the caller must wake the committer.
func (c *Committer) Enqueue(l *State) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests++
	if l.committer.Load() != c || c.stopped { // a move has synced what was written before it
		return false
	}
	if !l.queued {
		c.enqueueLocked(l)
	}
	return true // also for a log that was queued, because its round may be delayed
}

func (c *Committer) enqueueLocked(l *State) {
	if len(c.queue) == 0 {
		c.queuedAt = c.dir.Clock.Now()
		c.dir.Commits.Begin()
	}
	l.queued = true
	c.queue = append(c.queue, l)
}

// Wake makes the committer look for work at once. It never blocks.
func (c *Committer) Wake() {
	c.delay.Skip()
	c.loop.Wake()
}

// WakeDelayed is Wake for a request whose client does not wait for it, so that the round may wait for more requests.
func (c *Committer) WakeDelayed() {
	c.mu.Lock()
	c.delayable = true
	c.mu.Unlock()
	c.loop.Wake()
}

// Drive must be called before waiting for a round; see background.Loop.
func (c *Committer) Drive() { c.loop.Drive() }

// Exclude waits for the running rounds, and lets no other begin until resume is called.
func (c *Committer) Exclude() (resume func()) {
	c.turnMu.Lock()
	c.loop.Wait()
	return c.turnMu.Unlock
}

// HandOver takes a log out of the queue, and gives it to another committer. Rounds are excluded.
func (c *Committer) HandOver(l *State, to *Committer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.queued {
		l.queued = false
		if c.queue = slices.DeleteFunc(c.queue, func(other *State) bool { return other == l }); len(c.queue) == 0 {
			c.dir.Commits.End()
		}
	}
	l.committer.Store(to)
}

// delayedTurn is the committer's own Turn. It holds no lock while it waits, so that others can begin a round meanwhile.
func (c *Committer) delayedTurn() (more bool) {
	var delay time.Duration
	if !c.journal.policy().slow() { // on a slow device, requests share a round anyway
		c.mu.Lock()
		delay = c.timing.Delay(c.dir.Clock.Now())
		c.mu.Unlock()
	}
	if c.delay.Wait(delay); delay > 0 {
		c.mu.Lock()
		c.queuedAt = c.dir.Clock.Now() // reads must not be throttled for a wait that they did not cause
		c.mu.Unlock()
	}
	return c.Turn()
}

// Turn begins one round for the queued work, and finishes it unless the next may overlap it. It returns false if there is
// nothing to do now. The committer calls it by itself.
func (c *Committer) Turn() (more bool) {
	if err := c.dir.Offline(); err != nil {
		c.Exclude()() // no log leaves an offline directory afterwards
		c.failed.Do(func() { c.failAll(err) })
		return false
	}
	c.turnMu.Lock()
	defer c.turnMu.Unlock()
	return c.beginRound()
}

// Help does a turn in place of an idle committer, and otherwise wakes it. No caller waits for an isolated directory's syncs.
func (c *Committer) Help() {
	if c.dir.Isolated() || !c.loop.TakesHelp() || c.dir.Offline() != nil || !c.turnMu.TryLock() {
		c.Wake()
		return
	}
	defer c.turnMu.Unlock()
	c.mu.Lock()
	stopped := c.stopped
	c.mu.Unlock()
	if !stopped {
		c.beginRound()
	}
}

// beginRound is the work of a turn. turnMu is held.
func (c *Committer) beginRound() bool {
	r, limit := c.take(c.journal.policy())
	if r == nil {
		return false
	}
	if r.prepare(); limit > 1 && r.mayBeOverlapped() {
		c.loop.Go(func() { c.writeInFlight(r) })
	} else {
		r.finish()
	}
	return true
}

// writeInFlight writes the frame of an overlapped round. A replay stops at the first missing frame, so the round must not be
// acknowledged before the earlier ones. If one of those is still being written, its goroutine finishes this round too.
func (c *Committer) writeInFlight(r *round) {
	if r.write(); planted.Is(planted.RoundsUnordered) {
		r.acknowledgeTooSoon()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for r.waiting = true; len(c.running) > 0 && c.running[0].waiting; {
		oldest := c.running[0]
		oldest.waiting = false
		c.mu.Unlock()
		oldest.finish()
		c.Wake()
		c.mu.Lock()
	}
}

// awaitEarlier returns when r is the oldest running round. Only the round of the current turn can find earlier ones.
func (c *Committer) awaitEarlier(r *round) {
	c.mu.Lock()
	oldest := len(c.running) == 0 || c.running[0] == r // the round of Renew is not listed
	c.mu.Unlock()
	if !oldest {
		c.loop.Wait()
	}
}

// take moves the queued work into a new round. It returns nil if there is no work, or limit rounds are running.
func (c *Committer) take(p policy) (r *round, limit int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	threads := c.cfg.Threads(c.requests)
	if limit = p.framesInFlight(threads); c.cfg.AlwaysOverlap {
		limit = maxFramesInFlight
	}
	if len(c.queue) == 0 && len(c.invalidations) == 0 && !c.journal.broken.Load() || len(c.running) >= limit {
		return nil, limit
	}
	if n := len(c.spare); n > 0 {
		r, c.spare = c.spare[n-1], c.spare[:n-1]
	} else {
		r = &round{c: c}
	}
	r.logs, c.queue = c.queue, r.logs[:0]
	r.invalidations, r.asked, r.began = c.invalidations, c.queuedAt, c.dir.Clock.Now()
	r.threads = threads
	c.timing.Began(r.began, c.requests, c.delayable)
	c.invalidations, c.requests, c.delayable = nil, 0, false
	for _, l := range r.logs {
		l.queued = false
	}
	c.running = append(c.running, r)
	return r, limit
}

// retire counts the oldest running round, which is over.
func (c *Committer) retire(r *round) {
	c.rounds.Add(1)
	c.logs.Add(uint64(len(r.logs)))
	c.files.Add(uint64(r.files))
	c.took.Observe(c.dir.Clock.Now().Sub(r.began))
	if len(r.logs) > 0 {
		c.dir.Commits.End()
	}
	clear(r.logs)
	c.mu.Lock()
	c.running, c.spare = slices.Delete(c.running, 0, 1), append(c.spare, r)
	c.mu.Unlock()
}

// failAll stops the committer, and passes err to all that wait for it.
func (c *Committer) failAll(err error) {
	c.mu.Lock()
	c.stopped = true
	invalidations := c.invalidations
	c.queue, c.invalidations = nil, nil
	c.mu.Unlock()
	completeInvalidations(invalidations, err)
	c.cfg.OnFailed(err)
}

// Close runs the pending rounds, syncs the journaled segments and removes the journal. It returns the directory's error if that
// is offline; the next startup then replays the journal.
func (c *Committer) Close() error {
	c.mu.Lock()
	c.stopped = true
	c.mu.Unlock()
	c.keeper.loop.Stop()
	c.loop.Stop()
	for c.Exclude()(); c.Turn(); {
		c.loop.Wait()
	}
	c.syncer.close()
	defer c.journal.closeFiles()
	return c.keeper.dropJournal()
}

// Flush syncs the segments of all data that is journaled so far, and frees those frames. An error takes the directory offline.
func (c *Committer) Flush() error { return c.keeper.flush(false) }

// Journaled counts the segments that stay open until the next flush.
func (c *Committer) Journaled() int { return int(c.journal.openSegments.Load()) }

// OtherDevice returns Config.JournalDir while commits may depend on it, and otherwise "".
func (c *Committer) OtherDevice() string {
	if !c.journal.enabled() {
		return ""
	}
	return c.cfg.JournalDir
}

// Stats counts the commit rounds of one log directory.
type Stats struct {
	Syncer string             // how files are synced: "io_uring" or "fdatasync"
	Rounds uint64             // rounds done
	Logs   uint64             // logs committed in them
	Files  uint64             // files and directories synced in them
	Took   histogram.Snapshot // how long rounds took
	// Running is how long the oldest running round has taken so far, or 0 if no round is running.
	Running time.Duration
	Journal JournalStats
}

// Stats does not wait for the disk.
func (c *Committer) Stats() Stats {
	s := Stats{
		Syncer: c.syncer.name(), Rounds: c.rounds.Load(), Logs: c.logs.Load(), Files: c.files.Load(), Journal: c.journal.stats(),
	}
	c.mu.Lock()
	if len(c.running) > 0 {
		s.Running = max(0, c.dir.Clock.Now().Sub(c.running[0].began))
	}
	c.mu.Unlock()
	s.Took.Add(&c.took)
	return s
}
