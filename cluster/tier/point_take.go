package tier

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// attempt is the work of the broker that takes a recovery point: it leads all brokers through the rounds.
type attempt struct {
	m     *Manager
	image *metadata.MetadataImage
	taken time.Time
	// obstacle is the result, which is nil after a success. Others may read the fields once ended is set.
	obstacle *operations.Obstacle
	ended    atomic.Bool
}

// start runs the rounds, and then calls done. The first one makes sure that all brokers respond, so that a broker that is
// down or slow delays no acknowledgements on the others.
func (a *attempt) start(done func()) {
	end := func(obstacle *operations.Obstacle) {
		a.obstacle = obstacle
		a.ended.Store(true)
		done()
	}
	a.image = a.m.cfg.Image()
	a.round(operations.RoundPrepare, func(obstacle *operations.Obstacle) {
		if obstacle != nil {
			end(obstacle)
			return
		}
		a.image, a.taken = a.m.cfg.Image(), a.m.cfg.Clock.Now().UTC()
		a.round(operations.RoundHold, func(obstacle *operations.Obstacle) {
			if obstacle != nil {
				a.round(operations.RoundCancel, func(*operations.Obstacle) { end(obstacle) })
				return
			}
			a.round(operations.RoundResume, end)
		})
	})
}

// round asks every broker that may lead, and calls done with the first obstacle, or nil, when all have responded.
func (a *attempt) round(round operations.Round, done func(*operations.Obstacle)) {
	req := operations.TakePoint{Round: round, Taken: a.taken, MetadataOffset: a.image.Version}
	others := slices.DeleteFunc(slices.Clone(a.image.Brokers()), func(b *metadata.Broker) bool {
		return b.Fenced || !b.HasStore() || b.ID == a.m.cfg.NodeID
	})
	obstacles := make([]*operations.Obstacle, 1+len(others))
	var responses atomic.Int64
	respond := func(i int, obstacle *operations.Obstacle) {
		if obstacles[i] = obstacle; responses.Add(1) == int64(len(obstacles)) {
			done(cmp.Or(obstacles...))
		}
	}
	began := a.m.cfg.Clock.Now()
	for i, b := range others {
		a.m.cfg.Ask(b.ID, req, func(obstacle *operations.Obstacle) {
			if obstacle == nil && round != operations.RoundResume && a.m.cfg.Clock.Now().Sub(began) > maxHold*3/4 {
				obstacle = operations.BrokerObstacle(b.ID, "it responds too slowly")
			}
			respond(1+i, obstacle)
		})
	}
	respond(0, a.m.TakePoint(req))
}

// due reports whether this broker is to take a point now. A restored cluster takes none before it owns the backup of the metadata.
func (p *points) due(stored *backup.Points, generation int64) bool {
	cfg := &p.m.cfg
	if stored.Pending != nil || backup.Keeper(cfg.Image()) != cfg.NodeID || cfg.StoredMetadata() < 0 {
		return false
	}
	recent := func(t time.Time) bool { return p.now().Sub(t).Abs() < p.m.pointInterval() }
	if stored.Safe == nil {
		return !recent(p.m.started) && !recent(p.proposed)
	}
	return (stored.Safe.Generation != generation || !recent(stored.Safe.Taken)) && !recent(p.proposed)
}

// propose makes the point of an attempt the pending one, or notes why there is none. It reports whether stored has changed.
func (p *points) propose(a *attempt, stored *backup.Points, generation int64) (changed bool) {
	switch {
	case stored.Pending != nil: // another broker came first
		return false
	case a.obstacle != nil:
		changed = stored.Failure == nil || *stored.Failure != *a.obstacle
		stored.Failure = a.obstacle
		return changed
	}
	next := &backup.Point{
		Taken: a.taken, Interval: p.m.pointInterval(), Cluster: a.image.Identity(), Generation: generation, MetadataOffset: a.image.Version,
		Topics: map[metadata.UUID][]operations.Mark{},
	}
	p.proposed, stored.Pending, stored.Waiting = a.taken, next, map[metadata.UUID][]int32{}
	for t := range a.image.Topics() {
		if next.Topics[t.ID] = nil; !p.includes(t) {
			continue
		}
		if next.Topics[t.ID] = make([]operations.Mark, len(t.Partitions)); t.Name == protocol.ConsumerOffsetsTopic {
			next.Offsets = t.ID
		}
		for i := range t.Partitions {
			stored.Waiting[t.ID] = append(stored.Waiting[t.ID], int32(i))
		}
	}
	return true
}
