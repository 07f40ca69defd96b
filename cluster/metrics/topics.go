package metrics

// topics registers the metrics of the partitions on this broker and their traffic.
func (c *catalogue) topics(src *Sources) {
	topics := c.gauge("replica_topics", "Topics of which this broker has a replica.")
	partitions := c.gauge("replica_partitions", "Partitions of which this broker has a replica. Kafka: PartitionCount.")
	leaders := c.gauge("replica_leaders", "Partitions led by this broker. Kafka: LeaderCount.")
	under := c.gauge("replica_under_replicated_partitions", "Partitions led by this broker with fewer replicas in sync than assigned. Kafka: UnderReplicatedPartitions.")
	underMin := c.gauge("replica_under_min_isr_partitions", "Partitions led by this broker with fewer replicas in sync than min.insync.replicas. Kafka: UnderMinIsrPartitionCount.")

	const others = " Only 1000 topics are told apart; the others count together under an empty topic."
	in := c.counter("topic_received_bytes_total", "Bytes of records that producers have written to a topic, and the broker itself to internal ones. Kafka: BytesInPerSec."+others, "topic")
	out := c.counter("topic_sent_bytes_total", "Bytes of records that consumers have read from a topic. Kafka: BytesOutPerSec."+others, "topic")
	messages := c.counter("topic_received_messages_total", "Records that producers have written to a topic, and the broker itself to internal ones. Kafka: MessagesInPerSec."+others, "topic")
	c.section(func(s *sink) {
		n := src.Replicas.Counts()
		s.count(topics, int64(n.Topics))
		s.count(partitions, int64(n.Partitions))
		s.count(leaders, int64(n.Leaders))
		s.count(under, int64(n.UnderReplicated))
		s.count(underMin, int64(n.UnderMinISR))
		for _, t := range src.Replicas.Traffic() {
			s.count(in, t.BytesIn, t.Topic)
			s.count(out, t.BytesOut, t.Topic)
			s.count(messages, t.MessagesIn, t.Topic)
		}
	})
}
