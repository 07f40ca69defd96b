package control

import (
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/clock"
)

// A controller of Kafka or an earlier release sends no time, so the timestamps of its batches are the second opinion.
func TestTimeOfAnEarlierController(t *testing.T) {
	const ahead = 1000 * time.Hour
	own := clock.NewManual(time.Unix(2e9, 0))
	c := &clockSkew{cfg: &Config{Clock: own, Majority: new(clock.Majority)}, alone: func() bool { return false }}
	expect := func(skew time.Duration) {
		t.Helper()
		own.Advance(time.Hour)
		c.takeTime(0, false)
		if got := own.Now().Sub(c.cfg.Majority.Earliest(own.Now())); got != skew {
			t.Errorf("records expire %v later than by the broker's clock, want %v", got, skew)
		}
	}
	c.controller.Store(&clock.Reading{Time: own.Now().Add(ahead), Received: own.Now()}) // before the controller's clock was corrected
	c.check(metadata.Committed{Time: own.Now().Add(-ahead).UnixMilli()})
	expect(ahead)
	c.check(metadata.Committed{Time: own.Now().UnixMilli()})
	expect(0)
	c.check(metadata.Committed{Time: own.Now().Add(-time.Hour).UnixMilli()}) // it has arrived late
	expect(0)
}
