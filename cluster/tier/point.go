package tier

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol/operations"
)

// cutPatience is how long a broker keeps a cut whose point does not appear in the bucket.
const cutPatience = time.Minute

// points is a broker's job of following backup.Points, and of adding its partitions to the pending point.
type points struct {
	*job

	// Only steps use these.
	attempt  *attempt      // that runs, or whose result the bucket lacks
	proposed time.Time     // the Taken of the last point that this broker has proposed
	warned   time.Time     // when it last logged that a point is overdue
	retained time.Duration // the retention at the last step

	// lowered is the version of the metadata from which this broker knows that no change has lowered what a snapshot keeps.
	lowered atomic.Int64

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

// pointPolls is how many polls it takes to begin a point, to publish it, and to see it.
const pointPolls = 3

// pollInterval is the time between two reads of the points.
func (p *points) pollInterval() time.Duration {
	return min(p.m.PollInterval(), max(p.m.pointInterval()/(pointPolls+1), minBackoff))
}

func (p *points) step() (time.Duration, error) {
	defer p.logOverdue()
	generation, err := p.m.cfg.Generation()
	if err != nil || !p.m.cfg.HasSession() { // without a session, this broker may no longer be a leader
		return p.pollInterval(), nil
	}
	if err = p.update(generation); errors.Is(err, objstore.ErrConflict) { // another broker came first
		return min(minBackoff, p.m.PollInterval()), nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delay := p.pollInterval()
	if p.cut != nil { // a crash before the partitions are noted costs the point
		delay = min(delay, max(minBackoff, 2*p.now().Sub(p.cut.began)))
	}
	return delay, p.warn(OpSnapshot, err)
}

func (p *points) update(generation int64) error {
	began, known := p.now(), p.known // only steps set it
	stored, err := backup.ReloadPoints(p.ctx, p.m.cfg.Store, known)
	if err != nil && !manifest.Lost(err) {
		return err
	}
	p.warnOfLosses(known, stored)
	p.warnOfLessRetention()
	history, changed := slices.Clone(stored.History), false
	if stored.Pending != nil && stored.Pending.Generation < generation { // the metadata may have gone back
		stored.Pending, stored.Waiting, changed = nil, nil, true
	}
	changed = stored.DropExpiredCopies(p.earliest()) || changed
	if backup.Keeper(p.m.cfg.Image()) == p.m.cfg.NodeID { // the writes of others would get in the way of its proposals
		changed = p.expire(stored) || stored.Damage != nil || changed
	}
	ended := p.attempt != nil && p.attempt.ended.Load()
	if ended {
		changed = p.propose(p.attempt, stored, generation) || changed
	}
	if err = nil; p.advance(stored) || changed {
		err = stored.Write(p.ctx, p.m.cfg.Store)
	}
	if ended && !errors.Is(err, objstore.ErrConflict) {
		p.attempt = nil
	}
	if err != nil {
		p.learn(nil, time.Time{})
		return err
	}
	p.learn(stored, began)
	if !ended && p.attempt == nil && p.due(stored, generation) {
		p.attempt = &attempt{m: p.m}
		p.attempt.start(p.wake)
	}
	if !slices.Equal(history, stored.History) {
		return backup.SweepHistory(p.ctx, p.m.cfg.Store)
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
		if t, exists := image.TopicByID(id); !exists || !p.includes(t) {
			stored.Pending.Topics[id], changed = nil, true
			stored.Pending.MetadataOffset = image.Version // a restore must know why the topic is missing
			delete(stored.Waiting, id)
		} else if changed = p.confirm(stored, t) || changed; stored.Pending == nil {
			return true
		}
	}
	if len(stored.Waiting) > 0 || p.m.cfg.StoredMetadata() < stored.Pending.MetadataOffset {
		return changed
	}
	p.publish(stored)
	return true
}

// confirm adds what this broker has of a topic's waiting partitions to the pending point, or gives the point up. It reports whether
// stored has changed.
func (p *points) confirm(stored *backup.Points, t *metadata.Topic) (changed bool) {
	point := stored.Pending
	var left []int32
	for _, i := range stored.Waiting[t.ID] {
		o, target := p.progress(point, t, i)
		switch mark := &point.Topics[t.ID][i]; {
		case o == nil:
			left, changed, *mark = append(left, i), changed || *mark != target, target
		case o.failure != "":
			stored.Pending, stored.Waiting, stored.Failure = nil, nil, operations.PartitionObstacle(t.Name, i, o.failure)
			return true
		default:
			*mark, point.Commits, changed = o.mark, append(point.Commits, o.commits...), true
		}
	}
	if stored.Waiting[t.ID] = left; len(left) == 0 {
		delete(stored.Waiting, t.ID)
	}
	return changed
}

// progress returns the outcome of a waiting partition. If the point must go on waiting, it returns nil and the target, if one is known.
func (p *points) progress(point *backup.Point, t *metadata.Topic, i int32) (_ *outcome, target operations.Mark) {
	id := manifest.Partition{TopicID: t.ID, Index: i}
	target, uploader := point.Mark(id), p.m.uploader(id)
	p.mu.Lock()
	defer p.mu.Unlock()
	ours := p.cut != nil && point.Is(p.cut.taken)
	if s := p.cut.shareOf(id); ours && s != nil {
		if s.target != nil {
			target = *s.target
		}
		if o := s.result(); o == nil || !s.orphaned() {
			return o, target
		} else if target.End == 0 { // there is nothing to upload
			return &outcome{}, target
		}
	}
	switch {
	case int(i) >= len(t.Partitions):
		return &leaderChanged, target
	case target.End > 0 && (uploader == nil || uploader.enabled), target.End == 0 && ours && p.predecessorRuns(id):
		return nil, target
	case t.Partitions[i].Leader == p.m.cfg.NodeID || t.Partitions[i].Leader == metadata.NoLeader:
		return &leaderChanged, target
	}
	return nil, target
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

// publishedAfter reports whether the bucket is known to have a complete point that was taken after t.
func (p *points) publishedAfter(t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known != nil && p.known.Safe != nil && p.known.Safe.Taken.After(t)
}
