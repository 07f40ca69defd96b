package tier

import (
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/internal/planted"
	"kserver/internal/retention"
	"kserver/protocol/operations"
)

// retention returns for how long points and deleted records are kept. By default that does not prolong the grace period of deleted topics.
func (p *points) retention() time.Duration {
	return p.m.cfg.Retention(min(operations.DefaultBackupRetention, p.m.cfg.Grace()))
}

// noteLimits watches what the settings of a topic keep, so that the last point before a snapshot keeps less is not thinned out.
// It returns the limits that the change has lowered. Manager.mu is held.
func (m *Manager) noteLimits(topic metadata.UUID, after retention.Limits) retention.Limits {
	before, known := m.limits[topic]
	lowered := retention.All
	if known && !after.Tiered {
		lowered = retention.Lowered(before, after)
	}
	if lowered != retention.All || len(m.limits) == 0 { // the first metadata does not show the changes before the start
		m.points.lowered.Store(m.cfg.LatestImage().Version)
	}
	m.limits[topic] = after
	return lowered
}

// publish makes the pending point the safe one, and thins out the history.
func (p *points) publish(stored *backup.Points) {
	if safe := stored.Safe; safe != nil {
		safe.Spare = safe.Cluster == stored.Pending.Cluster && p.lowered.Load() <= safe.MetadataOffset
	}
	stored.Publish(p.retention() > 0)
	p.expire(stored)
	stored.Thin(p.earliest())
}

// expire removes the points that have passed the retention, and reports whether there were any. A new cluster leaves them alone
// until its own first point, because its restore may need any of them.
func (p *points) expire(stored *backup.Points) bool {
	if stored.Safe == nil || stored.Safe.Cluster != p.m.cfg.Image().Identity() {
		return false
	}
	if kept := p.retention(); kept > 0 {
		return stored.Expire(p.earliest().Add(-kept))
	}
	had := len(stored.History) > 0
	stored.History = nil // also those of a clock that was ahead
	return had
}

// warnOfLosses logs the points that have left the history for another reason than their age.
func (p *points) warnOfLosses(known, stored *backup.Points) {
	if stored.Damage != nil {
		p.m.cfg.Logger.Warn("giving up older recovery points that cannot be read", "err", stored.Damage)
	}
	if known == nil || len(known.History) == 0 || len(stored.History) > 0 {
		return
	}
	if newest := known.History[len(known.History)-1]; p.now().Sub(newest.Taken) < p.retention()/2 && p.m.warnings.Allow(OpSnapshot, p.now()) {
		p.m.cfg.Logger.Warn("the older recovery points were given up: the bucket was claimed or restored",
			"points", len(known.History))
	}
}

// warnOfLessRetention logs when the retention has been lowered, or is very short from the start. Its unit is easy to mistake.
func (p *points) warnOfLessRetention() {
	before := p.retained
	p.retained = p.retention()
	if p.retained != before && p.m.cfg.Retention(-1) > 0 && p.retained < p.m.pointInterval() {
		p.m.cfg.Logger.Warn("remote.log.backup.retention.ms is shorter than the time between recovery points: no mistake can be undone",
			"retention", p.retained)
	}
	if p.retained < before {
		p.m.cfg.Logger.Warn("remote.log.backup.retention.ms was lowered: the bucket gives up older recovery points and deleted records",
			"from", before, "to", p.retained)
	}
}

// retentionFor returns the retention, and whether a task's topic has an unfinished copy. Both are as of knownAt, which is zero until
// the points have been read during the task.
func (p *points) retentionFor(t *task) (_ time.Duration, copying bool, knownAt time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.knownAt.Before(t.started) {
		return 0, false, time.Time{}
	}
	ofTopic := func(c *backup.Copy) bool { return c.Source == t.p.id.TopicID }
	return p.retention(), slices.ContainsFunc(p.known.Copies, ofTopic), p.knownAt
}

// needs is what the recovery points may need of a partition.
type needs struct {
	marks []operations.Mark
	// unknown means that there may be other marks.
	unknown bool
}

// match reports whether f may be true for a mark. In doubt it says yes.
func (n needs) match(f func(operations.Mark) bool) bool {
	return n.unknown || slices.ContainsFunc(n.marks, f)
}

// overlap reports whether a mark may have offsets of a segment.
func (n needs) overlap(s manifest.Segment) bool {
	return n.match(func(m operations.Mark) bool { return max(s.Base, m.Start) < min(s.End, m.End) })
}

// needsOf returns the needs of a task's partition. A later point needs only what the task's log has then.
func (p *points) needsOf(t *task) (n needs) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case planted.Is(planted.PointNotKept):
		return n
	case p.knownAt.Before(t.started):
		return needs{unknown: true}
	}
	id := t.p.id
	if n.marks = p.known.Marks(id); planted.Is(planted.HistoryNotKept) {
		n.marks = []operations.Mark{p.known.Safe.Mark(id), p.known.Pending.Mark(id)}
	}
	s := p.cut.shareOf(id)
	if s == nil || s.task != t { // an earlier leader may yet add its mark
		n.unknown = p.waitsFor(id)
		return n
	}
	if s.target != nil {
		n.marks = append(n.marks, *s.target)
	}
	if o := s.result(); o != nil {
		n.marks = append(n.marks, o.mark)
	}
	return n
}

// keepsBefore reports whether the history has, or is about to get, a point that was taken before t. In doubt it says yes.
func (p *points) keepsBefore(t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.known == nil {
		return true
	}
	for oldest := range p.known.Kept() {
		return p.keepsOlder() && oldest.Taken.Before(t)
	}
	return p.keepsOlder() && p.known.Pending != nil && p.known.Pending.Taken.Before(t)
}

// keepsOlder reports whether the points have a history. Only then do they keep the records of a topic that is deleted, or no longer
// tiered. mu is held, and known is set.
func (p *points) keepsOlder() bool { return len(p.known.History) > 0 || p.retention() > 0 }

// PointNeeds reports whether a recovery point may need the records of a deleted topic.
func (m *Manager) PointNeeds(topic metadata.UUID) bool {
	p := m.points
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known == nil || p.keepsOlder() && p.known.Has(topic)
}
