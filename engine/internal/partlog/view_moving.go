package partlog

import (
	"errors"
	"path/filepath"
	"slices"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
)

// Moving is the view of a move to another directory. The mover copies the log's files without a lock of the log, until little is
// left. It then copies the rest within WhileAlone and WhileStopped, and hands the copy to Relocate.
type Moving struct{ View }

// MovingOf returns the view for moving a log.
func MovingOf(l *Log) Moving { return Moving{View{l}} }

// ErrMoveLater means that a move cannot take its next step now.
var ErrMoveLater = errors.New("the move must wait")

// Prepare loads the log and creates its directory, if that has not been done.
func (l Moving) Prepare() error { return l.prepareForAppends() }

// AbortCleaning makes a running compaction discard its result.
func (l Moving) AbortCleaning() { l.cleanAborts.Add(1) }

// RepairTxnIndexes rebuilds the transaction indexes, starting with the segment that contains offset.
func (l Moving) RepairTxnIndexes(offset int64) error { return l.repairTxnIndexes(offset) }

// CheckpointStart is the log start offset for the checkpoint of the other directory.
func (l Moving) CheckpointStart() int64 { return l.orderedStart() }

// RemotePart reads the log's ondisk.RemotePartFile, or returns nil if it has none. That does not change within WhileAlone.
func (l Moving) RemotePart() (*ondisk.RemotePart, error) {
	if r := l.tier.remote(); r == nil || r.presumed {
		return nil, nil
	}
	part, err := ondisk.ReadRemotePart(l.env.FS, filepath.Join(l.dir().Path, l.tp.String()))
	return part, l.readFailed(err)
}

// CopyState is what a copy must contain to equal a log at one moment.
type CopyState struct {
	Segments  []*segment.Segment
	Snapshots []int64
	Epochs    []byte // the contents of ondisk.LeaderEpochFile
	FirstCopy []byte // the contents of ondisk.FirstCopyFile, or nil if there is none
}

// State returns the log's state. It leaves out a snapshot at the log end, which may be rewritten.
func (l Moving) State() (CopyState, error) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	state, err := l.stateLocked()
	state.Snapshots = slices.DeleteFunc(state.Snapshots, func(at int64) bool { return at >= l.logEnd.Load() })
	return state, err
}

func (l Moving) stateLocked() (CopyState, error) {
	state := CopyState{Segments: l.segmentList(), Snapshots: slices.Clone(l.snapshots.offsets), Epochs: l.epochs.encode()}
	if mark := l.firstCopy.Load(); mark != noFirstCopy {
		state.FirstCopy = firstCopyMark(mark)
	}
	return state, l.usableLocked()
}

// WhileAlone calls f while callers of stay wait. It returns ErrMoveLater if there is one already.
func (l Moving) WhileAlone(f func() error) error {
	l.env.alone.Lock()
	defer l.env.alone.Unlock()
	if !l.stays.CompareAndSwap(0, -1) {
		return ErrMoveLater
	}
	defer l.stays.Store(0)
	return f()
}

// WhileStopped calls f while the log has no append, commit round or checkpoint. It returns the log end offset.
func (l Moving) WhileStopped(f func(CopyState) error) (end int64, err error) {
	defer holdFiles(l.Log)()
	defer l.dir().Committer.Exclude()()
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	state, err := l.stateLocked()
	if err != nil {
		return 0, err
	}
	return l.logEnd.Load(), f(state)
}

// Relocate gives the log the durable copy of its files in another directory. It is called within WhileStopped.
func (l Moving) Relocate(to *Dir, segments []*segment.Segment, snapshots []int64) {
	l.path, l.snapshots.offsets, l.changed, l.contiguousFrom = segments[0].Dir(), snapshots, true, NoOffset
	if mark := l.noGapsFrom.Swap(NoOffset); mark != NoOffset {
		l.markNoGaps(mark)
	}
	l.viewMu.Lock()
	l.segments = segments
	l.viewMu.Unlock()
	l.commits.Reset(l.logEnd.Load())
	l.dir().Committer.HandOver(&l.commits, to.Committer)
	l.home.Store(to)
}

// Finish reports the records below end, the result of WhileStopped, as durable. It fails the log if its new directory is offline,
// because that may have failed its logs before this one arrived.
func (l Moving) Finish(end int64) error {
	if err := l.dir().Offline(); err != nil {
		l.fail(err)
		return err
	}
	l.advanceDurable(end)
	return nil
}
