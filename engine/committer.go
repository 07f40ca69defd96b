package engine

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/internal/histogram"
	"kserver/pagecache"
)

// committer does group commit for the logs of one directory. A round takes all queued logs, makes
// their writes durable together, in their segments or in the commit journal, and advances their
// durable end offsets. Appends during a round wait for the next round, which starts as soon as it may. There
// is no timer: under load, rounds run back to back, and a single append is synced at once.
//
// One goroutine, run, begins the rounds; request and invalidate only enqueue. On a slow device, a round that needs
// only one journal frame continues on a goroutine of its own, so that the next one can overlap it. Rounds always
// finish in order. In a round with many appends, other goroutines share the work on the logs (Config.CommitThreads):
// capturing their writes, copying them into the journal's frame, and notifying their listeners. The committer's lock
// is a leaf lock.
type committer struct {
	dir    *logDir
	device *pagecache.Commits // makes cold reads, compaction and the scrubber yield to rounds; may be nil

	// roundMu is held for reading from taking the queue to the end of the round. A move takes it to keep rounds away
	// from its log. Take it before checkpointMu.
	roundMu sync.RWMutex

	mu            sync.Mutex
	queue         []*Log
	queuedAt      time.Time // when the oldest queued log was enqueued
	requests      int       // calls of enqueue since the queue was taken: about one for each append
	invalidations []invalidation
	running       []*round  // oldest first
	spare         []*round  // for their memory
	finished      sync.Cond // a round has left running
	stopped       bool
	wake          chan struct{} // capacity 1
	done          chan struct{}

	failed bool // owned by the goroutine that calls turn

	// Owned by the oldest running round.
	syncer  roundSyncer
	targets []syncTarget // scratch space

	rounds, logs, files atomic.Uint64
	took                histogram.Histogram // durations of the rounds
}

func newCommitter(d *logDir, syncer roundSyncer) *committer {
	var device *pagecache.Commits
	if warm := d.m.cfg.Warm; warm != nil {
		device, _ = warm.Commits(d.path) // an in-memory directory has no device
	}
	c := &committer{dir: d, syncer: syncer, device: device, wake: make(chan struct{}, 1), done: make(chan struct{})}
	c.finished.L = &c.mu
	return c
}

// request asks for a round that covers everything written to l so far.
func (c *committer) request(l *Log) {
	if c.enqueue(l) {
		c.wakeUp()
	}
}

// enqueue adds l to the next round. If it returns true, the caller must wake the committer.
func (c *committer) enqueue(l *Log) bool {
	c.mu.Lock()
	c.requests++
	if l.dir() != c.dir || l.commitQueued || c.stopped { // a move has synced what was written before it
		c.mu.Unlock()
		return false
	}
	c.enqueueLocked(l)
	c.mu.Unlock()
	return true
}

func (c *committer) enqueueLocked(l *Log) {
	if len(c.queue) == 0 {
		c.queuedAt = c.dir.m.cfg.Clock.Now()
		c.dir.watch.commits.begin(c.dir.m)
	}
	l.commitQueued = true
	c.queue = append(c.queue, l)
}

// handOver takes a log out of the queue and makes to its directory. roundMu is held.
func (c *committer) handOver(l *Log, to *logDir) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.commitQueued {
		l.commitQueued = false
		if c.queue = slices.DeleteFunc(c.queue, func(other *Log) bool { return other == l }); len(c.queue) == 0 {
			c.dir.watch.commits.end(c.dir.m)
		}
	}
	l.home.Store(to)
}

func (c *committer) wakeUp() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
	c.dir.m.background.stepLater()
}

// run is the committer's goroutine. It exits once stop was called and the queue is empty, or after the
// directory has failed and all its logs were notified.
func (c *committer) run() {
	defer close(c.done)
	defer c.syncer.close()
	for {
		more, end := c.turn()
		if end {
			return
		}
		if !more {
			<-c.wake
		}
	}
}

// turn begins one round for the queued work, and finishes it unless the next may overlap it. more is false if there is
// nothing to do now; end is true if the committer has stopped or failed.
func (c *committer) turn() (more, end bool) {
	limit := c.dir.journal.policy().framesInFlight()
	r, end := c.begin(limit)
	switch {
	case r == nil:
		return false, end
	case limit > 1 && r.mayBeOverlapped() && !c.dir.m.cfg.Stepped:
		go func() {
			r.finish()
			c.wakeUp()
		}()
	default:
		r.finish()
	}
	return true, false
}

// begin takes the queue and prepares its round. It returns nil if there is no work, or limit rounds are running. A round
// that may not be overlapped must finish before the next call.
func (c *committer) begin(limit int) (r *round, end bool) {
	c.roundMu.RLock()
	c.mu.Lock()
	err, idle := c.dir.offline(), len(c.running) == 0
	due := len(c.queue) > 0 || len(c.invalidations) > 0 || c.dir.journal.broken.Load()
	if err == nil && due && len(c.running) < limit {
		r = c.takeLocked()
	}
	end = idle && (err != nil || c.stopped && !due)
	c.mu.Unlock()
	if r != nil {
		r.prepare()
		return r, false
	}
	c.roundMu.RUnlock() // no log leaves an offline directory
	if end && err != nil && !c.failed {
		c.failed = true
		c.failAll(err)
	}
	return nil, end
}

// takeLocked moves the queued work into a new round.
func (c *committer) takeLocked() *round {
	var r *round
	if n := len(c.spare); n > 0 {
		r, c.spare = c.spare[n-1], c.spare[:n-1]
	} else {
		r = &round{c: c}
	}
	r.logs, c.queue = c.queue, r.logs[:0]
	r.invalidations, r.asked, r.began = c.invalidations, c.queuedAt, c.dir.m.cfg.Clock.Now()
	r.threads = c.dir.m.cfg.commitThreadsFor(c.requests)
	c.invalidations, c.requests = nil, 0
	for _, l := range r.logs {
		l.commitQueued = false
	}
	c.running = append(c.running, r)
	return r
}

// awaitEarlier returns when r is the oldest running round.
func (c *committer) awaitEarlier(r *round) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.running[0] != r {
		if oldest := c.running[0]; c.dir.m.cfg.Stepped { // no other goroutine will finish it
			c.mu.Unlock()
			oldest.finish()
			c.mu.Lock()
		} else {
			c.finished.Wait()
		}
	}
}

// retire counts the oldest running round, which is over.
func (c *committer) retire(r *round) {
	c.rounds.Add(1)
	c.logs.Add(uint64(len(r.logs)))
	c.files.Add(uint64(r.files))
	c.took.Observe(c.dir.m.cfg.Clock.Now().Sub(r.began))
	if len(r.logs) > 0 {
		c.dir.watch.commits.end(c.dir.m)
	}
	clear(r.logs)
	c.mu.Lock()
	c.running, c.spare = slices.Delete(c.running, 0, 1), append(c.spare, r)
	c.mu.Unlock()
	c.finished.Broadcast()
	c.roundMu.RUnlock()
}

// failAll stops the committer, fails all logs of the directory and calls Config.OnOffline.
func (c *committer) failAll(err error) {
	c.mu.Lock()
	c.stopped = true
	invalidations := c.invalidations
	c.queue, c.invalidations = nil, nil
	c.mu.Unlock()
	completeInvalidations(invalidations, err)
	for _, l := range sortedLogs(c.dir.logs()) {
		l.fail(err)
	}
	if onOffline := c.dir.m.cfg.OnOffline; onOffline != nil {
		onOffline(c.dir.path, err)
	}
}

// stop runs the pending rounds and waits for the goroutine to exit. Later calls do nothing.
func (c *committer) stop() {
	c.mu.Lock()
	c.stopped = true
	c.mu.Unlock()
	if c.dir.m.cfg.Stepped {
		select {
		case <-c.done:
		default:
			c.run()
		}
	}
	c.wakeUp()
	<-c.done
}

// CommitStats counts the commit rounds of one log directory.
type CommitStats struct {
	Syncer string             // how files are synced: "io_uring" or "fdatasync"
	Rounds uint64             // rounds done
	Logs   uint64             // logs committed in them
	Files  uint64             // files and directories synced in them
	Took   histogram.Snapshot // how long rounds took
	// Running is how long the oldest running round has taken so far, or 0 if no round is running.
	Running time.Duration
	Journal JournalStats
}

func (c *committer) stats() CommitStats {
	s := CommitStats{
		Syncer: c.syncer.name(), Rounds: c.rounds.Load(), Logs: c.logs.Load(), Files: c.files.Load(), Journal: c.dir.journal.stats(),
	}
	c.mu.Lock()
	if len(c.running) > 0 {
		s.Running = max(0, c.dir.m.cfg.Clock.Now().Sub(c.running[0].began))
	}
	c.mu.Unlock()
	s.Took.Add(&c.took)
	return s
}
