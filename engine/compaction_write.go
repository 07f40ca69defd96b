package engine

import (
	"errors"
	"fmt"
	"time"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/planted"
	"kserver/pagecache"
	"kserver/protocol/recordbatch"
)

// cleanedSegment is a segment that compaction is writing under temporary names. It is private to the
// cleaning until swapIn.
type cleanedSegment struct {
	*LogSegment
	g       *cleaning
	f       vfs.File
	ix      indexer
	pos     int64              // position of the next batch; earlier ones are in the file or in g.out
	aborted []index.AbortedTxn // entries of the transaction index
	// tail is the header of the last batch read, if that batch was dropped. It is written last as an
	// empty batch, so that the new segment ends at the same offset as the old ones.
	tail []byte
	// unchanged is true as long as the segment would be a copy of one old segment. Nothing has been
	// added to it then.
	unchanged bool
}

// newCleanedSegment makes the files of a compacted segment. It is pinned: its files stay open until it has its
// final names.
func (g *cleaning) newCleanedSegment(base int64) (*cleanedSegment, error) {
	fsys := g.log.m.fs
	out := &cleanedSegment{LogSegment: newSegment(g.log.m.pool, g.segments[0].dir, base), g: g}
	var files [segmentFileCount]vfs.File
	for i, suffix := range segmentSuffix {
		f, err := fsys.Create(out.prefix() + suffix + ondisk.CleanedSuffix)
		if err != nil {
			for _, f := range files[:i] {
				_ = f.Close() // nothing was written
			}
			out.removeFiles()
			return nil, g.log.cleanedWriteError(err)
		}
		files[i] = f
	}
	out.pins = 1
	for i, f := range files {
		out.adopt(segmentFile(i), f)
	}
	out.f = files[logFile]
	out.indexLoaded.Store(true)
	out.txns.cleaned = true
	out.ix.reset(g.cfg.IndexIntervalBytes)
	g.out = g.out[:0]
	return out, nil
}

// add appends a batch. The bytes are copied.
func (out *cleanedSegment) add(b recordbatch.Batch) error {
	if out.pos+int64(len(b)) > ondisk.MaxRelativeOffset {
		return fmt.Errorf("%w: %s.log: compacted batches do not fit in one segment", ErrCorrupt, out.prefix())
	}
	at := ondisk.BatchInfoOf(b, out.pos, int64(len(b)))
	if err := out.ix.add(out.LogSegment, at); err != nil {
		return out.g.log.cleanedWriteError(err)
	}
	out.pos = at.End()
	out.g.out = append(out.g.out, b...)
	if len(out.g.out) < out.g.settings.bufferBytes() {
		return nil
	}
	return out.flush()
}

// flush writes the batches that add has buffered.
func (out *cleanedSegment) flush() error {
	b := out.g.out
	if len(b) == 0 {
		return nil
	}
	if err := out.g.step(len(b)); err != nil {
		return err
	}
	if err := out.g.log.dir().checkRoom(int64(len(b)), spaceForUpkeep); err != nil {
		return err
	}
	if _, err := out.f.WriteAt(b, out.pos-int64(len(b))); err != nil {
		return out.g.log.cleanedWriteError(err)
	}
	if fd := out.f.Fd(); fd >= 0 { // at this pace, and not all at once in the final sync, which also reports any error
		_ = pagecache.StartWriteback(fd, out.pos-int64(len(b)), int64(len(b)))
	}
	out.g.bytesWritten += uint64(len(b))
	out.g.out = b[:0]
	if cap(b) > 4*out.g.settings.bufferBytes() {
		out.g.out = nil
	}
	return nil
}

// finish completes the segment and makes it durable under its temporary names. last is the newest
// segment that it replaces; its modification time is preserved. With cold, the new segment is evicted
// from the page cache.
func (out *cleanedSegment) finish(last *LogSegment, cold bool) error {
	if len(out.tail) > 0 {
		if err := out.add(recordbatch.Batch(out.tail).Empty()); err != nil {
			return err
		}
	}
	if err := out.flush(); err != nil {
		return err
	}
	written, err := last.lastWrite()
	if err != nil {
		return out.g.log.readFailed(err)
	}
	out.size.Store(out.pos)
	out.firstWriteMs.Store(last.firstWriteMs.Load())
	out.maxTimestamp.Store(out.ix.maxTimestamp)
	out.offsetOfMaxTimestamp.Store(out.ix.offsetOfMax)
	out.sealed.Store(true)
	return out.g.log.cleanedWriteError(out.makeDurable(written, cold))
}

func (out *cleanedSegment) makeDurable(written time.Time, cold bool) error {
	fsys := out.g.log.m.fs
	if err := errors.Join(out.ix.seal(out.LogSegment), out.flushIndexes()); err != nil {
		return err
	}
	if err := fsys.SetModTime(out.prefix()+segmentSuffix[logFile]+ondisk.CleanedSuffix, written); err != nil {
		return err
	}
	for i := range segmentFileCount {
		f, err := out.file(i, false)
		if err == nil && !planted.Is(planted.SwapNotSynced) {
			err = f.Sync()
		}
		if err != nil {
			return err
		}
	}
	if len(out.aborted) > 0 {
		if err := out.txns.replace(fsys, out.aborted); err != nil {
			return err
		}
		t := syncTarget{path: out.txns.path()}
		if err := t.sync(fsys); err != nil {
			return err
		}
	}
	if fd := out.f.Fd(); cold && fd >= 0 {
		_ = pagecache.Drop(fd, 0, out.pos) // a hint
	}
	return fsys.SyncDir(out.dir)
}

// discard deletes a segment that was not swapped in.
func (out *cleanedSegment) discard() {
	out.abandon()
	out.release()
	out.removeFiles()
}

// removeFiles removes the temporary files. The next load removes any that remain.
func (out *cleanedSegment) removeFiles() {
	fsys := out.g.log.m.fs
	for _, suffix := range cleanedFiles {
		path := out.prefix() + suffix + ondisk.CleanedSuffix
		if err := fsys.Remove(path); err != nil && !vfs.IsNotExist(err) {
			out.g.log.m.logger.Warn("could not remove a temporary compaction file", "path", path, "err", err)
		}
	}
}
