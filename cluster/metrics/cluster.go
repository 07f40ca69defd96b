package metrics

import (
	"time"

	"kserver/cluster/quota"
)

// groups registers the metrics of the group coordinator.
func (c *catalogue) groups(src *Sources) {
	count := c.gauge("group_groups", "Groups that this broker coordinates, by state. Kafka: NumGroups, NumGroupsStable and so on.", "state")
	members := c.gauge("group_members", "Members of the groups that this broker coordinates.")
	offsets := c.gauge("group_offsets", "Committed offsets that this broker keeps for its groups. Kafka: NumOffsets.")
	commits := c.counter("group_offset_commits_total", "Offsets that groups have committed. Kafka: OffsetCommitRate.")
	expired := c.counter("group_offsets_expired_total", "Committed offsets that were forgotten because their group was empty for offsets.retention.minutes. Kafka: OffsetExpirationRate.")
	started := c.counter("group_rebalances_started_total", "Rebalances of groups that have begun. Each interrupts the members.")
	completed := c.counter("group_rebalances_completed_total", "Rebalances of groups that have ended. Kafka: CompletedRebalanceRate.")
	sessions := c.counter("group_sessions_expired_total", "Members that were removed from their group because they sent no heartbeat in time.")
	deleted := c.counter("group_groups_deleted_total", "Groups that were deleted, or removed because they were empty for long.")
	events := c.counter("coordinator_events_total", "Requests and timers that the coordinators of groups have handled, by result: run, refused (the partition is being loaded, is elsewhere, or has too much to do).", "result")
	loads := c.counter("coordinator_loads_total", "Times that this broker read the groups of a partition of __consumer_offsets, by result: loaded, failed.", "result")
	rebuilds := c.counter("coordinator_rebuilds_total", "Times that groups were read from the log again because a write had failed.")
	c.section(func(s *sink) {
		s.groupCounts(src, count, members)
		m, r := src.Groups.Metrics(), src.Groups.RuntimeMetrics()
		s.count(offsets, m.Offsets.Load())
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

// cluster registers the metrics of the controller and the quotas.
func (c *catalogue) cluster(src *Sources) {
	topics := c.gauge("controller_topics", "Topics of the cluster. Kafka: GlobalTopicCount.")
	brokers := c.gauge("controller_brokers", "Registered brokers of the cluster, also those that do not serve. Kafka: ActiveBrokerCount and FencedBrokerCount together.")
	version := c.gauge("controller_metadata_offset", "Offset of the last record of the cluster's metadata that this node has applied. A node that stays behind the others is cut off. Kafka: LastAppliedRecordOffset.")
	records := c.counter("controller_records_total", "Records of the cluster's metadata that this node has applied, those read at its start included.")
	commits := c.counter("controller_commits_total", "Changes of the cluster's metadata that this node has written as the active controller.")
	failures := c.counter("controller_publish_failures_total", "Changes of the cluster's metadata that this node could not carry out; its log says why. Kafka: MetadataApplyErrorCount.")
	queueFull := c.counter("controller_queue_full_total", "Topics that were not created automatically because too many others waited for that.")

	pauses := c.counter("quota_throttles_total", "Answers that told a client to pause because of a quota, by quota.", "quota")
	overflow := c.counter("quota_shared_uses_total", "Uses of quotas that were counted for several clients together, because there are too many clients to measure each.")
	c.section(func(s *sink) {
		image := src.Metadata.Image()
		s.count(topics, int64(image.TopicCount()))
		s.count(brokers, int64(len(image.Brokers())))
		s.count(version, image.Version)
		m := src.Controller.Metrics()
		s.count(records, src.Metadata.Metrics().Records.Load())
		s.count(commits, m.Commits.Load())
		s.count(failures, src.Metadata.Metrics().Failures.Load())
		s.count(queueFull, m.QueueFull.Load())

		q := &src.Quotas.Metrics
		for i := range q.Pauses {
			s.count(pauses, q.Pauses[i].Load(), quota.Kind(i).String())
		}
		s.count(overflow, q.Overflow.Load())
	})
}
