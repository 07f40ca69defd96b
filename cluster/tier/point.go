package tier

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/internal/planted"
	"kserver/protocol/operations"
)

// cutPatience is how long a broker keeps a cut whose point does not appear in the bucket.
const cutPatience = time.Minute

// points is a broker's job of following backup.Points, and of adding its partitions to the pending point.
type points struct {
	*job

	// Only steps use these.
	attempt  *attempt  // that runs, or whose result the bucket lacks
	proposed time.Time // the Taken of the last point that this broker has proposed
	begun    bool      // the stored points are known not to be outdated

	holding sync.Mutex // orders the beginnings and ends of holds
	mu      sync.Mutex
	cut     *cut // or nil
	// known is what the bucket had at knownAt or later, or nil. It is not modified. knownAt is zero after a write of unknown outcome.
	known   *backup.Points
	knownAt time.Time
}

// pointInterval is the time between two recovery points: a restore loses no more than either setting allows.
func (m *Manager) pointInterval() time.Duration {
	if m.cfg.TimeLimit > 0 {
		return min(m.cfg.SnapshotInterval, m.cfg.TimeLimit)
	}
	return m.cfg.SnapshotInterval
}

func (p *points) step() (time.Duration, error) {
	generation, err := p.m.cfg.Generation()
	if err != nil || !p.m.cfg.HasSession() { // without a session, this broker may no longer be a leader
		return p.m.pollInterval(), nil
	}
	if err = p.update(generation); errors.Is(err, objstore.ErrConflict) { // another broker came first
		return min(minBackoff, p.m.pollInterval()), nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delay := p.m.pollInterval()
	if p.cut != nil { // an election before the partitions are confirmed costs the point
		delay = min(delay, max(minBackoff, 2*p.now().Sub(p.cut.began)))
	}
	return delay, p.warn(OpSnapshot, err)
}

func (p *points) update(generation int64) error {
	began := p.now()
	stored, err := backup.LoadPoints(p.ctx, p.m.cfg.Store)
	if err != nil && !manifest.Lost(err) {
		return err
	}
	changed := false
	if !p.begun { // the last process may have been of an earlier release
		if changed, err = stored.DropOutdated(p.ctx, p.m.cfg.Store, p.m.cfg.Image()); err != nil {
			return err
		}
		p.begun = !changed
	}
	if stored.Pending != nil && stored.Pending.Generation < generation { // the metadata may have gone back
		stored.Pending, stored.Waiting, changed = nil, nil, true
	}
	ended := p.attempt != nil && p.attempt.ended.Load()
	if ended {
		changed = p.propose(p.attempt, stored, generation) || changed
		p.attempt = nil
	}
	if p.advance(stored) || changed {
		if err := stored.Write(p.ctx, p.m.cfg.Store); err != nil {
			p.learn(nil, time.Time{})
			return err
		}
	}
	p.learn(stored, began)
	if !ended && p.attempt == nil && p.due(stored, generation) {
		p.attempt = &attempt{m: p.m}
		p.attempt.start(p.wake)
	}
	return nil
}

// advance adds this broker's partitions to the pending point, and publishes the point or gives it up. It reports whether stored
// has changed.
func (p *points) advance(stored *backup.Points) (changed bool) {
	image := p.m.cfg.Image()
	if stored.Pending == nil || image.Version < stored.Pending.MetadataOffset {
		return false
	}
	for _, id := range slices.SortedFunc(maps.Keys(stored.Waiting), func(a, b metadata.UUID) int { return slices.Compare(a[:], b[:]) }) {
		var left []int32
		var failure *operations.Obstacle
		if t, exists := image.TopicByID(id); !exists || !p.includes(t) {
			stored.Pending.Topics[id] = nil
		} else if left, failure = p.confirm(stored.Pending, t, stored.Waiting[id]); failure != nil {
			stored.Pending, stored.Waiting, stored.Failure = nil, nil, failure
			return true
		}
		if stored.Waiting[id], changed = left, changed || len(left) < len(stored.Waiting[id]); len(left) == 0 {
			delete(stored.Waiting, id)
		}
	}
	if len(stored.Waiting) > 0 || p.m.cfg.StoredMetadata() < stored.Pending.MetadataOffset {
		return changed
	}
	stored.Safe, stored.Pending, stored.Failure = stored.Pending, nil, nil
	return true
}

// confirm adds the settled shares of a topic's waiting partitions to a point, and returns the other partitions.
func (p *points) confirm(point *backup.Point, t *metadata.Topic, waiting []int32) (left []int32, failure *operations.Obstacle) {
	var shares map[manifest.Partition]*share
	if p.mu.Lock(); p.cut != nil && point.Is(p.cut.taken) {
		shares = p.cut.shares
	}
	p.mu.Unlock()
	for _, i := range waiting {
		var o *outcome
		if s := shares[manifest.Partition{TopicID: t.ID, Index: i}]; s != nil {
			o = s.outcome.Load()
		} else if int(i) >= len(t.Partitions) || slices.Contains([]int32{p.m.cfg.NodeID, metadata.NoLeader}, t.Partitions[i].Leader) {
			o = &leaderChanged
		}
		switch {
		case o == nil:
			left = append(left, i)
		case o.failure != "":
			return nil, operations.PartitionObstacle(t.Name, i, o.failure)
		default:
			point.Topics[t.ID][i], point.Commits = o.mark, append(point.Commits, o.commits...)
		}
	}
	return left, nil
}

// learn records what the bucket has had since a time, and drops the cut unless its point is or may become the pending one.
// stored is nil if that is unknown.
func (p *points) learn(stored *backup.Points, since time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.known, p.knownAt = cmp.Or(stored, p.known), since
	switch c := p.cut; {
	case c == nil || c.stopTimer != nil || stored == nil:
	case stored.Pending.Is(c.taken):
		c.seen = true
	case c.seen || stored.Safe.Is(c.taken) || since.Sub(c.began) > cutPatience:
		p.dropCut()
	}
}

// needs reports whether a recovery point may have a mark of a task's partition for which matches is true. In doubt it says yes.
func (p *points) needs(t *task, matches func(operations.Mark) bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if planted.Is(planted.PointNotKept) {
		return false
	}
	id := t.p.id
	if p.knownAt.Before(t.started) || matches(p.known.Safe.Mark(id)) || matches(p.known.Pending.Mark(id)) {
		return true
	}
	if p.cut == nil || p.cut.shares[id] == nil { // an earlier leader may yet add its mark
		return p.cut != nil && !p.cut.seen || slices.Contains(p.known.Waiting[id.TopicID], id.Index)
	}
	o := p.cut.shares[id].outcome.Load()
	return o != nil && matches(o.mark) // until then, the mark is made of what the task has not given up
}

// publishedAfter reports whether the bucket is known to have a complete point that was taken after t.
func (p *points) publishedAfter(t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known != nil && p.known.Safe != nil && p.known.Safe.Taken.After(t)
}

// status returns nil until the points have been read. overdue is the time since the next point was due, if it is held back.
func (p *points) status() (s *operations.RecoveryPoint, overdue time.Duration) {
	p.mu.Lock()
	known := p.known
	p.mu.Unlock()
	if known == nil {
		return nil, 0
	}
	s = &operations.RecoveryPoint{}
	age, interval := p.now().Sub(p.m.started), p.m.pointInterval()
	if known.Safe != nil {
		s.Taken, age, interval = known.Safe.Taken, max(0, p.now().Sub(known.Safe.Taken)), known.Safe.Interval
	}
	const polls = 4 // to take a point, to back up the metadata, to publish the point, and to read it
	if s.AgeMs = age.Milliseconds(); age < 2*interval+max(polls*p.m.cfg.Interval, minOverdue) {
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
