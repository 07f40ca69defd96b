package tier

import (
	"cmp"
	"fmt"

	"kserver/cluster/tier/manifest"
)

// fence makes the manifest agree with the log, and writes it in this leader's name.
func (l *leader) fence() error {
	stored, found, err := l.read()
	if err != nil {
		return err
	}
	if end := l.log.LogEndOffset(); !stored.Empty() && end < stored.End() && end == l.log.LogStartOffset() {
		return fmt.Errorf("the log is empty at offset %d, but the store has records up to offset %d: keeping them", end, stored.End())
	}
	shared, err := l.sharedPrefix(&stored, l.log.LogEndOffset())
	if err != nil {
		return err
	}
	next, cut := *shared, shared != &stored
	if err := l.adoptStart(&next); err != nil {
		return err
	}
	rebuilt := false
	if !found || max(next.End(), l.log.LogStartOffset()) < l.log.LocalLogStartOffset() {
		if rebuilt, err = l.rebuild(&next); err != nil {
			return err
		}
	}
	if cut || rebuilt {
		next.KeepUntil = l.now().Add(l.m.cfg.Grace).UnixMilli()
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

// read returns the stored manifest with this leader as its writer, and sets l.version. If the manifest is
// missing or damaged, it returns an empty one, and found is false.
func (l *leader) read() (next manifest.Manifest, found bool, _ error) {
	generation, err := l.m.cfg.Generation()
	if err != nil {
		return next, false, err
	}
	stored, version, err := manifest.Load(l.ctx, l.m.cfg.Store, l.p.id)
	switch {
	case err == nil:
		next, found = *stored, true
		l.p.learn(stored)
	case lost(err):
		next.Sequence = l.now().UnixMilli() // above that of the lost manifest, which other brokers may remember
	default:
		return next, false, err
	}
	cluster := l.m.cfg.ClusterID()
	if known := l.p.known.Load(); known != nil {
		switch {
		case cmp.Or(cmp.Compare(known.Generation, generation), cmp.Compare(known.LeaderEpoch, l.epoch)) > 0:
			return next, false, fmt.Errorf("a later leader has written the manifest: generation %d, leader epoch %d",
				known.Generation, known.LeaderEpoch)
		case known.Generation == generation && known.Cluster != cluster:
			return next, false, fmt.Errorf("the manifest belongs to cluster %s", known.Cluster)
		}
		next.Sequence = max(next.Sequence, known.Sequence)
	}
	l.version = version
	next.Partition, next.Topic, next.Cluster = l.p.id, l.log.TopicPartition().Topic, cluster
	next.Generation, next.LeaderEpoch = generation, l.epoch
	return next, found, nil
}

// adoptStart raises the log start to that of an earlier leader, which may have deleted the objects below it.
func (l *leader) adoptStart(next *manifest.Manifest) error {
	if !next.Empty() && next.Start <= next.End() {
		return l.raiseStart(min(next.Start, l.log.HighWatermark()))
	}
	// No segment shows that the local records below next.Start are those that the earlier leader deleted.
	err := l.raiseStart(min(next.Start, l.log.LocalLogStartOffset()))
	next.Start, next.Pages, next.Tail = l.log.LogStartOffset(), nil, nil
	return err
}
