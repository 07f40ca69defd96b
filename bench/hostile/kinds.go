package main

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// kind is one kind of attack. weight is its share of all inputs, in thousandths. run sends n inputs
// and then returns; connections passed to attack.hold stay open.
type kind struct {
	name   string
	about  string
	weight int
	run    func(a *attack, n int)
}

// kinds run in this order. Those that hold connections come first, so that they overlap with the
// others.
var kinds = []kind{
	{"lengths", "frames that are announced but never sent, and invalid lengths", 100, (*attack).lengths},
	{"half-open", "silent and half-closed connections", 20, (*attack).halfOpen},
	{"slow", "one byte at a time", 20, (*attack).slow},
	{"unread", "large responses that are never read", 5, (*attack).unread},
	{"garbage", "random bytes", 50, (*attack).garbage},
	{"counts", "arrays, strings and tags longer than the frame", 100, (*attack).counts},
	{"requests", "every API key and version with unusual values", 275, (*attack).requests},
	{"damaged", "the same with flipped bits, and with parts removed, repeated or moved", 275, (*attack).damaged},
	{"batches", "corrupt record batches", 100, (*attack).batches},
	{"bombs", "decompression bombs and false declared sizes", 5, (*attack).bombs},
	{"resets", "connect, send a little, reset", 45, (*attack).resets},
	{"floods", "many requests at once, reset before or after the responses", 5, (*attack).floods},
}

func kindNames() []string {
	names := make([]string, len(kinds))
	for i := range kinds {
		names[i] = kinds[i].name
	}
	return names
}

// count returns this kind's share of all inputs, at least one.
func (k *kind) count(inputs int) int { return max(1, inputs*k.weight/1000) }

const (
	// workers is the number of connections a kind attacks with at the same time, unless it holds them.
	workers = 16
	// attackDialTimeout bounds connecting; the broker's backlog may be full for a moment.
	attackDialTimeout = 5 * time.Second
	// responseTimeout is the timeout for a response. Many inputs get no response, or a delayed one.
	responseTimeout = 40 * time.Millisecond
	// sendTimeout bounds sending where the broker may stop reading.
	sendTimeout = time.Second
	// largestAnswer is the largest response length that is accepted.
	largestAnswer = 256 << 20
)

// attack holds the state of one running kind.
type attack struct {
	ctx   context.Context
	addr  string
	name  string
	seed  uint64
	holds *holds

	inputs, answered, closed, silent, refused atomic.Int64
	strange                                   atomic.Int64 // responses that are invalid for any broker
}

// mostHeld limits the held connections, to stay below the open files limit. Above it, the oldest
// are closed.
const mostHeld = 4000

// holds keeps connections open until release. It is safe for concurrent use.
type holds struct {
	mu    sync.Mutex
	conns []net.Conn
	wg    sync.WaitGroup
	stop  context.CancelFunc
	ctx   context.Context
}

func newHolds(ctx context.Context) *holds {
	h := new(holds)
	h.ctx, h.stop = context.WithCancel(ctx)
	return h
}

func (h *holds) add(c net.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.conns = append(h.conns, c); len(h.conns) > mostHeld {
		reset(h.conns[0])
		h.conns[0] = nil
		h.conns = h.conns[1:]
	}
}

// release stops the background goroutines and resets every connection.
func (h *holds) release() {
	h.stop()
	h.mu.Lock()
	for _, c := range h.conns {
		reset(c)
	}
	h.conns = nil
	h.mu.Unlock()
	h.wg.Wait()
}

// rng returns the random source of input i. It depends only on the seed, the kind and i.
func (a *attack) rng(i int) *rand.Rand {
	h := fnv.New64a()
	_, _ = io.WriteString(h, a.name) // never fails
	return rand.New(rand.NewPCG(a.seed, h.Sum64()+uint64(i)))
}

// each calls f for n inputs from several goroutines. A connection that f leaves in its session is used again.
func (a *attack) each(n int, f func(s *session, rng *rand.Rand)) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for range min(workers, n) {
		wg.Go(func() {
			s := newSession(a)
			defer s.reset()
			for a.ctx.Err() == nil {
				i := int(next.Add(1)) - 1
				if i >= n {
					return
				}
				a.inputs.Add(1)
				f(s, a.rng(i))
			}
		})
	}
	wg.Wait()
}

// dial returns nil when the broker cannot be reached, which is counted.
func (a *attack) dial() *net.TCPConn {
	d := net.Dialer{Timeout: attackDialTimeout}
	c, err := d.DialContext(a.ctx, "tcp", a.addr)
	if err != nil {
		a.refused.Add(1)
		return nil
	}
	return c.(*net.TCPConn)
}

// session is one connection of one goroutine, dialled when needed.
type session struct {
	a    *attack
	conn *net.TCPConn
	buf  [4]byte
	// responseTimeout is the timeout for a response.
	responseTimeout time.Duration
}

func newSession(a *attack) *session { return &session{a: a, responseTimeout: responseTimeout} }

func (s *session) reset() {
	if s.conn != nil {
		reset(s.conn)
		s.conn = nil
	}
}

// reset closes with RST, which leaves no port in TIME_WAIT behind. Errors do not matter: the broker may have closed.
func reset(c net.Conn) {
	if t, ok := c.(*net.TCPConn); ok {
		_ = t.SetLinger(0)
	}
	_ = c.Close()
}

// send sends bytes and waits briefly for one response. It keeps the connection if there was a
// response.
func (s *session) send(p []byte) {
	if s.conn == nil {
		if s.conn = s.a.dial(); s.conn == nil {
			return
		}
	}
	err := s.conn.SetWriteDeadline(time.Now().Add(sendTimeout))
	if err == nil {
		_, err = s.conn.Write(p)
	}
	if err == nil {
		err = s.receive(s.responseTimeout)
	}
	if s.a.count(err); err != nil {
		s.reset()
	}
}

// receive reads and discards one response.
func (s *session) receive(timeout time.Duration) error {
	if err := s.conn.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if _, err := io.ReadFull(s.conn, s.buf[:]); err != nil {
		return err
	}
	n := int32(binary.BigEndian.Uint32(s.buf[:]))
	if n < 4 || n > largestAnswer {
		s.a.strange.Add(1)
		return errors.New("unexpected response")
	}
	_, err := io.CopyN(io.Discard, s.conn, int64(n))
	return err
}

// count counts the outcome of an input.
func (a *attack) count(err error) {
	switch {
	case err == nil:
		a.answered.Add(1)
	case errors.Is(err, os.ErrDeadlineExceeded):
		a.silent.Add(1)
	default:
		a.closed.Add(1)
	}
}

// frame puts the length in front of a request.
func frame(body []byte) []byte {
	return slices.Concat(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body)
}
