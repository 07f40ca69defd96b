//go:build e2e

package cluster

import (
	"bytes"
	"log/slog"
	"net/netip"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/handlers"
	"kserver/cluster/configs"
	"kserver/cluster/peer"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/serial"
	"kserver/protocol"
)

// bubbleNode is a node for a synctest bubble: it has no sockets, and its disk is in memory.
type bubbleNode struct {
	*Node
	disk *vfs.Mem
}

// startBubbleNode starts a node and waits until it serves.
func startBubbleNode(t *testing.T, disk *vfs.Mem, logger *slog.Logger, settings map[string]string) (*bubbleNode, error) {
	list := []configs.Setting{configs.FlagSetting("listeners", "PLAINTEXT://127.0.0.1:9"), configs.FlagSetting("io.backend", "epoll")}
	for key, value := range settings {
		list = append(list, configs.FlagSetting(key, value))
	}
	cfg, err := configs.ParseBroker(list...)
	if err != nil {
		return nil, err
	}
	n := &bubbleNode{disk: disk}
	connect := func() peer.Pool { return &noPeers{} }
	n.Node, err = newNode(Config{Broker: cfg, FS: disk, Logger: logger, DisableWarm: true}, connect, Environment{
		Endpoints: map[string]handlers.Endpoint{"PLAINTEXT": {Host: "node.invalid", Port: 9}},
	})
	if err != nil {
		return nil, err
	}
	if err := n.Join(testContext(t)); err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}

// noPeers is a peer.Pool that reaches no node, whatever address a request has registered.
type noPeers struct{ calls sync.WaitGroup }

func (p *noPeers) Send(_ peer.Node, _ string, _ kmsg.Request, _ time.Duration, done func(kmsg.Response, error)) {
	p.calls.Go(func() { done(nil, peer.ErrUnreachable) })
}

func (*noPeers) Abandon(peer.Node) {}

func (p *noPeers) Connect(_ peer.Node, _ time.Duration, done func(error)) {
	p.calls.Go(func() { done(peer.ErrUnreachable) })
}

func (p *noPeers) Close() { p.calls.Wait() }

// bubbleConn is a connection to a bubbleNode. It does what package front does for a socket.
type bubbleConn struct {
	node   *bubbleNode
	client handlers.Client
	loop   serial.Executor
	last   *bubbleCall
}

func (n *bubbleNode) connect(user string, from handlers.Audience) *bubbleConn {
	c := &bubbleConn{node: n, loop: serial.New()}
	c.client.Addr, c.client.Host = netip.MustParseAddrPort("127.0.0.1:9"), "/127.0.0.1"
	c.client.Listener, c.client.From, c.client.Principal = "PLAINTEXT", from, protocol.Principal{Type: protocol.UserType, Name: user}
	if from == handlers.Controllers {
		c.client.Listener = "CONTROLLER"
	}
	return c
}

func (c *bubbleConn) close() {
	last := c.last
	c.last = nil
	c.loop.Post(func() {
		c.client.Disconnected(c.node.Requests(), false)
		if !last.done.Load() {
			last.request.Cancel()
		}
	})
}

// bubbleCall is a request and its response. It implements handlers.Responder. The test reads its fields
// after synctest.Wait.
type bubbleCall struct {
	conn    *bubbleConn
	request *handlers.Request
	due     func()
	timer   *time.Timer

	// done is atomic, because nothing orders the test's reads before a timer that ends the request later.
	done     atomic.Bool
	response []byte // with its header; empty if there is none
	closed   error  // why the node closed the connection
}

// send starts a request. The previous one must be done.
func (c *bubbleConn) send(h protocol.RequestHeader, body []byte) *bubbleCall {
	const loopFrameBytes = 16 << 10 // as in package front
	broker, api := c.node.Requests(), handlers.Lookup(h.Key)
	x := &bubbleCall{conn: c}
	x.request = handlers.NewRequest(h, body, &c.client, x, broker.Logger)
	x.request.Metrics, c.last = &broker.Metrics, x
	x.Post(func() {
		if api.Mode == handlers.OnLoop && (api.Key == protocol.KeyProduce || len(body) <= loopFrameBytes) {
			api.Run(broker, x.request)
			return
		}
		x.request.Async()
		go x.recovering(func() { api.Run(broker, x.request) })
	})
	return x
}

// recovering logs a panic of f as an error.
func (x *bubbleCall) recovering(f func()) {
	defer func() {
		if v := recover(); v != nil {
			x.request.Logger.Error("handler panicked", "api", protocol.APIName(x.request.Key), "panic", v, "stack", string(debug.Stack()))
		}
	}()
	f()
}

// decode parses the response into resp.
func (x *bubbleCall) decode(resp kmsg.Response) error {
	return resp.ReadFrom(x.response[len(protocol.AppendResponseHeader(nil, resp.Key(), resp.GetVersion(), 0)):])
}

func (x *bubbleCall) Post(f func()) { x.conn.loop.Post(func() { x.recovering(f) }) }

func (x *bubbleCall) Await(d time.Duration, due, late func()) {
	x.due, x.timer = due, time.AfterFunc(d, func() { x.unlessDone(late) })
}

func (x *bubbleCall) Due() {
	x.unlessDone(func() {
		x.timer.Stop()
		x.due()
	})
}

func (x *bubbleCall) unlessDone(f func()) {
	x.Post(func() {
		if !x.done.Load() {
			f()
		}
	})
}

func (x *bubbleCall) Write(p []byte) { x.response = append(x.response, p...) }

func (x *bubbleCall) File(r *engine.Range) {
	defer r.Release()
	p := make([]byte, r.Len())
	if _, err := r.ReadAt(p, r.Offset()); err != nil {
		panic(err)
	}
	x.Write(p)
}

func (x *bubbleCall) Send() {
	if x.done.Swap(true) {
		panic("a request has ended twice")
	}
	if x.timer != nil {
		x.timer.Stop()
	}
}

func (x *bubbleCall) NoResponse() { x.Close(nil) }

func (x *bubbleCall) Close(err error) {
	x.response, x.closed = nil, err
	x.Send()
}

func (x *bubbleCall) ChargeMemory(int64)        {}
func (x *bubbleCall) HasMemory(int64) bool      { return true }
func (x *bubbleCall) Detach(body []byte) []byte { return bytes.Clone(body) }
func (x *bubbleCall) Loop() engine.EventLoop    { return nil }
func (x *bubbleCall) Attempt(_, then func())    { then() }
func (x *bubbleCall) Proceed()                  {}
