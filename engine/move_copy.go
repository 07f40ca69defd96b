package engine

import (
	"errors"
	"fmt"
	"time"

	"kserver/engine/index"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/partlog"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
)

// futureLog is the copy of a log in the directory that the log moves to. Its segments are private until
// promote gives them to the log. Guarded by mover.mu.
//
// The copy is made in passes. Each pass copies what the log's segments have gained since the previous one.
// A segment's bytes are never overwritten, so its copy is valid for as long as the segment is in the log
// and is not shorter than the copy. This covers truncation, retention and compaction.
type futureLog struct {
	m        *LogManager
	log      partlog.Moving
	tp       TopicPartition
	from, to *logDir
	path     string
	promised int64 // the log's size when the move was requested
	began    time.Time

	segments  []*segment.Copy   // one for each segment that the log had when the pass began
	next      int               // the first of segments that this pass has not finished
	passBytes int64             // what this pass had to copy when it began
	copied    partlog.CopyState // its files other than segments are durable in the copy
	buf       []byte

	size, end   int64 // of the copy: its bytes, and the offset after its last batch
	transferred int64 // bytes copied, including those that were discarded
	// copiedRemote is set once the copy may have an ondisk.RemotePartFile.
	copiedRemote bool
	// committed is set once the log's own directory may have been renamed. The copy must then be kept.
	committed bool
}

// caughtUpBytes is the size of a pass after which the copy counts as caught up.
const caughtUpBytes = 4 << 20

// newFutureLog durably creates the directory for the copy of a log.
func newFutureLog(m *LogManager, l *Log, to *logDir) (*futureLog, error) {
	tp, from, fsys := l.TopicPartition(), dirOf(l), m.fs
	f := &futureLog{m: m, log: partlog.MovingOf(l), tp: tp, from: from, to: to, path: futurePath(tp, from, to), promised: l.Size()}
	// Leftovers of an earlier move must not be taken for parts of this one.
	if err := errors.Join(from.discardDir(tp, departedPath(tp, from, to), 0), to.discardDir(tp, f.path, 0)); err != nil {
		return nil, err
	}
	err := fsys.MkdirAll(f.path)
	if err == nil {
		err = fsys.SyncDir(to.Path)
	}
	return f, f.writeFailed(err)
}

// writeFailed classifies an error of the target directory. A failing disk takes that directory offline.
func (f *futureLog) writeFailed(err error) error {
	switch {
	case err == nil:
		return nil
	case vfs.IsDiskFull(err), disk.IsFailure(err):
		return f.to.WriteFailed(fmt.Errorf("copy of %s: %w", f.tp, err))
	}
	return fmt.Errorf("%w: copy of %s: %w", ErrStorage, f.tp, err)
}

// begin prepares the log for being copied. Compaction pauses, because it would make copied segments
// obsolete.
func (f *futureLog) begin() error {
	l := f.log
	if err := l.Prepare(); err != nil {
		return err
	}
	f.m.mover.copying.Store(l.Log)
	l.AbortCleaning()
	f.began = f.m.cfg.Clock.Now()
	l.Logger().Info("moving a log to another log directory", "from", f.from.Path, "to", f.to.Path, "bytes", l.Size())
	return nil
}

// advance copies about n bytes. caughtUp means that it has finished a short pass.
func (f *futureLog) advance(n int64) (caughtUp bool, err error) {
	if f.next == len(f.segments) {
		state, err := f.log.State()
		if err == nil {
			err = f.beginPass(state.Segments)
		}
		if err != nil {
			return false, err
		}
	}
	c := f.segments[f.next]
	err = f.copyChunk(c, n)
	if err == nil && c.Left() == 0 {
		f.next++
		if f.next < len(f.segments) {
			err = f.syncSegment(c)
		}
	}
	if err != nil {
		return false, f.passFailed(c.From.Base, err)
	}
	f.skipComplete()
	return f.next == len(f.segments) && f.passBytes <= caughtUpBytes, nil
}

// passFailed handles an error in the copy of the segment at base. It returns partlog.ErrMoveLater if the log has changed, or was
// repaired, so that the next pass may succeed.
func (f *futureLog) passFailed(base int64, err error) error {
	switch {
	case errors.Is(err, index.ErrDamaged):
		if err := f.log.RepairTxnIndexes(base); err != nil && !errors.Is(err, segment.ErrGone) {
			return err
		}
	case !errors.Is(err, segment.ErrGone):
		return err
	}
	f.next = len(f.segments)
	return partlog.ErrMoveLater
}

func (f *futureLog) skipComplete() {
	for f.next < len(f.segments) && f.segments[f.next].Complete() {
		f.next++
	}
}

// beginPass makes the copy's segments match those of the log, and discards the copies that are no longer valid.
func (f *futureLog) beginPass(segments []*segment.Segment) error {
	valid := make(map[*segment.Segment]*segment.Copy, len(f.segments))
	for _, c := range f.segments {
		if segments[segment.IndexOf(segments, c.From.Base)] == c.From && c.Size() <= c.From.Size() {
			valid[c.From] = c
			continue
		}
		f.size -= c.Size()
		if err := c.Remove(); err != nil {
			return f.writeFailed(err)
		}
	}
	f.segments, f.next, f.passBytes = f.segments[:0], 0, 0
	for i, s := range segments {
		c := valid[s]
		if c == nil {
			c = s.NewCopy(f.path, f.log.SharedConfig().IndexIntervalBytes)
		}
		c.Extend(i+1 < len(segments))
		f.passBytes += c.Left()
		f.segments = append(f.segments, c)
	}
	f.skipComplete()
	return nil
}

// copyChunk copies the next batches of a segment: about n bytes, and at least one batch if any is left.
func (f *futureLog) copyChunk(c *segment.Copy, n int64) error {
	if c.Left() == 0 {
		return nil
	}
	b, bad, err := c.Read(&f.buf, n)
	if err != nil {
		err = f.log.ReadError(err)
		if errors.Is(err, ErrCorrupt) {
			f.m.scrub.Report(f.log.Log, c.From, bad, c.End(), err)
		}
		return err
	}
	if err := f.to.CheckRoom(int64(len(b)), disk.ForRecords); err != nil {
		return err
	}
	if err := c.Write(b); err != nil {
		return f.writeFailed(err)
	}
	f.size, f.end, f.transferred = f.size+int64(len(b)), c.End(), f.transferred+int64(len(b))
	return nil
}

// syncSegment copies the transaction index of a segment whose batches are copied, and makes the files durable.
//
// Errors: index.ErrDamaged for a damaged transaction index, segment.ErrGone, ErrStorage.
func (f *futureLog) syncSegment(c *segment.Copy) error {
	aborted, err := c.From.Txns.Entries()
	if err != nil {
		return f.log.ReadError(err)
	}
	written := time.UnixMilli(c.From.FirstWrite())
	if c.Size() > 0 {
		if written, err = c.From.LastWrite(); err != nil {
			return f.log.ReadError(err)
		}
	}
	return f.writeFailed(c.Sync(aborted, written))
}

// closeFiles closes the files of the copy.
func (f *futureLog) closeFiles() {
	for _, c := range f.segments {
		c.Close()
	}
}

// discard removes the copy of a move that has ended without success.
func (f *futureLog) discard() {
	f.closeFiles()
	if f.committed || f.to.Offline() != nil {
		return // the next startup handles it
	}
	f.m.env.LogBackgroundError(errors.Join(f.to.forgetArrival(f.tp), f.to.discardDir(f.tp, f.path, 0)))
}
