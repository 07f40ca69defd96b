package partlog

import (
	"log/slog"
	"sync/atomic"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
)

// View is what all of the engine may use of a log, besides what every caller may. It changes no record. Cleaning, Moving and
// Uploading add what one kind of background work needs, and Control what the log's owner needs. Callers outside the engine cannot
// make any of them.
type View struct{ *Log }

// ViewOf returns the View of a log.
func ViewOf(l *Log) View { return View{l} }

// Home returns the log's directory. A move may change it, unless the caller has called Control.Stay.
func (l View) Home() *Dir { return l.dir() }

// Logger returns a logger whose messages name the log.
func (l View) Logger() *slog.Logger {
	return l.env.Logger.With("topic", l.tp.Topic, "partition", l.tp.Partition)
}

// IsCurrent reports whether the log still has its name: it was neither deleted nor replaced.
func (l View) IsCurrent() bool { return l.dir().Owner.Current(l.tp) == l.Log }

// IsLoaded reports whether the log was loaded successfully.
func (l View) IsLoaded() bool { return l.isLoaded() }

// AwaitLoaded is Load, but outlasts a shortage of descriptors.
func (l View) AwaitLoaded() error { return l.awaitLoaded() }

// NeedsRecovery reports whether the log's files must be validated before it can be used.
func (l View) NeedsRecovery() bool { return l.loadState() == unrecovered }

// DirState says whether the log has a directory.
func (l View) DirState() DirState { return l.dirState() }

// SwitchesDirs reports whether Moving.WhileAlone is running.
func (l View) SwitchesDirs() bool { return l.stays.Load() < 0 }

// SharedConfig is Config without a copy. The result must not be modified.
func (l View) SharedConfig() *LogConfig { return l.cfg.Load() }

// KnownID is TopicID without I/O. It returns nil if the id is missing, or has not been read.
func (l View) KnownID() *[16]byte { return l.topicID.Load() }

// KnownEnd is LogEndOffset without I/O. It is 0 until the log's files have been read.
func (l View) KnownEnd() int64 { return l.logEnd.Load() }

// SyncedEnd is the end of the records that are synced. Unlike DurableEndOffset, it does not depend on the flush policy.
func (l View) SyncedEnd() int64 { return l.commits.End() }

// KnownTailCut is TailCut without I/O.
func (l View) KnownTailCut() bool { return l.tailCut.Load() }

// LeaderNote returns the place for the note of this run, which is nil at first. The log never looks at it.
func (l View) LeaderNote() *atomic.Pointer[ondisk.LeaderNote] { return &l.leaderNote }

// SegmentList returns the current segments. The slice must not be modified.
func (l View) SegmentList() []*segment.Segment { return l.segmentList() }

// Epochs returns the leader epochs, oldest first.
func (l View) Epochs() []EpochEntry { return l.epochs.list() }

// ReadError adds the log's name to an error from reading a segment, and classifies it as Read does.
func (l View) ReadError(err error) error { return l.readFailed(err) }

// ReadUnchecked is Read up to the log end, for a caller that looks for damage: a failure asks for no further check.
// The log must be loaded.
func (l View) ReadUnchecked(offset int64, maxBytes int) (ReadInfo, error) {
	return logRead{log: l.Log, offset: offset, maxBytes: int64(maxBytes), upTo: NoOffset, minOneBatch: true}.once()
}

// Truncations returns a number that changes when bytes of the log are removed. It waits for a
// truncation in progress. A check that overlaps a truncation proves nothing.
func (l View) Truncations() int64 {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	return int64(l.cleanAborts.Load())
}

// SegmentAt returns the segment that holds an offset, or nil if the offset is not in the local log.
func (l View) SegmentAt(offset int64) *segment.Segment {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	if offset < l.localStart() || offset >= l.logEnd.Load() || len(l.segments) == 0 {
		return nil
	}
	return l.segments[segment.IndexOf(l.segments, offset)]
}

// Extent returns the size of a segment, and an offset that its batches stay below, as they were at one moment.
func (l View) Extent(s *segment.Segment) (size, bound int64) {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	if l.activeLocked() == s {
		return s.Size(), l.logEnd.Load()
	}
	return s.Size(), NoOffset
}

// DetachPins tries to make the pins independent of the log's files, and reports whether they are. It blocks on the disk.
func (l View) DetachPins() bool { return l.pins().detach(NoOffset) }

// BackgroundLoads limits how many unused logs one retention pass or one cleaner scan may load. Loading
// thousands at once would delay client I/O, and the work on the logs that are in use.
const BackgroundLoads = 500

// LoadForBackground loads the log for a background pass and reports whether it is usable. left is the
// pass's remaining budget of loads. An unrecovered log is left to the recoverer.
func (l View) LoadForBackground(left *int) bool {
	if !l.isLoaded() {
		awaitsRecoverer := l.NeedsRecovery() && !l.dir().Recoverer.finished.Load()
		if *left == 0 || awaitsRecoverer || l.load() != nil {
			return false
		}
		*left--
	}
	// Retention and compaction stop at the high watermark, and after a crash that of the checkpoint is old.
	if listener, ok := l.currentListener().(LazyListener); ok {
		return listener.Activate() == nil
	}
	return true
}
