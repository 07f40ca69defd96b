package metrics

import (
	"time"

	"kserver/cluster/api/quota"
	"kserver/protocol/operations"
)

// groups registers the metrics of the group coordinator.
func (c *catalogue) groups(src *Sources) {
	count := c.gauge("group_groups", "Groups coordinated by this broker, by state. Kafka: NumGroups, NumGroupsStable and similar.", "state")
	members := c.gauge("group_members", "Members of the groups coordinated by this broker.")
	memory := c.gauge("group_memory_bytes", "Estimated memory of this broker's groups and offsets; see group.coordinator.max.bytes.")
	refused := c.counter("group_memory_refusals_total", "Requests that were refused because the groups have used up their memory.")
	offsets := c.gauge("group_offsets", "Committed offsets stored for the groups coordinated by this broker. Kafka: NumOffsets.")
	commits := c.counter("group_offset_commits_total", "Offsets committed by groups. Kafka: OffsetCommitRate.")
	expired := c.counter("group_offsets_expired_total",
		"Committed offsets that expired after offsets.retention.minutes without use. Kafka: OffsetExpirationRate.")
	started := c.counter("group_rebalances_started_total", "Group rebalances started. Each rebalance interrupts the group's members.")
	completed := c.counter("group_rebalances_completed_total", "Group rebalances completed. Kafka: CompletedRebalanceRate.")
	sessions := c.counter("group_sessions_expired_total", "Members removed from their group because they sent no heartbeat within the session timeout.")
	deleted := c.counter("group_groups_deleted_total", "Groups deleted on request, or because they were empty for a long time.")
	events := c.counter("coordinator_events_total", "Requests and timers handled by the group coordinator, by result: run, refused (the partition is loading, another broker is its coordinator, or its queue is full).", "result")
	loads := c.counter("coordinator_loads_total", "Times that this broker loaded the groups of a __consumer_offsets partition, by result: loaded, failed.", "result")
	rebuilds := c.counter("coordinator_rebuilds_total", "Times that groups were reloaded from the log because a write failed.")
	c.section(func(s *sink) {
		s.groupCounts(src, count, members)
		m, r := src.Groups.Metrics(), src.Groups.RuntimeMetrics()
		s.count(offsets, m.Offsets.Load())
		s.count(memory, m.Bytes.Load())
		s.count(refused, m.Refused.Load())
		s.count(commits, m.OffsetCommits.Load())
		s.count(expired, m.OffsetsExpired.Load())
		s.count(started, m.RebalancesStarted.Load())
		s.count(completed, m.RebalancesCompleted.Load())
		s.count(sessions, m.SessionsExpired.Load())
		s.count(deleted, m.GroupsDeleted.Load())
		s.count(events, r.Events.Load(), "run")
		s.count(events, r.Refused.Load(), "refused")
		s.count(loads, r.Loads.Load(), "loaded")
		s.count(loads, r.LoadFailures.Load(), "failed")
		s.count(rebuilds, r.Failures.Load())
	})
}

// countTimeout is how long a scrape waits for the group counts. If a partition is slower, they are omitted.
const countTimeout = time.Second

func (s *sink) groupCounts(src *Sources, count, members *family) {
	type answer struct {
		states  map[string]int
		members int
	}
	answers := make(chan answer, 1)
	src.Groups.CountGroups(func(states map[string]int, members int) { answers <- answer{states, members} })
	select {
	case a := <-answers:
		for state, n := range a.states {
			s.count(count, int64(n), state)
		}
		s.count(members, int64(a.members))
	case <-time.After(countTimeout):
	}
}

// balancer registers the metrics of the controller's balancer.
func (c *catalogue) balancer(src *Sources) {
	const onActive = " Only the active controller of a cluster with several brokers reports this metric."
	state := c.gauge("balancer_state", "1 for the state of the balancer, 0 for the others: off, paused, moving, stalled (partitions must move but cannot) or balanced."+onActive, "state")
	planned := c.gauge("balancer_planned_moves", "Moves that the balancer has planned but not started."+onActive)
	plannedBytes := c.gauge("balancer_planned_bytes", "Bytes that the planned moves will copy."+onActive)
	copying := c.gauge("balancer_copying_moves", "Moves of the balancer that are copying data."+onActive)
	stuck := c.gauge("balancer_stuck_partitions", "Partitions that must move but cannot; kserver cluster balance --dry-run says why."+onActive)
	started := c.counter("balancer_moves_total", "Moves that copy data, started by this node as the active controller.")
	cancelled := c.counter("balancer_cancelled_moves_total", "Reassignments cancelled by this node as the active controller, because a target broker failed or the copy made no progress.")
	states := []operations.BalancerState{
		operations.BalancerOff, operations.BalancerPaused, operations.BalancerMoving, operations.BalancerStalled, operations.BalancerBalanced,
	}
	c.section(func(s *sink) {
		m := &src.Controller.Metrics().Balancer
		s.count(started, m.Started.Load())
		s.count(cancelled, m.Cancelled.Load())
		status := m.Status.Load()
		if status == nil {
			return
		}
		for _, one := range states {
			s.flag(state, one == status.State, string(one))
		}
		s.count(planned, int64(status.Plan.Total))
		s.count(plannedBytes, status.PlanBytes)
		s.count(copying, int64(status.Copying))
		s.count(stuck, int64(status.Stuck.Total))
	})
}

// cluster registers the metrics of the controller and the quotas.
func (c *catalogue) cluster(src *Sources) {
	topics := c.gauge("controller_topics", "Topics in the cluster. Kafka: GlobalTopicCount.")
	brokers := c.gauge("controller_brokers", "Registered brokers in the cluster, including fenced brokers. Kafka: ActiveBrokerCount plus FencedBrokerCount.")
	version := c.gauge("controller_metadata_offset", "Offset of the last metadata record applied by this node. If it stays lower than on other nodes, this node is disconnected from them. Kafka: LastAppliedRecordOffset.")
	records := c.counter("controller_records_total", "Metadata records applied by this node, including those replayed at startup.")
	commits := c.counter("controller_commits_total", "Metadata changes written by this node as the active controller.")
	failures := c.counter("controller_publish_failures_total", "Metadata changes that this node failed to apply; see the node's log for the cause. Kafka: MetadataApplyErrorCount.")
	queueFull := c.counter("controller_queue_full_total", "Topics not created automatically because too many topic creations were already queued.")
	unclean := c.counter("controller_unclean_elections_total", "Elections by this controller of a leader that may lack committed records. "+
		"Kafka: UncleanLeaderElectionsPerSec.")
	shrinks := c.counter("controller_isr_shrinks_total", "Changes by this controller in which replicas left an ISR, "+
		"also because their broker stopped. Kafka: IsrShrinksPerSec.")
	expansions := c.counter("controller_isr_expansions_total", "Changes by this controller in which replicas joined an ISR. "+
		"Kafka: IsrExpandsPerSec.")

	pauses := c.counter("quota_throttles_total", "Responses that throttled a client, by quota.", "quota")
	overflow := c.counter("quota_shared_uses_total", "Times that quota usage was recorded for several clients together, because there are too many clients to track separately.")
	c.section(func(s *sink) {
		image := src.Image()
		s.count(topics, int64(image.TopicCount()))
		s.count(brokers, int64(len(image.Brokers())))
		s.count(version, image.Version)
		m := src.Controller.Metrics()
		s.count(records, src.Metadata.Metrics().Records.Load())
		s.count(commits, m.Commits.Load())
		s.count(failures, src.Metadata.Metrics().Failures.Load())
		s.count(queueFull, m.QueueFull.Load())
		s.count(unclean, m.UncleanElections.Load())
		s.count(shrinks, m.ISRShrinks.Load())
		s.count(expansions, m.ISRExpansions.Load())

		q := &src.Quotas.Metrics
		for i := range q.Pauses {
			s.count(pauses, q.Pauses[i].Load(), quota.Kind(i).String())
		}
		s.count(overflow, q.Overflow.Load())
	})
}
