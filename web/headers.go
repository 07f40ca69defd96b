package web

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// A header needs no login, and a parsed one can take 25 times its size in memory. Each connection
// therefore estimates that memory as the bytes arrive, before net/http parses them.
const (
	maxHeaderBytes  = 64 << 10
	maxHeaderFields = 256
	// maxHeaderMemory limits the estimates of all connections of a Server together.
	maxHeaderMemory = 128 << 20

	// memoryPerByte allows for the copies of a line, and memoryPerLine for its entry in a map.
	memoryPerByte = 3
	memoryPerLine = 128
	// maxLinesAhead is about how many fields fit in net/http's read buffer. What arrives with a body
	// may be that many fields of a trailer, or of the next request.
	maxLinesAhead = 1024

	// maxHandshakeBytes limits what a client sends in a TLS handshake. The connection keeps the client's
	// certificates, which are larger when parsed. An ordinary handshake, up to freeHandshakeBytes, is not counted.
	maxHandshakeBytes      = 32 << 10
	freeHandshakeBytes     = 6 << 10
	memoryPerHandshakeByte = 12
)

var errHandshakeTooLarge = fmt.Errorf("the client has sent more than %d bytes", maxHandshakeBytes)

func fieldCount(r *http.Request) int {
	n := len(r.Trailer)
	for _, values := range r.Header {
		n += len(values)
	}
	return n
}

// headerBudget limits the memory of headers and TLS messages. At the limit it closes the connection
// that has the most, so it never closes one that has at most an equal share.
type headerBudget struct {
	limit int

	mu    sync.Mutex
	sizes map[*meteredConn]int // of the open connections
	total int
}

func (b *headerBudget) add(c *meteredConn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sizes[c] = 0
}

func (b *headerBudget) remove(c *meteredConn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.total -= b.sizes[c]
	delete(b.sizes, c)
}

// raise increases the size of a connection. A size never decreases, because net/http and crypto/tls
// keep the request line and their buffers between requests.
// It returns the connection that must be closed for that, or nil.
func (b *headerBudget) raise(c *meteredConn, size int) (largest *meteredConn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	old, open := b.sizes[c]
	if !open || size <= old {
		return nil
	}
	b.sizes[c] = size
	b.total += size - old
	if b.total <= b.limit {
		return nil
	}
	// The largest has at least what was added, so closing it is enough.
	largest = c
	for other, otherSize := range b.sizes {
		if otherSize > size {
			largest, size = other, otherSize
		}
	}
	b.total -= size
	delete(b.sizes, largest)
	return largest
}

// meteredListener accepts connections that report to a budget. It decrypts them if tls is set.
type meteredListener struct {
	net.Listener
	budget *headerBudget
	tls    *tls.Config
	logger *slog.Logger
}

func (l meteredListener) Accept() (net.Conn, error) {
	socket, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &meteredConn{Conn: socket, socket: socket, budget: l.budget}
	if l.tls == nil {
		return c, nil
	}
	encrypted := tls.Server(ciphertext{socket, c}, l.tls)
	c.Conn = encrypted
	return meteredTLSConn{c, encrypted, l.logger}, nil
}

// meteredConn estimates the memory of what net/http reads from a connection, apart from bodies.
type meteredConn struct {
	net.Conn // above TLS, where lines can be counted
	socket   net.Conn
	budget   *headerBudget
	cancel   context.CancelFunc // ends the context of the connection's requests
	// inHandler is set from the end of a header to the end of its response.
	inHandler atomic.Bool

	// These fields belong to the goroutine that reads. header is the estimate for the current request,
	// and undelivered counts the bytes that TLS has received since it last returned any.
	header, linesAhead, undelivered int
	// trailer counts the last bytes that match trailerField. It stays complete after a match.
	trailer    int
	handshaken bool
}

func (c *meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.undelivered = 0
	lines := bytes.Count(b[:n], []byte("\n"))
	if c.declaresTrailer(b[:n]) {
		lines += bytes.Count(b[:n], []byte(","))
	}
	if c.inHandler.Load() {
		lines = min(lines, maxLinesAhead-c.linesAhead)
		c.linesAhead += lines
	} else {
		c.header += n * memoryPerByte
	}
	c.header += lines * memoryPerLine
	c.report()
	return n, err
}

// trailerField lists names, and net/http gives each an entry in a map, even for a request that reaches no handler.
const trailerField = "\ntrailer:"

// declaresTrailer takes the next bytes, and reports whether the connection has ever sent trailerField.
func (c *meteredConn) declaresTrailer(b []byte) bool {
	for i := 0; i < len(b) && c.trailer < len(trailerField); i++ {
		switch {
		case b[i] == '\n':
			c.trailer = 1
		case c.trailer > 0 && b[i]|0x20 == trailerField[c.trailer]: // in any case
			c.trailer++
		default:
			c.trailer = 0
		}
	}
	return c.trailer == len(trailerField)
}

func (c *meteredConn) report() {
	if largest := c.budget.raise(c, c.header+c.undelivered); largest != nil {
		largest.abort()
	}
}

func (c *meteredConn) beginHeader() {
	c.header, c.linesAhead = 0, 0
	c.inHandler.Store(false)
}

// abort closes the connection, and interrupts its request.
func (c *meteredConn) abort() {
	c.cancel()
	_ = c.socket.Close() // fails only if it is closed already
}

func (c *meteredConn) meter() *meteredConn { return c }

// meterOf returns the meter of a connection that a Server has accepted.
func meterOf(c net.Conn) *meteredConn { return c.(interface{ meter() *meteredConn }).meter() }

// meterKey is the key of the *meteredConn in the context of a request.
type meterKey struct{}

func withMeter(ctx context.Context, c net.Conn) context.Context {
	meter := meterOf(c)
	ctx, meter.cancel = context.WithCancel(ctx)
	return context.WithValue(ctx, meterKey{}, meter)
}

// ciphertext is the socket below TLS. It counts the messages that TLS collects, such as the handshake.
type ciphertext struct {
	net.Conn
	meter *meteredConn
}

func (c ciphertext) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	m := c.meter
	if m.undelivered += n; !m.handshaken {
		if m.undelivered > maxHandshakeBytes {
			return 0, errHandshakeTooLarge
		}
		m.header = max(0, m.undelivered-freeHandshakeBytes) * memoryPerHandshakeByte
	}
	m.report()
	return n, err
}

// meteredTLSConn does the handshake that net/http would do for a *tls.Conn.
type meteredTLSConn struct {
	*meteredConn
	tls    *tls.Conn
	logger *slog.Logger
}

// ConnectionState is called by net/http before its first Read, which repeats an error of the handshake.
func (c meteredTLSConn) ConnectionState() tls.ConnectionState {
	_ = c.SetDeadline(time.Now().Add(readTimeout)) // net/http sets new deadlines for each request
	if err := c.tls.Handshake(); err != nil {
		c.logger.Debug("TLS handshake failed", "address", c.RemoteAddr().String(), "err", err)
		if notTLS, ok := errors.AsType[tls.RecordHeaderError](err); ok && notTLS.Conn != nil {
			_, _ = io.WriteString(notTLS.Conn, "HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n")
		}
	}
	c.handshaken = true
	return c.tls.ConnectionState()
}

// CloseWrite lets net/http end a response to a request that it has not read completely.
func (c meteredTLSConn) CloseWrite() error { return c.tls.CloseWrite() }
