package metrics

// shares registers the metrics of share groups.
func (c *catalogue) shares(src *Sources) {
	sessions := c.gauge("share_sessions", "Open share sessions, at most group.share.max.share.sessions. Kafka: ShareSessionsCount.")
	partitions := c.gauge("share_partitions", "Partitions led by this broker that share groups consume, counted once per group.")
	delivered := c.counter("share_delivered_records_total", "Records delivered to share group members, including redeliveries.")
	expired := c.counter("share_lock_timeouts_total", "Times that records were released because a share group member did not acknowledge them before the acquisition lock expired.")
	refused := c.counter("share_sessions_refused_total", "Share sessions rejected because the session limit was reached.")
	c.section(func(s *sink) {
		m := src.Shares.Metrics()
		open, used := src.Shares.Count()
		s.count(sessions, int64(open))
		s.count(partitions, int64(used))
		s.count(delivered, m.Delivered.Load())
		s.count(expired, m.LocksExpired.Load())
		s.count(refused, m.SessionsRefused.Load())
	})
	c.deadLetters(src)
}

// deadLetters registers the metrics of share groups' dead-letter topics.
func (c *catalogue) deadLetters(src *Sources) {
	written := c.counter("share_dead_letters_total", "Records written to dead-letter topics. Kafka: DeadLetterQueueRecordCount.")
	uncopied := c.counter("share_dead_letters_uncopied_total",
		"Dead letters written without the key and value that the group asks for, because the record was too large, deleted or corrupt.")
	dropped := c.counter("share_dead_letters_dropped_total",
		"Records archived without a dead letter, because their group's dead-letter topic was unset while they waited.")
	waiting := c.gauge("share_dead_letters_waiting", "Records whose dead letters are being written or retried.")
	stalled := c.gauge("share_dead_letters_stalled",
		"Waiting records whose dead-letter topic is missing or not allowed, or whose dead letters have failed for 30 seconds.")
	attempts := c.counter("share_dead_letter_produces_total", "Attempts to produce a batch of dead letters. Kafka: DeadLetterQueueTotalProduceRequestsPerSec.")
	failures := c.counter("share_dead_letter_produce_failures_total", "Attempts to produce a batch of dead letters that failed. Kafka: DeadLetterQueueFailedProduceRequestsPerSec.")
	c.section(func(s *sink) {
		m := src.Shares.DeadLetterMetrics()
		s.count(written, m.Written.Load())
		s.count(uncopied, m.Uncopied.Load())
		s.count(dropped, m.Dropped.Load())
		s.count(waiting, m.Waiting.Load())
		s.count(stalled, m.Stalled.Load())
		s.count(attempts, m.Attempts.Load())
		s.count(failures, m.Failures.Load())
	})
}
