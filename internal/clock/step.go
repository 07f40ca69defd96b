package clock

import "time"

// step is the rhythm of what a node repeats while nothing happens.
const step = 200 * time.Millisecond

// InStep shortens a wait of d that is repeated, by half at most, so that it ends on a multiple of 200 ms of the time of
// day. Then heartbeats and empty fetches share their wake-ups, which are most of what they cost; those of all nodes do,
// if their clocks agree. Nothing else depends on that.
func InStep(c Clock, d time.Duration) time.Duration {
	if over := time.Duration(c.Now().Add(d).UnixNano()) % step; over > 0 && over <= d/2 {
		return d - over
	}
	return d
}
