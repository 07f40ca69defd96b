package engine

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"kserver/engine/internal/compact"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/internal/throttle"
)

// logCleaner compacts the logs whose cleanup.policy includes compact. It corresponds to Kafka's
// LogCleaner and LogCleanerManager.
//
// Each thread picks the log with the highest dirty ratio and compacts it, or waits for
// Backoff if no log is due. Only one thread compacts a given log at a time. Event loops, appends and
// committers never call the cleaner, and it holds no log lock while it reads or writes records.
//
// Truncation, deletion and removing compact from cleanup.policy do not wait for a running cleaning.
// They increment Log.cleanAborts, and the cleaning aborts at its next step, at the latest before it
// swaps in its result.
//
// States of a log: idle -> in progress (pick) -> idle (done), or uncleanable until the broker restarts
// (done, after a corrupt or unreadable batch).
type logCleaner struct {
	m        *LogManager
	throttle throttle.Throttle

	pickMu sync.Mutex // held while the next log is chosen

	mu          sync.Mutex // leaf lock
	cfg         CleanerConfig
	wakers      map[int]chan struct{} // by thread id; threads with id >= cfg.Threads exit
	inProgress  map[*Log]bool
	uncleanable map[*Log]error
	held        map[*Log]bool            // logs whose last cleaning kept expired tombstones or markers
	expiries    map[*Log]tombstoneExpiry // of the logs with max.compaction.lag.ms
	stopped     bool
	threads     sync.WaitGroup
	stopping    chan struct{} // closed by stop

	stats cleanerCounters
}

// cleanerCounters are summed over all cleanings.
type cleanerCounters struct {
	cleanings, aborted, failed atomic.Uint64
	bytesRead, bytesWritten    atomic.Uint64
	recordsRead, recordsKept   atomic.Uint64
	invalidRecords             atomic.Uint64
}

// CleanerStats counts compactions since the start.
type CleanerStats struct {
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

func newLogCleaner(m *LogManager) *logCleaner {
	c := &logCleaner{
		m: m, cfg: m.cfg.Cleaner, wakers: make(map[int]chan struct{}), inProgress: make(map[*Log]bool),
		uncleanable: make(map[*Log]error), held: make(map[*Log]bool), expiries: make(map[*Log]tombstoneExpiry),
		stopping: make(chan struct{}),
	}
	c.throttle.SetRate(c.cfg.MaxBytesPerSecond)
	return c
}

// start starts cleaner threads until the configured number is running.
func (c *logCleaner) start() {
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

// configure applies new settings. It wakes waiting threads at once; buffer sizes change with a
// thread's next log.
func (c *logCleaner) configure(cfg CleanerConfig) {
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
		c.start()
	}
}

func (c *logCleaner) config() CleanerConfig {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cfg
}

// stop aborts running cleanings and waits for the threads to exit.
func (c *logCleaner) stop() {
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
func (c *logCleaner) run(id int, wake chan struct{}) {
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
func (c *logCleaner) keepRunning(id int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped || id >= c.cfg.Threads {
		delete(c.wakers, id)
		return false
	}
	return true
}

// pause waits for d, the next configure, or stop.
func (c *logCleaner) pause(wake chan struct{}, d time.Duration) {
	cancel := c.m.cfg.Clock.AfterFunc(d, func() { wakeUp(wake) })
	defer cancel()
	select {
	case <-wake:
	case <-c.stopping:
	}
}

// cleanNext compacts the log that needs it most; found is false when none does.
func (c *logCleaner) cleanNext(w *compact.Compactor) (found bool, err error) {
	t, found := c.pick()
	if !found {
		return false, nil
	}
	if err = c.clean(w, t); err != nil && t.log.cleanAborts.Load() != t.aborts && !errors.Is(err, errCleaningAborted) {
		err = fmt.Errorf("%w: %w", errCleaningAborted, err) // the error came from a concurrent truncation
	}
	c.done(t, err)
	return true, err
}

// done marks a log as no longer in progress and handles the result of its cleaning.
func (c *logCleaner) done(t logToClean, err error) {
	l := t.log
	c.mu.Lock()
	delete(c.inProgress, l)
	aborted := errors.Is(err, errCleaningAborted) || errors.Is(err, segment.ErrGone) || errors.Is(err, ErrLogClosed) ||
		l.cleanAborts.Load() != t.aborts
	damaged := err != nil && !aborted && !errors.Is(err, ErrStorage) && !vfs.IsShortage(err)
	if damaged {
		c.uncleanable[l] = err
	}
	c.mu.Unlock()
	logger := c.m.logger.With("topic", l.tp.Topic, "partition", l.tp.Partition)
	switch {
	case err == nil:
		c.stats.cleanings.Add(1)
	case aborted:
		c.stats.aborted.Add(1)
		logger.Info("compaction aborted because the log changed", "err", err)
	case damaged:
		c.stats.failed.Add(1)
		logger.Error("log is uncleanable: compaction skips it until it is repaired or the broker restarts", "err", err)
		if suggestsDamage(err) {
			c.m.newChecker().log(l)
		}
	default:
		c.stats.failed.Add(1)
		logger.Warn("compaction failed", "err", err)
	}
}

// noteHeld records how many expired tombstones and markers a cleaning has kept. They accumulate for as
// long as a replica is out of sync, so each such cleaning logs a warning.
func (c *logCleaner) noteHeld(l *Log, records int) {
	c.mu.Lock()
	delete(c.held, l)
	if records > 0 {
		c.held[l] = true
	}
	c.mu.Unlock()
	if records > 0 && !l.replicasInSync() {
		c.m.logger.Warn("compaction keeps expired tombstones and transaction markers for a replica that is not in sync: "+
			"restore the replica or reassign the partition", "topic", l.tp.Topic, "partition", l.tp.Partition, "records", records)
	}
}

// errCleaningAborted: the log changed, or the cleaner was stopped.
var errCleaningAborted = errors.New("cleaning aborted")

// SetCleanerConfig changes how logs are compacted; Disabled keeps the value that it had at startup.
func (m *LogManager) SetCleanerConfig(cfg CleanerConfig) error {
	cfg.EnsureDefaults()
	if err := cfg.Validate(); err != nil {
		return err
	}
	m.cleaner.configure(cfg)
	return nil
}

// RunCompaction compacts all logs that are due, on the caller's goroutine, and returns the first
// error. It skips logs that a cleaner thread is compacting.
//
// Errors: ErrStorage (with ErrDiskFull when there was no space), ErrCorrupt.
func (m *LogManager) RunCompaction() error {
	var w compact.Compactor
	for {
		if found, err := m.cleaner.cleanNext(&w); !found || err != nil {
			return err
		}
	}
}

// CleanerStats counts the compactions of all directories.
func (m *LogManager) CleanerStats() CleanerStats {
	c := m.cleaner
	s := CleanerStats{
		Cleanings: c.stats.cleanings.Load(), Aborted: c.stats.aborted.Load(), Failed: c.stats.failed.Load(),
		BytesRead: c.stats.bytesRead.Load(), BytesWritten: c.stats.bytesWritten.Load(),
		RecordsRead: c.stats.recordsRead.Load(), RecordsKept: c.stats.recordsKept.Load(),
		InvalidRecords: c.stats.invalidRecords.Load(),
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.InProgress = len(c.inProgress)
	maps.DeleteFunc(c.uncleanable, func(l *Log, _ error) bool { return c.deleted(l) })
	maps.DeleteFunc(c.held, func(l *Log, _ bool) bool { return c.deleted(l) })
	s.Uncleanable, s.Held = len(c.uncleanable), len(c.held)
	return s
}

func (c *logCleaner) deleted(l *Log) bool {
	current, _ := c.m.Log(l.tp)
	return current != l
}
