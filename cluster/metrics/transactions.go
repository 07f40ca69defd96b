package metrics

// transactions registers the metrics of the transaction coordinator.
func (c *catalogue) transactions(src *Sources) {
	ids := c.gauge("transaction_ids", "Transactional ids that this broker coordinates.")
	completed := c.counter("transaction_completed_total", "Transactions that have ended in all their partitions, by result: committed, aborted.", "result")
	timedOut := c.counter("transaction_timeouts_total", "Transactions that were aborted because their producer did not end them in time (transaction.timeout.ms).")
	hanging := c.counter("transaction_hanging_total", "Transactions that were aborted in a partition because no coordinator knew them.")
	retries := c.counter("transaction_marker_retries_total", "Times that the end of a transaction had to be sent to a partition again.")
	expired := c.counter("transaction_ids_expired_total", "Transactional ids that were forgotten, after transactional.id.expiration.ms or because there were too many.")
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
