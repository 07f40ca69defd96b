package commit

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/diskpolicy"
	"kserver/engine/internal/background"
	"kserver/engine/internal/commit/schedule"
	"kserver/engine/internal/disk"
	"kserver/internal/histogram"
)

// Committer does group commit for the logs of one directory. A round takes all queued logs, makes
// their writes durable together, in their segments or in the commit journal, and advances their
// durable end offsets. Appends during a round wait for the next round, which begins as soon as it may.
//
// Package schedule says which thread does a round. In a round with many appends, other goroutines share the work on the
// logs (Config.Threads): capturing their writes, copying them into the journal's frame, and notifying their owners.
type Committer struct {
	dir       *disk.Dir
	cfg       Config
	journal   *commitJournal
	keeper    *keeper
	goroutine background.Loop // calls step

	excluder              sync.Mutex // held by Exclude
	failed, refusalLogged sync.Once
	targets               []disk.SyncTarget // scratch space of the oldest running round

	mu            sync.Mutex
	queue         []*State
	requests      int // calls of Enqueue since the queue was taken: about one for each append
	invalidations []invalidation
	schedule      schedule.State
	threads       []*thread // by their ids
	running       []*round  // oldest first, as in the schedule
	spare         []*round  // for their memory
	changed       sync.Cond // the schedule has changed
	stopped       bool

	rounds, logs, files atomic.Uint64
	took                histogram.Histogram // durations of the rounds
}

// New returns the committer of a directory. The caller calls Wake when the directory fails.
func New(d *disk.Dir, cfg Config) *Committer {
	c := &Committer{dir: d, cfg: cfg, threads: []*thread{worker}}
	c.goroutine, c.changed.L = d.Runner.NewLoop(c.step), &c.mu
	c.journal = newCommitJournal(d, &c.cfg, c.Wake)
	c.keeper = newKeeper(c.journal)
	return c
}

// Start starts the background work.
func (c *Committer) Start() {
	c.goroutine.Start()
	c.keeper.loop.Start()
}

// Request asks for a round that covers everything written to l so far.
func (c *Committer) Request(l *State) {
	if c.Enqueue(l) {
		c.request(nil)
	}
}

// Enqueue adds l to the next round. If it returns true, the caller must call RequestRound.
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
	return true
}

func (c *Committer) enqueueLocked(l *State) {
	if len(c.queue) == 0 {
		c.dir.Commits.Begin()
	}
	l.queued = true
	c.queue = append(c.queue, l)
}

// queueLocked describes the queue to the schedule.
func (c *Committer) queueLocked() schedule.Queue {
	changesJournal := len(c.invalidations) > 0 || c.journal.broken.Load()
	if (len(c.queue) == 0 && !changesJournal) || c.dir.Offline() != nil {
		return schedule.Queue{}
	}
	threads, maxRounds := c.cfg.Threads(c.requests), diskpolicy.MaxFramesInFlight
	if !c.cfg.AlwaysOverlap {
		maxRounds = c.journal.policy().FramesInFlight(threads)
	}
	return schedule.Queue{MaxRounds: maxRounds, NeedsWorker: changesJournal || c.stopped || threads > 1, Now: c.dir.Clock.Now()}
}

// takeQueueLocked moves the queued work into a round.
func (c *Committer) takeQueueLocked() (r *round) {
	if n := len(c.spare); n > 0 {
		r, c.spare = c.spare[n-1], c.spare[:n-1]
	} else {
		r = &round{c: c}
		r.wrote = r.frameEnded
	}
	r.logs, c.queue = c.queue, r.logs[:0]
	r.progress = progress{invalidations: c.invalidations, began: c.dir.Clock.Now(), threads: c.cfg.Threads(c.requests)}
	c.invalidations, c.requests = nil, 0
	for _, l := range r.logs {
		l.queued = false
	}
	return r
}

// Wake makes the committer's goroutine look for work. It never blocks.
func (c *Committer) Wake() { c.goroutine.Wake() }

// Drive must be called before waiting for a round; see background.Loop.
func (c *Committer) Drive() { c.goroutine.Drive() }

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
	c.goroutine.Stop()
	for c.Exclude()(); c.RunRound(); {
		c.Exclude()()
	}
	c.goroutine.Wait() // the goroutine that has finished the last round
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
	s := Stats{Rounds: c.rounds.Load(), Logs: c.logs.Load(), Files: c.files.Load(), Journal: c.journal.stats()}
	c.mu.Lock()
	if len(c.running) > 0 {
		s.Running = max(0, c.dir.Clock.Now().Sub(c.running[0].began))
	}
	c.mu.Unlock()
	s.Took.Add(&c.took)
	return s
}
