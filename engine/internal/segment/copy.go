package segment

import (
	"fmt"
	"slices"
	"time"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
	"kserver/pagecache"
	"kserver/protocol/recordbatch"
)

// syncBytes is how much is copied between two syncs, so that commits on the same device never wait for more.
const syncBytes = 8 << 20

// Copy is a copy of a segment in another directory, with new indexes. It is not safe for concurrent use.
type Copy struct {
	From     *Segment
	to       *Segment
	interval int                // index.interval.bytes
	upTo     int64              // the size of From at the last Extend
	sealed   bool               // From was not the active segment then
	end      int64              // the offset after the last batch copied
	aborted  []index.AbortedTxn // the entries of the copy's transaction index
	synced   int64              // bytes of the copy that are durable
	complete bool
	pages    pagecache.Scan // evicts the pages of From that the copy has loaded
}

// NewCopy begins an empty copy of the segment in dir.
func (s *Segment) NewCopy(dir string, interval int) *Copy {
	return &Copy{From: s, to: s.pool.New(dir, s.Base, 0), interval: interval, end: s.Base}
}

// Extend makes the original's current size the goal of the copy. sealed says that it gets no more appends.
func (c *Copy) Extend(sealed bool) { c.upTo, c.sealed = max(c.From.Size(), c.Size()), sealed }

// Size returns the bytes that are copied.
func (c *Copy) Size() int64 { return c.to.Size() }

// Left returns the bytes that are missing to the goal.
func (c *Copy) Left() int64 { return c.upTo - c.Size() }

// End returns the offset after the last batch that is copied.
func (c *Copy) End() int64 { return c.end }

// Complete reports whether the original is sealed, and all files of the copy are durable.
func (c *Copy) Complete() bool { return c.complete }

// Read reads and verifies the next whole batches into buf: about n bytes, and at least one batch. It returns ErrGone if the
// original was deleted or truncated meanwhile. After another error, bad is what cannot be read.
func (c *Copy) Read(buf *[]byte, n int64) (_ []byte, bad Span, _ error) {
	file, err := c.From.Acquire()
	if err != nil {
		return nil, bad, err
	}
	defer c.From.Release()
	c.pages.MoveTo(file.Fd(), c.Size(), c.upTo)
	b, at, err := c.readVerified(file, buf, c.Size(), n)
	if err != nil || int64(len(b)) == c.Left() {
		c.pages.Finish(file.Fd())
	}
	switch {
	case err == nil:
		return b, bad, nil
	case c.From.Size() < c.upTo:
		return nil, bad, ErrGone
	}
	return nil, Span{at, c.From.NextIndexed(at, c.upTo)}, err
}

func (c *Copy) readVerified(file vfs.File, buf *[]byte, pos, n int64) (_ []byte, bad int64, err error) {
	var w ondisk.HeaderWalk
	w.Open(file, c.upTo, place.OnWorker)
	defer w.Close()
	first, _, err := w.At(pos)
	if err != nil {
		return nil, pos, err
	}
	if err := ondisk.CheckLength(file, pos, first.Size); err != nil {
		return nil, pos, err
	}
	n = max(first.Size, min(n, c.upTo-pos))
	*buf = slices.Grow((*buf)[:0], int(n))[:n]
	if err := ondisk.ReadFull(file, *buf, pos, place.OnWorker); err != nil {
		return nil, pos, err
	}
	whole, expect := int64(0), c.end
	for whole < n {
		batch, _, err := recordbatch.Next((*buf)[whole:])
		if err != nil && whole > 0 { // the next chunk begins with this batch, and reports it if it is invalid
			break
		}
		if err == nil {
			err = batch.CheckCRC()
		}
		if err != nil {
			return nil, pos + whole, fmt.Errorf("%w: %s: batch at position %d: %w", ondisk.ErrCorrupt, c.From.Path(), pos+whole, err)
		}
		at := ondisk.BatchInfoOf(batch, pos+whole, int64(len(batch)))
		if err := c.From.CheckOrder(at, expect); err != nil {
			return nil, at.Position, err
		}
		whole, expect = whole+at.Size, at.LastOffset+1
	}
	return (*buf)[:whole], 0, nil
}

// Write appends the result of Read to the copy.
func (c *Copy) Write(b []byte) error {
	s := c.to
	file, err := s.AcquireToWrite()
	if err != nil {
		return err
	}
	defer s.Release()
	s.MarkDirty()
	pos := s.Size()
	if _, err := file.WriteAt(b, pos); err != nil {
		return err
	}
	for batch, rest, err := recordbatch.Next(b); err == nil; batch, rest, err = recordbatch.Next(rest) {
		at := ondisk.BatchInfoOf(batch, pos, int64(len(batch)))
		if err := s.Index(at, c.interval); err != nil {
			return err
		}
		pos, c.end = at.End(), batch.NextOffset()
	}
	if s.Publish(pos); pos-c.synced < syncBytes {
		return nil
	}
	return c.syncLog(file)
}

// syncLog makes the copied bytes durable. It evicts them from the page cache unless they are the log's tail.
func (c *Copy) syncLog(file vfs.File) error {
	if err := file.Sync(); err != nil {
		return err
	}
	c.synced = c.to.Size()
	if fd := file.Fd(); fd >= 0 && (c.sealed || c.synced < c.upTo-keptTailBytes) {
		_ = pagecache.Drop(fd, 0, c.synced) // a hint
	}
	return nil
}

// Sync gives the copy its transaction index and the time of its last write, and makes its files durable. The indexes of the active
// segment are left out, because recovery does not rely on them.
func (c *Copy) Sync(aborted []index.AbortedTxn, lastWrite time.Time) error {
	s, fsys := c.to, c.to.pool.fs
	file, err := s.AcquireToWrite()
	if err != nil {
		return err
	}
	defer s.Release()
	if err := fsys.SetModTime(s.Path(), lastWrite); err != nil { // retention may depend on it
		return err
	}
	s.setAppended(lastWrite.UnixMilli())
	if err := c.syncLog(file); err != nil {
		return err
	}
	var paths []string
	if c.sealed {
		if err := s.finishIndexes(); err != nil {
			return err
		}
		paths = append(paths, s.Prefix()+index.OffsetCodec.Suffix, s.Prefix()+index.TimeCodec.Suffix)
	}
	if !slices.Equal(aborted, c.aborted) {
		if err := s.Txns.Replace(aborted); err != nil {
			return err
		}
		if c.aborted = aborted; len(aborted) > 0 {
			paths = append(paths, s.Txns.Path())
		}
	}
	for _, path := range paths {
		if err := vfs.SyncFile(fsys, path); err != nil {
			return err
		}
	}
	s.MarkCaptured()
	c.complete = c.sealed
	return nil
}

// Finish returns the copy, whose directory is now dir, as a segment that can replace the original.
func (c *Copy) Finish(dir string) *Segment {
	s := c.to
	s.dir = dir
	s.Commit(s.Size())
	s.MarkWrittenBack(s.Size())
	s.firstTimestamp.Store(c.From.firstTimestamp.Load())
	s.firstWriteMs.Store(c.From.FirstWrite())
	s.bound.Store(c.From.Bound())
	s.sealed.Store(c.sealed)
	return s
}

// Close closes the files of an unfinished copy.
func (c *Copy) Close() { c.to.Abandon() }

// Remove closes and removes them.
func (c *Copy) Remove() error {
	c.Close()
	for _, suffix := range Suffixes {
		if err := c.to.pool.fs.Remove(c.to.Prefix() + suffix); err != nil && !vfs.IsNotExist(err) {
			return err
		}
	}
	return nil
}

// Replace calls replace, which renames the directory of the segments and publishes their successors. If it succeeds, the segments
// are abandoned. Readers wait meanwhile, or they would open files by their old names.
func Replace(segments []*Segment, replace func() error) error {
	for _, s := range segments {
		s.Txns.mu.Lock()
		defer s.Txns.mu.Unlock()
		s.nameMu.Lock()
		defer s.nameMu.Unlock()
	}
	if err := replace(); err != nil {
		return err
	}
	for _, s := range segments {
		s.abandonLocked()
	}
	return nil
}
