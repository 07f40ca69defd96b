package floor

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"
)

const (
	maxFrameBytes   = 100 << 20
	readBufferBytes = 1 << 20
	// writeBufferBytes is SO_SNDBUF, set to kserver's default. With bbr, auto-tuning doubles the
	// CPU time per byte of sending a cached log; without bbr, it makes no difference.
	writeBufferBytes = 256 << 10
	// headBytes is the minimum size of a request header: key, version, correlation id and client id length.
	headBytes = 10
)

// Server is the baseline server. Create one with Listen.
type Server struct {
	dir     string
	options Options
	journal *journal // nil if the server is not durable
	ln      net.Listener
	wg      sync.WaitGroup
	open    context.Context // ends with Close
	close   context.CancelFunc

	waiting atomic.Bool // a fetch waits on the current grown channel

	mu     sync.Mutex
	grown  chan struct{} // closed by the next append
	topics map[string]topic
	errs   []error // of connections
}

// Options select what a Server does in addition to storing batches.
type Options struct {
	Durable    bool // acknowledge a batch only when it is on stable storage
	Decompress bool // decompress the records of every batch, without parsing them
}

// Listen returns a server on address (host:port, an IPv4 address) that keeps its files in dir.
func Listen(address, dir string, o Options) (*Server, error) {
	ln, err := net.Listen("tcp4", address)
	if err != nil {
		return nil, err
	}
	s := &Server{dir: dir, options: o, ln: ln, grown: make(chan struct{}), topics: make(map[string]topic)}
	s.open, s.close = context.WithCancel(context.Background())
	if o.Durable {
		if s.journal, err = openJournal(dir); err != nil {
			return nil, errors.Join(err, ln.Close())
		}
	}
	s.wg.Go(s.accept)
	return s, nil
}

// Address is where the server listens.
func (s *Server) Address() *net.TCPAddr { return s.ln.Addr().(*net.TCPAddr) }

// Close closes all connections, removes the files, and returns the errors of the connections.
func (s *Server) Close() error {
	err := s.ln.Close()
	s.close()
	s.wg.Wait()
	errs := append(s.errs, err)
	if s.journal != nil {
		errs = append(errs, s.journal.close())
	}
	for _, t := range s.topics {
		errs = append(errs, t.close())
	}
	return errors.Join(errs...)
}

// appended returns a channel that is closed by the next append.
func (s *Server) appended() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting.Store(true)
	return s.grown
}

// wake wakes the waiting fetches. It is cheap if there are none.
func (s *Server) wake() {
	if !s.waiting.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting.Store(false)
	close(s.grown)
	s.grown = make(chan struct{})
}

// wait waits for an append, and returns false on timeout or Close.
func (s *Server) wait(appended <-chan struct{}, until time.Time) bool {
	select {
	case <-appended:
		return true
	case <-time.After(time.Until(until)):
	case <-s.open.Done():
	}
	return false
}

func (s *Server) accept() {
	for c, err := s.ln.Accept(); err == nil; c, err = s.ln.Accept() {
		s.wg.Go(func() {
			defer context.AfterFunc(s.open, func() { _ = c.Close() })() // serve ends with it
			defer c.Close()
			served := &conn{server: s, tcp: c.(*net.TCPConn), in: make([]byte, readBufferBytes)}
			err := served.tcp.SetWriteBuffer(writeBufferBytes)
			if err == nil {
				err = served.serve()
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.open.Err() == nil && !ended(err) {
				s.errs = append(s.errs, err)
			}
		})
	}
}

// ended reports whether an error only means that the client disconnected.
func ended(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, unix.EPIPE) || errors.Is(err, unix.ECONNRESET)
}

// conn is one connection.
type conn struct {
	server *Server
	tcp    *net.TCPConn
	in     []byte
	out    []byte // responses, held back until the buffer has no complete request
	round  uint64 // journal round that must be durable before they are sent; 0 for none
	// Used again by each produce request.
	produced     *kmsg.ProduceResponse
	reader       kbin.Reader
	decompressor *decompressor // nil unless the server decompresses
}

// serve handles requests until the client disconnects.
func (c *conn) serve() error {
	from, to := 0, 0 // bytes that are read but not yet processed
	for {
		for to-from >= 4 {
			size := int(binary.BigEndian.Uint32(c.in[from:]))
			if size < headBytes || size > maxFrameBytes {
				return fmt.Errorf("invalid request size of %d bytes", size)
			}
			if to-from < 4+size {
				if 4+size > len(c.in) {
					c.in = append(c.in[from:to:to], make([]byte, 4+size-(to-from))...)
					from, to = 0, to-from
				}
				break
			}
			if err := c.request(c.in[from+4 : from+4+size]); err != nil {
				return err
			}
			from += 4 + size
		}
		if err := c.flush(); err != nil {
			return err
		}
		if from > 0 { // move the partial request to the front of the buffer
			to = copy(c.in, c.in[from:to])
			from = 0
		}
		n, err := c.tcp.Read(c.in[to:])
		if err != nil {
			return err
		}
		to += n
	}
}

func (c *conn) flush() error {
	if c.round > 0 {
		if err := c.server.journal.wait(c.round); err != nil {
			return err
		}
		c.round = 0
	}
	if len(c.out) == 0 {
		return nil
	}
	_, err := c.tcp.Write(c.out)
	c.out = c.out[:0]
	return err
}

// request handles one request. It sends the response or queues it in out.
func (c *conn) request(frame []byte) error {
	key, version := int16(binary.BigEndian.Uint16(frame)), int16(binary.BigEndian.Uint16(frame[2:]))
	corr := binary.BigEndian.Uint32(frame[4:])
	client := max(0, int(int16(binary.BigEndian.Uint16(frame[8:]))))
	if headBytes+client > len(frame) {
		return fmt.Errorf("request with API key %d has a truncated header", key)
	}
	body := frame[headBytes+client:]
	switch {
	case kmsg.Key(key) == kmsg.Produce && version == produceVersion:
		return c.produce(corr, body)
	case kmsg.Key(key) == kmsg.Fetch && version == fetchVersion:
		return c.fetch(corr, body)
	}
	return c.admin(key, version, corr, body)
}

// answer queues a response.
func (c *conn) answer(corr uint32, resp kmsg.Response) {
	start := len(c.out)
	c.out = append(c.out, 0, 0, 0, 0)
	c.out = binary.BigEndian.AppendUint32(c.out, corr)
	if resp.IsFlexible() && kmsg.Key(resp.Key()) != kmsg.ApiVersions {
		c.out = append(c.out, 0) // no tags in the header
	}
	c.out = resp.AppendTo(c.out)
	binary.BigEndian.PutUint32(c.out[start:], uint32(len(c.out)-start-4))
}
