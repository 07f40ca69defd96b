package recordtext

import (
	"fmt"
	"time"
)

// CheckMillis rejects a Unix timestamp that is probably not in milliseconds: it has as many digits as
// the current time in seconds, or it would be after the year 5000.
func CheckMillis(n int64) error {
	var unit string
	var meant time.Time
	switch {
	case n >= 1e17:
		unit, meant = "nanoseconds", time.Unix(0, n)
	case n >= 1e14:
		unit, meant = "microseconds", time.UnixMicro(n)
	case n >= 1e9 && n < 1e10:
		unit, meant = "seconds", time.Unix(n, 0)
	default:
		return nil
	}
	return fmt.Errorf("%d looks like %s since 1970; give milliseconds (%d) or a date (%s)",
		n, unit, meant.UnixMilli(), meant.UTC().Format(time.RFC3339))
}

// ParseDate parses a date and time with a zone: RFC 3339, and the forms of databases and of Python, which have a space
// for the T, or a zone such as +0000 or +00.
func ParseDate(text string) (time.Time, bool) {
	for _, separator := range []string{"T", " "} {
		for _, zone := range []string{"Z07:00", "Z0700", "Z07", " Z07:00", " Z0700"} {
			if t, err := time.Parse(time.DateOnly+separator+time.TimeOnly+zone, text); err == nil {
				return t, true
			}
		}
	}
	return time.Time{}, false
}
