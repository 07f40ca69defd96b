package peer

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

var errRefused = errors.New("connection refused")

// fakeNode is a remote node reached through pipes. It responds to each request with the handler for
// its API key, or never if the handler returns nil. It closes the connection if a key has no handler.
type fakeNode struct {
	t     *testing.T
	known []protocol.VersionRange

	mu     sync.Mutex
	answer map[int16]func(kmsg.Request) kmsg.Response
	down   bool
	dials  int
	conns  []net.Conn
}

func (n *fakeNode) dial(context.Context, string, string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dials++
	if n.down {
		return nil, errRefused
	}
	ours, theirs := net.Pipe()
	n.conns = append(n.conns, theirs)
	go n.serve(theirs)
	return ours, nil
}

// on sets the handler for an API key.
func (n *fakeNode) on(key int16, answer func(kmsg.Request) kmsg.Response) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.answer[key] = answer
}

func (n *fakeNode) answerFor(key int16) func(kmsg.Request) kmsg.Response {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.answer[key]
}

// crash closes all connections; set down to refuse new ones.
func (n *fakeNode) crash(down bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.conns {
		_ = c.Close()
	}
	n.conns, n.down = nil, down
}

func (n *fakeNode) serve(conn net.Conn) {
	defer conn.Close()
	for {
		frame, err := readFrame(conn, 1<<20)
		if err != nil {
			return
		}
		h, body, err := protocol.ParseRequestHeader(frame)
		if err != nil {
			n.t.Error(err)
			return
		}
		req := protocol.NewRequest(h.Key, h.Version)
		if err := protocol.Decode(req, body); err != nil {
			n.t.Error(err)
			return
		}
		var resp kmsg.Response
		if h.Key == protocol.KeyApiVersions {
			resp = protocol.ApiVersionsResponse(h.Version, n.known, protocol.Features{})
		} else if answer := n.answerFor(h.Key); answer == nil {
			return
		} else if resp = answer(req); resp == nil {
			continue
		}
		out := protocol.AppendResponseHeader(make([]byte, 4), h.Key, h.Version, h.CorrelationID)
		out = resp.AppendTo(out)
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		if _, err := conn.Write(out); err != nil {
			return
		}
	}
}

// heartbeat answers with the generation of the request as throttle time.
func heartbeat(r kmsg.Request) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.HeartbeatResponse)
	resp.ThrottleMillis = r.(*kmsg.HeartbeatRequest).Generation
	return resp
}

func silent(kmsg.Request) kmsg.Response { return nil }

func beat(generation int32) *kmsg.HeartbeatRequest {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Version, req.Generation = 4, generation
	return req
}

// outcome holds the arguments and the time of a done callback.
type outcome struct {
	resp kmsg.Response
	err  error
	at   time.Time
}

// send sends a request and returns the channel that receives its outcome.
func send(c Client, class string, req kmsg.Request, timeout time.Duration) <-chan outcome {
	out := make(chan outcome, 2) // a duplicate outcome is detected at the end of the test
	c.Send(Node{ID: 7, Host: "seven", Port: 9093}, class, req, timeout, func(resp kmsg.Response, err error) {
		out <- outcome{resp, err, time.Now()}
	})
	return out
}

// test runs f in virtual time with a client of one other node.
func test(t *testing.T, cfg Config, f func(t *testing.T, c Client, n *fakeNode)) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNode{
			t: t, known: []protocol.VersionRange{{Key: 18, Max: 4}, {Key: 12, Min: 1, Max: 3}, {Key: 16, Min: 0, Max: 5}},
			answer: map[int16]func(kmsg.Request) kmsg.Response{12: heartbeat},
		}
		cfg.ClientID, cfg.Dial = "broker-1", n.dial
		c := New(cfg)
		defer c.Close()
		defer n.crash(true)
		f(t, c, n)
	})
}

func wantErr(t *testing.T, got outcome, want error) {
	t.Helper()
	if !errors.Is(got.err, want) {
		t.Errorf("got %v, want %v", got.err, want)
	}
}

// TestAnswers checks that responses arrive in order, in the highest version that both sides support.
func TestAnswers(t *testing.T) {
	test(t, Config{}, func(t *testing.T, c Client, n *fakeNode) {
		var outcomes []<-chan outcome
		for i := range int32(100) {
			outcomes = append(outcomes, send(c, "control", beat(i), time.Second))
		}
		for i, out := range outcomes {
			got := <-out
			if got.err != nil {
				t.Fatal(got.err)
			}
			if resp := got.resp.(*kmsg.HeartbeatResponse); resp.ThrottleMillis != int32(i) || resp.Version != 3 {
				t.Errorf("request %d: answer %d in version %d", i, resp.ThrottleMillis, resp.Version)
			}
		}
		if n.dials != 1 {
			t.Errorf("%d connections", n.dials)
		}
	})
}

// TestUnsupported checks that a request with an unsupported API or version fails without affecting others.
func TestUnsupported(t *testing.T) {
	test(t, Config{}, func(t *testing.T, c Client, n *fakeNode) {
		before := send(c, "control", beat(1), time.Second)
		old := beat(2)
		old.Version = 0
		wantErr(t, <-send(c, "control", old, time.Second), ErrUnsupported)
		wantErr(t, <-send(c, "control", kmsg.NewPtrFetchRequest(), time.Second), ErrUnsupported)
		for _, out := range []<-chan outcome{before, send(c, "control", beat(3), time.Second)} {
			wantErr(t, <-out, nil)
		}
		if n.dials != 1 {
			t.Errorf("%d connections", n.dials)
		}
	})
}

// TestClasses checks that a request without a response blocks only its own class. When it times out,
// the connection closes and the later requests fail.
func TestClasses(t *testing.T) {
	test(t, Config{}, func(t *testing.T, c Client, n *fakeNode) {
		n.on(16, silent)
		began := time.Now()
		polled := send(c, "fetch", kmsg.NewPtrListGroupsRequest(), 5*time.Second)
		behind := send(c, "fetch", kmsg.NewPtrListGroupsRequest(), time.Hour)
		wantErr(t, <-send(c, "control", beat(1), time.Second), nil)
		got := <-polled
		wantErr(t, got, ErrTimeout)
		if took := got.at.Sub(began); took != 5*time.Second {
			t.Errorf("timed out after %v", took)
		}
		wantErr(t, <-behind, ErrDisconnected)
		wantErr(t, <-send(c, "fetch", beat(2), time.Second), nil)
	})
}

// TestCrash: calls to a node that closes fail at once, and the next ones reach it after its
// restart.
func TestCrash(t *testing.T) {
	var log bytes.Buffer
	var disconnected []string
	cfg := Config{
		Logger: slog.New(slog.NewTextHandler(&log, nil)), Backoff: time.Second, BackoffMax: 4 * time.Second,
		Disconnected: func(to Node, class string) { disconnected = append(disconnected, fmt.Sprint(to.ID, class)) },
	}
	test(t, cfg, func(t *testing.T, c Client, n *fakeNode) {
		n.on(16, silent)
		wantErr(t, <-send(c, "control", beat(1), time.Second), nil)
		pending := send(c, "control", kmsg.NewPtrListGroupsRequest(), time.Hour)
		synctest.Wait()
		began := time.Now()
		n.crash(true)
		got := <-pending
		wantErr(t, got, ErrDisconnected)
		if !got.at.Equal(began) {
			t.Errorf("told after %v", got.at.Sub(began))
		}
		if want := []string{"7control"}; !slices.Equal(disconnected, want) {
			t.Errorf("disconnected %q, want %q", disconnected, want)
		}

		// A caller that retries without a pause gets a backoff: dials after 0, 1, 3, 7 and 11 s.
		before := n.dials
		for time.Since(began) < 10*time.Second {
			got := <-send(c, "control", beat(2), time.Hour)
			wantErr(t, got, ErrUnreachable)
			wantErr(t, got, errRefused)
		}
		if tries := n.dials - before; tries != 5 {
			t.Errorf("%d attempts to connect", tries)
		}
		n.crash(false)
		wantErr(t, <-send(c, "control", beat(3), time.Hour), nil)
		for _, line := range []string{"cannot connect to a node", "reconnected to the node"} {
			if strings.Count(log.String(), line) != 1 {
				t.Errorf("want %q once in:\n%s", line, &log)
			}
		}
	})
}

// TestQuickToClose: a node that accepts and closes, like one behind a proxy, is not called in a
// busy loop.
func TestQuickToClose(t *testing.T) {
	test(t, Config{Backoff: time.Second, BackoffMax: time.Second}, func(t *testing.T, c Client, n *fakeNode) {
		for range 5 {
			wantErr(t, <-send(c, "control", kmsg.NewPtrListGroupsRequest(), time.Hour), ErrDisconnected)
		}
		began := time.Now()
		n.on(16, empty)
		wantErr(t, <-send(c, "control", kmsg.NewPtrListGroupsRequest(), time.Hour), nil)
		if waited := time.Since(began); waited != time.Second {
			t.Errorf("waited %v", waited)
		}
	})
}

func empty(r kmsg.Request) kmsg.Response { return r.ResponseKind() }

// TestBounds checks the limits on queued requests and on the response size.
func TestBounds(t *testing.T) {
	test(t, Config{MaxWaiting: 2, MaxResponseBytes: 200}, func(t *testing.T, c Client, n *fakeNode) {
		n.on(16, silent)
		first := send(c, "a", kmsg.NewPtrListGroupsRequest(), time.Minute)
		second := send(c, "a", kmsg.NewPtrListGroupsRequest(), time.Hour)
		wantErr(t, <-send(c, "a", beat(1), time.Minute), ErrBusy)
		wantErr(t, <-first, ErrTimeout)
		wantErr(t, <-second, ErrDisconnected)
		wantErr(t, <-send(c, "a", beat(1), time.Minute), nil)

		n.on(16, func(r kmsg.Request) kmsg.Response {
			resp := r.ResponseKind().(*kmsg.ListGroupsResponse)
			resp.Groups = make([]kmsg.ListGroupsResponseGroup, 100)
			return resp
		})
		got := <-send(c, "b", kmsg.NewPtrListGroupsRequest(), time.Minute)
		wantErr(t, got, ErrDisconnected)
		if !strings.Contains(fmt.Sprint(got.err), "exceeds the limit of 200") {
			t.Error(got.err)
		}
	})
}

// TestClose checks that Close fails all pending requests, whatever they are waiting for.
func TestClose(t *testing.T) {
	test(t, Config{}, func(t *testing.T, c Client, n *fakeNode) {
		n.on(16, silent)
		inFlight := send(c, "a", kmsg.NewPtrListGroupsRequest(), time.Hour)
		synctest.Wait()
		n.mu.Lock()
		n.down = true
		n.mu.Unlock()
		<-send(c, "b", beat(1), time.Hour)
		backoff := send(c, "b", beat(1), time.Hour)
		c.Close()
		for _, out := range []<-chan outcome{inFlight, backoff, send(c, "a", beat(1), time.Hour)} {
			wantErr(t, <-out, ErrClosed)
		}
	})
}

// A small request is on its way when Send returns, and is refused or sent on a new connection like any other.
func TestSenderWritesItself(t *testing.T) {
	test(t, Config{}, func(t *testing.T, c Client, n *fakeNode) {
		small := func(req kmsg.Request) <-chan outcome {
			synctest.Wait()
			return send(c, "fetch", &BufferedRequest{Request: req, Buffer: new(Buffer), Small: true}, time.Second)
		}
		for range 2 {
			wantErr(t, <-small(beat(1)), nil)
			wantErr(t, <-small(kmsg.NewPtrFetchRequest()), ErrUnsupported)
			req := beat(2)
			out := small(req)
			if req.Version != 3 {
				t.Error("the request was left to another goroutine")
			}
			wantErr(t, <-out, nil)
			n.crash(false)
		}
	})
}
