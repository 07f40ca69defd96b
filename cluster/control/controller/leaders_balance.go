package controller

import (
	"maps"
	"slices"
	"time"

	"kserver/cluster/metadata"
)

const (
	// maxPreferredElections limits the elections of one tick (Kafka's
	// ReplicationControlManager.MAX_ELECTIONS_PER_IMBALANCE).
	maxPreferredElections = 1000
	// A preferred replica must have been able to lead for firstHold. If it loses the leadership again within
	// longestHold, its next hold is holdFactor times as long, so that an unstable broker causes few elections.
	firstHold, longestHold, holdFactor = 2 * time.Second, 5 * time.Minute, 3
)

// leaderReturns is the state of the automatic preferred leader elections.
type leaderReturns struct {
	checked time.Time // when the last complete round of elections ran
	version int64     // of the image in which ready was found
	// ready holds the partitions whose preferred replica could lead but does not, with the time since when.
	ready map[metadata.PartitionID]time.Time
	// recent holds the elections that still affect the next hold.
	recent map[metadata.PartitionID]leaderReturn
}

type leaderReturn struct {
	at   time.Time
	hold time.Duration // before the next election
}

// returnLeaders makes preferred replicas the leaders again, once per Config.RebalanceInterval. As in Kafka,
// it covers all partitions: there is no leader.imbalance.per.broker.percentage threshold.
func (c *Controller) returnLeaders() {
	if c.epoch == 0 || c.cfg.RebalanceInterval <= 0 {
		return
	}
	r, now := &c.sessions.leaders, c.cfg.Clock.Now()
	if r.version != c.draft.Version {
		r.findReady(c, now)
	}
	if now.Sub(r.checked) < c.cfg.RebalanceInterval {
		return
	}
	maps.DeleteFunc(r.recent, func(id metadata.PartitionID, last leaderReturn) bool {
		_, waits := r.ready[id]
		return !waits && now.Sub(last.at) >= longestHold
	})
	records := r.elect(c, now)
	if len(records) < maxPreferredElections { // otherwise continue at the next tick
		r.checked = now
	}
	if len(records) > 0 {
		c.log.Info("elected preferred leaders", "partitions", len(records))
		c.start(&operation{plan: func(*metadata.MetadataImage) []metadata.Record { return records }, done: c.logFailure("elect preferred leaders")})
	}
}

// findReady updates ready.
func (r *leaderReturns) findReady(c *Controller, now time.Time) {
	image, before := c.draft, r.ready
	r.ready, r.version = map[metadata.PartitionID]time.Time{}, image.Version
	for t := range image.Topics() {
		for i, p := range t.Partitions {
			if p.Leader == p.Replicas[0] || !slices.Contains(p.ISR, p.Replicas[0]) && p.Leader != metadata.NoLeader {
				continue
			}
			if _, err := c.planElection(image, ElectPreferred, t.Name, int32(i)); err != nil {
				continue
			}
			id := metadata.PartitionID{TopicID: t.ID, Index: int32(i)}
			if r.ready[id] = before[id]; r.ready[id].IsZero() {
				r.ready[id] = now
			}
		}
	}
}

// elect returns the elections of the ready partitions whose hold has passed.
func (r *leaderReturns) elect(c *Controller, now time.Time) (records []metadata.Record) {
	image := c.draft
	for _, id := range slices.SortedFunc(maps.Keys(r.ready), metadata.PartitionID.Compare) {
		hold := max(firstHold, r.recent[id].hold)
		if now.Sub(r.ready[id]) < hold {
			continue
		}
		t, _ := partitionOf(image, id)
		if change, err := c.planElection(image, ElectPreferred, t.Name, id.Index); err == nil {
			r.recent[id] = leaderReturn{now, min(hold*holdFactor, longestHold)}
			delete(r.ready, id)
			if records = append(records, change); len(records) == maxPreferredElections {
				break
			}
		}
	}
	return records
}
