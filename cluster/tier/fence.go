package tier

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/protocol/recordbatch"
)

// fence makes the manifest agree with the log, and writes it in this leader's name.
func (l *leader) fence() (err error) {
	defer func() { l.refused.Store(errors.Is(err, backup.ErrLogLacks)) }()
	stored, writer, err := l.read()
	found := writer != nil
	if err == nil && !found {
		writer, err = &manifestWriter{stored.Generation, l.epoch}, l.checkUnnamed()
	}
	if err != nil {
		return err
	}
	if end := l.log.LogEndOffset(); !stored.Empty() && end < stored.End() && end == l.log.LogStartOffset() {
		return fmt.Errorf("%w: the log is empty at offset %d, but the store has records up to offset %d: keeping them",
			backup.ErrLogLacks, end, stored.End())
	}
	shared, err := l.sharedPrefix(&stored, l.log.LogEndOffset())
	if err == nil && writer.generation < stored.Generation {
		shared, err = l.identicalPrefix(shared)
	}
	if err != nil {
		return err
	}
	next, cut := *shared, shared != &stored
	if cut && !l.mayGiveUp(writer.generation, writer.leaderEpoch) {
		return errLacksRecords(next.End(), stored.End())
	}
	if cut {
		if err := l.split(&stored, &next); err != nil && !manifest.Lost(err) {
			return err
		}
	}
	if err := l.adoptStart(&next); err != nil {
		return err
	}
	rebuilt := false
	if !found || max(next.End(), l.log.LogStartOffset()) < l.log.LocalLogStartOffset() {
		if rebuilt, err = l.rebuild(&next); err != nil {
			return err
		}
	}
	next.CutDeleted()
	if cut || rebuilt {
		next.KeepUntil = l.latest().Add(l.m.cfg.Grace()).UnixMilli()
	}
	if err := l.write(next); err != nil {
		return err
	}
	if cut {
		l.m.counters.cuts.Add(1)
		l.logger().Error("removed remote segments that the leader's log does not have, as after an unclean election: "+
			"their objects are kept for the grace period", "from", next.End(), "to", stored.End())
	}
	if rebuilt {
		l.m.counters.rebuilds.Add(1)
		l.logger().Warn("rebuilt a missing, damaged or incomplete manifest from the objects in the store",
			"segments", next.Segments(), "end", next.End())
	}
	if found || rebuilt {
		l.sweepSoon() // an earlier leader, or the write that failed, may have left objects
	}
	return nil
}

func errLacksRecords(from, to int64) error {
	return fmt.Errorf("%w: it lacks the offsets %d to %d, or has other records there, and no unclean election explains that: "+
		"keeping them, and uploading nothing. %s", backup.ErrLogLacks, from, to-1, backup.LacksAdvice)
}

// checkUnnamed fails if a partition without a manifest has records in the store that its log lacks.
func (l *leader) checkUnnamed() error {
	if l.gap != nil && *l.gap == (gapError{l.log.LogStartOffset(), l.log.LocalLogStartOffset()}) {
		return l.gap // do not read all indexes again
	}
	found, _, err := manifest.FindAll(l.ctx, l.m.cfg.Store, l.p.id, 0, math.MaxInt64)
	if err != nil || len(found) == 0 {
		return err
	}
	// The generation of the lost manifest is unknown, but that of a later claim is its time in Unix seconds.
	last := manifest.Latest(found)
	if !l.inLineage(last.Segment, l.log.LogEndOffset()) && !l.mayGiveUp(last.Uploaded/1000, last.LeaderEpoch) {
		return errLacksRecords(min(last.Base, l.log.LogEndOffset()), last.End)
	}
	return nil
}

// identicalPrefix returns m without the segments at its end whose records differ from the log's. Two copies of a
// cluster hand out the same leader epochs, so after a claim the lineage is not enough.
func (l *leader) identicalPrefix(m *manifest.Manifest) (*manifest.Manifest, error) {
	for {
		last, ok := m.Last()
		if !ok || last.End <= l.log.LocalLogStartOffset() {
			return m, nil
		}
		x, err := manifest.LoadIndex(l.ctx, l.m.cfg.Store, l.p.id, last)
		if err != nil {
			return nil, err
		}
		c, err := l.localPart(last, x.Chunks[len(x.Chunks)-1])
		if err != nil {
			return nil, err
		}
		if same, err := l.hasChunk(c, last.End); err != nil || same {
			return m, err
		}
		if m, err = l.sharedPrefix(m, last.Base); err != nil {
			return nil, err
		}
	}
}

// localPart returns a chunk of a segment without the batches below the local log start, which were deleted only after their upload.
func (l *leader) localPart(s manifest.Segment, c manifest.Chunk) (manifest.Chunk, error) {
	start := l.log.LocalLogStartOffset()
	if c.Base >= start {
		return c, nil
	}
	batches, err := manifest.LoadChunk(l.ctx, l.m.cfg.Store, l.p.id, s, c)
	size, _ := batchesBelow(batches, start)
	return manifest.Chunk{Base: start, Size: int32(len(batches) - size), CRC: manifest.UpdateCRC(0, batches[size:])}, err
}

// hasChunk reports whether the log has the records of a chunk that ends at offset end.
func (l *leader) hasChunk(c manifest.Chunk, end int64) (bool, error) {
	var crc uint32
	for next, left := c.Base, int(c.Size); left > 0 && next < end; {
		rest, err := l.log.ReadBatches(next, left)
		for err == nil && len(rest) > 0 && left > 0 {
			var b recordbatch.Batch
			if b, rest, err = recordbatch.Next(rest); err == nil {
				crc, next, left = manifest.UpdateCRC(crc, b), b.NextOffset(), left-len(b)
			}
		}
		if err != nil {
			return false, err
		}
	}
	return crc == c.CRC, nil
}

// manifestWriter identifies the leader that has written a manifest.
type manifestWriter struct {
	generation  int64
	leaderEpoch int32
}

// read returns the stored manifest with this leader as its writer, and sets l.version. If the manifest is
// missing or damaged, it returns an empty one, and writer is nil.
func (l *leader) read() (next manifest.Manifest, writer *manifestWriter, _ error) {
	generation, err := l.m.cfg.Generation()
	if err != nil {
		return next, nil, err
	}
	stored, version, err := manifest.Load(l.ctx, l.m.cfg.Store, l.p.id)
	switch {
	case err == nil:
		next, writer = *stored, &manifestWriter{stored.Generation, stored.LeaderEpoch}
		l.p.learn(stored)
	case manifest.Lost(err):
		next.Sequence = l.now().UnixMilli() // above that of the lost manifest, which other brokers may remember
		if known := l.p.known.Load(); known != nil {
			next.Deleted = known.Deleted
		}
	default:
		return next, nil, err
	}
	cluster := l.m.cfg.ClusterID()
	if known := l.p.known.Load(); known != nil {
		switch {
		case cmp.Or(cmp.Compare(known.Generation, generation), cmp.Compare(known.LeaderEpoch, l.epoch)) > 0:
			return next, nil, fmt.Errorf("a later leader has written the manifest: generation %d, leader epoch %d",
				known.Generation, known.LeaderEpoch)
		case known.Generation == generation && known.Cluster != cluster:
			return next, nil, fmt.Errorf("the manifest belongs to cluster %s", known.Cluster)
		}
		next.Sequence = max(next.Sequence, known.Sequence)
	}
	l.version = version
	next.Partition, next.Topic, next.Cluster = l.p.id, l.log.TopicPartition().Topic, cluster
	next.Generation, next.LeaderEpoch = generation, l.epoch
	return next, writer, nil
}

// adoptStart raises the log start to that of an earlier leader, which may have deleted the objects below it.
func (l *leader) adoptStart(next *manifest.Manifest) error {
	if !next.Empty() && next.Start <= next.End() {
		return l.raiseStart(min(next.Start, l.log.HighWatermark()))
	}
	// No segment shows that the local records below next.Start are those that the earlier leader deleted.
	err := l.raiseStart(min(next.Start, l.log.LocalLogStartOffset()))
	next.Start, next.Pages, next.Tail = l.logStart(), nil, nil
	return err
}
