package segment

import (
	"math"
	"path/filepath"
	"sync"
	"sync/atomic"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/pagecache"
)

// Segment is one segment of a log: a file of batches, named after its base offset, and its indexes.
// All segments of a log except the last are immutable.
type Segment struct {
	Base   int64  // base offset; it never changes
	dir    string // the partition's directory, as long as the segment is not abandoned
	pool   *Pool
	pageID pagecache.FileID

	// size is the number of valid bytes: it grows after the bytes are written.
	size atomic.Int64
	// maxTimestamp is the largest record timestamp, -1 when empty, or unknownTimestamp until it is read from
	// the time index.
	maxTimestamp atomic.Int64
	maxAt        atomic.Int32  // the offset that has it, minus Base
	appended     atomic.Uint32 // AppendedMs in seconds
	// bound is the next segment's base offset, an exclusive upper bound for this segment's offsets; 0
	// if there is no next segment.
	bound          atomic.Int64
	firstWriteMs   atomic.Int64 // see FirstWrite
	firstTimestamp atomic.Int64 // of the first append; -1 if unknown

	// sync.go explains these.
	committed, writtenBack atomic.Uint32 // positions, as wide as in an index
	frame                  atomic.Uint64
	dirty                  atomic.Bool

	sealed      atomic.Bool // the segment and its indexes get no more appends
	indexLoaded atomic.Bool
	poolSlot    int32 // guarded by the pool's lock
	newestCopy  int64 // see tailRing, whose lock guards it
	fresh       freshBytes
	sends       atomic.Pointer[sendGuard]   // see the method sendGuard
	damage      atomic.Pointer[knownDamage] // nil while there is none

	offsets index.File[index.OffsetEntry]
	times   index.File[index.TimeEntry]
	Txns    TransactionIndex

	// indexMu is held while the indexes are loaded or rebuilt after the segment became immutable.
	indexMu sync.Mutex

	// syncMu is held during a sync, so that a file has at most one sync in flight.
	syncMu sync.Mutex

	// nameMu is held while a file is opened by its name, and while the names change. It is taken before mu.
	nameMu sync.Mutex

	mu           sync.Mutex // guards this group; never held during I/O
	files        [segmentFileCount]vfs.File
	pins         int32
	gone         bool // changed with nameMu held too
	used         bool // pinned since the pool's last eviction scan
	writebackDue bool // see QueueWriteback
	gapKnown     bool // see GapKnown

	// syncFailed is set after a failed sync or writeback, which the kernel reports only once. Guarded by syncMu.
	syncFailed bool

	ring uint8 // index into Pool.tails; it never changes

	// Owned by the writer.
	indexUnsynced   bool // the segment was sealed, and its indexes are not durable yet
	bytesSinceIndex int32
}

const unknownTimestamp = math.MinInt64

// New returns an empty segment in the directory dir. Its first append creates its file.
func (p *Pool) New(dir string, base, nowMs int64) *Segment {
	s := &Segment{Base: base, dir: dir, pool: p, pageID: pagecache.NewFileID(), ring: uint8(p.created.Add(1) % uint32(len(p.tails)))}
	s.offsets.Init(&index.OffsetCodec, (*indexedSegment)(s))
	s.times.Init(&index.TimeCodec, (*indexedSegment)(s))
	s.Txns.segment = s
	s.firstTimestamp.Store(-1)
	s.maxTimestamp.Store(-1)
	s.maxAt.Store(-1)
	s.firstWriteMs.Store(nowMs)
	s.indexLoaded.Store(true)
	return s
}

// Found returns a segment whose log file exists, without reading it. next is the base offset of the next segment, or 0.
func (p *Pool) Found(dir string, base, next int64) (*Segment, error) {
	s := p.New(dir, base, 0)
	info, err := p.fs.Stat(s.Path())
	if err != nil {
		return nil, err
	}
	s.size.Store(info.Size)
	s.MarkWrittenBack(info.Size)
	s.firstWriteMs.Store(info.ModTime.UnixMilli())
	s.setAppended(info.ModTime.UnixMilli())
	s.maxTimestamp.Store(unknownTimestamp)
	s.indexLoaded.Store(false)
	s.sealed.Store(next > 0)
	s.bound.Store(next)
	return s, nil
}

// Create is New, but creates the log file. It does not sync the directory.
func (p *Pool) Create(dir string, base, nowMs int64) (*Segment, error) {
	s := p.New(dir, base, nowMs)
	f, err := p.fs.Create(s.Path())
	if err != nil {
		return nil, err
	}
	s.adopt(logFile, f)
	return s, nil
}

// CreateTemporary creates a segment whose log file has the path tmp. The caller releases it after
// the rename. Until then it is pinned, because its final name may belong to an old segment.
func (p *Pool) CreateTemporary(dir string, base, nowMs int64) (s *Segment, tmp string, err error) {
	s = p.New(dir, base, nowMs)
	tmp = s.Path() + ondisk.TmpSuffix
	f, err := p.fs.Create(tmp)
	if err != nil {
		return nil, "", err
	}
	s.pins = 1
	s.adopt(logFile, f)
	return s, tmp, nil
}

// Size is the number of bytes that readers may use.
func (s *Segment) Size() int64 { return s.size.Load() }

// Bound is the base offset of the next segment, or 0 if that is not known.
func (s *Segment) Bound() int64 { return s.bound.Load() }

// Dir is the partition's directory.
func (s *Segment) Dir() string { return s.dir }

// Path is the path of the log file.
func (s *Segment) Path() string { return s.Prefix() + ondisk.LogSuffix }

// Prefix is the path of the segment's files without their suffixes.
func (s *Segment) Prefix() string { return filepath.Join(s.dir, ondisk.OffsetFileName(s.Base)) }
