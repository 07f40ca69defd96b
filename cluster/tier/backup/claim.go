package backup

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"kserver/cluster/replica"
	"kserver/cluster/tier/manifest"
	"kserver/engine/index"
	"kserver/engine/objstore"
	"kserver/engine/producer"
)

// claim writes the copies from which a leader is about to continue in that leader's name. That fences its predecessors,
// which may still upload, and makes a rewind durable. What the rewind leaves out stays for the grace period.
func (s *Service) claim(r *replica.Restoration, c *copies) error {
	generation, err := s.cfg.Generation()
	if err != nil {
		return err
	}
	if c.writtenAfter(generation, r.LeaderEpoch()) { // this leader is the one that is fenced
		return nil
	}
	keepUntil := s.cfg.Majority.Latest(s.cfg.Clock.Now()).Add(s.cfg.GracePeriod())
	if a := c.archive; a != nil {
		a.Generation, a.LeaderEpoch = generation, r.LeaderEpoch()
		if c.newest != nil {
			a.Earlier[len(a.Earlier)-1].KeepUntil = keepUntil.UTC()
		}
		if _, err := put(s.ctx, s.cfg.Store, a.prefix+headName, a, a.version); err != nil {
			return err
		}
	}
	m := c.manifest
	if m == nil || (c.rebuilt && c.newest == nil) { // the leader rebuilds a lost manifest, and finds the aborts by their markers
		return nil
	}
	if c.newest != nil {
		m.KeepUntil = max(m.KeepUntil, keepUntil.UnixMilli())
	}
	m.Cluster, m.Topic, m.Generation, m.LeaderEpoch = s.cfg.LatestImage().ClusterID, r.TopicPartition().Topic, generation, r.LeaderEpoch()
	m.Sequence++
	if err := m.WritePages(s.ctx, s.cfg.Store, s.cfg.Random); err != nil {
		return err
	}
	b, only := m.Encode(), objstore.Condition{Absent: c.version == "", Version: c.version}
	_, err = s.cfg.Store.Put(s.ctx, m.Partition.ManifestKey(), bytes.NewReader(b), int64(len(b)), only)
	return err
}

// writtenAfter reports whether a later leader than the given one has written a copy.
func (c *copies) writtenAfter(generation int64, leaderEpoch int32) bool {
	later := func(g int64, e int32) bool {
		return cmp.Or(cmp.Compare(g, generation), cmp.Compare(e, leaderEpoch)) > 0
	}
	return c.archive != nil && later(max(c.archive.Generation, 1), c.archive.LeaderEpoch) ||
		c.manifest != nil && later(c.manifest.Generation, c.manifest.LeaderEpoch)
}

// abortOpen adds the transactions that are open at the end of a manifest to its Aborted, except those of the producers in commits,
// and reports whether there are new ones. They may have been committed later, but the rest of their records is lost. x is the
// index of the last segment.
func abortOpen(m *manifest.Manifest, x *manifest.Index, commits []int64) (changed bool, _ error) {
	txns, err := openTxns(x)
	if err != nil {
		return false, err
	}
	for _, open := range txns {
		t := index.AbortedTxn{ProducerID: open.ProducerID, FirstOffset: open.CurrentTxnStartOffset, LastOffset: x.End - 1}
		listed := func(o index.AbortedTxn) bool { return o.ProducerID == t.ProducerID && o.FirstOffset == t.FirstOffset }
		if !slices.Contains(commits, t.ProducerID) && !slices.ContainsFunc(x.Aborted, listed) && !slices.ContainsFunc(m.Aborted, listed) {
			m.Aborted, changed = append(m.Aborted, t), true
		}
	}
	return changed, nil
}

// openTxns returns the transactions that are open at the end of a segment.
func openTxns(x *manifest.Index) ([]producer.Info, error) {
	producers := producer.NewState(math.MaxInt32)
	err := producers.Restore(x.Producers, x.End)
	return producers.OpenTxns(), err
}
