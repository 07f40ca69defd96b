package metrics

// shares registers the metrics of share groups.
func (c *catalogue) shares(src *Sources) {
	sessions := c.gauge("share_sessions", "Open sessions of members of share groups, at most group.share.max.share.sessions. Kafka: ShareSessionsCount.")
	partitions := c.gauge("share_partitions", "Partitions led by this broker that share groups read, counted once for each group.")
	delivered := c.counter("share_delivered_records_total", "Records delivered to members of share groups. A record that is delivered again counts again.")
	expired := c.counter("share_lock_timeouts_total", "Times that records were taken back from members of share groups that had not acknowledged them in time.")
	refused := c.counter("share_sessions_refused_total", "Members of share groups that were refused because as many sessions were open as may be.")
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
