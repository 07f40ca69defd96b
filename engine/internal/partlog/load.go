package partlog

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"kserver/engine/index"
	"kserver/engine/internal/compact"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/internal/planted"
	"kserver/protocol/recordbatch"
)

// Load reads the log's directory and recovers the log if needed, unless it is already loaded. It
// blocks on disk I/O. The other methods load the log implicitly; those without an error result return
// zero values if loading fails.
//
// Errors: ErrLogClosed; ErrStorage, together with ErrCorrupt for a damaged log, or with ErrDiskFull or a
// shortage (vfs.IsShortage), after which the next use retries the load.
func (l *Log) Load() error {
	if l.isLoaded() {
		return nil
	}
	return l.load()
}

// Loaded reports whether loading has completed or failed permanently, so that no method waits for it.
func (l *Log) Loaded() bool { return l.isLoaded() || l.Err() != nil }

// awaitLoaded is Load for a method without an error result. It outlasts a shortage of descriptors, so
// that its caller does not take the log for empty.
func (l *Log) awaitLoaded() error {
	if l.isLoaded() {
		return nil
	}
	return l.env.FS.Outlast(l.load)
}

// sizeOnDisk returns the total size of the log's segment files and caches the result.
func (l *Log) sizeOnDisk() (n int64) {
	if known := l.cachedDiskSize.Load(); known > 0 {
		return known - 1
	}
	if l.dirState() == DirPending {
		return 0
	}
	dir := filepath.Join(l.dir().Path, l.tp.String()) // without appendMu, which a load holds while its disk hangs
	files, err := ondisk.ListLogFiles(l.env.FS, dir)
	if err != nil {
		return 0
	}
	for _, base := range files.Bases {
		if info, err := l.env.FS.Stat(filepath.Join(dir, ondisk.OffsetFileName(base)+ondisk.LogSuffix)); err == nil {
			n += info.Size
		}
	}
	l.cachedDiskSize.Store(n + 1)
	return n
}

// load reads the log's directory. After an unclean shutdown it validates everything after the recovery
// point; after a clean one it trusts the files. A load that fails for lack of disk space or file
// descriptors is retried on the next use. Any other failure is permanent.
func (l *Log) load() error {
	l.filesMu.Lock()
	defer l.filesMu.Unlock()
	if l.isLoaded() {
		return nil
	}
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if err := (loader{l}).readFiles(); err != nil {
		return err
	}
	l.setLoadState(loaded)
	l.checkTiered()
	l.checkGapsSoon()
	return nil
}

// loader is a log while its files are read. filesMu and appendMu are held, and no reader can see the log yet, so its methods change
// what those of a loaded log must not.
type loader struct{ *Log }

// readFiles reads the log's files as load does, but does not make the log usable.
func (l loader) readFiles() error {
	if err := cmp.Or(l.Err(), l.usableLocked(), l.dir().Owner.CheckNameFree(l.Log)); err != nil {
		return err
	}
	l.loadCount++
	for _, s := range l.segments { // left by a failed earlier load
		s.Abandon()
	}
	l.segments = nil
	err := l.env.FS.KeepSpares() // do not begin what would have to wait
	if err == nil {
		err = l.run(l.loadState() == unrecovered)
	}
	if err != nil {
		l.producers.Release()
	}
	switch {
	case vfs.IsDiskFull(err):
		return l.dir().RejectAppend(l.tp, err)
	case vfs.IsShortage(err):
		l.env.FS.Relieve(err)
		return fmt.Errorf("%w: load of %s: %w", ErrStorage, l.tp, err)
	case disk.IsFailure(err):
		err = l.dir().Fail(fmt.Errorf("load of %s: %w", l.tp, err))
	case err != nil:
		err = l.cannotOpen(err)
	}
	if err != nil {
		l.fail(err)
	}
	return err
}

// cannotOpen reports why the log's files are unusable, and returns the error with which the log fails.
func (l *Log) cannotOpen(cause error) error {
	err := fmt.Errorf("%w: load of %s: %w", ErrStorage, l.tp, cause)
	l.env.Logger.Error("log cannot be opened", "topic", l.tp.Topic, "partition", l.tp.Partition, "err", err)
	if errors.Is(err, ErrCorrupt) {
		l.env.Damage.Unusable(l, err)
	}
	return err
}

func (l loader) run(unclean bool) error {
	fsys := l.env.FS
	var files ondisk.LogFiles
	var checkpointed ondisk.LogOffsets // while the directory is pending, any entries belong to an earlier log of that name
	if l.dirState() != DirPending {
		var err error
		if files, err = ondisk.ListLogFiles(fsys, l.path); err != nil {
			return err
		}
		checkpointed = l.dir().Checkpointed(l.tp)
	}
	synced := !unclean
	if !synced && !files.Tidy() {
		if err := l.syncAfterRecoveryPoint(&files, checkpointed.RecoveryPoint); err != nil {
			return err
		}
		synced = true
	}
	if changed, err := compact.CompleteSwaps(fsys, l.path, files.Swaps); err != nil {
		return err
	} else if changed {
		l.env.Logger.Info("completed or rolled back an interrupted compaction", "topic", l.tp.Topic, "partition", l.tp.Partition)
		if files, err = ondisk.ListLogFiles(fsys, l.path); err != nil {
			return err
		}
	}
	var remote *ondisk.RemotePart
	var err error
	if files.RemotePart {
		remote, err = l.readRemote(files.Bases, checkpointed)
	} else {
		err = files.CheckPresent(l.path, checkpointed.RecoveryPoint)
	}
	if err != nil {
		return err
	}
	l.tier.setRemote(remote)
	for _, name := range files.Leftovers {
		if len(files.Bases) == 0 {
			break // they explain why there is no segment; see CheckPresent
		}
		if err := l.removeLeftover(filepath.Join(l.path, name)); err != nil && !vfs.IsNotExist(err) {
			return err
		}
	}
	for _, name := range files.Orphans { // a later segment with the same base offset would take their aborts for its own
		if err := fsys.Remove(filepath.Join(l.path, name)); err != nil {
			return err
		}
	}
	if len(files.Orphans) > 0 {
		if err := fsys.SyncDir(l.path); err != nil {
			return err
		}
	}
	segments, err := l.openSegments(files.Bases, checkpointed)
	if err != nil {
		return err
	}
	l.segments = segments
	if remote != nil {
		if err := l.dropSegmentsBelow(remote.End); err != nil {
			return err
		}
		files.Bases = slices.DeleteFunc(files.Bases, func(base int64) bool { return base < remote.End })
	}
	epochsKnown := l.loadEpochs()
	l.loadContiguous(files.Contiguous, checkpointed.RecoveryPoint)
	l.noGapsFrom.Store(NoOffset)
	if len(files.NoGaps) > 0 {
		l.noGapsFrom.Store(slices.Max(files.NoGaps))
	}

	end, err := l.loadActive(len(files.Bases) > 0, unclean, checkpointed.RecoveryPoint, func() error {
		if synced {
			return nil
		}
		return l.syncAfterRecoveryPoint(&files, checkpointed.RecoveryPoint)
	})
	if err == nil && checkpointed.RecoveryPoint > checkpointed.Cleaned { // otherwise compaction may have removed that batch
		err = l.checkLastOffsets(checkpointed.RecoveryPoint, end)
	}
	if err != nil {
		return err
	}
	// If a crash has lost unsynced records, the offsets above them must not apply to their successors.
	if most := ondisk.EndingAt(end); checkpointed.AtMost(most) != checkpointed {
		if err := l.dir().lower(map[*Log]ondisk.LogOffsets{l.Log: most}); err != nil {
			return err
		}
	}
	missing := l.missingPart(checkpointed.LogStart)
	localStart := min(max(checkpointed.LogStart, l.segments[0].Base), end)
	if err := l.loadEpochsFrom(epochsKnown, localStart, end); err != nil {
		return err
	}
	start := localStart
	if remote != nil && checkpointed.LogStart < remote.End {
		start = max(checkpointed.LogStart, remote.Start)
		l.epochs.prepend(remote.Epochs)
		l.epochs.truncateFromStart(start)
	}
	l.lastAborted.Store(-1)
	l.noteTxnIndexes(files.TxnBases, end)
	if files.TxnChecksums {
		l.loadTxnChecksums(end)
	}
	l.firstCopy.Store(noFirstCopy)
	if files.FirstCopy {
		l.firstCopy.Store(l.readFirstCopy())
	}
	l.producers = l.env.Producers.NewState()
	if err := l.rebuildProducers(files.Snapshots, localStart, end); err != nil {
		return err
	}
	if unclean {
		if err := l.recoverTxnIndexes(checkpointed.RecoveryPoint); err != nil {
			return err
		}
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	l.unstable.open = NoOffset
	l.unstable.update(l.producers)
	l.durable.Store(end)
	for _, s := range l.segments {
		s.Commit(s.Size())
	}
	l.commits.SetEnd(end)
	l.publishOffsets(start, max(localStart, min(checkpointed.HighWatermark, end)), end)
	l.staleWatermark = l.highWatermark.Load() < end
	if missing != nil {
		l.tier.ensure().missing.Store(missing)
		return l.presumeRemote()
	}
	return nil
}

// openSegments creates a Segment for each segment file found. A log always has at least one segment.
func (l loader) openSegments(bases []int64, c ondisk.LogOffsets) ([]*segment.Segment, error) {
	if len(bases) == 0 {
		// Nothing was ever appended, or no segment survived: never reuse offsets that were durable.
		base := max(c.RecoveryPoint, c.LogStart)
		if r := l.tier.remote(); r != nil {
			base = r.end
		}
		l.commits.CreatedSegment()
		empty := l.env.Pool.New(l.path, base, l.env.NowMs())
		if base > c.RecoveryPoint { // the recovery point will rise to base, and CheckPresent will then expect a file
			if err := empty.Materialize(); err != nil {
				empty.Abandon()
				return nil, err
			}
		}
		return []*segment.Segment{empty}, nil
	}
	segments := make([]*segment.Segment, len(bases))
	for i, base := range bases {
		next := int64(0)
		if i+1 < len(bases) {
			next = bases[i+1]
		}
		s, err := l.env.Pool.Found(l.path, base, next)
		if err != nil {
			return nil, err
		}
		segments[i] = s
	}
	return segments, nil
}

// removeLeftover removes a file left by the previous process. A large deleted file goes to the
// remover, so that the load does not wait while its blocks are freed. Temporary files are removed at
// once, because their names may be reused.
func (l loader) removeLeftover(path string) error {
	if info, err := l.env.FS.Stat(path); err == nil && info.Size >= disk.ShrinkStep && strings.HasSuffix(path, ondisk.DeletedFileSuffix) {
		l.dir().Remove(0, path)
		return nil
	}
	return l.env.FS.Remove(path)
}

// loadActive finds the log end offset, recovering segments if needed. After an unclean shutdown it
// calls sync before recovering. Recovery may remove segments from l.segments. found says whether the log has a segment file.
func (l loader) loadActive(found, unclean bool, recoveryPoint int64, sync func() error) (end int64, err error) {
	active := l.activeLocked()
	if unclean {
		if unchanged, err := l.openUnchanged(active, recoveryPoint); err != nil || unchanged {
			return recoveryPoint, err
		}
		if err := sync(); err != nil {
			return 0, err
		}
	}
	l.changed = unclean
	if !found {
		return active.Base, nil
	}
	if !unclean {
		end, _, err = active.OpenActive(false, l.cfg.Load().IndexIntervalBytes)
		if err == nil && end < recoveryPoint && !planted.Is(planted.OffsetsReused) {
			err = l.lostDurableError(end, recoveryPoint)
		}
		if err == nil || !needsRecovery(err) {
			return end, err
		}
		l.changed = true
		l.env.Logger.Warn("cleanly closed log is inconsistent: recovering it", "topic", l.tp.Topic, "partition", l.tp.Partition, "err", err)
	}
	return l.recoverSegments(recoveryPoint)
}

// checkLastOffsets fails if no batch of the active segment ends at the recovery point, which was once the end of the log. No checksum
// covers a base offset, and the last batch has no successor to contradict it.
func (l loader) checkLastOffsets(recoveryPoint, end int64) error {
	active := l.activeLocked()
	if recoveryPoint <= active.Base || recoveryPoint >= end {
		return nil
	}
	f, err := active.Acquire()
	if err != nil {
		return err
	}
	defer active.Release()
	b, found, err := active.Locate(f, recoveryPoint-1, active.Size(), place.OnWorker)
	if err == nil && found && b.LastOffset != recoveryPoint-1 {
		err = fmt.Errorf("%w: %s: the batch at position %d has the offsets up to %d, but the log once ended at offset %d",
			ErrCorrupt, active.Path(), b.Position, b.LastOffset, recoveryPoint)
	}
	return err
}

// needsRecovery reports whether an error from opening a log means invalid data, not a failing disk.
func needsRecovery(err error) bool {
	return errors.Is(err, ErrCorrupt) || errors.Is(err, index.ErrDamaged) || vfs.IsNotExist(err)
}

// openUnchanged opens a log that had no appends since the last checkpoint as if the shutdown had been
// clean. Such a log is entirely below the recovery point, so its data and directory entries are
// durable and need no validation. It returns false if it cannot prove this. Most logs of a large node
// qualify.
func (l loader) openUnchanged(active *segment.Segment, recoveryPoint int64) (bool, error) {
	if active.Base >= recoveryPoint { // its directory entry may not be durable
		return false, nil
	}
	end, complete, err := active.OpenActive(true, l.cfg.Load().IndexIntervalBytes)
	if err == nil && complete && end == recoveryPoint {
		return true, nil
	}
	if err != nil && !needsRecovery(err) {
		return false, err
	}
	return false, nil
}

// eachBatch visits the batch headers in order, starting with the batch that contains or follows offset
// from. appendMu is held, or the log is being loaded.
func (l *Log) eachBatch(from, end int64, visit func(f vfs.File, b ondisk.BatchInfo, h recordbatch.Batch) error) error {
	if from >= end {
		return nil
	}
	for i := segment.IndexOf(l.segments, from); i < len(l.segments); i++ {
		if err := l.segments[i].EachBatch(from, visit); err != nil {
			return err
		}
	}
	return nil
}
