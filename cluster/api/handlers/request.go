package handlers

import (
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/login"
	"kserver/cluster/api/usage"
	"kserver/engine"
	"kserver/protocol"
	"kserver/security/acl"
)

// Responder is implemented by package front for each request. It collects the bytes of the response
// and sends them when Send is called. Unless noted otherwise, its methods must be called on the event
// loop of the request's connection.
type Responder interface {
	// Post schedules f on the connection's event loop. Any goroutine may call it.
	Post(f func())
	// Loop returns that loop, or nil if it is none that can use files. Any goroutine may call it.
	Loop() engine.EventLoop
	// Await sets two callbacks, which run on the loop: due after Due is called, and late when d has
	// passed. Neither runs after the request has ended. If late runs first, due still follows if Due
	// was called meanwhile. Call Await at most once per request.
	Await(d time.Duration, due, late func())
	// Due schedules the due callback of Await. Any goroutine may call it, once.
	Due()
	// Write appends a copy of p to the response.
	Write(p []byte)
	// File appends the bytes of r to the response without reading them. The Responder releases r once
	// the bytes are sent or can no longer be sent.
	File(r *engine.Range)
	// Send completes the response. Exactly one of Send, NoResponse and Close ends a request.
	Send()
	// ChargeMemory charges n bytes to the request memory budget until the request ends. Call it on
	// the goroutine that runs Handle, before Handle returns.
	ChargeMemory(n int64)
	// HasMemory reports whether the memory budget allows a request of n bytes to keep waiting. Any
	// goroutine may call it.
	HasMemory(n int64) bool
	// Detach keeps the request body valid until the request ends, and returns the body, which may have
	// moved. The connection's next request waits for Proceed or for the response. Call it before the
	// handler returns.
	Detach(body []byte) []byte
	// Attempt, after Detach, may run work, which is short unless a disk hangs, and must neither block nor use the loop.
	// Afterwards, and also if it skips work, it calls then on the loop.
	Attempt(work, then func())
	// Proceed lets the connection's next request start after Detach.
	Proceed()
	// NoResponse ends the request without a response (acks=0).
	NoResponse()
	// Close closes the connection; err is the reason to log.
	Close(err error)
}

// Client describes the peer of a connection.
type Client struct {
	Addr     netip.AddrPort
	Host     string   // as Kafka shows it: "/127.0.0.1"
	Listener string   // name of the listener that accepted the connection
	From     Audience // the kind of that listener
	// Principal is the client's identity. It is Anonymous until the client authenticates.
	Principal protocol.Principal
	// Groups are those of the client's token, or nil. A re-authentication replaces them while no other request is in progress.
	Groups *acl.Groups
	// Own is set for this node's own requests, which skip authorization.
	Own bool
	// Login is the SASL session. It is nil on listeners without SASL.
	Login *login.Session
	// SoftwareName and SoftwareVersion come from ApiVersions v3+ (KIP-511), and are empty until then.
	SoftwareName    string
	SoftwareVersion string
	// IsNode is set if the client claims to be the kserver node NodeID. The claim grants no permission.
	IsNode bool
	NodeID int32
	// Telemetry is set if the telemetry manager must be notified when the connection closes.
	Telemetry atomic.Bool
	// Shares is set if the share manager must be notified when the connection closes.
	Shares atomic.Bool
	// OneWay is set once a quota or a cluster link may have delayed a Produce request with acks=0; see netio.OneWay.
	OneWay atomic.Bool
	// groups tells a reset of offsets from a consumer's commit; see commitObserver.
	groups groupUse
	// Usage counts the load of the connection. Loop only.
	Usage usage.Meter
	// broker is the peer's node id plus 1 if this connection carries broker heartbeats or Raft
	// messages. Otherwise it is 0.
	broker atomic.Int32
	// sentAway is set if a request has failed with NOT_LEADER_OR_FOLLOWER since the last Metadata request.
	sentAway atomic.Bool
	// highRatio is set if the last Produce request had a batch above produceLoopRatio. Loop only.
	highRatio bool
	// order belongs to the Produce request that is appending.
	order produceOrder
}

// Disconnected notifies the interested components that the client's connection has closed. Package
// front calls it. idle means that this broker closed an idle connection, which is no sign that the
// peer node is down.
func (c *Client) Disconnected(b *Broker, idle bool) {
	if c.Telemetry.Load() {
		b.Telemetry.Disconnected(c)
	}
	if c.Shares.Load() {
		b.Shares.Disconnected(c)
	}
	if id := c.broker.Load() - 1; id >= 0 && !idle {
		b.Control.Disconnected(id)
	}
}

// Request is a request that is being handled. The event loop of its connection owns it until Async is
// called; after that, the goroutine that will respond owns it.
type Request struct {
	protocol.RequestHeader
	// Body holds the bytes after the header. For an OnLoop handler it is valid until the handler
	// returns, and for an OnWorker handler until the request ends.
	Body []byte
	// Client is shared by all requests of the connection.
	Client *Client

	Logger *slog.Logger
	// Metrics counts the errors in the response. It may be nil.
	Metrics *Metrics

	w     Responder
	async bool
	// enclosed receives the response to an enveloped or in-process request. It is nil for other requests.
	enclosed func(kmsg.Response)
	// forwarder is the forwarding broker of an enveloped request, or anyBroker if the envelope does
	// not name it.
	forwarder int32
	// checked is the result of Check, if isChecked is set.
	checked   protocol.Checked
	isChecked bool
	access    access // authorization state
	charged   int64  // bytes of memory charged to the request
	gone      bool   // Cancel was called
	failed    bool   // the response has an error code
	// wait is the delayed operation that the request waits in, or nil.
	wait  Waiting
	use   use
	watch stopwatch

	produce  *delayedProduce // kept for reuse by the next Produce
	fetch    *delayedFetch   // kept for reuse by the next Fetch
	reusable bool
}

// Waiting is a delayed operation that blocks its request's connection, possibly for a long time. Both
// methods are called on the event loop.
type Waiting interface {
	// Cancel is called when the connection has closed. It must end the request, usually with NoResponse.
	Cancel()
	// CompleteNow is called at shutdown or when memory is low. It must respond with the data that is
	// available.
	CompleteNow()
}

// NewRequest prepares a request for the table's handler.
func NewRequest(h protocol.RequestHeader, body []byte, c *Client, w Responder, log *slog.Logger) *Request {
	return &Request{RequestHeader: h, Body: body, Client: c, Logger: log, w: w}
}

// Reset prepares r for another request, with the same Responder. r must be Reusable.
func (r *Request) Reset(h protocol.RequestHeader, body []byte, c *Client) {
	*r = Request{RequestHeader: h, Body: body, Client: c, Logger: r.Logger, w: r.w, produce: r.produce, fetch: r.fetch}
}

// Reusable reports whether nothing refers to the request any more. Call it after the request has
// ended and its handler or posted callback has returned.
func (r *Request) Reusable() bool { return r.reusable }

// ClientHost is the peer's address as Kafka's group descriptions show it.
func (r *Request) ClientHost() string { return r.Client.Host }

// ClientIDString is the client id, "" when the client sent none.
func (r *Request) ClientIDString() string {
	if r.ClientID == nil {
		return ""
	}
	return *r.ClientID
}

// Decode parses the body into msg, sets msg's version and authorizes the request. msg does not alias
// Body. Unauthorized entries are removed from msg, and Reply adds their errors to the response.
//
// If Decode returns false, the request has ended and the handler must return at once. Either the body
// was malformed and the connection is closed, as in Kafka, or the whole request was denied and the
// response is sent.
func (r *Request) Decode(msg kmsg.Request) bool { return r.decode(msg, protocol.Checked.Decode) }

// DecodeAliased is like Decode, but does not copy: strings and byte slices of msg alias Body and are
// valid as long as Body is.
func (r *Request) DecodeAliased(msg kmsg.Request) bool {
	return r.decode(msg, protocol.Checked.DecodeAliased)
}

func (r *Request) decode(msg kmsg.Request, parse func(protocol.Checked, kmsg.Request, []byte) error) bool {
	if !r.Check() {
		return false
	}
	msg.SetVersion(r.Version)
	if err := parse(r.checked, msg, r.Body); err != nil {
		r.Close(err)
		return false
	}
	return r.admit(msg)
}

// Check validates the body without decoding it, and charges the memory that its decoded form will
// need. If the body is malformed, Check closes the connection and returns false.
func (r *Request) Check() bool {
	if r.isChecked {
		return true
	}
	c, err := protocol.Check(r.Key, r.Version, r.Body)
	if err != nil {
		r.Close(err)
		return false
	}
	r.checked, r.isChecked = c, true
	r.ChargeMemory(c.Memory)
	return true
}

// ChargeMemory charges n bytes to the request memory budget until the request ends. Call it before
// the handler returns.
func (r *Request) ChargeMemory(n int64) {
	r.charged += n
	r.w.ChargeMemory(n)
}

// mayWait reports whether the connection is open and the memory budget allows the request to keep
// waiting. Loop only.
func (r *Request) mayWait() bool { return !r.gone && r.w.HasMemory(r.charged) }

// ShedMemory completes a waiting request early if memory is low. Loop only; package front calls it.
func (r *Request) ShedMemory() {
	if r.wait != nil && !r.mayWait() {
		r.CompleteNow()
	}
}

// Detach retains the body of a request in a Pipeline and blocks the connection's next request until
// Attach, so that this request can continue off the loop. Call it before the handler returns.
func (r *Request) Detach() {
	r.Body = r.w.Detach(r.Body)
	r.async = true
}

// Attach returns a detached request to its loop and lets the connection's next request start. Loop only.
func (r *Request) Attach() {
	r.async = false
	r.w.Proceed()
}

// Async declares that the response will be sent later or from another goroutine. Call it before the
// request leaves the loop.
func (r *Request) Async() { r.async = true }

// WaitIn registers the delayed operation that the request waits in. Loop only.
func (r *Request) WaitIn(w Waiting) { r.wait = w }

// Cancel tells the request that its connection has closed. Loop only; package front calls it.
func (r *Request) Cancel() {
	r.gone = true
	if w := r.wait; w != nil {
		r.wait = nil
		w.Cancel()
	}
}

// CompleteNow ends the request's wait at shutdown or when memory is low. Loop only; package front calls it.
func (r *Request) CompleteNow() {
	if w := r.wait; w != nil {
		r.wait = nil
		w.CompleteNow()
	}
}

// Post runs f on the connection's loop. Any goroutine may call it.
func (r *Request) Post(f func()) { r.w.Post(f) }

// Await sets the callbacks for completion (due) and timeout (late): see Responder. Loop only.
func (r *Request) Await(d time.Duration, due, late func()) { r.w.Await(d, due, late) }

// Due schedules the due callback of Await. Any goroutine may call it, once.
func (r *Request) Due() { r.w.Due() }

// Reply encodes resp in the request's version and sends it. After Async, any goroutine may call it. It
// must be called exactly once.
func (r *Request) Reply(resp kmsg.Response) {
	resp.SetVersion(r.Version)
	for _, complete := range slices.Backward(r.access.edits) {
		complete(resp)
	}
	if r.access.changed != nil {
		r.access.changed(resp)
	}
	r.chargeTime()
	if t, ok := resp.(kmsg.SetThrottleResponse); ok && r.use.pause > 0 {
		t.SetThrottle(r.throttleMs())
	}
	r.countErrors(resp)
	if r.enclosed != nil {
		r.enclosed(resp)
		return
	}
	buf := getBuffer()
	var err error
	if *buf, err = protocol.AppendResponse(*buf, r.CorrelationID, resp); err != nil {
		r.Close(err)
		return
	}
	r.sendBuffer(buf)
}

// sendBuffer sends an encoded response and recycles its buffer.
func (r *Request) sendBuffer(buf *[]byte) {
	if r.async {
		r.w.Post(func() { r.send(buf) })
		return
	}
	r.send(buf)
}

// send is like sendBuffer, but must run on the loop.
func (r *Request) send(buf *[]byte) {
	r.wait = nil
	r.w.Write(*buf)
	putBuffer(buf)
	r.w.Send()
}

// NoResponse ends the request without a response.
func (r *Request) NoResponse() {
	if r.async {
		r.w.Post(r.w.NoResponse)
		return
	}
	r.w.NoResponse()
}

// Close ends the connection because of err.
func (r *Request) Close(err error) {
	if r.async {
		r.w.Post(func() { r.w.Close(err) })
		return
	}
	r.w.Close(err)
}

// maxPooledBuffer is the largest buffer capacity kept in the pool, so that rare large responses do
// not pin memory.
const maxPooledBuffer = 64 << 10

var buffers = sync.Pool{New: func() any { b := make([]byte, 0, 1024); return &b }}

func getBuffer() *[]byte { return buffers.Get().(*[]byte) }

func putBuffer(b *[]byte) {
	if cap(*b) > maxPooledBuffer {
		return
	}
	*b = (*b)[:0]
	buffers.Put(b)
}
