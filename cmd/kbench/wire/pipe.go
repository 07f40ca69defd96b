package wire

import (
	"cmp"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Pipe sends Produce requests on a connection without waiting for their responses. It is safe for concurrent use.
type Pipe struct {
	conn    *Conn
	version int16
	mu      sync.Mutex  // held during a write
	reads   chan func() // one for each outstanding response; nil after Close
}

// Pipe takes the connection over, also after an error. Up to depth requests are outstanding, in at most that version.
func (c *Conn) Pipe(depth int, highest int16) (*Pipe, error) {
	version, err := c.Version(int16(kmsg.Produce), minProduceVersion, highest)
	reads := make(chan func(), depth)
	go func() {
		for read := range reads {
			read()
		}
	}()
	return &Pipe{conn: c, version: version, reads: reads}, cmp.Or(err, c.SetDeadline(time.Time{}))
}

// Send writes a request, and calls done once, perhaps in another goroutine. With acks=0, the response is nil.
func (p *Pipe) Send(req *kmsg.ProduceRequest, done func(kmsg.Response, error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	req.Version = p.version
	if err := p.conn.write(req); err != nil || req.Acks == 0 {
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
