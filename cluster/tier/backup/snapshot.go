package backup

import (
	"errors"
	"fmt"
	"slices"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/tier/manifest"
	"kserver/engine"
	"kserver/protocol/recordbatch"
)

// readBytes is how much of a log is read at a time.
const readBytes = 1 << 20

// snapshotted is the state of a log when it was last archived by this broker.
type snapshotted struct {
	leaderEpoch int32
	start, end  int64
	segments    []engine.SegmentInfo
	version     string // of the head
}

// onlyGrew reports whether a log has only been appended to between two states.
func (before *snapshotted) onlyGrew(now *snapshotted) bool {
	n := len(before.segments)
	if n == 0 || n > len(now.segments) || before.leaderEpoch != now.leaderEpoch || before.start != now.start {
		return false
	}
	was, is := before.segments[n-1], now.segments[n-1]
	return slices.Equal(before.segments[:n-1], now.segments[:n-1]) && was.BaseOffset == is.BaseOffset && was.Size <= is.Size
}

// snapshotAll archives the compacted partitions that this broker leads.
func (s *Service) snapshotAll() {
	image, previous := s.cfg.Image(), s.snapshots
	s.snapshots = map[manifest.Partition]snapshotted{}
	for t := range image.Topics() {
		if !replica.Snapshotted(t.Name) {
			continue
		}
		for i, state := range t.Partitions {
			if state.Leader != s.cfg.NodeID || s.ctx.Err() != nil {
				continue
			}
			p, missing := s.cfg.Replicas.Partition(t.Name, int32(i))
			if missing != nil || p.TopicID() != t.ID || !p.Log().Config().Compact {
				continue
			}
			id := manifest.Partition{TopicID: t.ID, Index: int32(i)}
			now, err := s.snapshot(image, p, id, previous[id])
			if s.snapshots[id] = now; err != nil {
				s.snapshots[id] = previous[id]
				s.failed("back up a compacted partition", err, "topic", t.Name, "partition", i)
			}
		}
	}
}

// snapshot archives a partition up to its last stable offset, if it has changed.
func (s *Service) snapshot(image *metadata.MetadataImage, p *replica.Partition, id manifest.Partition, before snapshotted) (snapshotted, error) {
	if err := p.Activate(); err != nil {
		return before, err
	}
	log, l := p.Log(), p.Leadership()
	now := snapshotted{leaderEpoch: l.LeaderEpoch, start: log.LogStartOffset(), end: log.LastStableOffset(), segments: log.Segments()}
	if !l.IsLeader || p.Restoring() || now.end == 0 || before.onlyGrew(&now) && before.end == now.end {
		return before, nil
	}
	old, err := LoadSnapshot(s.ctx, s.cfg.Store, id)
	switch {
	case err != nil && !missingOrDamaged(err):
		return before, err
	case old.LeaderEpoch > l.LeaderEpoch:
		return before, nil
	case old.End > now.end && old.End <= log.LogEndOffset(): // the high watermark of a new leader has yet to rise
		return before, nil
	}
	if err := old.checkAncestor(log); err != nil {
		return before, err
	}
	w, err := newArchiveWriter(s.ctx, s.cfg.Store, old, s.cfg.Clock.Now())
	if err != nil {
		return before, err
	}
	if w.end = now.start; before.version == old.version && before.onlyGrew(&now) {
		w.keepFullParts()
	}
	if now.end, err = s.addLog(w, log, now.end); err != nil {
		return before, err
	}
	w.next.LastEpoch = new(log.EpochForOffset(w.end - 1))
	if p.Leadership().LeaderEpoch != l.LeaderEpoch { // the log may have been truncated meanwhile
		return before, nil
	}
	w.next.Cluster, w.next.Topic, w.next.LeaderEpoch = image.Identity(), p.TopicPartition().Topic, l.LeaderEpoch
	w.next.Start, w.next.End = now.start, w.end
	written, err := w.commit()
	if err != nil {
		return before, err
	}
	now.version = written.version
	return now, nil
}

// checkAncestor returns an error unless log continues the log of which a is a snapshot. Otherwise the
// snapshot may be the only copy of committed records, and the operator must decide.
func (a *Archive) checkAncestor(log *engine.Log) error {
	if a.End <= log.LogStartOffset() || a.End <= log.LogEndOffset() && a.sameLastRecord(log) {
		return nil
	}
	return fmt.Errorf("the log has lost records of its backup, which ends at offset %d and is kept: "+
		"restore the backup, or give it up by deleting the object %s", a.End, a.prefix+headName)
}

// sameLastRecord reports whether the log has or had the last record of a. An offset and a leader epoch identify a record.
func (a *Archive) sameLastRecord(log *engine.Log) bool {
	switch epoch := log.EpochForOffset(a.End - 1); {
	case a.LastEpoch == nil || *a.LastEpoch < 0:
		return epoch <= a.LeaderEpoch
	case epoch >= *a.LastEpoch:
		return epoch == *a.LastEpoch
	}
	// A replica that copied a compacted log does not know the epochs of the batches that were removed.
	batches, err := log.ReadBatches(a.End-1, readBytes)
	if err != nil {
		return false
	}
	b, _, err := recordbatch.Next(batches)
	return err == nil && b.BaseOffset() >= a.End
}

// addLog adds the batches of a log from w.end up to at least the offset end, and returns where it stopped.
//
// Meanwhile, compaction may drop a record for a newer one after end. Only a record in a sealed segment
// can be that newer one, so the copy continues until it has reached the active segment.
func (s *Service) addLog(w *archiveWriter, log *engine.Log, end int64) (int64, error) {
	for {
		if err := s.addBatches(w, log, end); err != nil {
			return 0, err
		}
		segments, stable := log.Segments(), log.LastStableOffset()
		if len(segments) == 0 {
			return 0, engine.ErrLogClosed
		}
		if end >= min(stable, segments[len(segments)-1].BaseOffset) {
			return end, nil
		}
		end = stable
	}
}

func (s *Service) addBatches(w *archiveWriter, log *engine.Log, end int64) error {
	for w.end < end {
		rest, err := log.ReadBatches(w.end, readBytes)
		if errors.Is(err, engine.ErrOffsetOutOfRange) && w.end >= log.LogStartOffset() && end <= log.LogEndOffset() {
			return nil // compaction has removed all later batches
		}
		from := w.end
		for err == nil && len(rest) > 0 {
			var b recordbatch.Batch
			if b, rest, err = recordbatch.Next(rest); err == nil {
				err = b.CheckCRC()
			}
			if err == nil && b.BaseOffset() >= end {
				return nil
			}
			if err == nil && b.NextOffset() > w.end {
				err = w.add(b)
			}
		}
		if err == nil && w.end == from {
			err = fmt.Errorf("%w: no complete batch at offset %d", engine.ErrCorrupt, from)
		}
		if err = errors.Join(err, s.ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}
