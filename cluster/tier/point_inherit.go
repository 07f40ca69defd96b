package tier

import (
	"cmp"
	"slices"

	"kserver/cluster/tier/manifest"
	"kserver/engine"
)

// A pending point outlasts a change of leader. A tiered partition has the same records on all replicas, so its leader notes
// the target in the pending point, and any later leader uploads up to it. Each replica of a compacted partition compacts by
// itself, so only the pin is sure to have the state of the point: the former leader completes that snapshot.

// shareOf returns the latest share of a partition, or nil. c may be nil.
func (c *cut) shareOf(id manifest.Partition) *share {
	if c == nil {
		return nil
	}
	return cmp.Or(c.inherited[id], c.shares[id])
}

// waitsFor reports whether the pending point lacks a partition, or may be about to. mu is held.
func (p *points) waitsFor(id manifest.Partition) bool {
	return p.cut != nil && !p.cut.seen || p.known != nil && slices.Contains(p.known.Waiting[id.TopicID], id.Index)
}

// predecessorRuns reports whether a partition's leader at the time of the cut may yet add to the point. mu is held.
func (p *points) predecessorRuns(id manifest.Partition) bool {
	c := p.cut
	if c == nil || c.image == nil || p.now().Sub(c.began) > max(cutPatience, p.m.pointInterval()) {
		return false
	}
	t, ok := c.image.TopicByID(id.TopicID)
	if !ok || int(id.Index) >= len(t.Partitions) {
		return false
	}
	then, led := c.image.Broker(t.Partitions[id.Index].Leader)
	now, registered := p.m.cfg.Image().Broker(t.Partitions[id.Index].Leader)
	return led && registered && !now.Fenced && now.Epoch == then.Epoch
}

// awaitsPredecessor reports whether a new leader must not upload yet, because it could pass the point.
func (p *points) awaitsPredecessor(t *task) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.cut.shareOf(t.p.id)
	return (s == nil || s.task != t) && p.waitsFor(t.p.id) && p.predecessorRuns(t.p.id)
}

// inherit gives the leader of a tiered partition the share that an earlier one has left, if the pending point has its target.
func (p *points) inherit(t *task) {
	p.mu.Lock()
	defer p.mu.Unlock()
	id := t.p.id
	if p.known == nil || p.cut != nil && !p.known.Pending.Is(p.cut.taken) || !p.waitsFor(id) {
		return
	}
	target, last := p.known.Pending.Mark(id), p.cut.shareOf(id)
	if target.End == 0 || last != nil && (last.task == t || !last.orphaned()) {
		return
	}
	if p.cut == nil {
		p.cut = &cut{taken: p.known.Pending.Taken, began: p.now(), seen: true}
	}
	if p.cut.inherited == nil {
		p.cut.inherited = map[manifest.Partition]*share{}
	}
	s := &share{task: t, pinned: engine.UploadsOf(t.log).PinTo(target.End), pinnedAt: p.cut.taken, target: &target, inherited: true}
	if !t.inLineage(manifest.Segment{End: target.End, LastEpoch: target.LastEpoch}, t.log.LogEndOffset()) {
		s.settle(outcome{failure: "its new leader lacks records of the point"})
	}
	t.shareMu.Lock()
	defer t.shareMu.Unlock()
	p.cut.inherited[id], t.share = s, s
}

// orphaned reports whether the share is left to the next leader.
func (s *share) orphaned() bool {
	o := s.result()
	return s.target != nil && o != nil && o.failure == leaderChanged.failure
}

// settleInherited settles an inherited share whose end the manifest has reached. The leaders in between may have skipped
// deleted records, or passed the target, so it looks for the segments as a restore would.
func (l *leader) settleInherited(s *share) error {
	_, err := l.written.At(l.ctx, l.m.cfg.Store, *s.target)
	switch {
	case manifest.Lost(err):
		s.settle(outcome{failure: "its new leader cannot complete the upload"})
	case err != nil:
		return err
	default:
		l.fulfil(s, *s.target)
	}
	return nil
}
