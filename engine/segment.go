package engine

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/planted"
	"kserver/pagecache"
)

// LogSegment is one segment of a log: a file of batches, named after its base offset, and its indexes.
// All segments of a log except the last are immutable.
type LogSegment struct {
	base   int64  // base offset
	dir    string // the partition's directory, as long as the segment is not abandoned
	pool   *handlePool
	pageID pagecache.FileID

	// size is the number of valid bytes: it grows after the bytes are written, under the log's view lock.
	size atomic.Int64
	// maxTimestamp is the largest record timestamp, -1 when empty, or unknownTimestamp until it is read from
	// the time index. Written by the holder of the append lock.
	maxTimestamp         atomic.Int64
	offsetOfMaxTimestamp atomic.Int64
	// bound is the next segment's base offset, an exclusive upper bound for this segment's offsets; 0
	// if there is no next segment.
	bound atomic.Int64
	// firstWriteMs is the time of the first append, of the creation before that, or of the last append
	// for a segment found on disk. segment.ms counts from it when records have no timestamps.
	firstWriteMs atomic.Int64
	// dirty is set if bytes were written since the last sync began. A dirty segment's files stay open.
	dirty atomic.Bool
	// journalOnly is set while some bytes are durable only in the commit journal. The files then stay open
	// too.
	journalOnly atomic.Bool
	// writtenBack is the position up to which writeback has been started. writebackDue is set while
	// the segment is queued for more writeback.
	writtenBack  atomic.Int64
	writebackDue atomic.Bool
	// sealed is set once the segment and its indexes get no more appends.
	sealed atomic.Bool
	// gapKnown is set if the offsets missing up to the next segment were removed by compaction.
	gapKnown    atomic.Bool
	indexLoaded atomic.Bool
	// committed is the position up to which the bytes are durable, in the segment or in the journal.
	// journalSeq is the newest journal frame with bytes of the segment. The committer changes both
	// under the log's view lock.
	committed  int64
	journalSeq uint64
	fresh      freshBytes
	sends      atomic.Pointer[sendGuard]   // see the method sendGuard
	damage     atomic.Pointer[knownDamage] // nil while there is none

	offsets index.File[index.OffsetEntry]
	times   index.File[index.TimeEntry]
	txns    TransactionIndex

	// Owned by the holder of the log's append lock.
	firstTimestamp  int64 // of the first append, for segment.ms; -1 unknown
	bytesSinceIndex int

	poolSlot int32 // guarded by the pool's lock

	// indexUnsynced is set if the segment was rolled and its indexes are not durable yet. Owned by the
	// holder of the log's append lock.
	indexUnsynced bool
	// syncFailed is set after a failed sync or writeback, which the kernel reports only once. Guarded by syncMu.
	syncFailed bool

	// indexMu is held while the indexes are loaded or rebuilt after the segment became immutable.
	indexMu sync.Mutex

	// syncMu is held during a sync, so that a file has at most one sync in flight.
	syncMu sync.Mutex

	// nameMu is held while a file is opened by its name, and while the names change. It is taken before mu.
	nameMu sync.Mutex

	mu    sync.Mutex // guards what follows; never held during I/O
	pins  int32
	gone  bool // changed with nameMu held too
	used  bool // pinned since the pool's last eviction scan
	files [segmentFileCount]vfs.File
}

const unknownTimestamp = math.MinInt64

func newSegment(pool *handlePool, dir string, base int64) *LogSegment {
	s := &LogSegment{
		base: base, dir: dir, pool: pool,
		pageID: pagecache.NewFileID(), firstTimestamp: -1,
	}
	s.offsets.Init(&index.OffsetCodec, (*indexedSegment)(s))
	s.times.Init(&index.TimeCodec, (*indexedSegment)(s))
	s.txns.segment = s
	s.maxTimestamp.Store(-1)
	s.offsetOfMaxTimestamp.Store(-1)
	return s
}

// prefix is the path of the segment's files without their suffixes.
func (s *LogSegment) prefix() string { return filepath.Join(s.dir, ondisk.OffsetFileName(s.base)) }

// locate finds the batch that holds offset, or else the first one above it. found is false when every batch
// of the segment ends below offset. size bounds the search. The segment is pinned and f is its log file.
func (s *LogSegment) locate(f vfs.File, offset, size int64, noWait bool) (b ondisk.BatchInfo, found bool, err error) {
	b, found, err = s.locateOnce(f, offset, size, true, noWait)
	if !errors.Is(err, index.ErrDamaged) {
		return b, found, err
	}
	if noWait {
		return b, false, ErrWouldBlock
	}
	if s.sealed.Load() { // the appender owns the active segment's index, so do not rebuild that one
		if err := s.rebuildIndexes(f); err != nil {
			return b, false, err
		}
	}
	return s.locateOnce(f, offset, size, false, noWait)
}

func (s *LogSegment) locateOnce(f vfs.File, offset, size int64, useIndex, noWait bool) (b ondisk.BatchInfo, found bool, err error) {
	if noWait && !s.indexLoaded.Load() {
		return b, false, ErrWouldBlock
	}
	if err := s.ensureIndexes(f); err != nil {
		return b, false, err
	}
	return s.walkTo(f, offset, size, useIndex, noWait)
}

// walkTo is like locate, but does not load or rebuild the indexes. It returns index.ErrDamaged if the
// offset index contradicts the log.
func (s *LogSegment) walkTo(f vfs.File, offset, size int64, useIndex, noWait bool) (b ondisk.BatchInfo, found bool, err error) {
	var entry index.OffsetEntry
	var indexed bool
	if useIndex {
		entry, indexed, err = s.offsets.Find(func(e index.OffsetEntry) bool {
			return s.base+int64(e.RelOffset) <= offset && int64(e.Position) < size
		}, noWait)
		if err != nil {
			return b, false, err
		}
	}
	var pos int64
	if indexed {
		pos = int64(entry.Position)
	}
	var w ondisk.HeaderWalk
	w.Open(f, size, noWait)
	defer w.Close()
	expect := s.base
	for first := indexed; ; first = false {
		b, _, err = w.At(pos)
		if first && !planted.Is(planted.IndexTrusted) &&
			(errors.Is(err, ErrCorrupt) || err == nil && b.LastOffset != s.base+int64(entry.RelOffset)) {
			return b, false, fmt.Errorf("%w: entry for offset %d does not match its batch", index.ErrDamaged, s.base+int64(entry.RelOffset))
		}
		if err == io.EOF {
			return b, false, nil
		}
		if err != nil {
			return b, false, fmt.Errorf("%s.log: %w", s.prefix(), err)
		}
		if err := s.checkOrder(b, expect); err != nil {
			return b, false, err
		}
		if b.BaseOffset > offset { // a compaction gap, unless this batch's base offset is corrupt
			if next, _, err := w.At(b.End()); err == nil && next.BaseOffset <= b.LastOffset {
				return b, false, s.outOfOrderError(next)
			}
			if useIndex {
				if err := s.checkGap(b, noWait); err != nil {
					return b, false, err
				}
			}
		}
		if b.LastOffset >= offset {
			return b, true, nil
		}
		pos, expect = b.End(), b.LastOffset+1
	}
}

// checkGap verifies a gap in the offsets before batch b. It returns index.ErrDamaged if the index places an
// offset up to b.last after b in the file, which suggests that the batches are misplaced.
func (s *LogSegment) checkGap(b ondisk.BatchInfo, noWait bool) error {
	e, found, err := s.offsets.Find(func(e index.OffsetEntry) bool { return s.base+int64(e.RelOffset) <= b.LastOffset }, noWait)
	if err == nil && found && int64(e.Position) > b.Position {
		err = fmt.Errorf("%w: the index places offset %d after the batch at offset %d", index.ErrDamaged, s.base+int64(e.RelOffset), b.BaseOffset)
	}
	return err
}

// checkOrder verifies that a batch starts at or after offset expect and ends within its segment. The
// check is needed because the CRC does not cover the base offset.
func (s *LogSegment) checkOrder(b ondisk.BatchInfo, expect int64) error {
	bound := s.bound.Load()
	if b.BaseOffset < expect || b.LastOffset-s.base > ondisk.MaxRelativeOffset || bound > 0 && b.LastOffset >= bound {
		return s.outOfOrderError(b)
	}
	return nil
}

func (s *LogSegment) outOfOrderError(b ondisk.BatchInfo) error {
	return fmt.Errorf("%w: %s.log: batch at position %d has offsets %d to %d, which are out of order",
		ErrCorrupt, s.prefix(), b.Position, b.BaseOffset, b.LastOffset)
}

// ensureIndexes opens the indexes of a segment found on disk when they are first needed.
func (s *LogSegment) ensureIndexes(f vfs.File) error {
	if s.indexLoaded.Load() {
		return nil
	}
	s.indexMu.Lock()
	defer s.indexMu.Unlock()
	if s.indexLoaded.Load() {
		return nil
	}
	err := errors.Join(s.offsets.Load(false), s.times.Load(false))
	if err == nil {
		err = s.checkTimes(f)
	}
	if errors.Is(err, index.ErrDamaged) || errors.Is(err, fs.ErrNotExist) {
		err = s.rebuildIndexesLocked(f)
	}
	if err == nil {
		s.indexLoaded.Store(true)
	}
	return err
}

// checkTimes verifies that the last entry of a sealed segment's time index is correct and has the
// largest timestamp, because retention and timestamp lookups rely on it. Otherwise it returns
// index.ErrDamaged.
func (s *LogSegment) checkTimes(f vfs.File) error {
	size := s.size.Load()
	if size == 0 {
		return nil
	}
	e, ok := s.times.LastEntry()
	if !ok {
		return index.ErrDamaged
	}
	if ok, err := s.timeEntryMatches(f, e, size); err != nil || !ok {
		return errors.Join(err, index.ErrDamaged)
	}
	from := int64(0)
	if last, ok := s.offsets.LastEntry(); ok {
		from = int64(last.Position)
	}
	var later error
	err := ondisk.EachHeader(f, from, size, func(b ondisk.BatchInfo) {
		if b.MaxTimestamp > e.Timestamp {
			later = index.ErrDamaged
		}
	})
	if errors.Is(err, ErrCorrupt) {
		err = index.ErrDamaged // the position may be wrong; the rebuild checks it
	}
	return errors.Join(err, later)
}

// timeEntryMatches compares an entry of the time index with its batch.
func (s *LogSegment) timeEntryMatches(f vfs.File, e index.TimeEntry, size int64) (bool, error) {
	offset := s.base + int64(e.RelOffset)
	b, found, err := s.walkTo(f, offset, size, true, false)
	if errors.Is(err, index.ErrDamaged) || errors.Is(err, ErrCorrupt) {
		return false, nil
	}
	return found && b.BaseOffset <= offset && b.MaxTimestamp == e.Timestamp, err
}

func (s *LogSegment) rebuildIndexes(f vfs.File) error {
	s.indexMu.Lock()
	defer s.indexMu.Unlock()
	return s.rebuildIndexesLocked(f)
}

// rebuildIndexesLocked rebuilds both indexes from the batch headers. The segment must be sealed.
// Meanwhile its readers scan more headers instead.
func (s *LogSegment) rebuildIndexesLocked(f vfs.File) error {
	if err := s.checkOrders(f); err != nil {
		return err // the log is corrupt: keep the old index
	}
	if err := s.dropIndexes(); err != nil {
		return err
	}
	var w ondisk.HeaderWalk
	w.Open(f, s.size.Load(), false)
	defer w.Close()
	var ix indexer
	ix.reset(defaultIndexInterval)
	for pos := int64(0); ; {
		b, _, err := w.At(pos)
		if err == io.EOF {
			break
		}
		if err != nil {
			return fmt.Errorf("%s.log: %w", s.prefix(), err)
		}
		if err := ix.add(s, b); err != nil {
			return err
		}
		pos = b.End()
	}
	s.maxTimestamp.Store(ix.maxTimestamp)
	s.offsetOfMaxTimestamp.Store(ix.offsetOfMax)
	if err := ix.seal(s); err != nil {
		return err
	}
	if err := s.flushIndexes(); err != nil && !vfs.IsExhausted(err) { // on a full disk they are used from memory
		return err
	}
	return nil
}

// checkOrders runs checkOrder on all batches up to the first unparsable one.
func (s *LogSegment) checkOrders(f vfs.File) error {
	var disorder error
	expect := s.base
	err := ondisk.EachHeader(f, 0, s.size.Load(), func(b ondisk.BatchInfo) {
		if err := s.checkOrder(b, expect); err != nil && disorder == nil {
			disorder = err
		}
		expect = b.LastOffset + 1
	})
	if disorder == nil && !errors.Is(err, ErrCorrupt) {
		return err
	}
	return disorder
}

// defaultIndexInterval is index.interval.bytes for callers without the topic's configuration.
const defaultIndexInterval = 4096

// indexer adds index entries as batches are appended or scanned. Like Kafka, it adds one entry to both
// indexes per index.interval.bytes.
type indexer struct {
	interval     int
	sinceEntry   int
	maxTimestamp int64
	offsetOfMax  int64
}

func (ix *indexer) reset(interval int) {
	*ix = indexer{interval: interval, maxTimestamp: -1, offsetOfMax: -1}
}

func (ix *indexer) add(s *LogSegment, b ondisk.BatchInfo) error {
	if b.MaxTimestamp > ix.maxTimestamp {
		ix.maxTimestamp, ix.offsetOfMax = b.MaxTimestamp, b.LastOffset
	}
	if ix.sinceEntry > ix.interval {
		if err := s.offsets.Append(index.OffsetEntry{RelOffset: int32(b.LastOffset - s.base), Position: int32(b.Position)}); err != nil {
			return err
		}
		if err := s.times.Append(index.TimeEntry{Timestamp: ix.maxTimestamp, RelOffset: int32(ix.offsetOfMax - s.base)}); err != nil {
			return err
		}
		ix.sinceEntry = 0
	}
	ix.sinceEntry += int(b.Size)
	return nil
}

// seal adds the time index's final entry, as Kafka does when a segment becomes immutable or is closed.
func (ix *indexer) seal(s *LogSegment) error {
	if ix.maxTimestamp < 0 {
		return nil
	}
	return s.times.Append(index.TimeEntry{Timestamp: ix.maxTimestamp, RelOffset: int32(ix.offsetOfMax - s.base)})
}

// largestTimestamp is the segment's largest record timestamp, from memory or the time index; -1 if it holds
// no timestamp.
func (s *LogSegment) largestTimestamp() (int64, error) {
	if ts := s.maxTimestamp.Load(); ts != unknownTimestamp {
		return ts, nil
	}
	f, err := s.acquire()
	if err != nil {
		return 0, err
	}
	defer s.release()
	if err := s.ensureIndexes(f); err != nil {
		return 0, err
	}
	if e, ok := s.times.LastEntry(); ok && s.maxTimestamp.CompareAndSwap(unknownTimestamp, e.Timestamp) {
		s.offsetOfMaxTimestamp.Store(s.base + int64(e.RelOffset))
	}
	s.maxTimestamp.CompareAndSwap(unknownTimestamp, -1)
	return s.maxTimestamp.Load(), nil
}

// retentionTimestamp is the time, in ms, that the segment's age counts from: its largest record timestamp, or the last write if its
// records have none. Kafka's LogSegment.largestTimestamp. The segment has a file.
func (s *LogSegment) retentionTimestamp() (int64, error) {
	ts, err := s.largestTimestamp()
	if err != nil || ts >= 0 {
		return ts, err
	}
	written, err := s.lastWrite()
	return written.UnixMilli(), err
}

// lastWrite is the time of the last write to the log file.
func (s *LogSegment) lastWrite() (time.Time, error) {
	info, err := s.pool.fs.Stat(s.prefix() + segmentSuffix[logFile])
	if vfs.IsNotExist(err) {
		err = errSegmentGone
	}
	return info.ModTime, err
}

// flushIndexes writes the buffered index entries to the index files, creating the files if needed. The
// segment is pinned.
func (s *LogSegment) flushIndexes() error {
	return errors.Join(s.offsets.Flush(), s.times.Flush())
}

// flushPinned pins the segment and calls flushIndexes. It does nothing for a deleted segment.
func (s *LogSegment) flushPinned() error {
	if s.offsets.Flushed() && s.times.Flushed() {
		return nil
	}
	if _, err := s.acquire(); err != nil {
		if errors.Is(err, errSegmentGone) {
			return nil
		}
		return err
	}
	defer s.release()
	return s.flushIndexes()
}

// syncLog makes what was written to the log file durable; a segment without a file has nothing to sync.
func (s *LogSegment) syncLog() error {
	f, err := s.acquire()
	if vfs.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return err
	}
	defer s.release()
	return s.await(f.Sync)
}

// await runs a call that waits for writes of the log file.
func (s *LogSegment) await(call func() error) error {
	s.syncMu.Lock()
	defer s.syncMu.Unlock()
	return s.awaitLocked(call)
}

func (s *LogSegment) awaitLocked(call func() error) error {
	if s.syncFailed {
		return errSyncFailed
	}
	err := call()
	s.syncFailed = err != nil
	return err
}

var errSyncFailed = errors.New("an earlier write of the segment has failed")
