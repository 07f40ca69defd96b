//go:build e2e

package cluster

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// startWithoutLoginTimeout starts a broker with SASL on which only a limit, and never the time, ends a login.
func startWithoutLoginTimeout(t *testing.T, settings ...string) *Broker {
	t.Helper()
	const never = 24 * time.Hour
	return start(t, Config{LoginTimeout: never}, append(withSASL(settings...), "io.backend", "epoll", "num.network.threads", "2")...)
}

// After a restart of the broker, all of its clients connect before the first has logged in.
func TestManyClientsLogInAtOnce(t *testing.T) {
	b := startWithoutLoginTimeout(t)
	defer stopBroker(t, b)
	handshake, authenticate := kmsg.NewPtrSASLHandshakeRequest(), kmsg.NewPtrSASLAuthenticateRequest()
	handshake.Version, handshake.Mechanism, authenticate.SASLAuthBytes = 1, "PLAIN", []byte("\x00alice\x00a")
	clients := make([]*rawConn, 2000)
	for i := range clients {
		clients[i] = dialRaw(t, b)
		clients[i].send(1, handshake)
	}
	for _, c := range clients {
		c.receive(1, handshake.ResponseKind())
	}
	for i, c := range clients {
		resp := kmsg.NewPtrSASLAuthenticateResponse()
		c.send(2, authenticate)
		if c.receive(2, resp); resp.ErrorCode != 0 {
			t.Fatalf("client %d: error %d", i, resp.ErrorCode)
		}
	}
}

// Connections that announce a frame and never log in share 16 MiB. Above that, the oldest are closed.
func TestMemoryBeforeALogin(t *testing.T) {
	const fit, frameBytes = 1024, 16 << 10
	b := startWithoutLoginTimeout(t, "queued.max.request.bytes", "134217728")
	defer stopBroker(t, b)
	for range fit + 10 {
		if _, err := dialRaw(t, b).Write(binary.BigEndian.AppendUint32(nil, frameBytes)); err != nil {
			t.Fatal(err)
		}
	}
	open := int64(0)
	waitFor(t, "connections to be closed", func() bool {
		s := b.front.Stats()
		open = s.Connections
		return s.Accepted == fit+10 && open <= fit
	})
	if open < fit/2 {
		t.Errorf("%d connections are left: too many were evicted", open)
	}
}

func TestLimitsBeforeALogin(t *testing.T) {
	const frameBytes = 10 << 20
	b := startWithoutLoginTimeout(t, "sasl.server.max.receive.size", "10485760")
	defer stopBroker(t, b)
	versions := func(c *rawConn) {
		c.send(1, kmsg.NewPtrApiVersionsRequest())
		c.receive(1, kmsg.NewPtrApiVersionsResponse())
	}

	c := dialRaw(t, b)
	for range 32 {
		versions(c)
	}
	if c.send(1, kmsg.NewPtrApiVersionsRequest()); !c.ended() {
		t.Error("a client may send any number of requests")
	}

	// The memory limit allows only one of two such frames. The other connection is closed.
	for range 2 {
		if _, err := dialRaw(t, b).Write(binary.BigEndian.AppendUint32(nil, frameBytes)); err != nil {
			t.Fatal(err)
		}
	}
	waitFor(t, "the refusal of one frame", func() bool { return b.front.Stats().FrameLengths == 1 })
	versions(dialRaw(t, b)) // short frames do not count against the limit
}
