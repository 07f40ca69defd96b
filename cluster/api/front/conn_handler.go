package front

import (
	"container/list"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/cluster/api/handlers"
	"kserver/cluster/api/usage"
	"kserver/cluster/configs"
	"kserver/internal/loglimit"
	"kserver/netio"
	"kserver/protocol"
)

// connHandler implements netio.Handler: it parses request headers and runs the API handlers. All
// event loops share one connHandler. Per-connection state is in conn, which belongs to the
// connection's loop.
type connHandler struct {
	broker  *handlers.Broker
	workers *workers
	logger  *slog.Logger
	closes  closeCounts
	monitor *saturationMonitor
	// checkRevoked is Config.CheckRevoked.
	checkRevoked func(listener string, state *tls.ConnectionState) error
	// loginTimeout is Config.LoginTimeout, with its default.
	loginTimeout time.Duration
	// closeLines rate-limits the warnings about closed connections, by index in closeReasons.
	closeLines loglimit.Limiter[int]
	unserved   unservedRequests
	// nodeLogins rate-limits the warnings about failed logins of other nodes.
	nodeLogins loglimit.Limiter[nodeLogin]
	// throttled counts the requests that wait for a throttle time to end.
	throttled atomic.Int64

	mu           sync.Mutex
	conns        map[*netio.Conn]*conn // open connections
	shards       map[*netio.Loop]*shard
	logins       list.List // the *pendingLogin of each unauthenticated connection, oldest first
	loginCharges int64     // the sum of their charges
	loginBytes   int       // bytes reserved for the large frames of those connections
}

func newConnHandler(w *workers, watch *saturationMonitor, logger *slog.Logger) *connHandler {
	return &connHandler{
		workers: w, monitor: watch, logger: logger, closeLines: loglimit.Limiter[int]{Interval: time.Second},
		conns: map[*netio.Conn]*conn{}, shards: map[*netio.Loop]*shard{},
	}
}

// shard is the state of one event loop. Only that loop uses it.
type shard struct {
	times *handlers.RequestTimes
	usage *usage.Table      // nil until a client connects
	free  []*requestContext // contexts for reuse
}

// freeContexts is the maximum length of a loop's free list.
const freeContexts = 1024

// conn is the state of a connection. It belongs to the connection's loop.
type conn struct {
	client handlers.Client
	header protocol.RequestHeader // header of the last request; its key is noRequest until a request arrives
	shard  *shard                 // state of the connection's loop
	// waiting is the request that blocks the connection's next request, or nil.
	waiting  *requestContext
	order    order
	throttle throttle
	login    *pendingLogin // nil after authentication, or if none is required
	refused  error         // copy of Session.Announced for the loop, because a worker may be using the session
	// dismissal is set when the client's credential has ended.
	dismissal dismissal
}

// noRequest is an invalid API key that means no request has arrived yet.
const noRequest = -1

// Opened implements netio.Handler.
func (f *connHandler) Opened(c *netio.Conn) {
	addr := c.RemoteAddr()
	principal, err := f.certificatePrincipal(c)
	k := &conn{client: handlers.Client{
		Addr: addr, Host: "/" + addr.Addr().Unmap().String(), Listener: c.Listener(), From: f.audience(c.Listener()),
		Principal: principal, Login: f.broker.Logins.Session(c.Listener()),
	}}
	k.header.Key = noRequest
	c.Attachment = k
	f.monitor.wake()
	f.mu.Lock()
	if k.shard = f.shards[c.Loop()]; k.shard == nil {
		k.shard = &shard{times: f.broker.Metrics.Shard()}
		f.shards[c.Loop()] = k.shard
	}
	f.conns[c] = k
	f.mu.Unlock()
	if k.client.From == handlers.Clients {
		if k.shard.usage == nil {
			k.shard.usage = usage.NewTable(c.Loop().Now, &f.broker.Metrics.Users)
		}
		k.client.Usage.Table = k.shard.usage
	}
	if err == nil && c.TLS() != nil { // CloseRevoked misses a connection between its handshake and here
		err = f.checkRevoked(c.Listener(), c.TLS())
	}
	switch {
	case err != nil:
		c.Close(err)
	case k.client.Login != nil:
		f.awaitLogin(c, k)
	default:
		c.Authenticated()
	}
}

// audience returns the kind of a listener: for controllers or for clients.
func (f *connHandler) audience(listener string) handlers.Audience {
	if slices.ContainsFunc(f.broker.Configs.Network.Controller, func(l configs.Listener) bool { return l.Name == listener }) {
		return handlers.Controllers
	}
	return handlers.Clients
}

// completeNow completes all waiting requests at shutdown. Later requests do not wait
// (handlers.Broker.Stopping).
func (f *connHandler) completeNow() {
	f.forEach(func(_ *netio.Conn, k *conn) {
		if k.waiting != nil {
			k.waiting.req.CompleteNow()
		}
		if k.throttle.next != nil {
			f.resume(k)
		}
	})
}

// forEach runs visit for each open connection, on its loop. The connection may have closed by then.
func (f *connHandler) forEach(visit func(*netio.Conn, *conn)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for c, k := range f.conns {
		c.Loop().Post(func() { visit(c, k) })
	}
}

// ShedMemory implements netio.Handler.
func (f *connHandler) ShedMemory(c *netio.Conn) {
	if k := c.Attachment.(*conn); k.waiting != nil {
		k.waiting.req.ShedMemory()
	}
}

// Closed implements netio.Handler.
func (f *connHandler) Closed(c *netio.Conn, err error) {
	f.mu.Lock()
	delete(f.conns, c)
	f.mu.Unlock()
	k := c.Attachment.(*conn)
	f.endLogin(c, k)
	k.client.Usage.Close()
	k.client.Disconnected(f.broker, errors.Is(err, netio.ErrIdle))
	if k.waiting != nil {
		k.waiting.req.Cancel()
	}
	f.dropNext(k)
	f.closed(c, k, err)
}

// dropNext ends the connection's throttled or queued request, if any, without a response.
func (f *connHandler) dropNext(k *conn) {
	if k.throttle.next != nil {
		f.takeThrottled(k).NoResponse()
	}
	if nr := k.order.take(); nr != nil {
		nr.NoResponse()
	}
}

// Request implements netio.Handler.
func (f *connHandler) Request(nr *netio.Request) {
	k := nr.Conn().Attachment.(*conn)
	f.monitor.wake()
	if !f.delay(nr, k, false) {
		f.handle(nr, k, false)
	}
}

// loopFrameBytes is the largest frame that is decoded on an event loop, except for Produce. A larger
// frame can hold thousands of elements, and decoding them would delay the loop's other connections.
const loopFrameBytes = 16 << 10

// lookupAPI returns the API table entry for a frame, or an error if the request is not allowed on
// this connection.
func (k *conn) lookupAPI(frame []byte) (*handlers.API, error) {
	if k.login != nil {
		if k.login.requests++; k.login.requests > maxLoginRequests {
			return nil, errLoginRequests
		}
	}
	session := k.client.Login
	if session != nil && session.Bare() {
		return handlers.BareToken, nil
	}
	if len(frame) < 2 {
		return nil, errShortFrame
	}
	key := int16(binary.BigEndian.Uint16(frame))
	api := handlers.Lookup(key)
	if session != nil {
		if err := session.Admit(key); err != nil {
			return nil, fmt.Errorf("%w: key %d", err, key)
		}
	}
	if api == nil || api.From&k.client.From == 0 {
		_, _ = k.header.Parse(frame) // it names the client, as far as it can be read
		return nil, fmt.Errorf("%w: key %d", protocol.ErrUnknownAPI, key)
	}
	return api, nil
}

// parse reads the header of a frame into k.header and returns the body.
func (k *conn) parse(api *handlers.API, frame []byte) (body []byte, err error) {
	if api == handlers.BareToken {
		k.header = protocol.RequestHeader{Key: api.Key}
		return frame, nil
	}
	body, err = k.header.Parse(frame)
	served := api.Serves(k.header.Version) || k.header.Key == protocol.KeyApiVersions
	switch {
	case served && errors.Is(err, protocol.ErrUnknownAPI): // an ApiVersions version newer than this broker supports
		return body, nil
	case err == nil && !served:
		err = fmt.Errorf("%w: key %d version %d", protocol.ErrUnknownAPI, k.header.Key, k.header.Version)
	}
	return body, err
}

// handle parses a request's header and runs its handler. delayed means that the request was throttled
// or queued, and already holds the connection.
func (f *connHandler) handle(nr *netio.Request, k *conn, delayed bool) {
	x := f.newContext(nr, k)
	frame := nr.Frame()
	api, err := k.lookupAPI(frame)
	if err != nil {
		x.Close(err)
		return
	}
	if k.order.wait(nr, api.Pipeline, delayed) {
		k.shard.keep(x)
		return
	}
	isProduce := api.Key == protocol.KeyProduce
	onWorker := api.Mode == handlers.OnWorker || (!isProduce && len(frame) > loopFrameBytes)
	if onWorker {
		frame = nr.Keep()
	}
	body, err := k.parse(api, frame)
	if err != nil {
		x.Close(err)
		return
	}
	if k.drops(body) {
		x.NoResponse()
		return
	}
	h := k.header
	if x.req = x.spare; x.req != nil {
		x.req.Reset(h, body, &k.client)
	} else {
		x.req = handlers.NewRequest(h, body, &k.client, x, f.logger)
	}
	x.req.Metrics = &f.broker.Metrics
	if api.Pipeline != handlers.NoPipeline {
		x.pipelined, k.order.pipeline = true, api.Pipeline
		k.order.pending++
		k.order.bytes += x.size
	}
	if isProduce {
		k.shard.times.BeginProduce(x.req, x.began)
	}
	x.holds, x.onWorker = delayed, onWorker
	x.start(api)
}
