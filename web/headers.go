package web

import (
	"context"
	"crypto/tls"
	"math"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
)

// A header needs no login, and a parsed one can take ten times its size in memory. These limits keep
// that from being multiplied by the number of connections.
const (
	maxHeaderBytes  = 64 << 10
	maxHeaderFields = 256
	// At most maxLargeHeaders connections may have sent more than smallHeader bytes, TLS included,
	// without a complete header.
	smallHeader     = 8 << 10
	maxLargeHeaders = 256
)

func fieldCount(h http.Header) (n int) {
	for _, values := range h {
		n += len(values)
	}
	return n
}

// largeHeaders holds the connections that are sending a large header, the oldest first. At the limit
// it closes the oldest: a client that means well completes its header at once.
type largeHeaders struct {
	mu      sync.Mutex
	sending []*meteredConn
}

func (h *largeHeaders) add(c *meteredConn) {
	var oldest *meteredConn
	h.mu.Lock()
	if h.sending = append(h.sending, c); len(h.sending) > maxLargeHeaders {
		oldest = h.sending[0]
		h.sending = slices.Delete(h.sending, 0, 1)
	}
	h.mu.Unlock()
	if oldest != nil {
		_ = oldest.Close() // fails only if it is closed already
	}
}

func (h *largeHeaders) remove(c *meteredConn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sending = slices.DeleteFunc(h.sending, func(other *meteredConn) bool { return other == c })
}

// meteredListener accepts connections that report to large.
type meteredListener struct {
	net.Listener
	large *largeHeaders
}

func (l meteredListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &meteredConn{Conn: c, large: l.large}, nil
}

// meteredConn counts the bytes that arrive before a request reaches its handler.
type meteredConn struct {
	net.Conn
	large *largeHeaders
	read  atomic.Int64 // negative between endHeader and beginHeader
}

func (c *meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if read := c.read.Add(int64(n)); read > smallHeader && read-int64(n) <= smallHeader {
		c.large.add(c)
	}
	return n, err
}

func (c *meteredConn) beginHeader() {
	c.endHeader() // net/http answers some requests without the handler
	c.read.Store(0)
}

func (c *meteredConn) endHeader() {
	if c.read.Swap(math.MinInt64) > smallHeader {
		c.large.remove(c)
	}
}

// meterOf returns the meter of a connection that a Server has accepted.
func meterOf(c net.Conn) *meteredConn {
	if encrypted, ok := c.(*tls.Conn); ok {
		c = encrypted.NetConn()
	}
	return c.(*meteredConn)
}

// meterKey is the key of the *meteredConn in the context of a request.
type meterKey struct{}

func withMeter(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, meterKey{}, meterOf(c))
}
