package metrics

// transactions registers the metrics of the transaction coordinator.
func (c *catalogue) transactions(src *Sources) {
	ids := c.gauge("transaction_ids", "Transactional ids coordinated by this broker.")
	completed := c.counter("transaction_completed_total", "Transactions completed in all their partitions, by result: committed, aborted.", "result")
	timedOut := c.counter("transaction_timeouts_total", "Transactions aborted because the producer did not end them within transaction.timeout.ms.")
	hanging := c.counter("transaction_hanging_total", "Hanging transactions aborted: they were open on a partition but unknown to any coordinator.")
	retries := c.counter("transaction_marker_retries_total", "Times that a transaction marker had to be sent to a partition again.")
	expired := c.counter("transaction_ids_expired_total", "Transactional ids removed after transactional.id.expiration.ms, or because there were too many.")
	c.section(func(s *sink) {
		m := src.Transactions.Metrics()
		s.count(ids, m.IDs.Load())
		s.count(completed, m.Committed.Load(), "committed")
		s.count(completed, m.Aborted.Load(), "aborted")
		s.count(timedOut, m.TimedOut.Load())
		s.count(hanging, m.Hanging.Load())
		s.count(retries, m.MarkerRetries.Load())
		s.count(expired, m.Expired.Load())
	})
}
