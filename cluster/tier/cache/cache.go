package cache

import (
	"container/list"
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/internal/loglimit"
	"kserver/internal/serial"
	"kserver/internal/throttle"
	"kserver/pagecache"
)

var (
	// ErrPending means that the object is being loaded.
	ErrPending = errors.New("the remote data is being downloaded")
	// ErrDisk means that the cache directory has failed or has no room.
	ErrDisk = errors.New("the cache of remote data is unusable")
)

// Config configures a Cache. Only Reserve, LogStart and Warm are optional.
type Config struct {
	// Store must give each call a deadline.
	Store objstore.Store
	FS    vfs.FS
	Dir   string
	// Bytes limits the files, and ValueBytes the pages and indexes in memory.
	Bytes, ValueBytes int64
	// Reserve returns the bytes that the cache leaves free on a file system of the given size.
	Reserve func(total int64) int64
	// LogStart returns the log start offset of a partition, or math.MaxInt64 if this broker no longer serves
	// its remote records. It may block.
	LogStart func(manifest.Partition) int64
	// Threads is the number of loads that run at once. MaxQueued limits the loads that readers wait for
	// and, separately, those that read ahead.
	Threads, MaxQueued int
	// Warm loads files into the page cache before they are sent.
	Warm     *pagecache.Warmer
	Executor func() serial.Executor
	Clock    clock.Clock
	Logger   *slog.Logger
}

const (
	// retryBackoff is the time between a failed load and the next attempt.
	retryBackoff = time.Second
	// forgetAfter is how long after the backoff a failure is still reported if nobody has asked again.
	forgetAfter = 5 * time.Second
)

// Waiter is woken when a lookup that did not succeed may have another result. It must be comparable.
// Wake is never called inside a lookup, and must not block.
type Waiter = interface{ Wake() }

// Key names a part of an object. The meaning of From and To is up to the caller.
type Key struct {
	Object   string
	From, To int64
}

// Cache is the cache of one broker.
type Cache struct {
	Metrics Metrics

	cfg      Config
	ctx      context.Context // ends at Close
	cancel   context.CancelFunc
	dir      directory
	wakes    serial.Executor
	chores   serial.Executor // closes files, and runs checkSpace and expire
	quota    throttle.Throttle
	failures loglimit.Limiter[string] // by object

	mu       sync.Mutex
	entries  map[Key]*entry
	files    list.List // the ready entries that have a chunk, least recently used first
	values   list.List // the same for those that have a value
	opened   list.List // the same for the chunks whose file is open
	serial   int64     // numbers the files
	pool     pool
	watched  bool // a checkSpace is due
	expiring bool // an expire is due
}

type state int8

const (
	idle state = iota
	queued
	loading
	ready
	failed
)

// entry is a key that is loaded, being loaded or has failed. Cache.mu guards its fields.
type entry struct {
	key      Key
	state    state
	err      error // of the last load
	attempts int
	waiters  waiters
	ahead    bool          // no reader has asked for it yet
	used     *list.Element // in Cache.files or Cache.values while ready

	// An entry has one of these three.
	chunk *Chunk
	load  func(context.Context, objstore.Store) (value any, bytes int64, err error)
	task  func(done func(error))

	value any
	bytes int64 // charged to the limit
}

// New returns an empty cache. It empties the directory in the background; if that fails, it
// tries again later. The first download creates a missing directory.
func New(cfg Config) *Cache {
	c := &Cache{cfg: cfg, dir: directory{fs: cfg.FS, path: cfg.Dir}, wakes: cfg.Executor(), entries: map[Key]*entry{}}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.chores = cfg.Executor()
	c.quota.SetRate(math.MaxInt64)
	c.SetLimits(cfg.Threads, cfg.ValueBytes)
	c.pool.free[0].Post(func() {
		if _, err := cfg.FS.Stat(cfg.Dir); !vfs.IsNotExist(err) {
			c.sweep()
		}
	})
	return c
}

// SetRate sets the download quota in bytes per second. Pages and indexes that readers wait for are exempt.
func (c *Cache) SetRate(bytesPerSecond int64) {
	c.quota.SetRate(float64(bytesPerSecond))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dispatch()
}

// SetLimits changes Config.Threads and Config.ValueBytes. It interrupts no load.
func (c *Cache) SetLimits(threads int, valueBytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cfg.Threads, c.cfg.ValueBytes = threads, valueBytes
	for p := &c.pool; len(p.free)+p.running < threads; {
		p.free = append(p.free, c.cfg.Executor())
	}
	c.evictValues()
	c.dispatch()
}

// Threads returns the number of loads that run at once.
func (c *Cache) Threads() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cfg.Threads
}

// Close cancels the loads and releases the directory. Pinned chunks stay readable.
func (c *Cache) Close() {
	c.cancel()
	c.mu.Lock()
	c.closeIdleFiles()
	c.mu.Unlock()
	c.dir.close()
}

// Value returns what load has made of an object, such as a decoded index. load runs on the pool, and also
// returns the memory that its result takes. A nil w reads ahead.
//
// Errors: ErrPending, and those of load.
func Value[T any](c *Cache, key Key, w Waiter, load func(context.Context, objstore.Store) (T, int64, error)) (value T, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[key]
	if e == nil {
		e = &entry{key: key, load: func(ctx context.Context, s objstore.Store) (any, int64, error) { return load(ctx, s) }}
	}
	if err := c.want(e, w); err != nil {
		return value, err
	}
	c.values.MoveToBack(e.used)
	return e.value.(T), nil
}

// Run starts task, which must not block, with the sharing and the backoff of a load. Its success is not
// remembered, so Run returns ErrPending or the task's last error. A missing object is logged and counted
// only if a task fails with objstore.ErrNotFound.
func (c *Cache) Run(key Key, w Waiter, task func(done func(error))) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[key]
	if e == nil {
		e = &entry{key: key, task: task}
	}
	return c.want(e, w)
}

// want returns nil if e is ready. Otherwise it registers w, and queues a load if one is due. mu is held.
func (c *Cache) want(e *entry, w Waiter) error {
	switch {
	case e.state == ready:
		return nil
	case c.ctx.Err() != nil:
		return c.ctx.Err()
	case e.state == idle:
		c.enqueue(e, w)
	case e.ahead && w != nil:
		c.promote(e)
	}
	if c.entries[e.key] == e {
		e.waiters.add(w)
	}
	if e.err != nil {
		return e.err
	}
	return ErrPending
}

// succeed makes a loaded entry ready. mu is held.
func (c *Cache) succeed(e *entry) {
	e.state, e.err = ready, nil
	switch {
	case e.chunk != nil:
		c.addFile(e)
	case e.load != nil:
		c.addValue(e)
	default:
		delete(c.entries, e.key)
	}
	c.wake(&e.waiters)
}

// fail records a failed load. The waiters are woken now, and those that ask again also after the
// backoff. mu is held.
func (c *Cache) fail(e *entry, err error) {
	e.state, e.err = failed, err
	// A missing object is no fault if a newer manifest does not name it. The task that reads the manifest decides.
	if e.task != nil || !errors.Is(err, objstore.ErrNotFound) {
		c.wakes.Post(func() { c.report(e.key.Object, err) })
	}
	c.wake(&e.waiters)
	if c.ctx.Err() != nil {
		return
	}
	c.after(retryBackoff, func() {
		e.state = idle
		c.wake(&e.waiters)
		attempts := e.attempts
		c.after(forgetAfter, func() {
			if e.attempts == attempts {
				delete(c.entries, e.key)
				c.wake(&e.waiters)
			}
		})
	})
}

// after calls f with mu held, after d.
func (c *Cache) after(d time.Duration, f func()) (stop func()) {
	return c.cfg.Clock.AfterFunc(d, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		f()
	})
}

// report counts and logs a failure.
func (c *Cache) report(object string, err error) {
	if c.ctx.Err() != nil {
		return
	}
	counter, subject, message := &c.Metrics.StoreErrors, "", "cannot read remote data: the object store failed"
	switch {
	case errors.Is(err, ErrDisk):
		counter, subject, message = &c.Metrics.DiskErrors, c.cfg.Dir, "cannot read remote data: the cache directory is full or failing"
	case errors.Is(err, manifest.ErrCorrupt), errors.Is(err, objstore.ErrNotFound):
		counter, subject, message = &c.Metrics.Damaged, object, "cannot read remote data: an object is damaged or missing"
	}
	counter.Add(1)
	if suppressed, ok := c.failures.AllowCounted(subject, c.cfg.Clock.Now()); ok {
		c.cfg.Logger.Error(message, "object", object, "suppressed", suppressed, "err", err)
	}
}

// waiters is a set that keeps the order of its members.
type waiters struct {
	list []Waiter
	has  map[Waiter]bool
}

func (s *waiters) add(w Waiter) {
	if w == nil || s.has[w] {
		return
	}
	if s.has == nil {
		s.has = map[Waiter]bool{}
	}
	s.list, s.has[w] = append(s.list, w), true
}

// wake empties s and wakes its members. mu is held.
func (c *Cache) wake(s *waiters) {
	woken := s.list
	if *s = (waiters{}); len(woken) > 0 {
		c.wakes.Post(func() {
			for _, w := range woken {
				w.Wake()
			}
		})
	}
}
