package pagecache

import (
	"errors"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"kserver/diskpolicy"
)

// File is a file whose ranges a Warmer loads and drops. Any goroutine may call its methods.
type File interface {
	// Pin keeps the file open until Unpin and returns its descriptor. An error means that the file
	// is gone.
	Pin() (fd int, err error)
	// Unpin undoes a Pin that succeeded.
	Unpin()
	// Marks returns the marks of the open file, or nil.
	Marks() *Marks
}

// Range is a byte range of a file that is about to be sent.
type Range struct {
	File File
	ID   FileID
	FD   int   // descriptor of the file, open during Ready; with -1 the range is always ready
	Off  int64 // position of the first byte
	N    int   // bytes
	Size int64 // size of the file, at least Off+N
	Tail bool  // at the end of the log, where other consumers read: stays in the page cache
	// ForReplica says that the reader is a follower, which must catch up even if that slows the producers.
	ForReplica bool
	// LogEnd is the size of the log's last file. Its growth shows how fast the reader must be.
	LogEnd int64
}

// Config holds the settings of a Warmer. A zero field means its default.
type Config struct {
	// InFlightBytes limits the bytes being read from one device while it has commits; default 512
	// KiB. A commit may have to wait for that much I/O. Both limits grow with the rate of the device; see readTime.
	InFlightBytes int64
	// AloneInFlightBytes is the limit while the device has no commits, or they outrun the readers; default 2 MiB.
	AloneInFlightBytes int64
	// ReadAheadBytes is the total read-ahead for all readers of cold files; default 64 MiB. Each
	// reader gets an equal part, at most 8 MiB.
	ReadAheadBytes int64
	// TrackedBytes limits how much data is tracked as cached; default 1 GiB.
	TrackedBytes int64
	// MaxQueuedBytes bounds the read queue of one device; default 16 GiB. Read-ahead may use at
	// most a quarter. A range that does not fit is reported as ready without being loaded, and
	// counted in Stats.Stalled.
	MaxQueuedBytes int64
	// MaxReaders limits the tracked readers of cold files; default 4096. With more readers, each
	// range may be treated as the first range of a new reader.
	MaxReaders int
	// DisablePacing says that reads are not spaced out when they slow down commits.
	// The in-flight limits and the short wait for a running commit still apply.
	DisablePacing bool

	// Now is the clock; default time.Now.
	Now func() time.Time

	disk disk // nil is the kernel
}

// EnsureDefaults fills in every unset field.
func (c *Config) EnsureDefaults() {
	for _, f := range []struct {
		field *int64
		value int64
	}{
		{&c.InFlightBytes, 512 << 10}, {&c.AloneInFlightBytes, 2 << 20}, {&c.ReadAheadBytes, 64 << 20},
		{&c.TrackedBytes, 1 << 30}, {&c.MaxQueuedBytes, 16 << 30},
	} {
		if *f.field <= 0 {
			*f.field = f.value
		}
	}
	if c.MaxReaders <= 0 {
		c.MaxReaders = 4096
	}
	if c.disk == nil {
		c.disk = kernel{}
	}
	if c.Now == nil {
		c.Now = time.Now
	}
}

const (
	// jobPieces is the number of pieces per read while a device has commits. aloneJobPieces applies
	// while it has none, because larger reads are cheaper.
	jobPieces      = 2
	aloneJobPieces = 4
)

// Warmer decides whether file ranges can be sent without waiting for the disk. It loads cold ranges
// into the page cache, and drops them after their readers have passed them.
type Warmer struct {
	cfg     Config
	watcher watcher

	mu      sync.Mutex
	pieces  *pieceTable
	streams *streamTable
	devices map[uint64]*device
	running int // goroutines
	closed  bool
	idle    sync.Cond // signalled when running falls to 0

	counters
}

// NewWarmer returns a Warmer without goroutines; they start with the first cold range.
func NewWarmer(cfg Config) *Warmer {
	cfg.EnsureDefaults()
	w := &Warmer{
		cfg: cfg, devices: map[uint64]*device{},
		pieces:  newPieceTable(int(cfg.TrackedBytes >> pieceShift)),
		streams: newStreamTable(cfg.MaxReaders),
	}
	w.idle.L, w.watcher.disk, w.watcher.now = &w.mu, cfg.disk, cfg.Now
	return w
}

// Sampler returns the sampler of the device that holds dir. The code that syncs files in dir must
// report its syncs there. If the device cannot be determined, Sampler returns nil and an error.
func (w *Warmer) Sampler(dir string) (*diskpolicy.Sampler, error) {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	distrustCachestatOn(fd)
	id, err := w.cfg.disk.device(fd)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.deviceLocked(id).sampler, nil
}

func (w *Warmer) deviceLocked(id uint64) *device {
	d := w.devices[id]
	if d == nil {
		d = &device{sampler: diskpolicy.NewSampler(w.cfg.Now)}
		if w.cfg.DisablePacing {
			d.sampler.DisablePacing()
		}
		w.devices[id] = d
	}
	return d
}

// Ready reports whether a range can be sent without waiting for the disk. If it returns false, the
// range is being loaded, and wake is called exactly once, from another goroutine, when loading has
// succeeded or failed. If it returns true, wake is never called. Ready may also read ahead past the
// range, and drop data that its reader has passed.
func (w *Warmer) Ready(r Range, wake func()) bool {
	if r.FD < 0 || r.N <= 0 {
		w.resident.Add(1)
		return true
	}
	first, last := r.Off>>pieceShift, (r.Off+int64(r.N)-1)>>pieceShift
	now := w.cfg.Now()
	tracked := make([]int64, 0, 8) // the pieces that the table has as cached
	var loading, present bool
	var err error
	w.mu.Lock()
	for i := first; i <= last; i++ {
		if p := w.pieces.get(pieceKey{r.ID, i}); p != nil && p.state != pieceLoading {
			tracked = append(tracked, i)
		} else if p != nil {
			loading = true
		}
	}
	readers := w.streams.files[r.ID]
	blind := len(readers) > 0 && readers[0].dev.blind()
	w.mu.Unlock()
	if !loading { // otherwise the range waits anyway, and a probe could start the kernel's read-ahead before the pacing allows it
		present, err = w.probe(&r, first, last)
	}
	evicted := false
	switch {
	case errors.Is(err, ErrUnsupported), blind && err == nil && !present:
		present = int64(len(tracked)) > last-first
	case err != nil: // the sender will hit this error too, and report it
		w.stalled.Add(1)
		return true
	case !present:
		evicted = slices.ContainsFunc(tracked, func(i int64) bool {
			present, err := w.probe(&r, i, i)
			return !present && !errors.Is(err, ErrUnsupported)
		})
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case present:
		w.foundLocked(r.ID, first, last)
	case evicted:
		w.evictedLocked(r.ID)
	}
	return w.readyLocked(&r, first, last, now, wake)
}

// probe asks the kernel about whole pieces of a range's file, because the table tracks whole pieces.
func (w *Warmer) probe(r *Range, first, last int64) (present bool, err error) {
	from := first << pieceShift
	to := min((last+1)<<pieceShift, max(r.Size, r.Off+int64(r.N)))
	if r.File.Marks().BeforeRead(r.FD, from, to-from) {
		return true, nil
	}
	return w.cfg.disk.resident(r.FD, from, int(to-from))
}

func (w *Warmer) readyLocked(r *Range, first, last int64, now time.Time, wake func()) bool {
	left, warmed := 0, false
	keep := r.Tail || w.streams.readOften(r.ID, max(r.Size, r.Off+int64(r.N)))
	for i := first; i <= last; i++ {
		switch p := w.pieces.get(pieceKey{r.ID, i}); {
		case p == nil || p.state == pieceLoading:
			left++
		default:
			w.pieces.touch(p)
			p.keep = p.keep || keep
			warmed = warmed || p.warmed
		}
	}
	s := w.streams.find(r.ID, r.Off)
	sequential := s != nil
	if s == nil && (left > 0 || warmed) {
		s = w.newStreamLocked(r)
	}
	if s == nil {
		w.resident.Add(1)
		return true
	}
	s.file, s.keep, s.purpose = r.File, keep, diskpolicy.ForConsumer
	if r.ForReplica {
		s.purpose = diskpolicy.ForReplica
	} else if sequential && r.LogEnd > s.logEnd {
		s.dev.sampler.Grown(r.LogEnd - s.logEnd)
	}
	s.logEnd = r.LogEnd
	if warmed && sequential && r.Off+int64(r.N) > s.next {
		// Read ahead at least one range. Otherwise the sender would trigger the kernel's read-ahead.
		s.ahead = max(s.ahead, int(last-first)+1)
	}
	w.streams.advance(s, r.Off, r.N, now)
	switch {
	case left == 0:
		w.resident.Add(1)
	case w.waitLocked(s, r.ID, first, last, left, wake):
		w.warmed.Add(1)
		if sequential || s.ahead > 0 { // a sequential reader whose read-ahead was too small
			s.ahead = max(2*s.ahead, firstAhead)
		}
	default:
		w.stalled.Add(1)
		left = 0
	}
	w.readAheadLocked(s, last+1, r.Size, now)
	w.passLocked(s)
	w.startLocked(s.dev)
	w.dropIdleLocked(s.dev)
	return left == 0
}

// newStreamLocked creates a stream for a range. It returns nil if the file's device cannot be determined.
func (w *Warmer) newStreamLocked(r *Range) *stream {
	id, err := w.cfg.disk.device(r.FD)
	if err != nil { // the sender will hit this error too
		return nil
	}
	return w.streams.add(r.ID, r.File, w.deviceLocked(id), r.Off)
}

// waitLocked arranges for wake to be called when the missing pieces of [first, last] are loaded,
// and queues those that are not queued yet. left is the number of missing pieces. It does nothing
// and returns false if the queue is full or the Warmer is closed.
func (w *Warmer) waitLocked(s *stream, id FileID, first, last int64, left int, wake func()) bool {
	if w.closed || int64(s.dev.queued+left)<<pieceShift > w.cfg.MaxQueuedBytes {
		return false
	}
	wait := &waiter{left: left, wake: wake}
	for i := first; i <= last; i++ {
		k := pieceKey{id, i}
		p := w.pieces.get(k)
		if p == nil {
			p = w.pieces.queue(k, s.keep)
			s.dev.enqueue(s, p)
		}
		if p.state == pieceLoading {
			p.waiters = append(p.waiters, wait)
		}
	}
	return true
}

// readAheadLocked queues the stream's read-ahead, starting at piece index from.
func (w *Warmer) readAheadLocked(s *stream, from, size int64, now time.Time) {
	if s.ahead == 0 || w.closed {
		return
	}
	s.ahead = min(s.ahead, w.streams.share(int(w.cfg.ReadAheadBytes>>pieceShift), now))
	to := min(from+int64(s.ahead), (size+pieceBytes-1)>>pieceShift)
	for i := max(from, s.aheadTo); i < to; i++ {
		if int64(s.dev.queued)<<pieceShift > w.cfg.MaxQueuedBytes/4 {
			return
		}
		if k := (pieceKey{s.id, i}); w.pieces.get(k) == nil {
			s.dev.enqueue(s, w.pieces.queue(k, s.keep))
			w.aheadBytes.Add(pieceBytes)
		}
		s.aheadTo = i + 1
	}
}

// passLocked queues the pieces that the reader has passed for dropping. It skips pieces that the
// Warmer did not load and pieces marked keep.
func (w *Warmer) passLocked(s *stream) {
	to := (s.next - passedDistance) >> pieceShift / folioPieces * folioPieces
	for ; s.passedTo < to; s.passedTo++ {
		p := w.pieces.get(pieceKey{s.id, s.passedTo})
		if p != nil && p.state == pieceCached && p.warmed && !p.keep {
			p.state = piecePassed
			s.dev.passed.push(passedPiece{p.key, s.file})
		}
	}
}

// foundLocked records that pieces [first, last] of a file are cached.
func (w *Warmer) foundLocked(id FileID, first, last int64) {
	for i := first; i <= last; i++ {
		if k := (pieceKey{id, i}); w.pieces.get(k) == nil {
			w.pieces.found(k)
		}
	}
}

// evictedLocked forgets all cached pieces of a file, after a probe found that some were evicted.
func (w *Warmer) evictedLocked(id FileID) {
	w.missed.Add(1)
	w.pieces.forget(id)
	for _, s := range w.streams.files[id] {
		s.aheadTo = 0
	}
}
