package commitdelay

import (
	"slices"
	"testing"
	"time"
)

// syncTimes are those of an NVMe drive and of a virtual machine's local disk.
var syncTimes = []time.Duration{60 * us, 250 * us}

func times(n int, p producer) []producer { return slices.Repeat([]producer{p}, n) }

func TestOpenLoopsShareRounds(t *testing.T) {
	for name, producers := range map[string][]producer{
		"4 steady, 3,700/s":  times(4, producer{interval: 1080 * us}),
		"4 steady, 10,000/s": times(4, producer{interval: 400 * us}),
		"32 steady, 6,400/s": times(32, producer{interval: 5 * ms}),
		"16 steady, 6,400/s": times(16, producer{interval: 2500 * us}),
		"32 remote, 6,400/s": times(32, producer{interval: 5 * ms, roundTrip: 500 * us}),
	} {
		for _, sync := range syncTimes {
			if len(producers) > 4 && sync == syncTimes[0] {
				continue // each needs a few slow rounds to show its pace, which takes longer than the model runs
			}
			before, old := run(1, sync, false, producers...)
			after, now := run(1, sync, true, producers...)
			if after > before*6/10 {
				t.Errorf("%s, syncs of %v: %d rounds, and %d without delays", name, sync, after, before)
			}
			if rise := now[0].median() - old[0].median(); rise > 500*us {
				t.Errorf("%s, syncs of %v: p50 rises by %v", name, sync, rise)
			}
		}
	}
}

func TestClosedLoopsAreNotHeldBack(t *testing.T) {
	load := times(4, producer{interval: 700 * us})
	for name, p := range map[string]producer{
		"one request at a time":                {users: 1, think: 30 * us, jitter: 20 * us},
		"one at a time, a slow client":         {users: 1, think: 500 * us, jitter: 500 * us},
		"three threads of a slow client":       {users: 3, think: 300 * us, jitter: 100 * us},
		"one at a time, remote":                {users: 1, think: 30 * us, jitter: 20 * us, roundTrip: 2 * ms},
		"a full window":                        {users: 50, think: 30 * us, jitter: 20 * us},
		"a full window, remote":                {users: 50, think: 30 * us, jitter: 20 * us, roundTrip: 2 * ms},
		"a window of two, a slow client":       {users: 2, window: 2, think: 300 * us, jitter: 200 * us},
		"three threads":                        {users: 3, think: 30 * us, jitter: 50 * us},
		"three threads, remote":                {users: 3, think: 30 * us, jitter: 50 * us, roundTrip: ms},
		"one at a time, with pauses":           {users: 1, think: 4 * ms},
		"one at a time, with random pauses":    {users: 1, think: 4 * ms, jitter: 3 * ms},
		"four threads that work between sends": {users: 4, think: 30 * us, jitter: 500 * us},
		"flushes":                              {users: 4, flush: true, think: 30 * us, jitter: 50 * us},
		"flushes of a slow client":             {users: 4, flush: true, think: 300 * us, jitter: 200 * us},
	} {
		for _, sync := range syncTimes {
			for _, beside := range [][]producer{nil, times(3, p), load} {
				producers := append([]producer{p}, beside...)
				_, old := run(1, sync, false, producers...)
				_, now := run(1, sync, true, producers...)
				if before, after := len(old[0].latencies), len(now[0].latencies); after < before*97/100 {
					t.Errorf("%s, syncs of %v, beside %d others: %d requests, and %d without delays", name, sync, len(beside), after, before)
				}
			}
		}
	}
}

func TestALightLoadIsNotDelayed(t *testing.T) {
	for _, poisson := range []bool{false, true} {
		producers := times(4, producer{interval: 2 * ms, poisson: poisson})
		_, old := run(1, 250*us, false, producers...)
		_, now := run(1, 250*us, true, producers...)
		if before, after := old[0].median(), now[0].median(); after > before+5*us {
			t.Errorf("random %v: p50 is %v, and %v without delays", poisson, after, before)
		}
	}
}
