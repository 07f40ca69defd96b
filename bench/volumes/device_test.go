package main

import (
	"testing"
	"time"
)

// One operation at a time is limited by the latency, and many at once by the IOPS or the bandwidth.
func TestDeviceKeepsItsLimits(t *testing.T) {
	const operations = 10_000
	for _, c := range []struct {
		size   int
		serial bool
		want   time.Duration
	}{
		{4 << 10, true, 20 * time.Second},
		{4 << 10, false, 10*time.Second - savedTime + 2*time.Millisecond},
		{256 << 10, false, 25*time.Second - savedTime + 2*time.Millisecond},
	} {
		d := &device{profile: profile{Latency: 2 * time.Millisecond, IOPS: 1000, MiB: 100}}
		start := time.Unix(1e9, 0)
		now, done := start, start
		for range operations {
			if done = d.completion(now, c.size); c.serial {
				now = done
			}
		}
		if got := done.Sub(start); (got - c.want).Abs() > time.Microsecond {
			t.Errorf("%+v: took %v", c, got)
		}
	}
}
