package engine

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"

	"kserver/engine/internal/ondisk"
	"kserver/engine/producer"
	"kserver/engine/vfs"
)

// A tiered log (KIP-405) may start below its first segment:
//
//	log start          local log start          uploaded                log end
//	    |-- remote part ------|-- local and remote --|-- only local --------|
//
// The engine never reads the remote part. It keeps its leader epochs, and the producer state at its
// end, in ondisk.RemotePartFile. That file is durable before a segment is deleted or replaced, so
// it decides where the local part begins after a crash.
//
// The log start offset of a tiered log decides what is deleted from the store, so it is never inferred
// from the segments: see log_remote_presumed.go.

// EpochEntry records that the batches of a leader epoch begin at an offset.
type EpochEntry = ondisk.EpochEntry

// remoteBounds is what stays in memory of an ondisk.RemotePart. It is never modified.
type remoteBounds struct {
	end, maxTimestamp int64
	// presumed means that there is no file; see presumeRemote.
	presumed bool
}

// tierState is what only a log with a copy in the object store needs.
type tierState struct {
	// remote is set while ondisk.RemotePartFile exists. Changed under appendMu and after
	// Log.stay, or by the load or presumeRemote.
	remote atomic.Pointer[remoteBounds]
	// missing describes the offsets that the load found neither deleted nor in a file, until the topic's
	// settings are known.
	missing atomic.Pointer[ondisk.RemotePart]
	// foundUntiered means that tiering was switched on before the log was loaded, so nothing is missing.
	foundUntiered atomic.Bool
	// uploaded is the offset given to SetUploaded. Changed under viewMu.
	uploaded atomic.Int64
	pins     []*Pinned // guarded by viewMu
	// sourceStart is the offset given to SetSourceStart.
	sourceStart atomic.Int64
	// foreignEnd is the offset given to SetForeignEnd.
	foreignEnd atomic.Int64
}

// ensureTier returns the log's tierState, creating it if needed.
func (l *Log) ensureTier() *tierState {
	if l.tier.Load() == nil {
		l.tier.CompareAndSwap(nil, new(tierState))
	}
	return l.tier.Load()
}

// remote returns the bounds of the remote part, or nil if there is none.
func (l *Log) remote() *remoteBounds {
	if t := l.tier.Load(); t != nil {
		return t.remote.Load()
	}
	return nil
}

// LocalLogStartOffset is the first offset that may be read from this log's segments. The offsets from
// LogStartOffset up to it are only in tiered storage.
func (l *Log) LocalLogStartOffset() int64 { l.awaitLoaded(); return l.localStart() }

func (l *Log) localStart() int64 {
	if r := l.remote(); r != nil {
		return max(l.logStart.Load(), min(r.end, l.logEnd.Load()))
	}
	return l.logStart.Load()
}

func (l *Log) movedError(offset int64) error {
	return fmt.Errorf("%w: %s: offset %d is below the local log start offset %d", ErrOffsetMoved, l.tp, offset, l.localStart())
}

// setRemote publishes the remote part, or that there is none.
func (l *Log) setRemote(part *ondisk.RemotePart) {
	l.forgetMissing()
	if part != nil {
		l.ensureTier().remote.Store(&remoteBounds{end: part.End, maxTimestamp: part.MaxTimestamp})
	} else if t := l.tier.Load(); t != nil {
		t.remote.Store(nil)
	}
}

// storeRemote durably replaces the file of the remote part, or removes it if part is nil. appendMu is held.
func (l *Log) storeRemote(part *ondisk.RemotePart) error {
	if part == nil && l.remote() == nil {
		return nil
	}
	return storeRemotePart(l.m.fs, l.path, part)
}

func storeRemotePart(fsys vfs.FS, dir string, part *ondisk.RemotePart) error {
	path := filepath.Join(dir, ondisk.RemotePartFile)
	if part != nil {
		return vfs.ReplaceFileDurably(fsys, dir, path, part.Encode())
	}
	if err := fsys.Remove(path); err != nil && !vfs.IsNotExist(err) {
		return err
	}
	return fsys.SyncDir(dir)
}

// remotePartWithout describes the remote part that the log has without its first n segments, if it then
// starts at start. It returns nil if there is none, unless the log is tiered: an empty remote part
// then records that the segments were deleted on purpose. appendMu is held.
func (l *Log) remotePartWithout(n int, start int64) (*ondisk.RemotePart, error) {
	part := &ondisk.RemotePart{Start: start, End: l.segments[n].Base, MaxTimestamp: -1}
	if start >= part.End && !l.cfg.Load().Tiered {
		return nil, nil
	}
	part.Start = min(start, part.End)
	if start >= part.End { // read nothing: this deletion may be the way past a damaged segment
		part.Epochs = epochsBelow(l.epochs.list(), part.End)
		return part, nil
	}
	if r := l.remote(); r != nil && start < r.end {
		part.MaxTimestamp = r.maxTimestamp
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
		part.Producers, _ = producer.SplitSnapshot(l.withoutForeign(p).EncodeSnapshot())
	}
	return part, nil
}

// epochsBelow returns the epochs that begin below end.
func epochsBelow(epochs []EpochEntry, end int64) []EpochEntry {
	return slices.DeleteFunc(slices.Clone(epochs), func(e EpochEntry) bool { return e.Start >= end })
}

// readRemote reads the file of the remote part, and checks it against the base offsets of the segments.
// Without a usable file, the remote part is still there: assuming otherwise would raise the log start
// offset, and so delete it. Its epochs then come from the leader epoch file.
func (l loader) readRemote(bases []int64, c ondisk.LogOffsets) (*ondisk.RemotePart, error) {
	part, err := ondisk.ReadRemotePart(l.m.fs, l.path)
	switch {
	case err != nil && !errors.Is(err, ErrCorrupt) && !errors.Is(err, vfs.ErrTooLarge):
		return nil, err
	case err != nil:
	case slices.Contains(bases, part.End), len(bases) == 0 && part.End >= c.RecoveryPoint:
		return part, nil
	default:
		c.LogStart = max(c.LogStart, part.Start)
		err = fmt.Errorf("no segment begins at offset %d", part.End)
	}
	if len(bases) == 0 {
		return nil, fmt.Errorf("%w: %s has no segment and an unusable %s: %w", ErrCorrupt, l.path, ondisk.RemotePartFile, err)
	}
	l.m.logger.Warn("the description of a log's remote part is unusable: rebuilding it", "topic", l.tp.Topic,
		"partition", l.tp.Partition, "file", ondisk.RemotePartFile, "err", err)
	part = &ondisk.RemotePart{Start: min(c.LogStart, bases[0]), End: bases[0], MaxTimestamp: l.nowMs()}
	if l.loadEpochs() {
		part.Epochs = epochsBelow(l.epochs.list(), part.End)
	}
	return part, storeRemotePart(l.m.fs, l.path, part)
}

// dropSegmentsBelow completes a deletion of local segments that a crash has interrupted.
func (l loader) dropSegmentsBelow(end int64) error {
	for ; l.segments[0].Base < end; l.segments = l.segments[1:] {
		if err := l.deleteSegment(l.segments[0], true); err != nil {
			return err
		}
	}
	return nil
}

// readRemoteProducers replaces p with the producer state at the end of the remote part, if the log has
// one. appendMu is held, or the log is being loaded.
func (l *Log) readRemoteProducers(p *producer.State) error {
	if r := l.remote(); r == nil || r.presumed {
		return nil
	}
	part, err := ondisk.ReadRemotePart(l.m.fs, l.path)
	if err != nil {
		return err
	}
	return p.Restore(part.Producers, part.End)
}

// StateAtLocalStart returns what Sealed has of the log at the end of its remote part.
func (l *Log) StateAtLocalStart() (epochs []EpochEntry, producers []byte, _ error) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	part, err := ondisk.ReadRemotePart(l.m.fs, l.path)
	if err != nil {
		return nil, nil, err
	}
	return part.Epochs, part.Producers, nil
}

// checkTiered schedules forgetRemote if it has work to do. If that fails, retention tries again.
func (l *Log) checkTiered() {
	if l.remote() != nil && l.cfg.Load().untiered() {
		l.dir().deletions.After(0, func() { l.m.logBackgroundError(l.forgetRemote()) })
	}
}

// forgetRemote raises the log start offset to the local one if the topic is no longer tiered.
func (l *Log) forgetRemote() error {
	if l.remote() == nil || !l.cfg.Load().untiered() || !l.isLoaded() {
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
	l.setRemote(nil)
	l.logStartMoved(start)
	l.m.logger.Info("tiered storage is turned off: the log starts at its first local segment", "topic", l.tp.Topic,
		"partition", l.tp.Partition, "logStartOffset", start)
	return nil
}
