package netio

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
	"kserver/sendfile"
)

// TestMain checks that the tests leak no descriptor and no goroutine. Both belong to the process, so
// each test counts its own descriptors only with -parallel 1. Tests that measure the process, or have
// short timeouts, do not run in parallel.
func TestMain(m *testing.M) {
	if code, ok := childMain(); ok {
		os.Exit(code)
	}
	time.Sleep(time.Nanosecond) // the first timer opens the runtime's poller, whose descriptors are no leak
	slowtest.Overlap()
	before := openFiles()
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) { // no goroutine is left that could close one later
		if after := openFiles(); code == 0 && len(after) > len(before) {
			fmt.Printf("FAIL: descriptors left: %q, before %q\n", after, before)
			code = 1
		}
		os.Exit(code)
	}))
}

// testTimeout is how long a test waits for an expected event.
const testTimeout = 60 * time.Second

// transport selects how a test's server and clients communicate.
type transport struct {
	Backend
	tls bool
}

// eachBackend runs f once per back-end of this machine, with plaintext.
func eachBackend(t *testing.T, f func(t *testing.T, b transport)) {
	for _, b := range []Backend{BackendEpoll, BackendUring} {
		t.Run(string(b), func(t *testing.T) { runTransport(t, transport{b, false}, f) })
	}
}

// eachTransport runs f once per back-end with plaintext and once with TLS.
func eachTransport(t *testing.T, f func(t *testing.T, b transport)) {
	eachBackend(t, f)
	eachTLS(t, f)
}

// eachTLS runs f once per back-end, with TLS.
func eachTLS(t *testing.T, f func(t *testing.T, b transport)) {
	for _, b := range []Backend{BackendEpoll, BackendUring} {
		t.Run(string(b)+" TLS", func(t *testing.T) { runTransport(t, transport{b, true}, f) })
	}
}

func runTransport(t *testing.T, b transport, f func(t *testing.T, b transport)) {
	if b.Backend == BackendUring {
		if err := uringUsable(); err != nil {
			t.Skipf("io_uring: %v", err)
		}
	}
	f(t, b)
}

// testHandler is a Handler made of functions. A nil function does nothing, except that a nil request echoes.
type testHandler struct {
	opened     func(c *Conn)
	request    func(r *Request)
	closed     func(c *Conn, err error)
	shedMemory func(c *Conn)

	opens, closes atomic.Int64
}

func (h *testHandler) Opened(c *Conn) {
	h.opens.Add(1)
	if h.opened != nil {
		h.opened(c)
	}
}

func (h *testHandler) Request(r *Request) {
	if h.request != nil {
		h.request(r)
		return
	}
	echo(r)
}

func (h *testHandler) Closed(c *Conn, err error) {
	h.closes.Add(1)
	if h.closed != nil {
		h.closed(c, err)
	}
}

func (h *testHandler) ShedMemory(c *Conn) {
	if h.shedMemory != nil {
		h.shedMemory(c)
	}
}

func echo(r *Request) {
	r.Response().Write(r.Frame())
	r.Respond()
}

// testServer is a running server with the address of its only listener.
type testServer struct {
	*Server
	t    *testing.T
	addr string
	tls  bool
	more map[string]string // addresses of the other listeners
	h    *testHandler
}

// serve starts a server with one loop, unless cfg says otherwise, and an extra listener for each name
// in more. The cleanup closes the server and checks that it leaked no descriptors or memory.
func serve(t *testing.T, b transport, cfg Config, h *testHandler, more ...string) *testServer {
	t.Helper()
	if flag.Lookup("test.parallel").Value.String() == "1" {
		before := openFiles()
		t.Cleanup(func() {
			eventually(t, "descriptors are closed", func() bool { return len(openFiles()) <= len(before) })
		})
	}
	cfg.Backend = b.Backend
	var config *tls.Config
	if b.tls {
		config = serverConfig(t)
	}
	if cfg.Loops == 0 {
		cfg.Loops = 1
	}
	s, err := New(cfg, h)
	if err != nil {
		t.Fatal(err)
	}
	a, err := s.Listen("tcp", "127.0.0.1:0", "test", config)
	if err != nil {
		t.Fatal(err)
	}
	ts := &testServer{Server: s, t: t, addr: a.String(), tls: b.tls, more: make(map[string]string), h: h}
	for _, name := range more {
		a, err := s.Listen("tcp", "127.0.0.1:0", name, config)
		if err != nil {
			t.Fatal(err)
		}
		ts.more[name] = a.String()
	}
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
		if h.opens.Load() != h.closes.Load() {
			t.Errorf("%d connections opened, %d closed", h.opens.Load(), h.closes.Load())
		}
		if n := s.budget.used.Load(); n != 0 {
			t.Errorf("%d bytes still charged to the input budget", n)
		}
		for _, l := range s.loops {
			if l.kept != 0 || l.mem.inUse != 0 {
				t.Errorf("loop %d: %d kept frames, %d bytes in use", l.index, l.kept, l.mem.inUse)
			}
		}
	})
	return ts
}

// openFiles lists the descriptors of this process, without those of the
// runtime's own poller.
func openFiles() []string {
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		panic(err)
	}
	var out []string
	for _, e := range list {
		to, err := os.Readlink("/proc/self/fd/" + e.Name())
		if err == nil && !strings.HasPrefix(to, "/proc/") {
			out = append(out, e.Name()+" "+to)
		}
	}
	return out
}

var eventually = testkit.Poll{Timeout: testTimeout, Interval: time.Millisecond}.WaitFor

// client is the peer: a plain blocking connection.
type client struct {
	net.Conn // *tls.Conn or tcp
	tcp      *net.TCPConn
	t        *testing.T
	pause    time.Duration // before every read, of at most slowRead bytes
}

// slowRead is the number of bytes that a slow client reads at a time.
const slowRead = 16 << 10

func (c *client) Read(p []byte) (int, error) {
	if c.pause > 0 {
		time.Sleep(c.pause)
		p = p[:min(len(p), slowRead)]
	}
	return c.Conn.Read(p)
}

func (s *testServer) dial() *client {
	s.t.Helper()
	c, err := net.Dial("tcp", s.addr)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { c.Close() })
	out := &client{Conn: c, tcp: c.(*net.TCPConn), t: s.t}
	out.extend()
	if s.tls {
		out.secure(c, clientConfig(s.t))
	}
	return out
}

// reset aborts the connection. A peer that only half-closes would still get its responses.
func (c *client) reset() {
	c.t.Helper()
	if err := c.tcp.SetLinger(0); err != nil {
		c.t.Fatal(err)
	}
	c.tcp.Close()
}

// endWrites half-closes the client's side of the connection.
func (c *client) endWrites() {
	c.t.Helper()
	if c, ok := c.Conn.(*tls.Conn); ok {
		if err := c.CloseWrite(); err != nil {
			panic(err)
		}
	}
	if err := c.tcp.CloseWrite(); err != nil {
		c.t.Fatal(err)
	}
}

func frame(p []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(p))), p...)
}

// extend renews the deadline for the client's next operation.
func (c *client) extend() {
	c.t.Helper()
	if err := c.SetDeadline(time.Now().Add(testTimeout)); err != nil {
		c.t.Fatal(err)
	}
}

func (c *client) send(p []byte) {
	c.t.Helper()
	c.extend()
	if _, err := c.Write(frame(p)); err != nil {
		c.t.Fatalf("send: %v", err)
	}
}

func (c *client) receive() []byte {
	c.t.Helper()
	c.extend()
	p, err := readFrame(c)
	if err != nil {
		c.t.Fatalf("receive: %v", err)
	}
	return p
}

func readFrame(r io.Reader) ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	p := make([]byte, binary.BigEndian.Uint32(head[:]))
	_, err := io.ReadFull(r, p)
	return p, err
}

func (c *client) expect(want []byte) {
	c.t.Helper()
	if got := c.receive(); !bytes.Equal(got, want) {
		c.t.Fatalf("answer %s, want %s", brief(got), brief(want))
	}
}

func brief(p []byte) string {
	if len(p) > 40 {
		return fmt.Sprintf("%q... (%d bytes)", p[:40], len(p))
	}
	return fmt.Sprintf("%q", p)
}

// expectEnd waits for the server to close the connection.
func (c *client) expectEnd() {
	c.t.Helper()
	if n, err := c.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Fatalf("read %d bytes, err %v, want the end", n, err)
	}
}

// onLoop runs f on the loop and waits for it.
func onLoop(t *testing.T, l *Loop, f func()) {
	t.Helper()
	done := make(chan struct{})
	l.Post(func() { f(); close(done) })
	wait(t, done)
}

func wait[T any](t *testing.T, ch <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-ch:
	case <-time.After(testTimeout):
		t.Fatalf("nothing came in %v", testTimeout)
	}
	return v
}

// testContext returns a context that expires after testTimeout.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

// pattern returns n bytes that depend on their position and on the seed.
func pattern(seed, n int) []byte {
	p := make([]byte, n)
	x := uint32(seed)*2654435761 + 1
	for i := range p {
		x = x*1664525 + 1013904223
		p[i] = byte(x >> 24)
	}
	return p
}

// memSource is a Source in memory, optionally also backed by a file. It counts releases.
type memSource struct {
	data     []byte
	file     *os.File // nil: no descriptor
	released atomic.Int64
	reads    atomic.Int64
	slow     time.Duration // delay of each ReadAt

	mu    sync.Mutex
	cold  bool   // Ready returns false, once per call of chill
	waker func() // of the last cold Ready
	asked []int  // lengths given to Ready
}

// newSource makes a source of n bytes; inFile gives it a descriptor.
func newSource(t testing.TB, seed, n int, inFile bool) *memSource {
	t.Helper()
	s := &memSource{data: pattern(seed, n)}
	if !inFile {
		return s
	}
	f, err := os.CreateTemp(t.TempDir(), "range")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	if _, err := f.Write(s.data); err != nil {
		t.Fatal(err)
	}
	s.file = f
	return s
}

func (s *memSource) SendTo(sockFd int, off int64, n int) (int, error) {
	if s.file == nil {
		return 0, sendfile.ErrUnsupported
	}
	return sendfile.Send(sockFd, int(s.file.Fd()), off, n)
}

func (s *memSource) ReadAt(p []byte, off int64) (int, error) {
	s.reads.Add(1)
	time.Sleep(s.slow)
	return bytes.NewReader(s.data).ReadAt(p, off)
}

func (s *memSource) Ready(off int64, n int, wake func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked = append(s.asked, n)
	if s.cold {
		s.cold, s.waker = false, wake
		return false
	}
	return true
}

func (s *memSource) Release() { s.released.Add(1) }

// warmUp calls the wake function of the last cold Ready call. There must have been such a call.
func (s *memSource) warmUp(t *testing.T) {
	t.Helper()
	eventually(t, "Ready was asked", func() bool { s.mu.Lock(); defer s.mu.Unlock(); return s.waker != nil })
	s.mu.Lock()
	f := s.waker
	s.waker = nil
	s.mu.Unlock()
	f()
}

var _ sendfile.Source = (*memSource)(nil)

// echoOnce sends one frame and expects its echo.
func echoOnce(addr string) error {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(testTimeout)); err != nil {
		return err
	}
	if _, err := c.Write(frame([]byte("hello"))); err != nil {
		return err
	}
	got, err := readFrame(c)
	if err == nil && string(got) != "hello" {
		err = fmt.Errorf("answer %q", got)
	}
	return err
}
