package partlog

import (
	"fmt"
	"math"
	"path/filepath"
	"sync"
	"sync/atomic"

	"kserver/engine/internal/commit"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
)

// TopicPartition names one partition of one topic, and so one Log. It is defined with the file formats
// because checkpoint files and directory names use it.
type TopicPartition = ondisk.TopicPartition

// NoOffset is above every offset.
const NoOffset = math.MaxInt64

// Log is one partition's sequence of batches. All methods are safe for concurrent use.
//
// Lock order: filesMu, appendMu, viewMu. viewMu is never held
// during I/O, so readers do not wait for an append's write. The four offsets are read without a lock.
//
// state.go has the states of a log.
type Log struct {
	tp   TopicPartition
	env  *Env
	home atomic.Pointer[Dir] // see dir

	cfg     atomic.Pointer[LogConfig]
	topicID atomic.Pointer[[16]byte]

	// logStart <= lastStable <= highWatermark <= logEnd, set by publishOffsets alone.
	logStart, lastStable, highWatermark, logEnd atomic.Int64
	durable                                     atomic.Int64
	tier                                        lazyTier
	leaderNote                                  atomic.Pointer[ondisk.LeaderNote] // see View.LeaderNote
	// cachedDiskSize caches the size on disk of an unloaded log, plus 1; 0 means not computed yet. The files
	// do not change until the log is loaded.
	cachedDiskSize atomic.Int64
	// lastAborted is at least the offset of the newest abort marker, or -1 if there is none. It never
	// decreases.
	lastAborted atomic.Int64

	loading   atomic.Int32 // a loadState
	directory atomic.Int32 // a DirState
	fence     fence
	// filesMu is held while the log is loaded, and while its checkpoint entries or the files that they rely on change. Appends
	// and reads of a loaded log do not need it.
	filesMu sync.Mutex
	// loadCount counts how often the log's files were read, including by background recovery. Guarded
	// by filesMu.
	loadCount int32
	// firstCopy is the leader epoch in ondisk.FirstCopyFile, or noFirstCopy, once loaded. Changed under
	// appendMu.
	firstCopy      atomic.Int32
	topicIDRead    atomic.Bool
	flushScheduled atomic.Bool // a relaxed log has a flush.ms timer running
	tailCut        atomic.Bool // recovery has truncated what looked like a torn write

	// noGapsFrom is the mark of gaps.go, or NoOffset, once loaded. Changed under appendMu.
	noGapsFrom atomic.Int64
	// cleanAborts counts the events that invalidate a running compaction: truncation, deletion, and
	// removing compact from cleanup.policy. Changed under appendMu, or by SetConfig.
	cleanAborts atomic.Int32

	// appendMu serialises everything that changes the log's files: append, roll, truncate, delete.
	appendMu          appendLock
	path              string // guarded by appendMu after the log was published; changes when it moves or is deleted
	producers         *producer.State
	pendingFences     atomic.Int32 // the deferred waits of setFence for appendMu; needs no lock
	access            accessState
	changed           bool // modified since load: a clean shutdown has files to write
	txnChecksumsStale bool // the transaction index checksums must be rewritten
	snapshots         snapshots
	contiguousFrom    int64 // a gap after a segment with at least this base offset is a loss; see markContiguous
	checkpointEnd     int64 // log end at the last checkpoint

	epochs leaderEpochs

	// viewMu guards what readers need besides the offsets.
	viewMu   sync.Mutex
	segments []*segment.Segment // sorted by base offset, never empty once loaded; a delete replaces the slice
	recent   recentBatches
	unstable unstableTxns
	listener DurableListener
	failure  error
	waiters  []durableWaiter
	// staleWatermark means that the log was loaded with records above its high watermark, which has not risen since.
	staleWatermark bool

	stays   atomic.Int32 // the callers of stay, or -1 during WhileAlone
	commits commit.State
}

// TopicPartition names the log.
func (l *Log) TopicPartition() TopicPartition { return l.tp }

// TopicID is the topic id from partition.metadata; ok is false when that file is missing or damaged, which
// Create repairs.
func (l *Log) TopicID() (id [16]byte, ok bool) {
	if !l.topicIDRead.Load() {
		l.readTopicID()
	}
	if p := l.topicID.Load(); p != nil {
		return *p, true
	}
	return id, false
}

// readTopicID reads partition.metadata. The file counts as missing if it is unreadable or the log was
// deleted. It takes no lock, because startup reads all topic ids while recovery runs in the
// background.
func (l *Log) readTopicID() {
	id, ok, err := ondisk.ReadTopicID(l.env.FS, filepath.Join(l.dir().Path, l.tp.String()))
	if err != nil {
		l.env.Logger.Warn("partition.metadata cannot be read", "topic", l.tp.Topic, "partition", l.tp.Partition, "err", err)
	}
	if ok {
		l.topicID.CompareAndSwap(nil, &id)
	}
	l.topicIDRead.Store(true)
}

// dir returns the log's directory. A move cannot change it while appendMu or filesMu is held, after stay, or
// during a commit round.
func (l *Log) dir() *Dir { return l.home.Load() }

// stay keeps the log in its directory, for an operation that uses the directory outside of appendMu. Calls may nest. A
// sync.RWMutex would do the same, but makes every log larger.
func (l *Log) stay() (release func()) {
	for n := l.stays.Load(); n >= 0; n = l.stays.Load() {
		if l.stays.CompareAndSwap(n, n+1) {
			return func() { l.stays.Add(-1) }
		}
	}
	l.env.alone.Lock()
	defer l.env.alone.Unlock()
	return l.stay()
}

// Dir is the log directory the log lives in.
func (l *Log) Dir() string { return l.dir().Path }

// DirOffline reports whether the log's directory is offline or missing.
func (l *Log) DirOffline() bool { return l.dir().Offline() != nil }

// Config returns the log's current settings.
func (l *Log) Config() LogConfig { return *l.cfg.Load() }

// SetConfig replaces the settings; they apply from the next append, read or retention check on.
// Offsets that were reported as durable while flush.messages was above 1 still count as durable.
// A log keeps syncing every append until its directory has noted otherwise, which a hung disk defers.
func (l *Log) SetConfig(cfg LogConfig) {
	wanted := l.env.shareConfig(cfg)
	if cfg.FlushMessages == 1 || l.cfg.Load().FlushMessages != 1 {
		l.swapConfig(wanted)
		return
	}
	syncing := cfg
	syncing.FlushMessages = 1
	l.swapConfig(&syncing)
	l.RunOrDefer(func() {
		defer l.stay()()
		l.dir().Owner.NoteFlushPolicy(l.tp.Topic, wanted)
		l.cfg.CompareAndSwap(&syncing, wanted) // unless there are newer settings
	})
}

func (l *Log) swapConfig(cfg *LogConfig) {
	unread := cfg.Tiered && l.cfg.Load().untiered() && !l.isLoaded()
	if unread {
		l.tier.ensure().foundUntiered.Store(true)
	}
	old := l.cfg.Swap(cfg)
	if old.Compact && !cfg.Compact {
		l.cleanAborts.Add(1)
	}
	if old.provisional {
		l.viewMu.Lock()
		err := l.presumeRemote()
		l.viewMu.Unlock()
		if err != nil {
			l.fail(l.cannotOpen(err))
		}
	}
	if cfg.Tiered && old.untiered() && (unread || l.logStart.Load() > 0) {
		l.dir().Upkeep.After(0, l.checkpointStart)
	}
	if cfg.untiered() && !old.untiered() {
		l.SetUploaded(0)
		l.checkTiered()
	}
	if cfg.FlushMessages == 1 && old.FlushMessages != 1 {
		l.requestCommit() // sync the records written so far
	}
}

// LogStartOffset is the first offset that may be read, here or from tiered storage.
func (l *Log) LogStartOffset() int64 { l.awaitLoaded(); return l.logStart.Load() }

// LogEndOffset (LEO) is the offset the next record gets.
func (l *Log) LogEndOffset() int64 { l.awaitLoaded(); return l.logEnd.Load() }

// HighWatermark is the end (exclusive) of what consumers may read.
func (l *Log) HighWatermark() int64 { l.awaitLoaded(); return l.highWatermark.Load() }

// LastStableOffset is the end (exclusive) of what read_committed consumers may read: the high watermark, or
// the first offset of the oldest undecided transaction.
func (l *Log) LastStableOffset() int64 { l.awaitLoaded(); return l.lastStable.Load() }

// UpdateHighWatermark raises the high watermark to hw, capped at the log end offset, and returns the
// resulting value. A smaller hw is ignored: only truncation lowers the high watermark.
func (l *Log) UpdateHighWatermark(hw int64) int64 {
	if l.awaitLoaded() != nil {
		return l.highWatermark.Load()
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	end := l.logEnd.Load()
	hw = min(hw, end)
	if hw > l.highWatermark.Load() {
		l.publishOffsets(l.logStart.Load(), hw, end)
	}
	return l.highWatermark.Load()
}

// publishOffsets is the only function that changes the four offsets. viewMu is held. Readers load them
// without a lock, so the order of the stores depends on whether the log grows or shrinks, to keep the
// offsets ordered in between.
func (l *Log) publishOffsets(start, highWatermark, end int64) {
	stable := max(start, min(highWatermark, l.unstable.first(highWatermark)))
	if start < 0 || start > stable || stable > highWatermark || highWatermark > end {
		panic(fmt.Sprintf("engine: %s: offsets out of order: start %d, stable %d, high watermark %d, end %d",
			l.tp, start, stable, highWatermark, end))
	}
	l.staleWatermark = l.staleWatermark && highWatermark <= l.highWatermark.Load()
	if end >= l.logEnd.Load() {
		l.logEnd.Store(end)
		l.highWatermark.Store(highWatermark)
		l.lastStable.Store(stable)
		l.logStart.Store(start)
		return
	}
	l.logStart.Store(min(start, l.logStart.Load()))
	l.lastStable.Store(stable)
	l.highWatermark.Store(highWatermark)
	l.logEnd.Store(end)
	l.logStart.Store(start)
}

// EndOffsetForEpoch implements OffsetForLeaderEpoch (KIP-101, KIP-279). It returns the largest epoch
// that is at most epoch and its end offset (exclusive), or (-1, -1) if epoch is newer than all known
// epochs. leading is the epoch in which this broker leads the partition, or -1; that epoch may have no
// batch yet.
func (l *Log) EndOffsetForEpoch(epoch, leading int32) (foundEpoch int32, endOffset int64) {
	if l.awaitLoaded() != nil {
		return -1, -1
	}
	return l.epochs.endOffset(epoch, leading, l.logEnd.Load())
}

// LatestEpoch is the newest leader epoch of the log, -1 if there is none.
func (l *Log) LatestEpoch() int32 {
	if l.awaitLoaded() != nil {
		return -1
	}
	return l.epochs.latest()
}

// EpochForOffset is the leader epoch of the record at offset, or of the next record if offset is the
// log end offset; -1 if it is not known.
func (l *Log) EpochForOffset(offset int64) int32 {
	if l.awaitLoaded() != nil {
		return -1
	}
	return l.epochs.at(offset)
}

// Size returns the total size of all segments in bytes. For an unloaded log it uses the file sizes,
// which include any torn tail, and returns 0 if the directory cannot be listed.
func (l *Log) Size() int64 {
	if !l.isLoaded() {
		return l.sizeOnDisk()
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	var n int64
	for _, s := range l.segments {
		n += s.Size()
	}
	return n
}

// SegmentInfo describes one segment.
type SegmentInfo struct {
	BaseOffset int64
	Size       int64 // bytes
	// MaxTimestamp is the largest record timestamp in ms, -1 if there is none.
	MaxTimestamp int64
}

// Segments describes the log's segments, oldest first.
func (l *Log) Segments() []SegmentInfo {
	if l.awaitLoaded() != nil {
		return nil
	}
	segments := l.segmentList()
	infos := make([]SegmentInfo, 0, len(segments))
	for _, s := range segments {
		ts, err := s.LargestTimestamp()
		if err != nil {
			ts = -1
		}
		infos = append(infos, SegmentInfo{s.Base, s.Size(), ts})
	}
	return infos
}

// segmentList returns the current segments; the slice is not changed afterwards, but may be appended to.
func (l *Log) segmentList() []*segment.Segment {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.segments[:len(l.segments):len(l.segments)]
}

// activeLocked is the segment appends go to. appendMu or viewMu is held.
func (l *Log) activeLocked() *segment.Segment { return l.segments[len(l.segments)-1] }

// usableLocked returns why the log cannot be modified, or nil. appendMu is held.
func (l *Log) usableLocked() error {
	if err := l.dir().Offline(); err != nil {
		return err
	}
	if l.access != accessOpen {
		return fmt.Errorf("%w: %s", ErrLogClosed, l.tp)
	}
	return nil
}
