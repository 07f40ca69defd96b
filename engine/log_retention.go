package engine

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// segmentSuffixes are all files a segment may have.
var segmentSuffixes = []string{".log", ".index", ".timeindex", ondisk.TxnIndexSuffix, ondisk.SnapshotSuffix}

// retention deletes the oldest segments of a loaded log, and keeps its remote part in step with that.
type retention struct{ log *Log }

// apply deletes the oldest segments according to retention.ms, retention.bytes, their local
// forms and the log start offset. Like Kafka's UnifiedLog.deleteOldSegments, it deletes only whole segments
// below the high watermark, and rolls first if the active segment has expired too.
func (r retention) apply() error {
	l := r.log
	if err := r.forgetRemote(); err != nil {
		return err
	}
	l.appendMu.Lock()
	plan, err := r.plan(l.tier.uploaded(), noOffset)
	l.appendMu.Unlock()
	if err == nil && plan.seal {
		err = l.Seal()
	}
	if err != nil || plan.deletable == 0 {
		return err
	}
	l.detachPins(plan.end)
	defer l.stay()()
	resume, err := l.suspendJournal()
	if err != nil {
		return err
	}
	defer resume()
	if plan.start == l.logEnd.Load() {
		_ = l.saveEpochs() // a full disk must not prevent the deletion, and a failed one prevents it anyway
	}
	uploaded := l.tier.uploaded()
	if err := r.syncKept(plan.deletable, uploaded); err != nil {
		return err
	}
	deleted := 0
	for n := 1; n > 0 && deleted < plan.deletable && err == nil; deleted += n {
		n, err = r.deleteOldest(uploaded)
	}
	if deleted > 0 {
		r.noteDeleted(deleted)
	}
	return err
}

// syncKept syncs the records below the offset uploaded that stay when the first n segments go, regardless of
// flush.messages. Remote segments need not end where local ones do. A log that lost those records in a
// crash could end inside a remote segment whose first records it has deleted.
func (r retention) syncKept(n int, uploaded int64) error {
	l := r.log
	l.viewMu.Lock()
	kept := slices.Clone(l.segments[min(n, len(l.segments)):])
	kept = slices.DeleteFunc(kept, func(s *segment.Segment) bool { return s.Base >= uploaded || s.Durable() })
	l.viewMu.Unlock()
	for _, s := range kept {
		if err := s.Sync(); err != nil && !errors.Is(err, segment.ErrGone) {
			return l.dir().ChangeFailed(fmt.Errorf("sync of %s: %w", l.tp, err))
		}
	}
	return nil
}

// SetSourceStart lets retention delete the records of a mirror below offset. It is not stored.
func (l *Log) SetSourceStart(offset int64) { l.tier.ensure().sourceStart.Store(offset) }

// RetentionEnd returns the offset from which records stay, whatever their age and the size of the log.
func (l *Log) RetentionEnd() int64 {
	if !l.cfg.Load().Mirror {
		return noOffset
	}
	return max(l.logStart.Load(), l.tier.get().sourceStart.Load())
}

// retentionPlan is what retention does to a log.
type retentionPlan struct {
	deletable int   // how many of the oldest segments may be deleted
	end       int64 // the offset after those of them that are past the total limits
	start     int64 // the log start offset without them
	// localEnd is the end of the segments that are past a limit, whether they are uploaded or not.
	localEnd int64
	// seal means that the active segment is past a local limit, and must be sealed to be uploaded.
	seal bool
}

// plan applies the limits to the segments below the offset upTo. The store has the offsets below uploaded. appendMu is held.
func (r retention) plan(uploaded, upTo int64) (plan retentionPlan, err error) {
	l := r.log
	if err := l.usableLocked(); err != nil {
		return plan, err
	}
	cfg, now := l.cfg.Load(), l.m.reachedMs()
	plan.start = l.logStart.Load()
	maxMs, maxBytes := cfg.RetentionMsAt(now), int64(-1)
	if cfg.Delete {
		maxBytes = cfg.RetentionBytes
	}
	// Records expire in offset order, so an old segment waits for newer timestamps in the remote part.
	if remote := l.tier.remote(); remote != nil && plan.start < remote.end && now-remote.maxTimestamp <= maxMs {
		maxMs = -1
	}
	plan.deletable, err = r.pastLimits(0, min(upTo, l.RetentionEnd()), now, maxMs, maxBytes, (*segment.Segment).RetentionTimestamp)
	if err != nil {
		return plan, err
	}
	if plan.deletable > 0 {
		plan.end = r.segmentEnd(plan.deletable - 1)
		plan.start = max(plan.start, plan.end)
	}
	if !cfg.Tiered {
		return plan, nil
	}
	now = l.nowMs() // the store keeps these records, so a doubtful clock need not fill the disk
	since := func(s *segment.Segment) (int64, error) { return s.LocalRetentionTimestamp(now) }
	past, err := r.pastLimits(plan.deletable, upTo, now, cfg.LocalRetentionMs, cfg.LocalRetentionBytes, since)
	if err != nil || past == 0 {
		return plan, err
	}
	plan.localEnd = r.segmentEnd(past - 1)
	for plan.deletable < past && (r.segmentEnd(plan.deletable) <= uploaded || planted.Is(planted.DeletedBeforeUpload)) {
		plan.deletable++
	}
	plan.seal = past == len(l.segments) && plan.deletable < past
	return plan, nil
}

// pastLimits returns the index of the first segment, from the index from on, that must stay under the
// given limits, or ends after upTo. A negative limit is none. since returns the time from which a
// segment's age counts. appendMu is held.
func (r retention) pastLimits(from int, upTo, now, maxMs, maxBytes int64, since func(*segment.Segment) (int64, error)) (int, error) {
	l := r.log
	var left int64
	for _, s := range l.segments[from:] {
		left += s.Size()
	}
	start, upTo := l.logStart.Load(), min(upTo, l.highWatermark.Load())
	for i := from; i < len(l.segments); i++ {
		s := l.segments[i]
		size, end := s.Size(), r.segmentEnd(i)
		if emptyActive := i+1 == len(l.segments) && size == 0; end > upTo || emptyActive {
			return i, nil
		}
		expired := false
		if maxMs >= 0 {
			ts, err := since(s)
			if err != nil {
				return 0, err
			}
			expired = now-ts > maxMs
		}
		left -= size
		if tooMuch := maxBytes >= 0 && left >= maxBytes; !expired && !tooMuch && end > start {
			return i, nil
		}
	}
	return len(l.segments), nil
}

// segmentEnd returns the offset after the i-th segment. appendMu is held.
func (r retention) segmentEnd(i int) int64 {
	l := r.log
	if i+1 < len(l.segments) {
		return l.segments[i+1].Base
	}
	return l.logEnd.Load()
}

// LocalRetentionEnd returns the offset below which local retention deletes the segments once they are
// uploaded. It is at most LocalLogStartOffset if there are none. It may block on the disk.
func (l *Log) LocalRetentionEnd() int64 {
	if l.awaitLoaded() != nil {
		return 0
	}
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	plan, _ := retention{l}.plan(l.tier.uploaded(), noOffset) // the next retention check reports the error
	return plan.localEnd
}

// deleteOldest removes the first segment if it may go, and returns how many it has removed. A tiered log loses all such segments
// at once, because one write of its remote part commits that.
//
// The entry of the next segment must be durable first, or a crash could leave no segment, and so must the previous deletion.
// That sync takes a second on a busy device, so it runs without appendMu. Only the syncs after a roll, and the further ones
// of a tiered log, hold up appends.
func (r retention) deleteOldest(uploaded int64) (n int, _ error) {
	l := r.log
	l.appendMu.LockBriefly()
	path, synced := l.path, slices.Clone(l.segments)
	l.appendMu.Unlock()
	syncErr := l.m.fs.SyncDir(path)
	if !vfs.IsNotExist(syncErr) && syncErr != nil { // the log may have been deleted
		return 0, r.failed(syncErr)
	}
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	plan, err := r.plan(min(uploaded, l.tier.uploaded()), l.pinnedFrom())
	if err != nil || plan.deletable == 0 {
		return 0, err
	}
	n, start := plan.deletable, plan.start
	if !l.cfg.Load().Tiered && l.tier.remote() == nil {
		n, start = 1, max(l.logStart.Load(), r.segmentEnd(0))
	}
	if n == len(l.segments) {
		err = l.roll(l.logEnd.Load())
	}
	if err == nil && (syncErr != nil || n >= len(synced) || !slices.Equal(synced[:n+1], l.segments[:n+1])) {
		err = l.m.fs.SyncDir(l.path)
	}
	if err != nil {
		return 0, r.failed(err)
	}
	remote, err := r.remotePartWithout(n, start)
	if err != nil {
		return 0, l.readFailed(err)
	}
	if err := r.replaceOldest(n, start, remote); err != nil {
		return 0, r.failed(err)
	}
	return n, nil
}

// failed classifies an error of a write. After a full disk, the next check tries again.
func (r retention) failed(err error) error {
	if err == nil {
		return nil
	}
	return r.log.dir().WriteFailed(fmt.Errorf("retention of %s: %w", r.log.tp, err))
}

// replaceOldest replaces the first n segments with the remote part, which may be nil. The directory is synced, and appendMu is held.
func (r retention) replaceOldest(n int, start int64, remote *ondisk.RemotePart) error {
	l := r.log
	gone := l.segments[:n]
	err := l.storeRemote(remote)
	if vfs.IsDiskFull(err) { // only this deletion may be able to free space
		if err = discardIndexes(gone); err == nil {
			err = l.storeRemote(remote)
		}
	}
	if vfs.IsDiskFull(err) && remote != nil && remote.Start == remote.End { // the next checkpoint has the start too
		remote = nil
		err = l.storeRemote(nil)
	}
	if err != nil {
		return err
	}
	l.viewMu.Lock()
	l.segments = append([]*segment.Segment(nil), l.segments[n:]...)
	l.publishOffsets(start, l.highWatermark.Load(), l.logEnd.Load())
	l.tier.setRemote(remote)
	l.viewMu.Unlock()
	l.epochs.truncateFromStart(start)
	l.logStartMoved(start)
	// Delete oldest first and sync between deletions, so that a crash leaves no gap in the log.
	for i, s := range gone {
		if err := l.deleteSegment(s, i+1 < len(gone)); err != nil {
			return err
		}
	}
	return nil
}

// noteDeleted logs that retention has deleted n segments, and removes what recovery had set aside from them.
func (r retention) noteDeleted(n int) {
	l := r.log
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if l.usableLocked() != nil {
		return
	}
	l.m.logger.Info("deleted old segments", "topic", l.tp.Topic, "partition", l.tp.Partition,
		"segments", n, "logStartOffset", l.logStart.Load(), "localLogStartOffset", l.localStart())
	entries, _ := l.m.fs.List(l.path) // the next deletion tries again
	for _, e := range entries {
		if strings.HasSuffix(e.Name, ondisk.TornSuffix) && e.Name < ondisk.OffsetFileName(l.segments[0].Base) {
			l.dir().Remove(0, filepath.Join(l.path, e.Name))
		}
	}
}

// makeRoom frees the space of the log's indexes and deleted segments.
func (l *Log) makeRoom() error {
	l.appendMu.Lock() // also keeps it from being loaded
	defer l.appendMu.Unlock()
	if l.usableLocked() != nil {
		return nil
	}
	if l.isLoaded() {
		if err := discardIndexes(l.segments); err != nil {
			return err
		}
	}
	return l.dir().removeRebuildable(l.path, !l.isLoaded())
}

// discardIndexes frees the space of the indexes of segments. appendMu is held.
func discardIndexes(segments []*segment.Segment) error {
	for _, s := range segments {
		if err := s.DiscardIndexes(); err != nil {
			return err
		}
	}
	return nil
}

// deleteSegment renames a segment's files at once and removes them after file.delete.delay.ms.
// Existing Ranges stay readable. With sync, the renames are durable on return. The segment must
// already be hidden from readers. appendMu is held.
func (l *Log) deleteSegment(s *segment.Segment, sync bool) error {
	fsys := l.m.fs
	s.Abandon() // first, so that no reader reopens a file by its old name
	var renamed []string
	for _, suffix := range segmentSuffixes {
		path := s.Prefix() + suffix
		err := fsys.Rename(path, path+ondisk.DeletedFileSuffix)
		if vfs.IsNotExist(err) {
			continue
		}
		if err != nil {
			return err
		}
		renamed = append(renamed, path+ondisk.DeletedFileSuffix)
	}
	if sync {
		if err := fsys.SyncDir(l.path); err != nil {
			return err
		}
	}
	l.dir().Remove(msDuration(l.cfg.Load().FileDeleteDelayMs), renamed...)
	return nil
}

// freeOverdue deletes the segments that may have waited for a pin, without the further wait of file.delete.delay.ms.
func (r retention) freeOverdue() {
	l := r.log
	err := r.apply()
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if l.usableLocked() == nil {
		l.m.logBackgroundError(errors.Join(err, l.dir().removeRebuildable(l.path, false)))
	}
}

// remotePartWithout describes the remote part that the log has without its first n segments, if it then
// starts at start. It returns nil if there is none, unless the log is tiered: an empty remote part
// then records that the segments were deleted on purpose. appendMu is held.
func (r retention) remotePartWithout(n int, start int64) (*ondisk.RemotePart, error) {
	l := r.log
	part := &ondisk.RemotePart{Start: start, End: l.segments[n].Base, MaxTimestamp: -1}
	if start >= part.End && !l.cfg.Load().Tiered {
		return nil, nil
	}
	part.Start = min(start, part.End)
	if start >= part.End { // read nothing: this deletion may be the way past a damaged segment
		part.Epochs = epochsBelow(l.epochs.list(), part.End)
		return part, nil
	}
	if remote := l.tier.remote(); remote != nil && start < remote.end {
		part.MaxTimestamp = remote.maxTimestamp
	}
	for _, s := range l.segments[:n] {
		ts, err := s.RetentionTimestamp()
		if err != nil {
			return nil, err
		}
		part.MaxTimestamp = max(part.MaxTimestamp, ts)
	}
	part.Epochs = epochsBelow(l.epochs.list(), part.End)
	if l.hadProducers() {
		p := l.producersBefore(part.End)
		if err := replayProducers(p, l.segments[:n], part.End); err != nil {
			return nil, err
		}
		part.Producers, _ = producer.SplitSnapshot(l.tier.withoutForeign(p).EncodeSnapshot())
	}
	return part, nil
}

// forgetRemote raises the log start offset to the local one if the topic is no longer tiered.
func (r retention) forgetRemote() error {
	l := r.log
	if l.tier.remote() == nil || !l.cfg.Load().untiered() || !l.isLoaded() {
		return nil
	}
	defer l.stay()()
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if err := l.usableLocked(); err != nil || !l.cfg.Load().untiered() {
		return err
	}
	start := l.localStart()
	err := l.segments[0].Materialize() // after an interrupted RestartAt, only the remote part says where the log begins
	if err == nil {
		err = l.storeRemote(nil)
	}
	if err != nil {
		return l.dir().ChangeFailed(fmt.Errorf("removal of %s of %s: %w", ondisk.RemotePartFile, l.tp, err))
	}
	if err := l.raiseStart(start); err != nil {
		return err
	}
	l.tier.setRemote(nil)
	l.logStartMoved(start)
	l.m.logger.Info("tiered storage is turned off: the log starts at its first local segment", "topic", l.tp.Topic,
		"partition", l.tp.Partition, "logStartOffset", start)
	return nil
}
