package evidence

import (
	"testing"
	"time"

	"kserver/internal/clock"
)

func TestLoneControllerTrustsItsClockInTheEnd(t *testing.T) {
	own := clock.NewManual(time.Unix(2e9, 0))
	c := NewClocks(1, own)
	expect := func(when string, got, want int64) {
		t.Helper()
		if got != want {
			t.Errorf("%s: the time is %d, want %d", when, got, want)
		}
	}
	c.Record(2, 0)
	expect("beside an earlier release", c.MajorityMs(false), own.Now().UnixMilli())
	expect("while a broker is awaited", c.MajorityMs(true), 0)
	c.Record(2, 5000)
	own.Advance(time.Second)
	expect("beside a clock that is behind", c.MajorityMs(true), 6000)
	own.Advance(readingLifetime)
	expect("after that broker has stopped", c.MajorityMs(true), own.Now().UnixMilli())
}
