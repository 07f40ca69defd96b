package controller

import (
	"testing"
	"time"

	"kserver/internal/clock"
)

// TestRebalance: a preferred replica that is back in sync leads again after the interval, and not before.
func TestRebalance(t *testing.T) {
	now := clock.NewManual(time.Unix(1_700_000_000, 0))
	f := newFleetWith(t, func(c *Config) {
		c.Clock, c.RebalanceInterval, c.SessionTimeout = now, 5*time.Minute, 24*time.Hour
	})
	topic := f.topic("t", 2, 3)
	f.gone(2)
	f.expect("t", "3 1 [3]")
	f.join(2, 2)
	if r := f.alter(topic, 3, 1, 1, 3, 2); r.ErrorCode != 0 {
		t.Fatalf("%+v", r)
	}
	look := func() {
		f.cfg.Executor.Post(f.rebalance)
	}
	now.Advance(4 * time.Minute)
	look()
	f.expect("t", "3 1 [3 2]")
	now.Advance(2 * time.Minute)
	look()
	f.expect("t", "2 2 [3 2]")
}
