package engine

import (
	"cmp"
	"errors"
	"fmt"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// TruncateTo durably removes every batch that contains offset or a later one. The log then ends
// after its last remaining batch. The high watermark and the durable end
// offset are lowered to match. Bytes that a Range has sent never change, although the sockets refer to
// the page cache: the log continues in a new file, and unshareFrom protects them from the cut.
// A follower saves the removed batches if they may be committed; see log_truncate_save.go.
//
// Errors: ErrFencedEpoch, ErrOffsetOutOfRange (offset below the log start), ErrOffsetMoved, ErrStorage, ErrLogClosed.
func (w Writer) TruncateTo(offset int64) error {
	return w.log.m.Truncate([]Truncation{{w, offset}})[w.log]
}

// TruncateTo is Writer.TruncateTo for a log that is not replicated.
func (l *Log) TruncateTo(offset int64) error { return l.Unreplicated().TruncateTo(offset) }

// Truncation holds the receiver and the argument of Writer.TruncateTo.
type Truncation struct {
	By     Writer
	Offset int64
}

// Truncate is like Writer.TruncateTo for many logs, with one commit round and one checkpoint write per
// directory. It returns an error for each log that failed. No log may appear twice.
func (m *LogManager) Truncate(truncations []Truncation) map[*Log]error {
	m.homes.RLock()
	defer m.homes.RUnlock()
	failed := make(map[*Log]error)
	byDir := make(map[*logDir][]*Log)
	to := make(map[*Log]Truncation, len(truncations))
	for _, t := range truncations {
		l := t.By.log
		if err := l.ensureLoaded(); err != nil {
			failed[l] = err
			continue
		}
		to[l], byDir[l.dir()] = t, append(byDir[l.dir()], l)
	}
	for _, d := range m.dirs {
		d.truncate(sortedLogs(byDir[d]), to, failed)
	}
	return failed
}

// truncate is Truncate for logs of one directory.
func (d *logDir) truncate(logs []*Log, to map[*Log]Truncation, failed map[*Log]error) {
	if len(logs) == 0 {
		return
	}
	resume, err := d.suspendJournal(logs)
	if err != nil {
		for _, l := range logs {
			failed[l] = err
		}
		return
	}
	defer resume()
	ends, able := make(map[TopicPartition]ondisk.LogOffsets, len(logs)), make([]*Log, 0, len(logs))
	for _, l := range logs {
		var at logCut
		err := to[l].By.locked(func() (err error) {
			if at, err = l.findCut(to[l].Offset); err == nil {
				_, err = to[l].By.saveCommitted(to[l].Offset, at)
			}
			return err
		})
		if err != nil {
			failed[l] = err
			continue
		}
		ends[l.tp], able = ondisk.EndingAt(at.end), append(able, l)
	}
	d.m.cfg.Yield("cutting logs")
	// A recovery point above the new end would make recovery skip bytes that it must validate, or
	// report them as lost.
	err = d.withLowered(ends, func() error {
		for _, l := range able {
			if err := to[l].By.locked(func() error { return to[l].By.truncateTo(to[l].Offset) }); err != nil {
				failed[l] = err
			}
		}
		return nil
	})
	if err != nil {
		for _, l := range able {
			failed[l] = err
		}
	}
}

// logCut is where a truncation ends a log.
type logCut struct {
	segment  int   // index of the segment that is shortened
	position int64 // position in that segment; 0 deletes the whole segment
	end      int64 // the new log end
}

// findCut finds where a truncation to offset ends the log: after the last batch that is entirely below it.
// The log must not end in a gap that compaction has left, because recovery would take that for a loss.
// appendMu is held.
func (l *Log) findCut(offset int64) (at logCut, err error) {
	for i := segmentFor(l.segments, offset); i >= 0 && at.position == 0; i-- {
		position, end, err := l.segments[i].endBelow(offset)
		if at.segment > i && errors.Is(err, ErrCorrupt) { // the damage stays, and need not be read
			break
		}
		if err != nil {
			return at, l.readFailed(err)
		}
		at = logCut{i, position, end}
	}
	return at, nil
}

// endBelow returns the position and the offset after the segment's last batch that is entirely below offset.
func (s *LogSegment) endBelow(offset int64) (position, end int64, err error) {
	size := s.size.Load()
	if size == 0 {
		return 0, s.base, nil
	}
	f, err := s.acquire()
	if err != nil {
		return 0, 0, err
	}
	defer s.release()
	if b, found, err := s.locate(f, offset, size, false); err != nil {
		return 0, 0, err
	} else if found {
		size = b.Position
	}
	from := int64(0)
	if e, ok, err := s.offsets.Find(func(e index.OffsetEntry) bool { return int64(e.Position) < size }, false); ok && err == nil {
		b, _, err := s.locate(f, s.base+int64(e.RelOffset), size, false)
		if err != nil {
			return 0, 0, err
		}
		from = b.Position
	}
	end = s.base
	err = ondisk.EachHeader(f, from, size, func(b ondisk.BatchInfo) { end = b.LastOffset + 1 })
	return size, end, err
}

// truncateTo truncates the log once its recovery point is lowered. appendMu is held.
func (w Writer) truncateTo(offset int64) error {
	l := w.log
	if offset < l.logStart.Load() {
		return fmt.Errorf("%w: %s: cannot truncate to offset %d, which is below the log start offset %d",
			ErrOffsetOutOfRange, l.tp, offset, l.logStart.Load())
	}
	if offset < l.localStart() {
		return l.movedError(offset)
	}
	if offset >= l.logEnd.Load() {
		return nil
	}
	at, err := l.findCut(offset)
	if err != nil {
		return err
	}
	keep := l.segments[at.segment]
	if at.position > 0 {
		if _, err := keep.acquire(); err != nil {
			return l.readFailed(err)
		}
		defer keep.release()
	}
	// Only these three steps need disk space, so a full disk leaves the log unchanged.
	save, err := w.saveCut(offset, at)
	if err != nil {
		return err
	}
	var next *LogSegment
	var tmp string
	limit := keep.sendGuard().setLimit(at.position)
	if err = l.unshareFrom(keep, at.position); err == nil {
		next, tmp, err = l.prepareSegment(at.end)
	}
	if err != nil {
		keep.sendGuard().setLimit(limit)
		if errors.Is(err, ErrDiskFull) { // from checkRoom
			return err
		}
		return l.appendFailed(err)
	}
	defer next.release()
	if err := l.applyCut(at, next, tmp, save); err != nil {
		return l.dir().fail(fmt.Errorf("truncation of %s to %d: %w", l.tp, offset, err))
	}
	return nil
}

// applyCut is the part of a truncation that cannot be undone. next, whose file is tmp, becomes the active segment.
// save is called before a segment is deleted.
func (l *Log) applyCut(at logCut, next *LogSegment, tmp string, save func(*LogSegment) error) error {
	l.changed = true
	l.cleanAborts.Add(1)
	keep, end, left := l.segments[at.segment], at.end, l.segments[:at.segment+1]
	if at.position == 0 {
		left = left[:at.segment]
	}
	gone := l.segments[len(left):]
	// Hide the removed data from readers before deleting it.
	l.hideFrom(left, next, end)
	// Delete newest first and sync after each deletion, so that a crash leaves no gap in the log.
	for n := len(gone) - 1; n >= 0; n-- {
		if err := save(gone[n]); err != nil {
			return err
		}
		if err := l.deleteSegment(gone[n], true); err != nil {
			return err
		}
	}
	if at.position > 0 {
		if err := l.m.fs.outlast(func() error { return cmp.Or(keep.cut(at.position, end), keep.txns.truncate(l.m.fs, end)) }); err != nil {
			return err
		}
	}
	if at.position > 0 && planted.Is(planted.FileReused) {
		keep.sealed.Store(false)
		keep.sendGuard().setLimit(0)
	} else {
		if err := l.m.fs.Rename(tmp, next.prefix()+segmentSuffix[logFile]); err != nil {
			return err
		}
		l.viewMu.Lock()
		if len(left) > 0 {
			keep.bound.Store(end)
		}
		l.segments = append(left[:len(left):len(left)], next)
		l.viewMu.Unlock()
	}
	l.epochs.truncateFromEnd(end)
	if err := l.m.fs.outlast(func() error { return l.rebuildProducers(end) }); err != nil {
		return err
	}
	l.viewMu.Lock()
	l.endedTxns = nil
	l.noteTransactions()
	l.publishOffsets(l.logStart.Load(), l.highWatermark.Load(), end)
	l.viewMu.Unlock()
	return l.m.fs.SyncDir(l.path)
}

// hideFrom makes the offsets at or after end invisible to readers, and keeps only the segments in
// left. A log always has a segment, so if there are none, the new and empty next stands in. appendMu is held.
func (l *Log) hideFrom(left []*LogSegment, next *LogSegment, end int64) {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	if l.segments = left[:len(left):len(left)]; len(left) == 0 {
		l.segments = []*LogSegment{next}
		l.contiguousFrom = noOffset // the recovery point may be 0 now
	}
	l.recent.clear()
	l.openTxn, l.endedTxns = noOffset, nil
	l.durable.Store(min(l.durable.Load(), end))
	l.lowerUploaded(end)
	l.commits.truncated(end)
	l.publishOffsets(min(l.logStart.Load(), end), min(l.highWatermark.Load(), end), end)
}

// unshareFrom prepares a cut of the pinned segment s at position, from which no Range may send any more.
// A cut at position 0 deletes the file instead, which changes no page.
func (l *Log) unshareFrom(s *LogSegment, position int64) error {
	fsys, ok := l.m.fs.FS.(vfs.Unsharer)
	if !ok || position == 0 || position == s.size.Load() {
		return nil
	}
	s.syncMu.Lock()
	defer s.syncMu.Unlock()
	mayCopy := func() error { return l.dir().checkRoom(s.size.Load(), max(spaceForUpkeep, l.spaceClass())) }
	return fsys.Unshare(s.openFile(logFile), s.prefix()+segmentSuffix[logFile], position, mayCopy)
}

// cut shortens the file of a segment to size bytes, which end at offset end, and seals it. appendMu is held.
func (s *LogSegment) cut(size, end int64) error {
	s.syncMu.Lock()
	defer s.syncMu.Unlock()
	f, err := s.file(logFile, false)
	if err != nil {
		return err
	}
	s.size.Store(size)
	if err := f.Truncate(size); err != nil {
		return err
	}
	if err := s.awaitLocked(f.Sync); err != nil {
		return err
	}
	err = errors.Join(
		s.offsets.Truncate(func(e index.OffsetEntry) bool { return int64(e.Position) < size }),
		s.times.Truncate(func(e index.TimeEntry) bool { return s.base+int64(e.RelOffset) < end }))
	if err != nil {
		return err
	}
	s.maxTimestamp.Store(unknownTimestamp)
	if err := s.rescanTimestamps(f); err != nil {
		return err
	}
	ix := indexer{maxTimestamp: s.maxTimestamp.Load(), offsetOfMax: s.offsetOfMaxTimestamp.Load()}
	if err := ix.seal(s); err != nil {
		return err
	}
	if err := s.flushIndexes(); err != nil && !vfs.IsExhausted(err) { // as when a segment is sealed
		return err
	}
	s.indexUnsynced = true
	s.sealed.Store(true)
	return nil
}

// rescanTimestamps finds the largest timestamp from the last time index entry on.
func (s *LogSegment) rescanTimestamps(f vfs.File) error {
	largest, at := int64(-1), int64(-1)
	from := s.base
	if e, ok := s.times.LastEntry(); ok {
		largest, at = e.Timestamp, s.base+int64(e.RelOffset)
		from = at + 1
	}
	b, found, err := s.locate(f, from, s.size.Load(), false)
	if err != nil {
		return err
	}
	if found {
		err = ondisk.EachHeader(f, b.Position, s.size.Load(), func(b ondisk.BatchInfo) {
			if b.MaxTimestamp > largest {
				largest, at = b.MaxTimestamp, b.LastOffset
			}
		})
	}
	s.maxTimestamp.Store(largest)
	s.offsetOfMaxTimestamp.Store(at)
	return err
}
