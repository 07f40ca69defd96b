package peer

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"kserver/internal/testkit"
	"kserver/protocol"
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

// TestSilentHost: a connection whose packets are dropped is replaced. An older one, whose response is only late, is not.
func TestSilentHost(t *testing.T) {
	t.Parallel()
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	c := New(Config{ConnectTimeout: time.Minute, ConnectTimeoutMax: time.Minute})
	defer c.Close()
	// ask sends a request on a new connection. The node calls before, and then responds.
	ask := func(class string, before func(*net.TCPConn)) <-chan error {
		result := make(chan error, 1)
		to := Node{ID: 7, Host: "127.0.0.1", Port: int32(ln.Addr().(*net.TCPAddr).Port)}
		c.Send(to, class, beat(1), time.Minute, func(_ kmsg.Response, err error) { result <- err })
		conn, err := ln.AcceptTCP()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		n := &fakeNode{t: t, known: []protocol.VersionRange{{Key: 12, Max: 3}}, answer: map[int16]func(kmsg.Request) kmsg.Response{
			12: func(r kmsg.Request) kmsg.Response { before(conn); return heartbeat(r) },
		}}
		go n.serve(conn)
		return result
	}
	release := make(chan struct{})
	late := ask("late", func(*net.TCPConn) { <-release })
	for range 2 {
		err := <-ask("cut", func(conn *net.TCPConn) {
			testkit.DropAllPackets(t, conn)
			<-release
		})
		if !errors.Is(err, ErrDisconnected) {
			t.Fatalf("a request to a silent host: %v", err)
		}
	}
	close(release)
	if err := errors.Join(<-late, <-ask("cut", func(*net.TCPConn) {})); err != nil {
		t.Error(err)
	}
}
