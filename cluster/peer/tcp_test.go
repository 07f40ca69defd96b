package peer

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestRedialing(t *testing.T) {
	const ms = time.Millisecond
	for _, test := range []struct{ outage, roundTrip, want time.Duration }{
		{0, ms, ms}, {3100 * ms, ms, 3501 * ms}, {0, 2200 * ms, 2200 * ms}, {time.Hour, ms, 10_000 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			_, err := redialing(func(ctx context.Context, _, _ string) (net.Conn, error) {
				var accepted <-chan time.Time
				if time.Since(began) >= test.outage {
					accepted = time.After(test.roundTrip)
				}
				select {
				case <-accepted:
					conn, _ := net.Pipe()
					return conn, nil
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			})(ctx, "tcp", "seven:9093")
			if took := time.Since(began); took != test.want || (err != nil) != (test.outage > took) {
				t.Errorf("%+v: %v after %v", test, err, took)
			}
		})
	}
}

func TestSilenceLeft(t *testing.T) {
	for name, test := range map[string]struct {
		info unix.TCPInfo
		dead bool
	}{
		"late response":     {unix.TCPInfo{Last_ack_recv: 2100, Last_data_recv: 20_000}, false},
		"long response":     {unix.TCPInfo{Last_ack_recv: 20_000, Last_data_recv: 10}, false},
		"slow link":         {unix.TCPInfo{Last_ack_recv: 4000, Last_data_recv: 4000, Unacked: 9, Rtt: 2e6}, false},
		"not reading":       {unix.TCPInfo{Last_ack_recv: 9000, Last_data_recv: 9000, Notsent_bytes: 1, Probes: 1}, false},
		"not reading, gone": {unix.TCPInfo{Last_ack_recv: 9000, Last_data_recv: 9000, Notsent_bytes: 1, Probes: 3}, true},
		"lost request":      {unix.TCPInfo{Last_ack_recv: 2300, Last_data_recv: 2300, Unacked: 1}, true},
		"lost response":     {unix.TCPInfo{Last_ack_recv: 2300, Last_data_recv: 2300}, true},
	} {
		if left := silenceLeft(&test.info); left <= 0 != test.dead {
			t.Errorf("%s: %v left", name, left)
		}
	}
}
