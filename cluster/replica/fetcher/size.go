package fetcher

// fetchSize decides whether a partition's fetches are large (configs.Replication.LargeFetchBytes). It gets one fetch in each round trip,
// so their size limits its rate. Small ones suit a throttle, a failing link, and a replica that catches up anyway.
type fetchSize struct {
	large bool
	lag   int64 // in offsets, after the last fetch
}

// after returns the size that follows a fetch.
func (s fetchSize) after(lag int64, throttled bool) fetchSize {
	outrun := s.lag > 0 && lag >= s.lag
	return fetchSize{large: !throttled && (s.large || lag <= 0 || outrun), lag: lag}
}
