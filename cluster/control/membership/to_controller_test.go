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

// TestToController: a request reaches the active controller, even if that changes meanwhile. It is
// executed twice only when a response was lost.
func TestToController(t *testing.T) {
	for _, c := range []struct {
		name string
		// during runs 100 ms after the request was sent to node 1, which takes 3 s to respond.
		during func(n *peertest.Network, active *int32)
		want   string
	}{
		{"slow controller", func(*peertest.Network, *int32) {}, "3s 1"},
		{"crash", func(n *peertest.Network, active *int32) { n.Crash(1); *active = 2 }, "3.12s 2"},
		{"cut off", func(n *peertest.Network, active *int32) { n.Isolate(1); *active = 2 }, "3.5s 2"},
		{"here", func(n *peertest.Network, active *int32) { n.Crash(1); *active = 3 }, "120ms 3"},
		{"no other", func(n *peertest.Network, active *int32) { n.Crash(1); *active = -1 }, "10s timed out waiting for the active controller"},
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
			Active: func(int) (peer.Node, bool, bool) { return peer.Node{ID: active}, active == 3, active > 0 },
		}
		var got []string
		req := kmsg.NewPtrBrokerHeartbeatRequest()
		to.Send("control", req, 10*time.Second, func(resp kmsg.Response, err error) {
			what := strings.TrimPrefix(fmt.Sprint(err), "membership: ")
			if err == nil {
				what = fmt.Sprint(resp.(*kmsg.BrokerHeartbeatResponse).ThrottleMillis)
			}
			got = append(got, fmt.Sprint(now.Now().Sub(start), " ", what))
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

// TestToControllerEndsInTime: the backoff between attempts never exceeds the request's timeout.
func TestToControllerEndsInTime(t *testing.T) {
	now := clock.NewManual(time.Unix(1_000_000, 0))
	to := &ToController{Clock: now, RetryPause: time.Second, Active: func(int) (peer.Node, bool, bool) { return peer.Node{}, false, false }}
	var outcome error
	to.Send("control", kmsg.NewPtrBrokerHeartbeatRequest(), 100*time.Millisecond, func(_ kmsg.Response, err error) { outcome = err })
	now.Advance(100 * time.Millisecond)
	if !errors.Is(outcome, ErrNoController) {
		t.Errorf("at the timeout: %v", outcome)
	}
}

// TestToControllerMoved: NOT_CONTROLLER causes a retry.
func TestToControllerMoved(t *testing.T) {
	now := clock.NewManual(time.Unix(1_000_000, 0))
	asked := 0
	to := &ToController{Clock: now, RetryPause: 20 * time.Millisecond, Active: func(int) (peer.Node, bool, bool) { return peer.Node{}, true, true }}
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

// closingPeers is a controller that closes the connection at every request.
type closingPeers struct {
	peer.Client
	asked int
}

func (p *closingPeers) Send(_ peer.Node, _ string, _ kmsg.Request, _ time.Duration, done func(kmsg.Response, error)) {
	p.asked++
	done(nil, peer.ErrDisconnected)
}

func nodeOne(int) (peer.Node, bool, bool) { return peer.Node{ID: 1}, false, true }

// The client chooses the timeout, so forwarding cannot rely on it to end a request that is too large
// for the controller.
func TestForwardingGivesUpRequestThatClosesConnections(t *testing.T) {
	now, peers := clock.NewManual(time.Unix(1_000_000, 0)), new(closingPeers)
	to := &ToController{Peers: peers, Clock: now, RetryPause: 20 * time.Millisecond, Active: nodeOne}
	var outcome error
	to.Send("forward", kmsg.NewPtrEnvelopeRequest(), 24*time.Hour, func(_ kmsg.Response, err error) { outcome = err })
	now.Advance(time.Minute)
	if !errors.Is(outcome, peer.ErrDisconnected) || peers.asked > 10 {
		t.Errorf("sent %d times, outcome %v", peers.asked, outcome)
	}
}

// One client's short timeout does not close the connection that carries other clients' requests, which
// would then be executed twice.
func TestForwardedTimeoutLeavesOthersAlone(t *testing.T) {
	now := clock.NewManual(time.Unix(1_000_000, 0))
	network := peertest.NewNetwork(now, 1)
	served := map[string]int{}
	network.Join(1, func(req kmsg.Request, answer func(kmsg.Response)) {
		served[string(req.(*kmsg.EnvelopeRequest).RequestData)]++
		now.AfterFunc(100*time.Millisecond, func() { answer(req.ResponseKind()) })
	})
	to := &ToController{Peers: network.Join(2, nil), Clock: now, RetryPause: 20 * time.Millisecond, Active: nodeOne}
	var patient, hasty error
	send := func(name string, timeout time.Duration, outcome *error) {
		to.Send("forward", &kmsg.EnvelopeRequest{RequestData: []byte(name)}, timeout, func(_ kmsg.Response, err error) { *outcome = err })
	}
	send("patient", time.Minute, &patient)
	send("hasty", time.Millisecond, &hasty)
	if now.Advance(time.Millisecond); !errors.Is(hasty, ErrNoController) {
		t.Errorf("at the short timeout: %v", hasty)
	}
	if now.Advance(time.Minute); patient != nil || served["patient"] != 1 {
		t.Errorf("the other request was carried out %d times: %v", served["patient"], patient)
	}
}
