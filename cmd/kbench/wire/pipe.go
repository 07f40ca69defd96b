package wire

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrDisconnected is the error of a request for a Pipe that is not usable.
var ErrDisconnected = errors.New("the broker has closed the connection, or its SASL session is ending")

// Pipe sends requests of one type on a connection without waiting for their responses. It is safe for concurrent use.
type Pipe struct {
	conn    *Conn
	version int16
	mu      sync.Mutex  // held during a write
	reads   chan func() // one for each outstanding response; nil after Close
	ended   atomic.Bool
}

// Pipe takes the connection over, also after an error. Up to depth requests are outstanding, in a version of that range.
func (c *Conn) Pipe(depth int, key kmsg.Key, lowest, highest int16) (*Pipe, error) {
	version, err := c.Version(int16(key), lowest, highest)
	reads := make(chan func(), depth)
	p := &Pipe{conn: c, version: version, reads: reads}
	err = cmp.Or(err, c.SetDeadline(time.Time{}))
	go func() {
		p.awaitResponse()
		for read := range reads {
			read()
			p.awaitResponse()
		}
	}()
	return p, err
}

// awaitResponse also runs while none is outstanding. With acks=0, nothing else shows that the broker has closed the connection.
func (p *Pipe) awaitResponse() {
	r := &p.conn.r
	r.limit, r.err = 1, nil
	r.peek(1)
	p.ended.Store(r.err != nil)
}

// Usable reports whether the broker still takes requests on the connection, as far as is known.
func (p *Pipe) Usable() bool {
	return !p.ended.Load() && (p.conn.renewAt.IsZero() || time.Now().Before(p.conn.renewAt))
}

// Send writes a request, and calls done once, perhaps in another goroutine. With acks=0, the response is nil.
func (p *Pipe) Send(req kmsg.Request, done func(kmsg.Response, error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.Usable() {
		done(nil, ErrDisconnected)
		return
	}
	req.SetVersion(p.version)
	produce, _ := req.(*kmsg.ProduceRequest)
	if err := p.conn.write(req); err != nil || (produce != nil && produce.Acks == 0) {
		done(nil, err)
		return
	}
	resp, corr := req.ResponseKind(), p.conn.corr
	p.reads <- func() { done(p.conn.read(resp, corr)) }
}

// Close fails the outstanding requests, and all later ones.
func (p *Pipe) Close() {
	_ = p.conn.Close() // it may be closed already
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reads != nil {
		close(p.reads)
		p.reads = nil
	}
}
