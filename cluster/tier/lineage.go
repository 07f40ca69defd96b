package tier

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/manifest"
)

// inLineage reports whether the log, up to offset limit, has or had the records of s. The log knows no
// epochs below its start, and does not need those records. If it has lost the epochs of its remote part,
// the store is all that is known of that part.
func (t *task) inLineage(s manifest.Segment, limit int64) bool {
	epoch := t.log.EpochForOffset(s.End - 1)
	unknown := epoch < 0 && s.End <= t.log.LocalLogStartOffset()
	return s.End <= limit && (epoch == s.LastEpoch || unknown) || s.End <= t.log.LogStartOffset()
}

// mayGiveUp reports whether the store may lose records that the log lacks, given the generation and the leader epoch
// of their writer. That needs a decision of the operator: an unclean election, a claim of the bucket, or a restore to a
// recovery point. Without one, the log may be an old copy, and the store the only place that has those records.
func (t *task) mayGiveUp(generation int64, leaderEpoch int32) bool {
	if t.deleted || !t.hasRole() { // the elections are forgotten, or may have chosen another log
		return false
	}
	now, err := t.m.cfg.Generation()
	id := metadata.PartitionID(t.p.id)
	return err == nil && (generation < now || t.m.cfg.UncleanSince(id, leaderEpoch) || leaderEpoch < t.m.cfg.Image().Rewind(id).LeaderEpoch)
}

// sharedPrefix returns m without the segments at its end that are not in the lineage of the log up to
// offset limit. It returns m itself if there are none. Start is unchanged, and may be past the segments.
func (t *task) sharedPrefix(m *manifest.Manifest, limit int64) (*manifest.Manifest, error) {
	if last, ok := m.Last(); !ok || t.inLineage(last, limit) {
		return m, nil
	}
	cut := *m
	for {
		for len(cut.Tail) > 0 && !t.inLineage(cut.Tail[len(cut.Tail)-1], limit) {
			cut.Tail = cut.Tail[:len(cut.Tail)-1]
		}
		if len(cut.Tail) > 0 || len(cut.Pages) == 0 {
			cut.Pages, cut.Tail = slices.Clip(cut.Pages), slices.Clip(cut.Tail)
			return &cut, nil
		}
		page := cut.Pages[len(cut.Pages)-1]
		cut.Pages = cut.Pages[:len(cut.Pages)-1]
		if page.Base < limit {
			var err error
			if cut.Tail, err = t.loadPage(page); err != nil {
				return nil, err
			}
		}
	}
}

func (t *task) loadPage(page manifest.Page) ([]manifest.Segment, error) {
	return manifest.LoadPage(t.ctx, t.m.cfg.Store, t.p.id, page)
}
