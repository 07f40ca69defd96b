package metrics

import (
	"slices"
	"strconv"

	"kserver/cluster/metadata"
)

// onRequest is appended to the help text of per-partition metrics.
const onRequest = " Exported only with metrics.partitions=true, for at most 10000 partitions."

const (
	// maxPartitionSeries limits the number of partitions with their own series.
	maxPartitionSeries = 10_000
	// maxUnhealthyTopics limits the number of topics with their own series for each problem.
	maxUnhealthyTopics = 100
)

// The problems that a partition can have, most severe first.
const (
	offline = iota
	underMinISR
	underReplicated
	notPreferred
	problems
)

var problemNames = [problems]string{"offline", "under_min_isr", "under_replicated", "not_preferred_leader"}

// problemsOf returns the problems of a partition according to the cluster metadata.
func problemsOf(p *metadata.Partition, minISR int, preferred []int32) (found [problems]bool) {
	found[offline] = p.Leader == metadata.NoLeader
	found[underMinISR] = len(p.ISR) < min(p.MinISR(minISR), p.Factor())
	found[underReplicated] = len(p.ISR) < p.Factor()
	found[notPreferred] = !found[offline] && len(preferred) > 0 && p.Leader != preferred[0]
	return found
}

// partitions registers the metrics of partition state: totals, per topic and, if enabled, per partition.
func (c *catalogue) partitions(src *Sources) {
	unhealthy := c.gauge("controller_unhealthy_partitions", "Unhealthy partitions in the cluster, by problem: offline (no leader, so clients cannot produce or consume), under_min_isr (the ISR is too small for acks=all), under_replicated (a replica is missing or lagging), not_preferred_leader (the load may be unbalanced). All nodes report the same value. Kafka: OfflinePartitionsCount, PreferredReplicaImbalanceCount.", "problem")
	active := c.gauge("controller_active", "1 if this node is the active controller, otherwise 0. Kafka: ActiveControllerCount.")
	fenced := c.gauge("controller_fenced_brokers", "Registered brokers that are fenced because they are stopped or unreachable. All nodes report the same value. Kafka: FencedBrokerCount.")
	single := c.gauge("controller_single_replica_partitions", "Partitions with only one replica in a cluster of several brokers. They are offline while their broker is down. Always 0 in a single-broker cluster. All nodes report the same value.")
	topicProblems := c.gauge("topic_unhealthy_partitions", "Unhealthy partitions of a topic, by problem as in kserver_controller_unhealthy_partitions. Only the active controller reports this metric, and only for topics with a problem. At most 100 topics per problem have their own series; the others are summed under an empty topic label.", "topic", "problem")
	size := c.gauge("topic_size_bytes", "Size of a topic's records on this broker's disks. Topics without their own series in kserver_topic_received_bytes_total are summed under an empty topic label.", "topic")
	first := c.gauge("partition_start_offset", "Log start offset (offset of the first record) of a partition led by this broker. Kafka: LogStartOffset."+onRequest, "topic", "partition")
	end := c.gauge("partition_end_offset", "High watermark (offset after the last record that consumers can read) of a partition led by this broker. Kafka: LogEndOffset."+onRequest, "topic", "partition")
	bytes := c.gauge("partition_size_bytes", "Size of a partition's records on this broker's disk. Kafka: Size."+onRequest, "topic", "partition")
	left := c.gauge("partition_left_out", "Partitions without their own series although metrics.partitions is true, because the limit of 10000 partitions is exceeded.")
	c.section(func(s *sink) {
		image, isActive := src.Image(), src.ActiveController()
		s.flag(active, isActive)
		down, brokers := int64(0), len(image.Brokers())
		for _, b := range image.Brokers() {
			if b.Fenced {
				down++
			}
		}
		s.count(fenced, down)

		named := make(map[string]bool)
		for _, t := range src.Replicas.Traffic() {
			named[t.Topic] = true
		}
		var (
			totals  [problems]int64
			ofTopic [problems]int // topics with their own series so far, by problem
			rest    [problems]int64
			others  int64 // bytes of topics without their own series
			shown   int
			singles int64
		)
		for t := range image.Topics() {
			minISR := src.MinISR(t)
			var counts [problems]int64
			for _, p := range t.Partitions {
				if p == nil {
					continue
				}
				if len(p.Replicas) == 1 && brokers > 1 {
					singles++
				}
				for i, is := range problemsOf(p, minISR, image.PreferredLeaders(p, metadata.LeaderRacks(t.Configs))) {
					if is {
						counts[i]++
					}
				}
			}
			for i, n := range counts {
				totals[i] += n
				switch {
				case n == 0 || !isActive:
				case ofTopic[i] < maxUnhealthyTopics:
					ofTopic[i]++
					s.count(topicProblems, n, t.Name, problemNames[i])
				default:
					rest[i] += n
				}
			}

			sum, here := int64(0), false
			for i, assigned := range t.Partitions {
				if assigned == nil || !slices.Contains(assigned.Replicas, src.NodeID) {
					continue
				}
				p, err := src.Replicas.Partition(t.Name, int32(i))
				if err != nil {
					continue
				}
				n := p.Log().Size()
				sum, here = sum+n, true
				if !src.Partitions {
					continue
				}
				if shown++; shown > maxPartitionSeries {
					continue
				}
				index := strconv.Itoa(i)
				s.count(bytes, n, t.Name, index)
				if p.Loaded() && p.Leadership().IsLeader {
					s.count(first, p.Log().LogStartOffset(), t.Name, index)
					s.count(end, p.HighWatermark(), t.Name, index)
				}
			}
			switch {
			case !here:
			case named[t.Name]:
				s.count(size, sum, t.Name)
			default:
				others += sum
			}
		}
		s.count(single, singles)
		s.count(size, others, "")
		s.count(left, int64(max(shown-maxPartitionSeries, 0)))
		for i, n := range totals {
			s.count(unhealthy, n, problemNames[i])
			if rest[i] > 0 {
				s.count(topicProblems, rest[i], "", problemNames[i])
			}
		}
	})
}
