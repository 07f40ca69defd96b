package segment

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
	"kserver/pagecache"
	"kserver/protocol/recordbatch"
)

// The methods of this file are for a log that is being loaded.

// OpenActive prepares the last segment of a cleanly closed log for appends, reading the batch headers
// from the last index entry on. With all set it validates the whole indexes (see index.File.Load).
// complete means that the indexes are as a clean shutdown leaves them: no entry is missing at the end,
// and the time index has the largest timestamp.
func (s *Segment) OpenActive(all bool, interval int) (end int64, complete bool, err error) {
	f, err := s.Acquire()
	if err != nil {
		return 0, false, err
	}
	defer s.Release()
	size := s.Size()
	if size > 0 {
		if err := errors.Join(s.offsets.Load(all), s.times.Load(all)); err != nil {
			return 0, false, err
		}
	}
	timesComplete, err := s.checkLastTime(f, size)
	if err != nil {
		return 0, false, err
	}
	if err := s.readFirstTimestamp(f, size); err != nil {
		return 0, false, err
	}
	var pos, last int64
	entry, indexed := s.offsets.LastEntry()
	if indexed {
		pos = int64(entry.Position)
	}
	end = s.Base
	s.bytesSinceIndex = 0
	first, matches := true, !indexed
	err = ondisk.EachHeader(f, pos, size, func(b ondisk.BatchInfo) {
		first, matches = false, matches || first && b.LastOffset == s.Base+int64(entry.RelOffset)
		end, last = b.LastOffset+1, b.Size
		s.bytesSinceIndex += int32(b.Size)
		if b.MaxTimestamp > s.maxTimestamp.Load() {
			s.maxTimestamp.Store(b.MaxTimestamp)
			s.setOffsetOfMax(b.LastOffset)
		}
	})
	if err == nil && !matches {
		err = index.ErrDamaged
	}
	s.indexLoaded.Store(err == nil)
	return end, timesComplete && int(s.bytesSinceIndex)-int(last) <= interval, err
}

// maxLateBatches limits how many batch headers checkLastTime reads after the last time index entry.
const maxLateBatches = 64

// checkLastTime sets an active segment's largest timestamp from its time index, which covers the first
// size bytes. It returns index.ErrDamaged if a batch contradicts the index, which may have lost its last
// entries. whole reports whether all later batches were checked; if timestamps do not increase, there
// may be too many.
func (s *Segment) checkLastTime(f vfs.File, size int64) (whole bool, err error) {
	s.maxTimestamp.Store(-1)
	var pos int64
	if e, ok := s.times.LastEntry(); ok {
		offset := s.Base + int64(e.RelOffset)
		at, found, err := s.walkTo(f, offset, size, true, place.OnWorker)
		if err != nil {
			return false, err
		}
		if !found || at.BaseOffset > offset || at.MaxTimestamp != e.Timestamp {
			return false, index.ErrDamaged
		}
		s.maxTimestamp.Store(e.Timestamp)
		s.setOffsetOfMax(offset)
		pos = at.Position
	}
	var w ondisk.HeaderWalk
	w.Open(f, size, place.OnWorker)
	defer w.Close()
	for range maxLateBatches {
		b, _, err := w.At(pos)
		if err == io.EOF {
			return true, nil
		}
		if err != nil {
			return false, err
		}
		if b.MaxTimestamp > s.maxTimestamp.Load() {
			return false, index.ErrDamaged
		}
		pos = b.End()
	}
	return false, nil
}

// Recover validates and indexes the batches of the pinned segment from the recovery point on. It calls valid with the leader epoch
// of each, and the offset after the batch before. It returns the position and the offset after the last valid batch.
func (s *Segment) Recover(recoveryPoint int64, interval int, valid func(epoch int32, start int64)) (pos, end int64, err error) {
	f := s.File()
	if pos, end, err = s.trustedStart(f, recoveryPoint); err != nil {
		return 0, 0, err
	}
	// After a failed sync, the page cache may hold data that is not on disk, so read from the disk.
	if fd := f.Fd(); fd >= 0 && pos < s.Size() {
		if err := pagecache.DropAround(fd, pos, s.Size()-pos); err != nil {
			return 0, 0, err
		}
	}
	if pos, end, err = s.scanBatches(f, pos, end, interval, valid); err != nil {
		return 0, 0, err
	}
	s.indexLoaded.Store(true)
	return pos, end, s.readFirstTimestamp(f, pos)
}

// trustedStart finds where validation begins. If the segment contains the recovery point, its indexes are trusted below that
// point, unless they are inconsistent. In that case, and for every later segment, validation begins at the first byte and the
// indexes are rebuilt.
func (s *Segment) trustedStart(f vfs.File, recoveryPoint int64) (pos, end int64, err error) {
	var at ondisk.BatchInfo
	trusted := false
	if recoveryPoint > s.Base {
		if at, trusted, err = s.trustedEntry(f, recoveryPoint); err != nil {
			return 0, 0, err
		}
	}
	s.bytesSinceIndex = 0
	s.maxTimestamp.Store(-1)
	s.maxAt.Store(-1)
	if !trusted {
		return 0, s.Base, s.dropIndexes()
	}
	if e, found := s.times.LastEntry(); found {
		s.maxTimestamp.Store(e.Timestamp)
		s.maxAt.Store(e.RelOffset)
	}
	return at.Position, at.BaseOffset, nil // the entry's own batch is checked once more and counts as indexed
}

// trustedEntry loads the indexes and truncates them to the last entry below the recovery point. It
// returns that entry's batch. ok is false when they cannot be used.
func (s *Segment) trustedEntry(f vfs.File, recoveryPoint int64) (at ondisk.BatchInfo, ok bool, err error) {
	err = errors.Join(s.offsets.Load(true), s.times.Load(true))
	if errors.Is(err, index.ErrDamaged) || vfs.IsNotExist(err) {
		return at, false, nil
	}
	if err != nil {
		return at, false, err
	}
	below := func(e index.OffsetEntry) bool { return s.Base+int64(e.RelOffset) < recoveryPoint }
	if err := s.offsets.Truncate(below); err != nil {
		return at, false, err
	}
	e, found := s.offsets.LastEntry()
	if !found {
		return at, false, nil
	}
	if err := s.times.Truncate(func(t index.TimeEntry) bool { return t.RelOffset <= e.RelOffset }); err != nil {
		return at, false, err
	}
	var w ondisk.HeaderWalk
	w.Open(f, s.Size(), place.OnWorker)
	defer w.Close()
	at, _, err = w.At(int64(e.Position))
	if err == io.EOF || errors.Is(err, ondisk.ErrCorrupt) || err == nil && at.LastOffset != s.Base+int64(e.RelOffset) {
		return at, false, nil
	}
	if err != nil {
		return at, false, err
	}
	_, err = s.checkLastTime(f, at.End())
	if errors.Is(err, index.ErrDamaged) {
		return at, false, nil
	}
	if errors.Is(err, ondisk.ErrCorrupt) { // the log itself is corrupt; reads will report it
		err = nil
	}
	return at, err == nil, err
}

// batchBuffers pools the buffers for reading whole batches, because thousands of logs may need
// recovery.
var batchBuffers = sync.Pool{New: func() any { return new([]byte) }}

// scanBatches reads batches from pos while they are complete, have a valid CRC, and continue the
// offsets from end. It returns the position and offset after the last valid batch. It returns I/O errors, and
// ondisk.ErrCorrupt for a damaged base offset: no checksum covers that, and the batches after it would look like a torn tail.
func (s *Segment) scanBatches(f vfs.File, pos, end int64, interval int, valid func(epoch int32, start int64)) (int64, int64, error) {
	var w ondisk.HeaderWalk
	w.Open(f, s.Size(), place.OnWorker)
	defer w.Close()
	scratch := batchBuffers.Get().(*[]byte)
	defer batchBuffers.Put(scratch)
	buf := *scratch
	gapless := end // where the last batch would end without a gap before it
	for {
		at, h, err := w.At(pos)
		if err == io.EOF || errors.Is(err, ondisk.ErrCorrupt) {
			return pos, end, nil
		}
		if err != nil {
			return 0, 0, err
		}
		if at.BaseOffset < end && at.BaseOffset == gapless {
			return 0, 0, fmt.Errorf("%w: %s: the batch before position %d has a wrong base offset", ondisk.ErrCorrupt, s.Path(), pos)
		}
		if at.BaseOffset < end || !ondisk.FitsSegment(s.Base, at.LastOffset) {
			return pos, end, nil
		}
		epoch := h.PartitionLeaderEpoch()
		if int64(cap(buf)) < at.Size {
			if err := ondisk.CheckLength(f, pos, at.Size); errors.Is(err, ondisk.ErrCorrupt) {
				return pos, end, nil
			} else if err != nil {
				return 0, 0, err
			}
			buf = make([]byte, at.Size)
			*scratch = buf
		}
		batch := recordbatch.Batch(buf[:at.Size])
		if err := ondisk.ReadFull(f, batch, pos, place.OnWorker); err != nil {
			return 0, 0, err
		}
		if batch.CheckCRC() != nil {
			return pos, end, nil
		}
		if err := s.Index(at, interval); err != nil {
			return 0, 0, err
		}
		valid(epoch, end)
		pos, end, gapless = at.End(), at.LastOffset+1, end+at.LastOffset+1-at.BaseOffset
	}
}

// CutTorn durably ends the pinned segment at the position that Recover has returned, or before a partial append.
func (s *Segment) CutTorn(pos int64) error {
	if err := s.File().Truncate(pos); err != nil {
		return err
	}
	s.size.Store(pos)
	return s.Sync()
}

// TornPath names the file that keeps the bytes from position on, when they are cut.
func (s *Segment) TornPath(position int64) string {
	return fmt.Sprintf("%s.%d%s", s.Prefix(), position, ondisk.TornSuffix)
}
