package client

import (
	"math"
	"strconv"
	"strings"
	"testing"
	"time"
)

// FuzzPosition checks that a parsed position resolves to an offset between the start and end of any partition.
func FuzzPosition(f *testing.F) {
	for _, text := range []string{
		"start", "end", "7", "-7", "@2024-05-31", "@90m", "@1717113600000",
		"@171711171711363", "@+01717113600", "-9223372036854775808", "9223372036854775807",
	} {
		f.Add(text, int64(5), int64(1000), int64(500))
	}
	now := time.Date(2024, 5, 31, 12, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, text string, start, size, timed int64) {
		p, err := ParsePosition(text, now)
		again, err2 := ParsePosition(text, now)
		if (err == nil) != (err2 == nil) || p != again {
			t.Fatalf("first %+v, %v; then %+v, %v", p, err, again, err2)
		}
		if err != nil {
			// The error begins with the value: text in quotes, or a number in its usual form.
			value := strings.TrimPrefix(text, "@")
			n, notNumber := strconv.ParseInt(value, 10, 64)
			first, _, _ := strings.Cut(err.Error(), " ")
			if !strings.HasPrefix(err.Error(), strconv.Quote(value)) && (notNumber != nil || first != strconv.FormatInt(n, 10)) {
				t.Errorf("%q: the error does not quote the value: %v", text, err)
			}
			return
		}
		start, size = start&math.MaxInt64>>1, size&math.MaxInt64>>1
		end := start + size
		offset, outside := p.In(start, end, timed)
		if offset < start || offset > end {
			t.Errorf("%q is %d in [%d, %d]", text, offset, start, end)
		}
		if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 0 && !strings.HasPrefix(text, "-") && outside != (n < start || n > end) {
			t.Errorf("%q: outside is %v in [%d, %d]", text, outside, start, end)
		}
		p.KgoOffset()
	})
}
