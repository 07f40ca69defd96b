package partlog

import (
	"errors"
	"fmt"
	"slices"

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
// from the segments: see remote_presumed.go.

// EpochEntry records that the batches of a leader epoch begin at an offset.
type EpochEntry = ondisk.EpochEntry

// LocalLogStartOffset is the first offset that may be read from this log's segments. The offsets from
// LogStartOffset up to it are only in tiered storage.
func (l *Log) LocalLogStartOffset() int64 { l.awaitLoaded(); return l.localStart() }

func (l *Log) localStart() int64 {
	if r := l.tier.remote(); r != nil {
		return max(l.logStart.Load(), min(r.end, l.logEnd.Load()))
	}
	return l.logStart.Load()
}

func (l *Log) movedError(offset int64) error {
	return fmt.Errorf("%w: %s: offset %d is below the local log start offset %d", ErrOffsetMoved, l.tp, offset, l.localStart())
}

// storeRemote durably replaces the file of the remote part, or removes it if part is nil. appendMu is held.
func (l *Log) storeRemote(part *ondisk.RemotePart) error {
	if part == nil && l.tier.remote() == nil {
		return nil
	}
	return ondisk.StoreRemotePart(l.env.FS, l.path, part)
}

// EpochsBelow returns the epochs that begin below end.
func EpochsBelow(epochs []EpochEntry, end int64) []EpochEntry {
	return slices.DeleteFunc(slices.Clone(epochs), func(e EpochEntry) bool { return e.Start >= end })
}

// readRemote reads the file of the remote part, and checks it against the base offsets of the segments.
// Without a usable file, the remote part is still there: assuming otherwise would raise the log start
// offset, and so delete it. Its epochs then come from the leader epoch file.
func (l loader) readRemote(bases []int64, c ondisk.LogOffsets) (*ondisk.RemotePart, error) {
	part, err := ondisk.ReadRemotePart(l.env.FS, l.path)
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
	l.env.Logger.Warn("the description of a log's remote part is unusable: rebuilding it", "topic", l.tp.Topic,
		"partition", l.tp.Partition, "file", ondisk.RemotePartFile, "err", err)
	part = &ondisk.RemotePart{Start: min(c.LogStart, bases[0]), End: bases[0], MaxTimestamp: l.env.NowMs()}
	if l.loadEpochs() {
		part.Epochs = EpochsBelow(l.epochs.list(), part.End)
	}
	return part, ondisk.StoreRemotePart(l.env.FS, l.path, part)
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
	if r := l.tier.remote(); r == nil || r.presumed {
		return nil
	}
	part, err := ondisk.ReadRemotePart(l.env.FS, l.path)
	if err != nil {
		return err
	}
	return p.Restore(part.Producers, part.End)
}

// SetUploaded records that tiered storage has this log's records below end, so that local retention may
// delete them. It is capped at the high watermark. A truncation lowers it, and a restart forgets it.
func (l *Log) SetUploaded(end int64) {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	end = min(end, l.highWatermark.Load())
	if end != l.tier.uploaded() {
		l.tier.ensure().uploaded.Store(end)
	}
}

// StateAtLocalStart returns what Sealed has of the log at the end of its remote part.
func (l *Log) StateAtLocalStart() (epochs []EpochEntry, producers []byte, _ error) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	part, err := ondisk.ReadRemotePart(l.env.FS, l.path)
	if err != nil {
		return nil, nil, err
	}
	return part.Epochs, part.Producers, nil
}

// checkTiered schedules forgetRemote if it has work to do. If that fails, retention tries again.
func (l *Log) checkTiered() {
	if l.tier.remote() != nil && l.cfg.Load().untiered() {
		l.dir().Deletions.After(0, func() { l.env.LogBackgroundError(retention{l}.forgetRemote()) })
	}
}
