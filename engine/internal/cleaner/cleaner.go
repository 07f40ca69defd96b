package cleaner

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"kserver/engine/internal/compact"
	"kserver/engine/internal/partlog"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/internal/throttle"
)

// Cleaner compacts the logs whose cleanup.policy includes compact. It corresponds to Kafka's
// LogCleaner and LogCleanerManager.
//
// Each thread picks the log with the highest dirty ratio and compacts it, or waits for
// Backoff if no log is due. Only one thread compacts a given log at a time. Event loops, appends and
// committers never call the cleaner, and it holds no log lock while it reads or writes records.
//
// Truncation, deletion and removing compact from cleanup.policy do not wait for a running cleaning.
// The cleaning aborts at its next step, at the latest before it
// swaps in its result.
//
// States of a log: idle -> in progress (Pick) -> idle (done), or uncleanable until the broker restarts
// (done, after a corrupt or unreadable batch).
type Cleaner struct {
	env      *partlog.Env
	host     Host
	throttle throttle.Throttle

	pickMu sync.Mutex // held while the next log is chosen

	mu          sync.Mutex // leaf lock
	cfg         Config
	wakers      map[int]chan struct{}           // by thread id; threads with id >= cfg.Threads exit
	inProgress  map[partlog.TopicPartition]bool // by name: work on a deleted log still uses the paths of its successor
	uncleanable map[*partlog.Log]error
	held        map[*partlog.Log]bool            // logs whose last cleaning kept expired tombstones or markers
	expiries    map[*partlog.Log]tombstoneExpiry // of the logs with max.compaction.lag.ms
	stopped     bool
	threads     sync.WaitGroup
	stopping    chan struct{} // closed by Stop

	stats counters
}

// Host is what the cleaner needs to know about the node's logs.
type Host interface {
	// Logs lists all logs, in no order.
	Logs() []*partlog.Log
	// Moving reports whether a log is being copied to another directory. Compaction would make the copy obsolete.
	Moving(l *partlog.Log) bool
	// FindDamage reads a whole log, and records the damage that has failed its compaction.
	FindDamage(l *partlog.Log)
}

// counters are summed over all cleanings.
type counters struct {
	cleanings, aborted, failed atomic.Uint64
	bytesRead, bytesWritten    atomic.Uint64
	recordsRead, recordsKept   atomic.Uint64
	invalidRecords             atomic.Uint64
}

// Stats counts compactions since the start.
type Stats struct {
	Cleanings    uint64 // logs compacted
	Aborted      uint64 // aborted because the log changed meanwhile
	Failed       uint64 // ended by an error, a full disk included
	BytesRead    uint64
	BytesWritten uint64
	RecordsRead  uint64
	RecordsKept  uint64
	// InvalidRecords counts the records that were dropped because they had no key.
	InvalidRecords uint64
	// InProgress and Uncleanable are current numbers of logs. An uncleanable log has a corrupt batch;
	// its data is kept, and it is not compacted again until a restart.
	InProgress, Uncleanable int
	// Held counts the logs whose last compaction kept expired tombstones or markers for an out-of-sync
	// replica.
	Held int
}

// New returns a cleaner without threads; see Start.
func New(env *partlog.Env, cfg Config, host Host) *Cleaner {
	c := &Cleaner{
		env: env, host: host, cfg: cfg, wakers: make(map[int]chan struct{}), inProgress: make(map[partlog.TopicPartition]bool),
		uncleanable: make(map[*partlog.Log]error), held: make(map[*partlog.Log]bool), expiries: make(map[*partlog.Log]tombstoneExpiry),
		stopping: make(chan struct{}),
	}
	c.throttle.SetRate(c.cfg.MaxBytesPerSecond)
	return c
}

// Start starts cleaner threads until the configured number is running.
func (c *Cleaner) Start() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cfg.Disabled || c.stopped {
		return
	}
	for id := range c.cfg.Threads {
		if c.wakers[id] == nil {
			wake := make(chan struct{}, 1)
			c.wakers[id] = wake
			c.threads.Go(func() { c.run(id, wake) })
		}
	}
}

// Configure applies new settings. It wakes waiting threads at once; buffer sizes change with a
// thread's next log.
func (c *Cleaner) Configure(cfg Config) {
	c.mu.Lock()
	cfg.Disabled = c.cfg.Disabled
	c.cfg = cfg
	c.throttle.SetRate(cfg.MaxBytesPerSecond)
	for _, wake := range c.wakers {
		wakeUp(wake)
	}
	started := len(c.wakers) > 0
	c.mu.Unlock()
	if started {
		c.Start()
	}
}

func (c *Cleaner) config() Config {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cfg
}

// Stop aborts running cleanings and waits for the threads to exit.
func (c *Cleaner) Stop() {
	c.mu.Lock()
	if !c.stopped {
		c.stopped = true
		close(c.stopping)
	}
	c.mu.Unlock()
	c.threads.Wait()
}

func wakeUp(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// run is the main loop of a cleaner thread.
func (c *Cleaner) run(id int, wake chan struct{}) {
	var w compact.Compactor
	for c.keepRunning(id) {
		found, err := c.cleanNext(&w)
		if found && err == nil {
			continue
		}
		w = compact.Compactor{} // frees its buffers
		c.pause(wake, c.config().Backoff)
	}
}

// keepRunning reports whether thread id should keep running. If not, it frees the id.
func (c *Cleaner) keepRunning(id int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped || id >= c.cfg.Threads {
		delete(c.wakers, id)
		return false
	}
	return true
}

// pause waits for d, the next Configure, or Stop.
func (c *Cleaner) pause(wake chan struct{}, d time.Duration) {
	cancel := c.env.Clock.AfterFunc(d, func() { wakeUp(wake) })
	defer cancel()
	select {
	case <-wake:
	case <-c.stopping:
	}
}

// cleanNext compacts the log that needs it most; found is false when none does.
func (c *Cleaner) cleanNext(w *compact.Compactor) (found bool, err error) {
	t, found := c.Pick()
	if !found {
		return false, nil
	}
	return true, c.Clean(w, t)
}

// Clean compacts the log of a task from Pick.
//
// Errors: partlog.ErrCleaningAborted, ErrCorrupt, ErrStorage and other I/O errors.
func (c *Cleaner) Clean(w *compact.Compactor, t Task) error {
	err := c.compact(w, t)
	if err != nil && t.log.Aborted() && !errors.Is(err, partlog.ErrCleaningAborted) {
		err = fmt.Errorf("%w: %w", partlog.ErrCleaningAborted, err) // the error came from a concurrent truncation
	}
	c.done(t, err)
	return err
}

// done marks a log as no longer in progress and handles the result of its cleaning.
func (c *Cleaner) done(t Task, err error) {
	l := t.log.Log
	c.mu.Lock()
	delete(c.inProgress, l.TopicPartition())
	aborted := errors.Is(err, partlog.ErrCleaningAborted) || errors.Is(err, segment.ErrGone) || errors.Is(err, partlog.ErrLogClosed) ||
		t.log.Aborted()
	damaged := err != nil && !aborted && !errors.Is(err, partlog.ErrStorage) && !vfs.IsShortage(err)
	if damaged {
		c.uncleanable[l] = err
	}
	c.mu.Unlock()
	logger := t.log.Logger()
	switch {
	case err == nil:
		c.stats.cleanings.Add(1)
	case aborted:
		c.stats.aborted.Add(1)
		logger.Info("compaction aborted because the log changed", "err", err)
	case damaged:
		c.stats.failed.Add(1)
		logger.Error("log is uncleanable: compaction skips it until it is repaired or the broker restarts", "err", err)
		if partlog.SuggestsDamage(err) {
			c.host.FindDamage(l)
		}
	default:
		c.stats.failed.Add(1)
		logger.Warn("compaction failed", "err", err)
	}
}

// noteHeld records how many expired tombstones and markers a cleaning has kept. They accumulate for as
// long as a replica is out of sync, so each such cleaning logs a warning.
func (c *Cleaner) noteHeld(l partlog.Cleaning, records int) {
	c.mu.Lock()
	delete(c.held, l.Log)
	if records > 0 {
		c.held[l.Log] = true
	}
	c.mu.Unlock()
	if records > 0 && !l.ReplicasInSync() {
		l.Logger().Warn("compaction keeps expired tombstones and transaction markers for a replica that is not in sync: "+
			"restore the replica or reassign the partition", "records", records)
	}
}

// CleanAll compacts all logs that are due, on the caller's goroutine, and returns the first error.
func (c *Cleaner) CleanAll() error {
	var w compact.Compactor
	for {
		if found, err := c.cleanNext(&w); !found || err != nil {
			return err
		}
	}
}

// Stats counts the compactions of all directories.
func (c *Cleaner) Stats() Stats {
	s := Stats{
		Cleanings: c.stats.cleanings.Load(), Aborted: c.stats.aborted.Load(), Failed: c.stats.failed.Load(),
		BytesRead: c.stats.bytesRead.Load(), BytesWritten: c.stats.bytesWritten.Load(),
		RecordsRead: c.stats.recordsRead.Load(), RecordsKept: c.stats.recordsKept.Load(),
		InvalidRecords: c.stats.invalidRecords.Load(),
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.InProgress = len(c.inProgress)
	maps.DeleteFunc(c.uncleanable, func(l *partlog.Log, _ error) bool { return deleted(l) })
	maps.DeleteFunc(c.held, func(l *partlog.Log, _ bool) bool { return deleted(l) })
	s.Uncleanable, s.Held = len(c.uncleanable), len(c.held)
	return s
}

func deleted(l *partlog.Log) bool { return !partlog.ViewOf(l).IsCurrent() }
