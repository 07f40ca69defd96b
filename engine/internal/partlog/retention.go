package partlog

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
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
// below the high watermark, and rolls if the active segment has expired too.
func (r retention) apply() error {
	l := r.log
	if err := r.forgetRemote(); err != nil {
		return err
	}
	l.appendMu.Lock()
	plan, err := r.plan(l.tier.uploaded(), NoOffset)
	l.appendMu.Unlock()
	if err == nil && plan.deletable > 0 {
		err = r.deletePlanned(plan)
	}
	if plan.seal { // last, so that a full disk does not prevent the deletion
		err = cmp.Or(err, l.Seal())
	}
	return err
}

// deletePlanned deletes the segments of a plan, as far as they may still go.
func (r retention) deletePlanned(plan retentionPlan) error {
	l := r.log
	l.announceDeletion(plan.start)
	l.pins().detach(plan.end)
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
		n, err = r.deleteOldest(uploaded, plan.start)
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
	kept := slices.Clone(l.segments[min(n, len(l.segments)-1):]) // the active segment outlives the others
	kept = slices.DeleteFunc(kept, func(s *segment.Segment) bool { return s.Base >= uploaded || s.Durable() })
	l.viewMu.Unlock()
	for _, s := range kept {
		if err := s.Sync(); err != nil && !errors.Is(err, segment.ErrGone) {
			return l.dir().ChangeFailed(fmt.Errorf("sync of %s: %w", l.tp, err))
		}
	}
	return nil
}

// deleteOldest removes the first segment if it may go, and returns how many it has removed. A tiered log loses all such segments
// at once, because one write of its remote part commits that. Only the active segment goes by itself: it needs a roll, which a full
// disk may prevent.
//
// The entry of the next segment must be durable first, or a crash could leave no segment, and so must the previous deletion.
// That sync takes a second on a busy device, so it runs without appendMu. Only the syncs after a roll, and the further ones
// of a tiered log, hold up appends.
func (r retention) deleteOldest(uploaded, announced int64) (n int, _ error) {
	l := r.log
	if l.noGapsFrom.Load() != NoOffset { // so that the first sync covers it
		l.appendMu.Lock()
		l.raiseNoGaps(min(1, len(l.segments)-1))
		l.appendMu.Unlock()
	}
	l.appendMu.LockFast(place.OnWorker)
	path, synced := l.path, slices.Clone(l.segments)
	l.appendMu.Unlock()
	syncErr := l.env.FS.SyncDir(path)
	if !vfs.IsNotExist(syncErr) && syncErr != nil { // the log may have been deleted
		return 0, r.failed(syncErr)
	}
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	upTo := l.pins().neededFrom()
	uploads := l.cfg.Load().Tiered || l.tier.get().beforeDeletion.Load() != nil
	if uploads && !planted.Is(planted.DeletedBeforeUpload) { // more may have expired meanwhile
		upTo = min(upTo, max(announced, uploaded))
	}
	plan, err := r.plan(min(uploaded, l.tier.uploaded()), upTo)
	if err != nil || plan.deletable == 0 {
		return 0, err
	}
	n = 1
	if l.cfg.Load().Tiered || l.tier.remote() != nil {
		n = max(1, min(plan.deletable, len(l.segments)-1))
	}
	start := max(l.logStart.Load(), min(plan.start, r.segmentEnd(n-1)))
	if n == len(l.segments) {
		if err := l.roll(l.logEnd.Load()); err != nil {
			return 0, r.failed(err)
		}
	}
	nextIsDurable := syncErr == nil && n < len(synced) && slices.Equal(synced[:n+1], l.segments[:n+1])
	if raised := l.raiseNoGaps(n); raised || !nextIsDurable {
		if err := l.env.FS.SyncDir(l.path); err != nil {
			return 0, r.failed(err)
		}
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
	l.env.Logger.Info("deleted old segments", "topic", l.tp.Topic, "partition", l.tp.Partition,
		"segments", n, "logStartOffset", l.logStart.Load(), "localLogStartOffset", l.localStart())
	entries, _ := l.env.FS.List(l.path) // the next deletion tries again
	for _, e := range entries {
		if strings.HasSuffix(e.Name, ondisk.TornSuffix) && e.Name < ondisk.OffsetFileName(l.segments[0].Base) {
			l.dir().Remove(0, filepath.Join(l.path, e.Name))
		}
	}
}

// deleteSegment renames a segment's files at once and removes them after file.delete.delay.ms.
// Existing Ranges stay readable. With sync, the renames are durable on return. The segment must
// already be hidden from readers. appendMu is held.
func (l *Log) deleteSegment(s *segment.Segment, sync bool) error {
	fsys := l.env.FS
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
	l.dir().Remove(MsDuration(l.cfg.Load().FileDeleteDelayMs), renamed...)
	return nil
}

// freeOverdue deletes the segments that may have waited for a pin, without the further wait of file.delete.delay.ms.
func (r retention) freeOverdue() {
	l := r.log
	err := r.apply()
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if l.usableLocked() == nil {
		l.env.LogBackgroundError(errors.Join(err, l.dir().RemoveRebuildable(l.path, false)))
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
		part.Epochs = EpochsBelow(l.epochs.list(), part.End)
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
	part.Epochs = EpochsBelow(l.epochs.list(), part.End)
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
	l.env.Logger.Info("tiered storage is turned off: the log starts at its first local segment", "topic", l.tp.Topic,
		"partition", l.tp.Partition, "logStartOffset", start)
	return nil
}
