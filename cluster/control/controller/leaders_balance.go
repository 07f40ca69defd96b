package controller

import (
	"maps"
	"slices"
	"time"

	"kserver/cluster/control/elect"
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
// it covers all partitions: there is no leader.imbalance.per.broker.percentage threshold. If these elections
// are off, leaders still return to the racks that their topic asks for.
func (c *Controller) returnLeaders() {
	r, now := &c.leaders, c.cfg.Clock.Now()
	if r.version != c.draft.Version {
		r.findReady(c.newPlan(), now, c.cfg.RebalanceInterval > 0)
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
			plan:   func(plan *elect.Plan) []metadata.Record { return c.electDue(plan, due) },
			elects: true, done: c.logFailure("elect preferred leaders"),
		})
	}
}

// findReady updates ready. Unless all is set, it takes only the partitions that are led from outside their preferred racks.
func (r *leaderReturns) findReady(plan *elect.Plan, now time.Time, all bool) {
	image, before := plan.Image, r.ready
	r.ready, r.version = map[metadata.PartitionID]time.Time{}, image.Version
	for t := range image.Topics() {
		racks := metadata.LeaderRacks(t.Configs)
		if !all && racks == nil {
			continue
		}
		for i, p := range t.Partitions {
			preferred := image.PreferredLeaders(p, racks)
			inSync := slices.ContainsFunc(preferred, func(id int32) bool { return slices.Contains(p.ISR, id) })
			if p.Leader == preferred[0] || (!inSync && p.Leader != metadata.NoLeader) {
				continue
			}
			outside := image.InRacks(preferred[0], racks) && !image.InRacks(p.Leader, racks)
			if !(all || outside) || !plan.PreferredIsReady(t, int32(i)) {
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

// electDue plans the elections of the partitions that are due.
func (c *Controller) electDue(plan *elect.Plan, due []metadata.PartitionID) (records []metadata.Record) {
	for _, id := range due {
		if t, p := plan.Image.Partition(id); p != nil {
			if change, err := plan.Preferred(t, id.Index); err == nil {
				records = append(records, change)
			}
		}
	}
	if c.leaders.electing = plan.Undecided; !plan.Undecided && len(records) > 0 {
		c.log.Info("elected preferred leaders", "partitions", len(records))
	}
	return records
}
