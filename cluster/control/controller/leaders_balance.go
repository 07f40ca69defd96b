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
	checked  time.Time // when the last complete round of elections ran
	electing bool      // a round waits for its drains
	version  int64     // of the image in which ready was found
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
	if r.electing || now.Sub(r.checked) < c.cfg.RebalanceInterval {
		return
	}
	maps.DeleteFunc(r.recent, func(id metadata.PartitionID, last leaderReturn) bool {
		_, waits := r.ready[id]
		return !waits && now.Sub(last.at) >= longestHold
	})
	due := r.due(now)
	if len(due) < maxPreferredElections { // otherwise continue at the next tick
		r.checked = now
	}
	if len(due) > 0 {
		c.start(&operation{
			plan:   func(image *metadata.MetadataImage) []metadata.Record { return r.elect(c, image, due) },
			elects: true, done: c.logFailure("elect preferred leaders"),
		})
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
			if c.change(image, t, int32(i)).electPreferred() != nil {
				continue
			}
			id := metadata.PartitionID{TopicID: t.ID, Index: int32(i)}
			if r.ready[id] = before[id]; r.ready[id].IsZero() {
				r.ready[id] = now
			}
		}
	}
}

// due takes the ready partitions whose hold has passed. Their next hold is longer, also if their handover is given up.
func (r *leaderReturns) due(now time.Time) (due []metadata.PartitionID) {
	for _, id := range slices.SortedFunc(maps.Keys(r.ready), metadata.PartitionID.Compare) {
		if hold := max(firstHold, r.recent[id].hold); now.Sub(r.ready[id]) >= hold && len(due) < maxPreferredElections {
			r.recent[id], r.ready[id] = leaderReturn{now, min(hold*holdFactor, longestHold)}, now
			due = append(due, id)
		}
	}
	return due
}

// elect plans the elections of the partitions that are due.
func (r *leaderReturns) elect(c *Controller, image *metadata.MetadataImage, due []metadata.PartitionID) (records []metadata.Record) {
	deferred := c.sessions.deferred
	for _, id := range due {
		if t, p := partitionOf(image, id); p != nil {
			if change, err := c.planElection(image, ElectPreferred, t.Name, id.Index); err == nil {
				records = append(records, change)
			}
		}
	}
	if r.electing = c.sessions.deferred > deferred; !r.electing && len(records) > 0 {
		c.log.Info("elected preferred leaders", "partitions", len(records))
	}
	return records
}
