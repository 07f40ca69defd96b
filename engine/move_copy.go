package engine

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/pagecache"
	"kserver/protocol/recordbatch"
)

// futureLog is the copy of a log in the directory that the log moves to. Its segments are private until
// promote gives them to the log. Guarded by mover.mu.
//
// The copy is made in passes. Each pass copies what the log's segments have gained since the previous one.
// A segment's bytes are never overwritten, so its copy is valid for as long as the segment is in the log
// and is not shorter than the copy. This covers truncation, retention and compaction.
type futureLog struct {
	log      *Log
	from, to *logDir
	path     string
	promised int64 // the log's size when the move was requested
	began    time.Time

	segments  []*segmentCopy // one for each segment that the log had when the pass began
	next      int            // the first of segments that this pass has not finished
	passBytes int64          // what this pass had to copy when it began
	copied    copyState      // its files other than segments are durable in the copy
	buf       []byte

	size, end   int64 // of the copy: its bytes, and the offset after its last batch
	transferred int64 // bytes copied, including those that were discarded
	// copiedRemote is set once the copy may have an ondisk.RemotePartFile.
	copiedRemote bool
	// committed is set once the log's own directory may have been renamed. The copy must then be kept.
	committed bool
}

// segmentCopy is a segment of a futureLog. The copy gets new indexes.
type segmentCopy struct {
	from, to *LogSegment
	upTo     int64 // the size of from when the pass began
	sealed   bool  // from was not the active segment then
	ix       indexer
	end      int64              // the offset after the last batch copied
	aborted  []index.AbortedTxn // the entries of the copy's transaction index
	synced   int64              // bytes of the copy that are durable
	complete bool               // from is sealed, and all files of the copy are durable
}

const (
	// moveSyncBytes is how much is copied between two syncs, so that commits on the same device never wait
	// for more.
	moveSyncBytes = 8 << 20
	// caughtUpBytes is the size of a pass after which the copy counts as caught up.
	caughtUpBytes = 4 << 20
)

// newFutureLog durably creates the directory for the copy of a log.
func newFutureLog(l *Log, to *logDir) (*futureLog, error) {
	from, fsys := l.dir(), l.m.fs
	f := &futureLog{log: l, from: from, to: to, path: futurePath(l.tp, from, to), promised: l.Size()}
	f.copied.firstCopy = noFirstCopy
	// Leftovers of an earlier move must not be taken for parts of this one.
	if err := errors.Join(from.discardDir(l.tp, departedPath(l.tp, from, to), 0), to.discardDir(l.tp, f.path, 0)); err != nil {
		return nil, err
	}
	err := fsys.MkdirAll(f.path)
	if err == nil {
		err = fsys.SyncDir(to.path)
	}
	return f, f.writeFailed(err)
}

// writeFailed classifies an error of the target directory. A failing disk takes that directory offline.
func (f *futureLog) writeFailed(err error) error {
	switch {
	case err == nil:
		return nil
	case vfs.IsDiskFull(err), isDiskFailure(err):
		return f.to.writeFailed(fmt.Errorf("copy of %s: %w", f.log.tp, err))
	}
	return fmt.Errorf("%w: copy of %s: %w", ErrStorage, f.log.tp, err)
}

// begin prepares the log for being copied. Compaction pauses, because it would make copied segments
// obsolete.
func (f *futureLog) begin() error {
	l := f.log
	if err := l.ensureLoaded(); err != nil {
		return err
	}
	if err := l.createDir(); err != nil {
		return err
	}
	l.m.mover.copying.Store(l)
	l.cleanAborts.Add(1)
	f.began = l.m.cfg.Clock.Now()
	l.m.logger.Info("moving a log to another log directory", "topic", l.tp.Topic, "partition", l.tp.Partition,
		"from", f.from.path, "to", f.to.path, "bytes", l.Size())
	return nil
}

// advance copies about n bytes. caughtUp means that it has finished a short pass.
func (f *futureLog) advance(n int64) (caughtUp bool, err error) {
	if f.next == len(f.segments) {
		state, err := f.log.stateToCopy()
		if err == nil {
			err = f.beginPass(state.segments)
		}
		if err != nil {
			return false, err
		}
	}
	c := f.segments[f.next]
	err = f.copyChunk(c, n)
	if err == nil && c.to.size.Load() == c.upTo {
		if f.next++; c.sealed {
			err = f.syncSegment(c)
		}
	}
	if errors.Is(err, index.ErrDamaged) {
		if err = f.log.repairTxnIndexes(c.from.base); err == nil {
			err = errSegmentGone
		}
	}
	if errors.Is(err, errSegmentGone) { // the next pass finds out what has changed
		f.next = len(f.segments)
		return false, errMoveLater
	}
	f.skipComplete()
	return f.next == len(f.segments) && f.passBytes <= caughtUpBytes, err
}

// copyState is what a copy must contain to equal a log at one moment.
type copyState struct {
	segments  []*LogSegment
	snapshots []int64
	epochs    []byte // the contents of the leader epoch file
	firstCopy int32
}

// stateToCopy returns the log's state. It leaves out a snapshot at the log end, which may be rewritten.
func (l *Log) stateToCopy() (copyState, error) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	state, err := l.stateToCopyLocked()
	state.snapshots = slices.DeleteFunc(state.snapshots, func(at int64) bool { return at >= l.logEnd.Load() })
	return state, err
}

func (l *Log) stateToCopyLocked() (copyState, error) {
	return copyState{l.segmentList(), slices.Clone(l.snapshots), l.epochs.encode(), l.firstCopy.Load()}, l.usableLocked()
}

func (f *futureLog) skipComplete() {
	for f.next < len(f.segments) && f.segments[f.next].complete {
		f.next++
	}
}

// beginPass makes the copy's segments match those of the log, and discards the copies that are no longer valid.
func (f *futureLog) beginPass(segments []*LogSegment) error {
	valid := make(map[*LogSegment]*segmentCopy, len(f.segments))
	for _, c := range f.segments {
		if segments[segmentFor(segments, c.from.base)] == c.from && c.to.size.Load() <= c.from.size.Load() {
			valid[c.from] = c
		} else if err := f.removeSegment(c); err != nil {
			return f.writeFailed(err)
		}
	}
	f.segments, f.next, f.passBytes = f.segments[:0], 0, 0
	for i, s := range segments {
		c := valid[s]
		if c == nil {
			c = &segmentCopy{from: s, to: newSegment(s.pool, f.path, s.base), end: s.base}
			c.ix.reset(f.log.cfg.Load().IndexIntervalBytes)
		}
		c.upTo, c.sealed = max(s.size.Load(), c.to.size.Load()), i+1 < len(segments)
		f.passBytes += c.upTo - c.to.size.Load()
		f.segments = append(f.segments, c)
	}
	f.skipComplete()
	return nil
}

func (f *futureLog) removeSegment(c *segmentCopy) error {
	c.to.abandon()
	f.size -= c.to.size.Load()
	for _, suffix := range cleanedFiles {
		if err := f.log.m.fs.Remove(c.to.prefix() + suffix); err != nil && !vfs.IsNotExist(err) {
			return err
		}
	}
	return nil
}

// copyChunk copies the next batches of a segment: about n bytes, and at least one batch if any is left.
func (f *futureLog) copyChunk(c *segmentCopy, n int64) error {
	pos := c.to.size.Load()
	if pos == c.upTo {
		return nil
	}
	b, err := f.readBatches(c, pos, n)
	if err != nil {
		return err
	}
	if err := f.to.checkRoom(int64(len(b)), spaceForRecords); err != nil {
		return err
	}
	if err := c.write(b); err != nil {
		return f.writeFailed(err)
	}
	f.size, f.end, f.transferred = f.size+int64(len(b)), c.end, f.transferred+int64(len(b))
	return nil
}

// readBatches reads whole batches from position pos on, and verifies them. It returns errSegmentGone if
// the segment was deleted or truncated meanwhile.
func (f *futureLog) readBatches(c *segmentCopy, pos, n int64) (checkedBatches, error) {
	s := c.from
	file, err := s.acquire()
	if err != nil {
		return nil, f.log.readFailed(err)
	}
	defer s.release()
	b, bad, err := f.readVerified(c, file, pos, n)
	switch {
	case err == nil:
		return b, nil
	case s.size.Load() < c.upTo:
		return nil, errSegmentGone
	}
	if err = f.log.readFailed(err); errors.Is(err, ErrCorrupt) {
		f.log.reportDamage(s, damagedRange{bad, s.nextIndexed(bad, c.upTo)}, max(c.end, s.base), err)
	}
	return nil, err
}

// readVerified is readBatches for a pinned segment. After an error, bad is the position of the batch
// that caused it.
func (f *futureLog) readVerified(c *segmentCopy, file vfs.File, pos, n int64) (_ checkedBatches, bad int64, err error) {
	var w ondisk.HeaderWalk
	w.Open(file, c.upTo, false)
	defer w.Close()
	first, _, err := w.At(pos)
	if err != nil {
		return nil, pos, err
	}
	if err := ondisk.CheckLength(file, pos, first.Size); err != nil {
		return nil, pos, err
	}
	n = max(first.Size, min(n, c.upTo-pos))
	f.buf = slices.Grow(f.buf[:0], int(n))[:n]
	cold := false
	if fd := file.Fd(); fd >= 0 {
		resident, err := pagecache.Resident(fd, pos, int(n))
		cold = err == nil && !resident
	}
	if err := ondisk.ReadFull(file, f.buf, pos, false); err != nil {
		return nil, pos, err
	}
	if cold { // do not pollute the page cache
		_ = pagecache.Drop(file.Fd(), pos, n) // a hint
	}
	whole, expect := int64(0), c.end
	for whole < n {
		batch, _, err := recordbatch.Next(f.buf[whole:])
		if err != nil && whole > 0 { // the next chunk begins with this batch, and reports it if it is invalid
			break
		}
		if err == nil {
			err = batch.CheckCRC()
		}
		if err != nil {
			return nil, pos + whole, fmt.Errorf("%w: %s.log: batch at position %d: %w", ErrCorrupt, c.from.prefix(), pos+whole, err)
		}
		at := ondisk.BatchInfoOf(batch, pos+whole, int64(len(batch)))
		if err := c.from.checkOrder(at, expect); err != nil {
			return nil, at.Position, err
		}
		whole, expect = whole+at.Size, at.LastOffset+1
	}
	return f.buf[:whole], 0, nil
}

// write appends batches to the copy.
func (c *segmentCopy) write(b checkedBatches) error {
	s := c.to
	file, err := s.pin(true)
	if err != nil {
		return err
	}
	defer s.release()
	s.dirty.Store(true) // keeps the files open until they are synced
	pos := s.size.Load()
	if _, err := file.WriteAt(b, pos); err != nil {
		return err
	}
	for from, batch := range b.all() {
		if err := c.ix.add(s, ondisk.BatchInfoOf(batch, pos+from, int64(len(batch)))); err != nil {
			return err
		}
		c.end = batch.NextOffset()
	}
	if s.size.Add(int64(len(b)))-c.synced < moveSyncBytes {
		return nil
	}
	return c.syncLog(file)
}

// syncLog makes the copied bytes durable. It evicts them from the page cache unless they are the log's tail.
func (c *segmentCopy) syncLog(file vfs.File) error {
	if err := file.Sync(); err != nil {
		return err
	}
	c.synced = c.to.size.Load()
	if fd := file.Fd(); fd >= 0 && (c.sealed || c.synced < c.upTo-keptTailBytes) {
		_ = pagecache.Drop(fd, 0, c.synced) // a hint
	}
	return nil
}

// syncSegment copies the transaction index of a segment whose batches are copied, and makes the files
// durable. The indexes of the active segment are left out, because recovery does not rely on them.
//
// Errors: index.ErrDamaged for a damaged transaction index, errSegmentGone, ErrStorage.
func (f *futureLog) syncSegment(c *segmentCopy) error {
	fsys := f.log.m.fs
	aborted, err := c.from.txns.entries(fsys)
	if err != nil {
		return f.log.readFailed(err)
	}
	written := time.UnixMilli(c.from.firstWriteMs.Load())
	if c.upTo > 0 {
		if written, err = c.from.lastWrite(); err != nil {
			return f.log.readFailed(err)
		}
	}
	if err := c.sync(fsys, aborted, written); err != nil {
		return f.writeFailed(err)
	}
	c.complete = c.sealed
	return nil
}

func (c *segmentCopy) sync(fsys vfs.FS, aborted []index.AbortedTxn, written time.Time) error {
	s := c.to
	file, err := s.pin(true)
	if err != nil {
		return err
	}
	defer s.release()
	if err := fsys.SetModTime(s.prefix()+segmentSuffix[logFile], written); err != nil { // retention may depend on it
		return err
	}
	if err := c.syncLog(file); err != nil {
		return err
	}
	var files []syncTarget
	if c.sealed {
		if err := errors.Join(c.ix.seal(s), s.flushIndexes()); err != nil {
			return err
		}
		files = append(files, syncTarget{path: s.prefix() + index.OffsetCodec.Suffix}, syncTarget{path: s.prefix() + index.TimeCodec.Suffix})
	}
	if !slices.Equal(aborted, c.aborted) {
		if err := s.txns.replace(fsys, aborted); err != nil {
			return err
		}
		files = append(files, syncTarget{path: s.txns.path(), optional: len(aborted) == 0})
		c.aborted = aborted
	}
	for _, t := range files {
		if err := t.sync(fsys); err != nil {
			return err
		}
	}
	s.dirty.Store(false)
	return nil
}

// closeFiles closes the files of the copy.
func (f *futureLog) closeFiles() {
	for _, c := range f.segments {
		c.to.abandon()
	}
}

// discard removes the copy of a move that has ended without success.
func (f *futureLog) discard() {
	f.closeFiles()
	if f.committed || f.to.offline() != nil {
		return // the next startup handles it
	}
	f.log.m.logBackgroundError(errors.Join(f.to.forgetArrival(f.log.tp), f.to.discardDir(f.log.tp, f.path, 0)))
}
