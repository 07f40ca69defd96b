// Package timespan formats lengths of time for people.
package timespan

import (
	"fmt"

	"github.com/dustin/go-humanize/english"
)

var units = []struct {
	ms        int64
	one, many string
}{{86_400_000, "day", "days"}, {3_600_000, "h", "h"}, {60_000, "min", "min"}, {1000, "s", "s"}, {1, "ms", "ms"}}

// Format returns the largest unit of a time and the next one, such as "1 day 2 h". It takes milliseconds, because a setting may
// exceed the range of time.Duration.
func Format(ms int64) string {
	for i, unit := range units[:len(units)-1] {
		if ms < unit.ms {
			continue
		}
		text := english.Plural(int(ms/unit.ms), unit.one, unit.many)
		if next := units[i+1]; ms%unit.ms >= next.ms {
			text += fmt.Sprint(" ", ms%unit.ms/next.ms, " ", next.many)
		}
		return text
	}
	return fmt.Sprint(ms, " ms")
}
