package peertest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/internal/clock"
)

// cluster is a set of nodes that record their events.
type cluster struct {
	*Network
	clock *clock.Manual
	start time.Time
	trace []string
	calls [4]peer.Client
}

func newCluster(seed uint64) *cluster {
	start := time.Unix(1_000_000, 0)
	c := &cluster{clock: clock.NewManual(start), start: start}
	c.Network = NewNetwork(c.clock, seed)
	for id := int32(1); id <= 3; id++ {
		c.join(id)
	}
	return c
}

// join starts a node that answers a heartbeat with its own id.
func (c *cluster) join(id int32) {
	c.calls[id] = c.Join(id, func(req kmsg.Request, answer func(kmsg.Response)) {
		c.note("%d got %d", id, req.(*kmsg.HeartbeatRequest).Generation)
		resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
		resp.ThrottleMillis = id
		answer(resp)
	})
}

func (c *cluster) note(format string, args ...any) {
	c.trace = append(c.trace, c.clock.Now().Sub(c.start).String()+" "+fmt.Sprintf(format, args...))
}

func (c *cluster) send(from, to, number int32, timeout time.Duration) {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Version, req.Generation = 4, number
	c.calls[from].Send(peer.Node{ID: to}, "control", req, timeout, func(resp kmsg.Response, err error) {
		switch {
		case err != nil:
			kind := err
			for errors.Unwrap(kind) != nil {
				kind = errors.Unwrap(kind)
			}
			c.note("%d: %s", number, strings.TrimPrefix(kind.Error(), "peer: "))
		default:
			c.note("%d: answer of %d", number, resp.(*kmsg.HeartbeatResponse).ThrottleMillis)
		}
	})
}

func (c *cluster) want(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(c.trace, want) {
		t.Errorf("got\n\t%s\nwant\n\t%s", strings.Join(c.trace, "\n\t"), strings.Join(want, "\n\t"))
	}
	c.trace = nil
}

func TestAnswer(t *testing.T) {
	c := newCluster(1)
	c.SetDelay(10*time.Millisecond, 10*time.Millisecond)
	c.send(1, 2, 100, time.Second)
	c.send(1, 3, 101, time.Second)
	c.send(1, 2, 102, time.Second)
	c.want(t)
	c.clock.Advance(time.Second)
	c.want(t, "10ms 2 got 100", "10ms 3 got 101", "10ms 2 got 102",
		"20ms 100: answer of 2", "20ms 101: answer of 3", "20ms 102: answer of 2")
}

// TestCut checks that a request sent during a network partition arrives after it heals, when the
// sender has given up.
func TestCut(t *testing.T) {
	c := newCluster(1)
	c.Isolate(2)
	c.send(1, 2, 100, time.Second)
	c.send(1, 3, 101, time.Second)
	c.clock.Advance(2 * time.Second)
	c.want(t, "0s 3 got 101", "0s 101: answer of 3", "1s 100: request timed out")
	c.Heal()
	c.send(1, 2, 102, time.Second)
	c.clock.Advance(time.Second)
	c.want(t, "2s 2 got 100", "2s 2 got 102", "2s 102: answer of 2")
	c.Cut(2, 1) // responses do not get through
	c.send(1, 2, 103, time.Second)
	c.send(1, 2, 104, 2*time.Second)
	c.clock.Advance(time.Second)
	c.want(t, "3s 2 got 103", "3s 2 got 104", "4s 103: request timed out", "4s 104: the connection closed before the response")
}

// TestCrash: the others notice at once, and the node that crashed notices nothing.
func TestCrash(t *testing.T) {
	c := newCluster(1)
	c.SetDelay(10*time.Millisecond, 10*time.Millisecond)
	c.send(1, 2, 100, time.Second)
	c.clock.Advance(10 * time.Millisecond)
	c.send(1, 2, 101, time.Second)
	c.send(2, 3, 102, time.Second)
	c.Crash(2)
	c.send(2, 3, 103, time.Second)
	c.clock.Advance(time.Second)
	// The response to 100 was in flight, and the connection closed after it.
	c.want(t, "10ms 2 got 100", "20ms 100: answer of 2", "20ms 3 got 102",
		"20ms 101: the connection closed before the response")
	c.send(1, 2, 104, time.Second)
	c.clock.Advance(20 * time.Millisecond)
	c.join(2)
	c.send(1, 2, 105, time.Second)
	c.clock.Advance(time.Second)
	c.want(t, "1.03s 104: cannot reach the node: connection refused", "1.04s 2 got 105", "1.05s 105: answer of 2")
	c.calls[1].Close()
	c.send(1, 2, 106, time.Second)
	c.clock.Advance(time.Second)
	c.want(t, "2.03s 106: closed")
}

// TestClosing checks that each side is notified when the other closes a connection.
func TestClosing(t *testing.T) {
	c := newCluster(1)
	c.Crash(2)
	c.calls[2] = c.Add(2, Machine{
		Accept: func(_, port int32) (Handler, func()) {
			c.note("port %d", port)
			return func(kmsg.Request, func(kmsg.Response)) {}, func() { c.note("2 hears") }
		},
		Disconnected: func(to peer.Node, class string) { c.note("%s to %d closed", class, to.ID) },
	})
	c.send(1, 2, 100, time.Second)
	c.clock.Advance(time.Millisecond)
	c.Crash(1)
	c.clock.Advance(time.Millisecond)
	c.send(2, 3, 101, time.Second)
	c.clock.Advance(time.Millisecond)
	c.Crash(3)
	c.clock.Advance(time.Millisecond)
	c.want(t, "0s port 0", "1ms 2 hears", "2ms 3 got 101", "2ms 101: answer of 3", "3ms control to 3 closed")
}

// TestSeed checks that the seed determines delays and losses.
func TestSeed(t *testing.T) {
	run := func(seed uint64) []string {
		c := newCluster(seed)
		c.SetDelay(time.Millisecond, 50*time.Millisecond)
		c.SetLoss(0.02)
		for i := range int32(200) {
			c.send(1+i%3, 1+(i+1)%3, i, time.Second)
			c.clock.Advance(time.Millisecond)
		}
		c.clock.Advance(time.Minute)
		return c.trace
	}
	first := run(7)
	if !slices.Equal(first, run(7)) {
		t.Error("two runs of a seed differ")
	}
	if slices.Equal(first, run(8)) {
		t.Error("two seeds do the same")
	}
	all := strings.Join(first, "\n")
	if answers, lost := strings.Count(all, "answer of"), strings.Count(all, "connection closed"); answers+lost != 200 || lost < 20 || answers < 20 {
		t.Errorf("%d answers, %d lost", answers, lost)
	}
}

// TestSystemClock checks that responses arrive in order even when timers fire concurrently.
func TestSystemClock(t *testing.T) {
	n := NewNetwork(clock.System, 1)
	n.Join(2, func(req kmsg.Request, answer func(kmsg.Response)) {
		resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
		resp.ThrottleMillis = req.(*kmsg.HeartbeatRequest).Generation
		go answer(resp)
	})
	c := n.Join(1, nil)
	var all sync.WaitGroup
	for i := range int32(500) {
		req := kmsg.NewPtrHeartbeatRequest()
		req.Version, req.Generation = 4, i
		all.Add(1)
		c.Send(peer.Node{ID: 2}, "control", req, time.Minute, func(resp kmsg.Response, err error) {
			defer all.Done()
			if err != nil || resp.(*kmsg.HeartbeatResponse).ThrottleMillis != i {
				t.Errorf("request %d: %+v, %v", i, resp, err)
			}
		})
	}
	all.Wait()
}
