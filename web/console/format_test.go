package console

import (
	"testing"
	"time"
)

func TestSpan(t *testing.T) {
	for _, c := range []struct {
		d    time.Duration
		want string
	}{
		{0, "0 ms"}, {1500 * time.Microsecond, "1 ms"}, {time.Second, "1 s"}, {90 * time.Second, "1 min 30 s"}, {7 * 24 * time.Hour, "7 d"},
		{25*time.Hour + 59*time.Minute, "1 d 1 h"},
	} {
		if got := span(c.d); got != c.want {
			t.Errorf("%s: %s, want %s", c.d, got, c.want)
		}
	}
}
