package partlog

import "kserver/engine/internal/ondisk"

// A load may find no ondisk.RemotePartFile, and a first segment above the checkpointed log start offset.
// What became of the offsets in between depends on the topic:
//
//   - If it is only compacted, files may be missing; see lostStart.
//   - Otherwise, if it is not tiered, they are gone. Usually retention has deleted them since the last
//     checkpoint. Kafka does not even checkpoint a start that is the first segment's.
//   - A tiered log writes that file before it deletes segments, so files are missing. The offsets are
//     presumed to be in the store. A higher log start offset would delete them there.
//
// A log may be loaded before its topic's settings are known. Until then it starts at its first segment,
// but its checkpoint keeps the earlier offset.

// missingPart describes the offsets from start up to the first segment, or returns nil if there are none.
// The log is being loaded, and its leader epochs are not yet trimmed.
func (l loader) missingPart(start int64) *ondisk.RemotePart {
	first := l.segments[0].Base
	gone := l.cfg.Load().untiered() && l.lostStart(start, first) == nil
	if start >= first || l.tier.remote() != nil || gone {
		return nil
	}
	if l.tier.get().foundUntiered.Load() {
		return nil
	}
	return &ondisk.RemotePart{Start: start, End: first, MaxTimestamp: l.env.NowMs(), Epochs: EpochsBelow(l.epochs.list(), first)}
}

// presumeRemote makes the missing offsets the remote part if the topic is tiered, and forgets them if it is
// not, unless they are lost. It does no I/O: until local retention writes the file, each load comes to the same result. viewMu is held.
func (l *Log) presumeRemote() error {
	cfg, part := l.cfg.Load(), l.tier.get().missing.Load()
	if cfg.provisional || part == nil {
		return nil
	}
	if err := l.lostStart(part.Start, part.End); err != nil {
		return err
	}
	defer l.tier.forgetMissing() // last, so that orderedStart never returns the first segment's offset
	if !cfg.Tiered {
		return nil
	}
	l.tier.ensure().remote.Store(&remoteBounds{end: part.End, maxTimestamp: part.MaxTimestamp, presumed: true})
	l.epochs.prepend(part.Epochs)
	l.epochs.truncateFromStart(part.Start)
	l.publishOffsets(part.Start, l.highWatermark.Load(), l.logEnd.Load())
	l.env.Logger.Warn("files of a tiered log are missing: its earlier records will be read from the store", "topic", l.tp.Topic,
		"partition", l.tp.Partition, "logStartOffset", part.Start, "localLogStartOffset", part.End)
	return nil
}

// orderedStart is the log start offset to write to a checkpoint.
func (l *Log) orderedStart() int64 {
	if part := l.tier.get().missing.Load(); part != nil {
		return part.Start
	}
	return l.logStart.Load()
}

// checkpointStart makes the start of a log durable when tiering is switched on. Otherwise a crash would
// make its expired segments look missing.
func (l *Log) checkpointStart() {
	if l.Load() == nil && l.logStart.Load() > 0 {
		l.env.LogBackgroundError(l.dir().writeLogStarts(l))
	}
}
