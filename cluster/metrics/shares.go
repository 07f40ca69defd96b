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
}
