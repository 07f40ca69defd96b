package membership

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/cluster/peer/peertest"
	"kserver/internal/clock"
	"kserver/protocol"
)

// TestToController: a request finds the active controller, also when that moves meanwhile, and is
// done twice only when an answer was lost.
func TestToController(t *testing.T) {
	for _, c := range []struct {
		name string
		// during is what happens 100 ms after the request was sent to node 1, which takes 3 s to
		// answer.
		during func(n *peertest.Network, active *int32)
		want   string
	}{
		{"slow controller", func(*peertest.Network, *int32) {}, "3s 1"},
		{"crash", func(n *peertest.Network, active *int32) { n.Crash(1); *active = 2 }, "3.12s 2"},
		{"cut off", func(n *peertest.Network, active *int32) { n.Isolate(1); *active = 2 }, "3.5s 2"},
		{"here", func(n *peertest.Network, active *int32) { n.Crash(1); *active = 3 }, "120ms 3"},
		{"no other", func(n *peertest.Network, active *int32) { n.Crash(1); *active = -1 }, "10s no active controller"},
	} {
		start := time.Unix(1_000_000, 0)
		now := clock.NewManual(start)
		network := peertest.NewNetwork(now, 1)
		active := int32(1)
		for id := int32(1); id <= 2; id++ {
			network.Join(id, func(req kmsg.Request, answer func(kmsg.Response)) {
				now.AfterFunc(3*time.Second, func() { answer(answerOf(req, id)) })
			})
		}
		to := &ToController{
			Peers: network.Join(3, nil), Clock: now, RetryPause: 20 * time.Millisecond,
			Local:  func(req kmsg.Request, done func(kmsg.Response)) { done(answerOf(req, 3)) },
			Active: func() (peer.Node, bool, bool) { return peer.Node{ID: active}, active == 3, active > 0 },
		}
		var got []string
		req := kmsg.NewPtrBrokerHeartbeatRequest()
		to.Send("control", req, 10*time.Second, func(resp kmsg.Response, err error) {
			what := strings.TrimPrefix(fmt.Sprint(err), "membership: ")
			if err == nil {
				what = fmt.Sprint(resp.(*kmsg.BrokerHeartbeatResponse).ThrottleMillis)
			}
			got = append(got, fmt.Sprint(now.Now().Sub(start), " ", strings.TrimSuffix(what, " answered in time")))
		})
		now.Advance(100 * time.Millisecond)
		c.during(network, &active)
		now.Advance(time.Minute)
		if !slices.Equal(got, []string{c.want}) {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func answerOf(req kmsg.Request, id int32) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.BrokerHeartbeatResponse)
	resp.ThrottleMillis = id
	return resp
}

// TestToControllerEndsInTime: no pause between attempts outlasts the request.
func TestToControllerEndsInTime(t *testing.T) {
	now := clock.NewManual(time.Unix(1_000_000, 0))
	to := &ToController{Clock: now, RetryPause: time.Second, Active: func() (peer.Node, bool, bool) { return peer.Node{}, false, false }}
	var outcome error
	to.Send("control", kmsg.NewPtrBrokerHeartbeatRequest(), 100*time.Millisecond, func(_ kmsg.Response, err error) { outcome = err })
	now.Advance(100 * time.Millisecond)
	if !errors.Is(outcome, ErrNoController) {
		t.Errorf("at the timeout: %v", outcome)
	}
}

// TestToControllerMoved: NOT_CONTROLLER is no answer.
func TestToControllerMoved(t *testing.T) {
	now := clock.NewManual(time.Unix(1_000_000, 0))
	asked := 0
	to := &ToController{Clock: now, RetryPause: 20 * time.Millisecond, Active: func() (peer.Node, bool, bool) { return peer.Node{}, true, true }}
	to.Local = func(req kmsg.Request, done func(kmsg.Response)) {
		asked++
		resp := answerOf(req, 1).(*kmsg.BrokerHeartbeatResponse)
		if asked < 3 {
			resp.ErrorCode = int16(protocol.NotController)
		}
		done(resp)
	}
	outcome := errors.New("none")
	to.Send("control", kmsg.NewPtrBrokerHeartbeatRequest(), time.Second, func(_ kmsg.Response, err error) { outcome = err })
	now.Advance(time.Second)
	if asked != 3 || outcome != nil {
		t.Errorf("asked %d times, %v", asked, outcome)
	}
}
