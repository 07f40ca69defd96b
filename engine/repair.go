package engine

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
)

// A repair replaces a damaged log with an empty one, which the caller fills from another replica:
//
//	damaged --BeginRepair--> new copy + old copy --FinishRepair--> new copy
//	   ^                             |
//	   +--------UndoRepair-----------+
//
// The old copy has the name of a stray log, which Kafka leaves alone. damageFile
// names it before it is renamed. If startup finds an old copy but no log, it puts the old copy back, so
// a crash at any point leaves either the old log, or both copies, or a finished repair.
//
// Calls that change the repair of a partition must not overlap with each other, Delete or SetAside.

// OldCopy describes the files of a damaged log that a repair has set aside. It is never modified.
type OldCopy struct {
	// Name is the name of its directory, next to the new copy.
	Name    string `json:"name"`
	TopicID string `json:"topicId"`
	// RepairEpoch is the number that was passed to BeginRepair.
	RepairEpoch int32 `json:"repairEpoch"`
	// Unusable means that it could not be opened. Offsets lists the damaged offsets otherwise.
	Unusable bool    `json:"unusable,omitempty"`
	Offsets  []int64 `json:"offsets,omitempty"`
	Bytes    int64   `json:"bytes"`

	LogStartOffset int64 `json:"logStartOffset"`
	HighWatermark  int64 `json:"highWatermark"`
	RecoveryPoint  int64 `json:"recoveryPoint"`
	// LatestEpoch is the leader epoch of its last record, or -1 if it has none or is Unusable.
	LatestEpoch int32 `json:"latestEpoch"`
}

// errNoRepair is returned for a partition that has no old copy.
var errNoRepair = errors.New("the log is not being repaired")

// BeginRepair sets a damaged log aside, and creates an empty log in the same directory. epoch is stored
// for the caller. If an earlier repair has not ended, its old copy stays on disk as a stray log.
//
// It returns the log that the partition has afterwards, also together with an error. That log accepts
// appends after Lead or Follow.
//
// Errors: ErrStorage, with ErrDiskFull if there was no space; ErrLogClosed.
func (m *LogManager) BeginRepair(l *Log, topicID [16]byte, epoch int32) (*Log, error) {
	defer partlog.ControlOf(l).Stay()()
	earlier := oldCopyOf(l)
	next, err := m.replaceWithEmpty(l, topicID, epoch)
	if err != nil || earlier != nil {
		m.damage.update(next, func(r *damageRecord) { r.repairs, r.lastRepair = r.repairs+1, m.cfg.Clock.Now() })
	}
	return next, err
}

func (m *LogManager) replaceWithEmpty(l *Log, topicID [16]byte, epoch int32) (*Log, error) {
	d := dirOf(l)
	old := &OldCopy{
		Name:    ondisk.RetiredDirName(l.TopicPartition(), m.cfg.newUUID(), ondisk.StrayDirSuffix),
		TopicID: ondisk.UUIDText(topicID), RepairEpoch: epoch,
	}
	resume, err := partlog.ControlOf(l).Quiesce()
	if err != nil {
		return l, err
	}
	defer resume()
	if err := old.describe(partlog.ControlOf(l)); err != nil {
		return l, err
	}
	var earlier *OldCopy
	m.damage.update(l, func(r *damageRecord) { earlier, r.old, old.Offsets = r.old, old, r.offsets() })
	if _, err := d.storeDamage(); err != nil || d.Offline() != nil {
		m.damage.update(l, func(r *damageRecord) { r.old = earlier })
		return l, errors.Join(err, d.Offline())
	}
	if earlier != nil {
		logKept(l, earlier.Name, "the new copy is damaged too")
	}
	if err := m.retireAs(l, old.Name); err != nil {
		return m.continueWith(d.failedLog(l.TopicPartition(), l.Config(), err)), err
	}
	next, err := m.create(l.TopicPartition(), topicID, l.Config(), func() *logDir { return d })
	if err != nil {
		next = d.failedLog(l.TopicPartition(), l.Config(), err) // the next startup puts the old copy back
	}
	return m.continueWith(next), err
}

// continueWith makes l the log of its partition's damage record, and returns it.
func (m *LogManager) continueWith(l *Log) *Log {
	m.damage.update(l, func(r *damageRecord) {
		if r.log != l {
			r.setLog(l)
		}
	})
	return l
}

// describe syncs a quiesced log, and fills in what its files hold.
func (old *OldCopy) describe(l partlog.Control) (err error) {
	old.Bytes, old.Unusable, old.LatestEpoch = l.Size(), !l.IsLoaded(), -1
	var c ondisk.LogOffsets
	if old.Unusable {
		c = l.Home().Checkpointed(l.TopicPartition())
	} else {
		c, err = l.SyncAsClosed()
		old.LatestEpoch = l.LatestEpoch()
	}
	old.LogStartOffset, old.HighWatermark, old.RecoveryPoint = c.LogStart, c.HighWatermark, c.RecoveryPoint
	return err
}

// retireAs is retireNow, and also fails if the directory is offline.
func (m *LogManager) retireAs(l *Log, name string) error {
	_, err := m.retireNow(l.TopicPartition(), name)
	return cmp.Or(err, dirOf(l).Offline())
}

// oldCopyOf returns the old copy of a log's repair, or nil.
func oldCopyOf(l *Log) *OldCopy {
	d, _ := dirOf(l).m.DamageOf(l.TopicPartition())
	return d.Old
}

// HasCommitted reports whether the old copy can be used again, and has committed records that the new copy l lacks.
func (old *OldCopy) HasCommitted(l *Log) bool {
	return !old.Unusable && l.LogEndOffset() < old.HighWatermark && l.LatestEpoch() <= old.LatestEpoch
}

// LeadsInsteadOf reports whether a leader must use the old copy, and not the new copy l. A follower learns
// the high watermark late, so the records after it may be acknowledged too.
func (old *OldCopy) LeadsInsteadOf(l *Log) bool {
	return old.HasCommitted(l) || (!old.Unusable && l.LatestEpoch() == old.LatestEpoch && l.LogEndOffset() < old.RecoveryPoint)
}

// TailAsLeader is Log.Tail for the log that the replica would have if it were elected: during a repair, that may
// be the old copy.
//
// Errors: the same as Log.Load.
func TailAsLeader(l *Log) (end int64, epoch int32, err error) {
	end, epoch, err = l.Tail()
	if old := oldCopyOf(l); err == nil && old != nil && old.LeadsInsteadOf(l) {
		return max(old.HighWatermark, old.RecoveryPoint), old.LatestEpoch, nil
	}
	return end, epoch, err
}

// FinishRepair ends the repair of a log, which now has all records. It syncs the log and then deletes
// the old copy. With keep, the old copy stays on disk as a stray log.
//
// Errors: ErrStorage, ErrLogClosed. The repair has not ended then.
func (m *LogManager) FinishRepair(l *Log, keep bool) error {
	defer partlog.ControlOf(l).Stay()()
	old, d := oldCopyOf(l), dirOf(l)
	if old == nil {
		return errNoRepair
	}
	if keep {
		logKept(l, old.Name, "it has records that the new copy lacks")
		m.endRepair(l)
		return nil
	}
	if err := l.Load(); err != nil {
		return err
	}
	if err := partlog.ControlOf(l).SyncAll(); err != nil {
		return err
	}
	if err := d.SyncNames(); err != nil {
		return err
	}
	if err := d.deleteOldCopy(l.TopicPartition(), old); err != nil {
		return err
	}
	m.endRepair(l)
	return nil
}

// endRepair counts a repair that has ended with l as the partition's log.
func (m *LogManager) endRepair(l *Log) {
	m.damage.update(l, func(r *damageRecord) { r.old, r.repairs, r.lastRepair = nil, r.repairs+1, m.cfg.Clock.Now() })
	_, err := dirOf(l).storeDamage()
	m.env.LogBackgroundError(err) // the next review tries again
}

func logKept(l *Log, name, why string) {
	partlog.ViewOf(l).Logger().Warn("keeping the files of a damaged replica: delete them when they are no longer needed",
		"reason", why, "dir", filepath.Join(dirOf(l).Path, name))
}

// deleteOldCopy renames an old copy for deletion, and removes it in the background.
func (d *logDir) deleteOldCopy(tp TopicPartition, old *OldCopy) error {
	gone := filepath.Join(d.Path, ondisk.RetiredDirName(tp, d.m.cfg.newUUID(), ondisk.DeleteDirSuffix))
	if err := d.FS.Rename(filepath.Join(d.Path, old.Name), gone); vfs.IsNotExist(err) {
		return nil // an operator has deleted it
	} else if err != nil {
		return d.ChangeFailed(fmt.Errorf("rename %s: %w", old.Name, err))
	}
	if err := d.SyncNames(); err != nil { // a crash must not bring back a part of it
		return err
	}
	d.Remove(0, gone)
	return nil
}

// forgetDamage drops the damage record of a partition that has left this broker. Its old copy is
// deleted too, or else stays as a stray log.
func (m *LogManager) forgetDamage(tp TopicPartition, deleteOld bool) {
	m.damage.mu.Lock()
	r := m.damage.records[tp]
	delete(m.damage.records, tp)
	m.damage.mu.Unlock()
	if r == nil {
		return
	}
	if d := dirOf(r.log); r.old != nil && deleteOld && d.Offline() == nil {
		r.log.RunOrDefer(func() { m.env.LogBackgroundError(d.deleteOldCopy(tp, r.old)) })
	}
	m.janitor.After(0, m.reviewDamage)
}

// UndoRepair puts the old copy back in place of the new copy l. With keep, the new copy stays on disk as
// a stray log. Results and errors are as for BeginRepair.
func (m *LogManager) UndoRepair(l *Log, keep bool) (*Log, error) {
	defer partlog.ControlOf(l).Stay()()
	old, d := oldCopyOf(l), dirOf(l)
	if old == nil {
		return l, errNoRepair
	}
	if _, err := m.fs.Stat(filepath.Join(d.Path, old.Name)); err != nil {
		return l, disk.StorageError(d.Path, err)
	}
	resume, err := partlog.ControlOf(l).Quiesce()
	if err != nil {
		return l, err
	}
	defer resume()
	suffix := ondisk.DeleteDirSuffix
	if keep {
		suffix = ondisk.StrayDirSuffix
	}
	name := ondisk.RetiredDirName(l.TopicPartition(), m.cfg.newUUID(), suffix)
	var back *Log
	if err = m.retireAs(l, name); err == nil {
		back, err = d.putBack(l.TopicPartition(), old, l.Config())
	}
	if err != nil {
		return m.continueWith(d.failedLog(l.TopicPartition(), l.Config(), err)), err // the next startup tries again
	}
	if keep {
		logKept(l, name, "it is the part that was copied before the repair was undone")
	} else {
		d.Remove(0, filepath.Join(d.Path, name))
	}
	m.damage.update(back, func(r *damageRecord) {
		r.setLog(back)
		r.unverified = old.toVerify()
	})
	m.verifyKnown(back)
	m.endRepair(back)
	return back, nil
}

// toVerify returns the offsets to read when the old copy is a log again.
func (old *OldCopy) toVerify() []int64 { return append(slices.Clone(old.Offsets), old.LogStartOffset) }

// putBack makes an old copy the log of a partition that has none.
func (d *logDir) putBack(tp TopicPartition, old *OldCopy, cfg LogConfig) (*Log, error) {
	m := d.m
	m.createMu.Lock()
	defer m.createMu.Unlock()
	if m.closed.Load() {
		return nil, fmt.Errorf("%w: %s", ErrLogClosed, tp)
	}
	defer d.setArriving(tp, false)
	offsets := ondisk.LogOffsets{RecoveryPoint: old.RecoveryPoint, LogStart: old.LogStartOffset, HighWatermark: old.HighWatermark}
	if err := d.noteArrival(tp, offsets, d.Offline); err != nil {
		return nil, err
	}
	return d.bringBack(tp, old.Name, cfg)
}

// resumeRepair completes the damage record r at startup, for a partition that was being repaired.
func (d *logDir) resumeRepair(tp TopicPartition, r *damageRecord, old *OldCopy) {
	m := d.m
	if !slices.Contains(d.retired.Of(tp), old.Name) { // not renamed yet, put back, or deleted
		r.unverified = append(r.unverified, old.toVerify()...)
		return
	}
	d.retired.Forget(old.Name) // it is no ordinary stray log
	switch {
	case r.log != nil:
		if id, ok := r.log.TopicID(); !ok || ondisk.UUIDText(id) == old.TopicID {
			r.old = old
		}
	case m.GivenUp(tp):
	default:
		d.requireEvidence(d.NoteCut(tp.Topic))
		l, err := d.putBack(tp, old, partlog.FoundLogConfig())
		if err != nil {
			m.logger.Error("partition is offline: cannot undo its interrupted repair", "topic", tp.Topic, "partition", tp.Partition, "err", err)
			r.log, r.old = d.failedLog(tp, partlog.FoundLogConfig(), err), old
			return
		}
		partlog.ControlOf(l).MarkTailCut() // the new copy may have had later records
		r.log, r.unverified = l, old.toVerify()
	}
}
