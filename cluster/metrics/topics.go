package metrics

// topics registers the metrics of the partitions on this broker and their traffic.
func (c *catalogue) topics(src *Sources) {
	topics := c.gauge("replica_topics", "Topics with a replica on this broker.")
	partitions := c.gauge("replica_partitions", "Partitions with a replica on this broker. Kafka: PartitionCount.")
	leaders := c.gauge("replica_leaders", "Partitions led by this broker. Kafka: LeaderCount.")
	under := c.gauge("replica_under_replicated_partitions", "Under-replicated partitions led by this broker: the ISR is smaller than the set of assigned replicas. Kafka: UnderReplicatedPartitions.")
	underMin := c.gauge("replica_under_min_isr_partitions", "Partitions led by this broker whose ISR is smaller than min.insync.replicas. Kafka: UnderMinIsrPartitionCount.")
	lapsed := c.gauge("replica_lease_lapsed", "1 if this broker has had no lease from the controller for 1.5 s. "+
		"Its writes with acks=1 then wait for the followers, and are refused where one is down.")

	const others = " At most 1000 topics have their own series; the others are summed under an empty topic label."
	in := c.counter("topic_received_bytes_total", "Record bytes produced to a topic, including the broker's own writes to internal topics. Kafka: BytesInPerSec."+others, "topic")
	out := c.counter("topic_sent_bytes_total", "Record bytes fetched from a topic by consumers. Kafka: BytesOutPerSec."+others, "topic")
	messages := c.counter("topic_received_messages_total", "Records produced to a topic, including the broker's own writes to internal topics. Kafka: MessagesInPerSec."+others, "topic")
	c.section(func(s *sink) {
		n := src.Replicas.Counts()
		s.count(topics, int64(n.Topics))
		s.count(partitions, int64(n.Partitions))
		s.count(leaders, int64(n.Leaders))
		s.count(under, int64(n.UnderReplicated))
		s.count(underMin, int64(n.UnderMinISR))
		s.flag(lapsed, src.Replicas.Lease().Lapsed())
		for _, t := range src.Replicas.Traffic() {
			s.count(in, t.BytesIn, t.Topic)
			s.count(out, t.BytesOut, t.Topic)
			s.count(messages, t.MessagesIn, t.Topic)
		}
	})
}
