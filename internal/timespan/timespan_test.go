package timespan

import (
	"math"
	"testing"
)

func TestFormat(t *testing.T) {
	const minute, hour, day = 60_000, 3_600_000, 86_400_000
	for ms, want := range map[int64]string{
		0: "0 ms", 999: "999 ms", 1000: "1 s", 1001: "1 s 1 ms", 90_000: "1 min 30 s", hour + 1000: "1 h", 7 * day: "7 days",
		25*hour + 59*minute: "1 day 1 h", math.MaxInt64: "106,751,991,167 days 7 h",
	} {
		if got := Format(ms); got != want {
			t.Errorf("%d ms: %s, want %s", ms, got, want)
		}
	}
}
