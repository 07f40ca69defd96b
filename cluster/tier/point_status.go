package tier

import (
	"cmp"
	"time"

	"kserver/cluster/tier/backup"
	"kserver/protocol/operations"
)

// status returns nil until the points have been read. overdue is the time since the next point was due, if it is held back.
func (p *points) status() (s *operations.RecoveryPoint, overdue time.Duration) {
	p.mu.Lock()
	known := p.known
	p.mu.Unlock()
	if known == nil {
		return nil, 0
	}
	s = &operations.RecoveryPoint{RetentionMs: p.retention().Milliseconds()}
	s.KeepsDeleted = s.RetentionMs > 0
	age, interval := p.now().Sub(p.m.started), p.m.pointInterval()
	if known.Safe != nil {
		s.Taken, age, interval = known.Safe.Taken, max(0, p.now().Sub(known.Safe.Taken)), known.Safe.Interval
	}
	// The next point is due after one interval. Its uploads may take another, or as long as the backup of the metadata does.
	if s.AgeMs = age.Milliseconds(); age < interval+max(max(interval, p.m.PollInterval())+pointPolls*p.pollInterval(), minOverdue) {
		return s, 0
	}
	image := p.m.cfg.Image()
	s.HeldBackBy = cmp.Or(known.Obstacle(image), operations.BrokerObstacle(backup.Keeper(image), "it has not begun the next point"))
	if _, err := p.m.cfg.Generation(); err != nil || p.failing.Load() {
		s.HeldBackBy = p.obstacle("it cannot write to the object store")
	}
	return s, age - interval
}

// minOverdue keeps short intervals from turning every election into a warning.
const minOverdue = 10 * time.Second

// logOverdue warns once in each interval while the next point is held back.
func (p *points) logOverdue() {
	s, _ := p.status()
	if s != nil && s.HeldBackBy != nil && p.now().Sub(p.warned) >= max(p.m.pointInterval(), time.Minute) {
		p.warned = p.now()
		p.m.cfg.Logger.Warn("the next recovery point is overdue: a restore of the cluster would lose more than usual",
			"age", (time.Duration(s.AgeMs) * time.Millisecond).Round(time.Second), "heldBackBy", s.HeldBackBy.String())
	}
}
