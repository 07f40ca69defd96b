package commitdelay

import "time"

const (
	// Interval is the time from one delayed round to the next. A request waits for half of it on average.
	Interval = 800 * time.Microsecond
	// minShared is how many requests must arrive in an Interval for a delay to pay. Below that, it saves under a tenth of the CPU time.
	minShared = 2
	// loadIntervals is the time over which the load is averaged. A shorter one would take the bursts of a light load for a heavy one.
	loadIntervals = 32
)

// Rounds decides when the next commit round of a log directory begins.
type Rounds struct {
	began time.Time // of the last round
	// load is the number of requests in the last loadIntervals, as a moving sum.
	load float64
}

// Began notes a round that takes so many requests, and returns the earliest time for the next, or zero. A request that may not be
// delayed ends that wait. delayable says whether any of this round's may be; otherwise the next one probably has none either.
func (r *Rounds) Began(now time.Time, requests int, delayable bool) (next time.Time) {
	const span = float64(loadIntervals * Interval)
	elapsed := float64(max(now.Sub(r.began), 0))
	r.began, r.load = now, (r.load+float64(requests))*span/(span+elapsed)
	if !delayable || r.load < minShared*loadIntervals {
		return time.Time{}
	}
	return now.Add(Interval)
}
