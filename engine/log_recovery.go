package engine

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/planted"
	"kserver/pagecache"
	"kserver/protocol/recordbatch"
)

// recoverSegments validates everything after the recovery point and returns the log end offset. Data
// below that point was durable, with its indexes, at the checkpoint. It truncates the log at the first
// incomplete batch, bad checksum or lost segment end, sets later segments aside, and updates the indexes and
// epochs. The remaining data is already durable (see Log.syncAfterRecoveryPoint), and each truncation is
// synced before it returns. The log is not published yet.
func (l *Log) recoverSegments(recoveryPoint int64) (end int64, err error) {
	first := segmentFor(l.segments, recoveryPoint)
	for i := first; i < len(l.segments); i++ {
		if end, err = l.recoverSegment(i, recoveryPoint); err != nil {
			return 0, err
		}
		if i+1 < len(l.segments) && l.lostEnd(i, end) {
			if err := l.endAtGap(i, end, recoveryPoint); err != nil {
				return 0, err
			}
		}
	}
	if end < recoveryPoint && !planted.Is(planted.OffsetsReused) && !planted.Is(planted.TailCutBelowDurable) {
		return 0, l.lostDurableError(end, recoveryPoint)
	}
	active := l.activeLocked()
	active.sealed.Store(false)
	active.bound.Store(0)
	for _, s := range l.segments[first : len(l.segments)-1] {
		if err := l.sealActive(s); err != nil {
			return 0, err
		}
	}
	return end, nil
}

// lostEnd reports whether the i-th segment, which ends at the offset end, cannot be followed by the next one.
// A gap is legal if Kafka may have left it, or if the segment's relative offsets cannot span it (see maybeRoll).
func (l *Log) lostEnd(i int, end int64) bool {
	s, next := l.segments[i], l.segments[i+1]
	return next.base < end || next.base > end && s.base >= l.contiguousFrom && next.base-s.base <= ondisk.MaxRelativeOffset
}

// endAtGap makes the i-th segment the last. Its end never reached the disk, so no later record was durable.
func (l *Log) endAtGap(i int, end, recoveryPoint int64) error {
	s, next := l.segments[i], l.segments[i+1]
	if end < recoveryPoint {
		return l.lostDurableError(end, recoveryPoint)
	}
	if l.dir().recoverer.knownDurable(l, s.base, s.size.Load()) {
		return fmt.Errorf("%w: %s ends at offset %d, but the durable segment %s.log begins at a different offset",
			ErrCorrupt, s.prefix(), end, next.prefix())
	}
	if err := l.noteTailCut(); err != nil {
		return err
	}
	return l.setAsideAfter(i)
}

// TailCut reports whether recovery has truncated the log since startup. The cause is usually a torn
// write, but corruption of records synced after the last checkpoint looks the same.
func (l *Log) TailCut() bool {
	if l.awaitLoaded() != nil {
		return false
	}
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	return l.tailCut
}

// lostDurableError returns the error for a log that has lost durable records. The log stays closed, because
// appending would reuse their offsets.
func (l *Log) lostDurableError(end, recoveryPoint int64) error {
	return fmt.Errorf("%w: %s ends at offset %d, but offsets below %d were durable", ErrCorrupt, l.path, end, recoveryPoint)
}

// setAsideAfter takes the segments after the i-th out of the log, newest first. Their records are kept in
// .torn files, because the loss of durable bytes looks the same.
func (l *Log) setAsideAfter(i int) error {
	for n := len(l.segments) - 1; n > i; n-- {
		s := l.segments[n]
		if size := s.size.Load(); size > 0 {
			l.m.logger.Warn("setting a segment aside: the records before it are incomplete", "topic", l.tp.Topic,
				"partition", l.tp.Partition, "file", s.tornPath(0), "bytes", size)
			if err := l.m.fs.Rename(s.prefix()+segmentSuffix[logFile], s.tornPath(0)); err != nil {
				return err
			}
		}
		if err := l.deleteSegment(s, true); err != nil {
			return err
		}
		l.segments = l.segments[:n:n]
	}
	return nil
}

func (s *LogSegment) tornPath(position int64) string {
	return fmt.Sprintf("%s.%d%s", s.prefix(), position, ondisk.TornSuffix)
}

// recoverSegment validates the i-th segment and returns the offset after its last valid batch. A segment
// that it truncates becomes the last.
func (l *Log) recoverSegment(i int, recoveryPoint int64) (end int64, err error) {
	s := l.segments[i]
	f, err := s.acquire()
	if err != nil {
		return 0, err
	}
	defer s.release()
	size := s.size.Load()
	ix, pos, end, err := l.trustedStart(s, f, recoveryPoint)
	if err != nil {
		return 0, err
	}
	if pos < size {
		// After a failed sync, the page cache may hold data that is not on disk, so read from the disk.
		if fd := f.Fd(); fd >= 0 {
			if err := pagecache.Drop(fd, pos, size-pos); err != nil {
				return 0, err
			}
		}
	}
	pos, end, err = l.scanBatches(s, f, &ix, pos, end)
	if err != nil {
		return 0, err
	}
	if pos < size {
		if end < recoveryPoint && !planted.Is(planted.TailCutBelowDurable) {
			return 0, fmt.Errorf("%w: %s.log: no valid batch at position %d, offset %d, below the recovery point %d",
				ErrCorrupt, s.prefix(), pos, end, recoveryPoint)
		}
		if l.dir().recoverer.knownDurable(l, s.base, pos) {
			return 0, fmt.Errorf("%w: %s.log: no valid batch at position %d, offset %d, which the commit journal shows was durable",
				ErrCorrupt, s.prefix(), pos, end)
		}
		if err := l.cutTorn(i, f, pos, end); err != nil {
			return 0, err
		}
	}
	if s.firstTimestamp, err = firstTimestamp(f, pos); err != nil {
		return 0, err
	}
	s.bytesSinceIndex = ix.sinceEntry
	s.maxTimestamp.Store(ix.maxTimestamp)
	s.offsetOfMaxTimestamp.Store(ix.offsetOfMax)
	s.indexLoaded.Store(true)
	return end, nil
}

// trustedStart finds where validation of a segment begins. If the segment contains the recovery point,
// its indexes are trusted below that point, unless they are inconsistent. In that case, and for every
// later segment, validation begins at the first byte and the indexes are rebuilt.
func (l *Log) trustedStart(s *LogSegment, f vfs.File, recoveryPoint int64) (ix indexer, pos, end int64, err error) {
	ix.reset(l.cfg.Load().IndexIntervalBytes)
	end = s.base
	if recoveryPoint > s.base {
		at, ok, err := l.trustedEntry(s, f, recoveryPoint)
		if err != nil {
			return ix, 0, 0, err
		}
		if ok {
			if e, found := s.times.LastEntry(); found {
				ix.maxTimestamp, ix.offsetOfMax = e.Timestamp, s.base+int64(e.RelOffset)
			}
			// The entry's own batch is checked once more and counts as indexed.
			return ix, at.Position, at.BaseOffset, nil
		}
	}
	return ix, 0, end, s.dropIndexes()
}

// trustedEntry loads the indexes and truncates them to the last entry below the recovery point. It
// returns that entry's batch. ok is false when they cannot be used.
func (l *Log) trustedEntry(s *LogSegment, f vfs.File, recoveryPoint int64) (at ondisk.BatchInfo, ok bool, err error) {
	err = errors.Join(s.offsets.Load(true), s.times.Load(true))
	if errors.Is(err, index.ErrDamaged) || vfs.IsNotExist(err) {
		return at, false, nil
	}
	if err != nil {
		return at, false, err
	}
	below := func(e index.OffsetEntry) bool { return s.base+int64(e.RelOffset) < recoveryPoint }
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
	w.Open(f, s.size.Load(), false)
	defer w.Close()
	at, _, err = w.At(int64(e.Position))
	if err == io.EOF || errors.Is(err, ErrCorrupt) || err == nil && at.LastOffset != s.base+int64(e.RelOffset) {
		return at, false, nil
	}
	if err != nil {
		return at, false, err
	}
	_, err = s.checkLastTime(f, at.End())
	if errors.Is(err, index.ErrDamaged) {
		return at, false, nil
	}
	if errors.Is(err, ErrCorrupt) { // the log itself is corrupt; reads will report it
		err = nil
	}
	return at, err == nil, err
}

// dropIndexes empties both indexes, in memory and on disk.
func (s *LogSegment) dropIndexes() error {
	for _, which := range []segmentFile{offsetIndexFile, timeIndexFile} {
		f, err := s.file(which, false)
		if vfs.IsNotExist(err) {
			continue
		}
		if err == nil {
			err = f.Truncate(0)
		}
		if err != nil {
			return err
		}
	}
	s.offsets.Clear()
	s.times.Clear()
	return nil
}

// batchBuffers pools the buffers for reading whole batches, because thousands of logs may need
// recovery.
var batchBuffers = sync.Pool{New: func() any { return new([]byte) }}

// scanBatches reads batches from pos while they are complete, have a valid CRC, and continue the
// offsets from end. It returns the position and offset after the last valid batch. It returns I/O errors, and
// ErrCorrupt for a damaged base offset: no checksum covers that, and the batches after it would look like a torn tail.
func (l *Log) scanBatches(s *LogSegment, f vfs.File, ix *indexer, pos, end int64) (int64, int64, error) {
	var w ondisk.HeaderWalk
	w.Open(f, s.size.Load(), false)
	defer w.Close()
	scratch := batchBuffers.Get().(*[]byte)
	defer batchBuffers.Put(scratch)
	buf := *scratch
	gapless := end // where the last batch would end without a gap before it
	for {
		at, h, err := w.At(pos)
		if err == io.EOF || errors.Is(err, ErrCorrupt) {
			return pos, end, nil
		}
		if err != nil {
			return 0, 0, err
		}
		if at.BaseOffset < end && at.BaseOffset == gapless {
			return 0, 0, fmt.Errorf("%w: %s.log: the batch before position %d has a wrong base offset", ErrCorrupt, s.prefix(), pos)
		}
		if at.BaseOffset < end || at.LastOffset-s.base > ondisk.MaxRelativeOffset {
			return pos, end, nil
		}
		epoch := h.PartitionLeaderEpoch()
		if int64(cap(buf)) < at.Size {
			if err := ondisk.CheckLength(f, pos, at.Size); errors.Is(err, ErrCorrupt) {
				return pos, end, nil
			} else if err != nil {
				return 0, 0, err
			}
			buf = make([]byte, at.Size)
			*scratch = buf
		}
		batch := recordbatch.Batch(buf[:at.Size])
		if err := ondisk.ReadFull(f, batch, pos, false); err != nil {
			return 0, 0, err
		}
		if batch.CheckCRC() != nil {
			return pos, end, nil
		}
		if err := ix.add(s, at); err != nil {
			return 0, 0, err
		}
		l.epochs.assign(epoch, end)
		pos, end, gapless = at.End(), at.LastOffset+1, end+at.LastOffset+1-at.BaseOffset
	}
}

// maxTornBytes limits how much of a torn tail is saved in a .torn file.
const maxTornBytes = 64 << 20

// cutTorn ends the log at pos in its i-th segment, after its last valid batch. The removed bytes are assumed never
// to have been durable. Unless they are all zero, they are saved in a .torn file, because corruption
// of durable bytes looks the same.
func (l *Log) cutTorn(i int, f vfs.File, pos, end int64) error {
	s := l.segments[i]
	size := s.size.Load()
	l.m.logger.Warn("truncating a torn tail", "topic", l.tp.Topic, "partition", l.tp.Partition,
		"logEndOffset", end, "position", pos, "bytes", size-pos)
	tail := make([]byte, min(size-pos, maxTornBytes))
	if err := ondisk.ReadFull(f, tail, pos, false); err != nil {
		return err
	}
	if !ondisk.AllZero(tail) && l.dir().checkRoom(int64(len(tail)), spaceForUpkeep) == nil {
		if err := vfs.WriteFile(l.m.fs, s.tornPath(pos), tail); err != nil && !vfs.IsDiskFull(err) {
			return err
		}
	}
	if err := l.noteTailCut(); err != nil {
		return err
	}
	if err := l.setAsideAfter(i); err != nil { // first, or a crash would leave a gap that may look legal
		return err
	}
	if err := f.Truncate(pos); err != nil {
		return err
	}
	s.size.Store(pos)
	return f.Sync()
}
