package partlog

import (
	"errors"
	"fmt"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/internal/planted"
)

// TruncateTo durably removes every batch that contains offset or a later one. The log then ends
// after its last remaining batch. The high watermark and the durable end
// offset are lowered to match. Bytes that a Range has sent never change, although the sockets refer to
// the page cache: the log continues in a new file, and Unshare protects them from the cut.
// A follower saves the removed batches if they may be committed; see truncate_save.go.
//
// Errors: ErrFencedEpoch, ErrOffsetOutOfRange (offset below the log start), ErrOffsetMoved, ErrStorage, ErrLogClosed.
func (w Writer) TruncateTo(offset int64) error {
	return w.log.env.Truncate([]Truncation{{w, offset}})[w.log]
}

// TruncateTo is Writer.TruncateTo for a log that is not replicated.
func (l *Log) TruncateTo(offset int64) error { return l.Unreplicated().TruncateTo(offset) }

// Truncation holds the receiver and the argument of Writer.TruncateTo.
type Truncation struct {
	By     Writer
	Offset int64
}

// Truncate is like Writer.TruncateTo for many logs, with one commit round and one checkpoint write per
// directory. It returns an error for each log that failed.
func (e *Env) Truncate(truncations []Truncation) map[*Log]error {
	failed := make(map[*Log]error)
	byDir := make(map[*Dir][]*Log)
	to := make(map[*Log]Truncation, len(truncations))
	for _, t := range truncations {
		l := t.By.log
		defer l.stay()()
		if err := l.Load(); err != nil {
			failed[l] = err
			continue
		}
		to[l], byDir[l.dir()] = t, append(byDir[l.dir()], l)
	}
	for _, d := range e.Dirs {
		d.truncate(SortLogs(byDir[d]), to, failed)
	}
	return failed
}

// truncate is Truncate for logs of one directory.
func (d *Dir) truncate(logs []*Log, to map[*Log]Truncation, failed map[*Log]error) {
	if len(logs) == 0 {
		return
	}
	resume, err := d.SuspendJournal(logs)
	if err != nil {
		for _, l := range logs {
			failed[l] = err
		}
		return
	}
	defer resume()
	ends, able := make(map[*Log]ondisk.LogOffsets, len(logs)), make([]*Log, 0, len(logs))
	for _, l := range logs {
		var at logCut
		err := to[l].By.locked(func() (err error) {
			if at, err = to[l].By.findCut(to[l].Offset); err == nil {
				_, err = at.saveCommitted()
			}
			return err
		})
		if err != nil {
			failed[l] = err
			continue
		}
		ends[l], able = ondisk.EndingAt(at.end), append(able, l)
	}
	d.env.Yield("cutting logs")
	// A recovery point above the new end would make recovery skip bytes that it must validate, or
	// report them as lost.
	defer holdFiles(able...)()
	lowered := d.lower(ends)
	for _, l := range able {
		err := lowered
		if err == nil {
			err = to[l].By.locked(func() error { return to[l].By.truncateTo(to[l].Offset) })
		}
		if err != nil {
			failed[l] = err
		}
	}
}

// logCut is where a truncation ends a log. It is valid while appendMu is held.
type logCut struct {
	by       Writer
	offset   int64 // the first offset to remove
	segment  int   // index of the segment that is shortened
	position int64 // position in that segment; 0 deletes the whole segment
	end      int64 // the new log end
}

// findCut finds where a truncation to offset ends the log: after the last batch that is entirely below it.
// The log must not end in a gap that compaction has left, because recovery would take that for a loss.
// appendMu is held.
func (w Writer) findCut(offset int64) (at logCut, err error) {
	l := w.log
	for i := segment.IndexOf(l.segments, offset); i >= 0 && at.position == 0; i-- {
		position, end, err := l.segments[i].EndBelow(offset)
		if at.segment > i && errors.Is(err, ErrCorrupt) { // the damage stays, and need not be read
			break
		}
		if err != nil {
			return at, l.readFailed(err)
		}
		at = logCut{w, offset, i, position, end}
	}
	return at, nil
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
	at, err := w.findCut(offset)
	if err != nil {
		return err
	}
	if err := l.dropTxnChecksums(l.segments[at.segment:]); err != nil {
		return err
	}
	keep := l.segments[at.segment]
	if at.position > 0 {
		if _, err := keep.Acquire(); err != nil {
			return l.readFailed(err)
		}
		defer keep.Release()
	}
	// Only these three steps need disk space, so a full disk leaves the log unchanged.
	save, err := at.save()
	if err != nil {
		return err
	}
	var next *segment.Segment
	var tmp string
	limit := keep.LimitSends(at.position)
	mayCopy := func() error { return l.dir().CheckRoom(keep.Size(), max(disk.ForUpkeep, l.spaceClass())) }
	if err = keep.Unshare(l.env.FS.FS, at.position, mayCopy); err == nil {
		next, tmp, err = l.env.Pool.CreateTemporary(l.path, at.end, l.env.NowMs())
	}
	if err != nil {
		keep.LimitSends(limit)
		if errors.Is(err, ErrDiskFull) { // from CheckRoom
			return err
		}
		return l.appendFailed(err)
	}
	defer next.Release()
	if err := at.apply(next, tmp, save); err != nil {
		return l.dir().Fail(fmt.Errorf("truncation of %s to %d: %w", l.tp, offset, err))
	}
	return nil
}

// apply is the part of a truncation that cannot be undone. next, whose file is tmp, becomes the active segment.
// save is called before a segment is deleted.
func (at logCut) apply(next *segment.Segment, tmp string, save func(*segment.Segment) error) error {
	l := at.by.log
	l.changed = true
	l.cleanAborts.Add(1)
	l.pins().truncate(at.end)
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
		if err := l.env.FS.Outlast(func() error { return keep.Cut(at.position, end) }); err != nil {
			return err
		}
	}
	if at.position > 0 && planted.Is(planted.FileReused) {
		keep.Activate()
		keep.LimitSends(0)
	} else {
		if err := l.env.FS.Rename(tmp, next.Path()); err != nil {
			return err
		}
		l.viewMu.Lock()
		if len(left) > 0 {
			keep.SetBound(end)
		}
		l.segments = append(left[:len(left):len(left)], next)
		l.viewMu.Unlock()
	}
	l.epochs.truncateFromEnd(end)
	if err := l.env.FS.Outlast(at.rebuildProducers); err != nil {
		return err
	}
	l.viewMu.Lock()
	l.unstable.ended = nil
	l.unstable.update(l.producers)
	l.publishOffsets(l.logStart.Load(), l.highWatermark.Load(), end)
	l.viewMu.Unlock()
	return l.env.FS.SyncDir(l.path)
}

// rebuildProducers rebuilds the producer state of the truncated log.
func (at logCut) rebuildProducers() error {
	l := at.by.log
	files, err := ondisk.ListLogFiles(l.env.FS, l.path)
	if err != nil {
		return err
	}
	return l.rebuildProducers(files.Snapshots, l.localStart(), at.end)
}

// hideFrom makes the offsets at or after end invisible to readers, and keeps only the segments in
// left. A log always has a segment, so if there are none, the new and empty next stands in. appendMu is held.
func (l *Log) hideFrom(left []*segment.Segment, next *segment.Segment, end int64) {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	l.segments = left[:len(left):len(left)]
	if len(left) == 0 {
		l.segments = []*segment.Segment{next}
		l.contiguousFrom = NoOffset // the recovery point may be 0 now
	}
	l.recent.clear()
	l.unstable = noUnstableTxns
	l.durable.Store(min(l.durable.Load(), end))
	l.tier.lowerUploaded(end)
	l.commits.Truncated(end)
	l.publishOffsets(min(l.logStart.Load(), end), min(l.highWatermark.Load(), end), end)
}
