package netio

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"kserver/internal/machine"
)

// handshakeStallTimeout is the total time that a handshake may wait for its client while other clients
// wait for a handshake slot.
const handshakeStallTimeout = time.Second

// handshakes tracks the TLS handshakes in progress. crypto/tls blocks during a handshake, so each
// runs on its own goroutine, outside the loops. Only a few may use the CPU at a time, because a
// loop that returns from the kernel has to queue after all runnable goroutines.
type handshakes struct {
	limit        int
	timeout      time.Duration
	stallTimeout time.Duration // handshakeStallTimeout
	turns        chan struct{} // semaphore: one element for each handshake that is using the CPU

	mu       sync.Mutex
	reserved int                           // guarded by mu; handshakes started or about to start
	sockets  map[*handshakeSocket]struct{} // guarded by mu; sockets of the started handshakes
	closed   bool                          // guarded by mu
	ends     sync.WaitGroup

	done   atomic.Int64
	failed [len(handshakeFailures)]atomic.Int64
}

func (h *handshakes) init(cfg *Config) {
	h.limit, h.timeout, h.stallTimeout = cfg.MaxHandshakes, cfg.HandshakeTimeout, handshakeStallTimeout
	h.turns = make(chan struct{}, max(1, min(runtime.GOMAXPROCS(0)-cfg.Loops, machine.Cores()+1)))
	h.sockets = make(map[*handshakeSocket]struct{})
}

// reserve takes a handshake slot and reports whether one was free. If not, it aborts the handshakes
// that have waited handshakeStallTimeout for their client, so that silent or very slow clients cannot lock
// others out.
func (h *handshakes) reserve() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.reserved < h.limit {
		h.reserved++
		return true
	}
	for s := range h.sockets {
		if since := s.silentSince.Load(); since != nil && time.Since(*since) >= h.stallTimeout {
			s.abort()
		}
	}
	return false
}

// release frees a handshake slot.
func (h *handshakes) release() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reserved--
}

func (h *handshakes) inProgress() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return int64(h.reserved)
}

// open creates the socket for a handshake: a duplicate of fd, registered with Go's network poller.
func (h *handshakes) open(fd int) (*handshakeSocket, error) {
	own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, os.NewSyscallError("fcntl", err)
	}
	s := &handshakeSocket{File: os.NewFile(uintptr(own), "socket"), turns: h.turns}
	if err := s.SetDeadline(time.Now().Add(h.timeout)); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return nil, errors.Join(ErrServerClosed, s.Close())
	}
	h.sockets[s] = struct{}{}
	return s, nil
}

// forget closes the socket of a finished handshake. The original descriptor stays open.
func (h *handshakes) forget(s *handshakeSocket) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.sockets, s)
	return s.Close()
}

// start runs a handshake on its own goroutine. After close it runs the handshake inline, where it
// fails without waiting for the client.
func (h *handshakes) start(handshake func()) {
	h.mu.Lock()
	closed := h.closed
	if !closed {
		h.ends.Go(handshake)
	}
	h.mu.Unlock()
	if closed {
		handshake()
	}
}

// close aborts all handshakes and waits for their goroutines. Later handshakes fail at once.
func (h *handshakes) close() {
	h.mu.Lock()
	h.closed = true
	for s := range h.sockets {
		s.abort()
	}
	h.mu.Unlock()
	h.ends.Wait()
}

// handshake performs the TLS handshake of an admitted socket and assigns the socket to a loop, or
// closes it on failure. It runs on its own goroutine.
func (s *Server) handshake(ln *listener, a arrival) {
	h := &s.handshakes
	t, err := h.run(ln.tls, a)
	if err == nil {
		h.done.Add(1)
		s.assign(s.placement.place(s.loops, ln, a.remote.Addr()), ln, a, t)
	} else {
		if !errors.Is(err, ErrServerClosed) && !errors.Is(err, errPortCheck) {
			s.handshakeFailed(ln, a, err)
		}
		closeSocket(ln.loop, a.fd)
		s.leave(ln, a.remote.Addr())
	}
	h.release()
	s.Readmit()
}

// errPortCheck means that the client disconnected without sending a byte, as the TCP check of a load
// balancer does. No handshake began, so none failed.
var errPortCheck = errors.New("netio: the client only checked the port")

// run does the handshake of one socket.
func (h *handshakes) run(config *tls.Config, a arrival) (*tlsSession, error) {
	sock, err := h.open(a.fd)
	if err != nil {
		return nil, err
	}
	w := &wire{arrival: a, sock: sock}
	conn := tls.Server(w, config)
	h.turns <- struct{}{}
	err = conn.Handshake()
	<-h.turns
	w.sock = nil
	if err != nil && w.partial == 0 && w.use.records == 0 && handshakeFailure(err) == failedClientGone {
		err = errPortCheck
	}
	if err := errors.Join(err, h.forget(sock)); err != nil {
		return nil, err
	}
	state := conn.ConnectionState()
	t := &tlsSession{conn: conn, wire: w, state: &state}
	if w.keys {
		_ = t.offload(a.fd) // on failure, this process encrypts
	}
	return t, nil
}

// handshakeSocket is a socket during its handshake. Read and Write may block, and meanwhile let
// another handshake use the CPU.
type handshakeSocket struct {
	*os.File
	turns  chan struct{}
	waited time.Duration // total time spent waiting for the client, excluding the current wait
	// silentSince is the start of the current wait for the client, moved back by the length of all
	// earlier waits. It is nil while the handshake is not waiting.
	silentSince atomic.Pointer[time.Time]
}

// abort makes blocked and future calls fail.
func (s *handshakeSocket) abort() {
	_ = s.SetDeadline(time.Unix(1, 0)) // fails for a closed socket only
}

func (s *handshakeSocket) Read(p []byte) (int, error)  { return s.wait(s.File.Read, p) }
func (s *handshakeSocket) Write(p []byte) (int, error) { return s.wait(s.File.Write, p) }

func (s *handshakeSocket) wait(call func([]byte) (int, error), p []byte) (int, error) {
	since := time.Now().Add(-s.waited)
	s.silentSince.Store(&since)
	<-s.turns
	n, err := call(p)
	s.silentSince.Store(nil)
	s.waited = time.Since(since)
	s.turns <- struct{}{}
	return n, err
}

// handshakeFailures holds the name and log message for each cause of a failed handshake.
var handshakeFailures = [...]struct{ name, message string }{
	failedPlaintext:    {"plaintext", "a plaintext client connected to a TLS listener: set security.protocol=SSL or SASL_SSL in the client"},
	failedTimeout:      {"timeout", "a client did not finish its TLS handshake in time"},
	failedClientGone:   {"client_gone", "a client disconnected during its TLS handshake"},
	failedRefused:      {"refused_by_client", "a client refused the TLS handshake: it may not trust the broker's certificate"},
	failedClientCert:   {"client_certificate", "a client's certificate was not accepted"},
	failedNegotiation:  {"negotiation", "a TLS handshake failed"},
	numHandshakeFailed: {"other", "a TLS handshake failed because of a broker error"},
}

const (
	failedPlaintext = iota
	failedTimeout
	failedClientGone
	failedRefused
	failedClientCert
	failedNegotiation
	numHandshakeFailed
)

// handshakeFailure classifies the error of a failed handshake as an index into handshakeFailures.
func handshakeFailure(err error) int {
	var remote *net.OpError
	if head, ok := errors.AsType[tls.RecordHeaderError](err); ok && head.Conn != nil {
		return failedPlaintext // the first record was not TLS
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return failedTimeout
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, unix.ECONNRESET), errors.Is(err, unix.EPIPE):
		return failedClientGone
	case errors.As(err, &remote) && remote.Op == "remote error":
		return failedRefused
	}
	_, unverified := errors.AsType[*tls.CertificateVerificationError](err)
	if text := err.Error(); unverified || strings.Contains(text, "provide a certificate") || strings.Contains(text, "client certificate") {
		return failedClientCert
	}
	if _, ok := errors.AsType[*os.SyscallError](err); ok {
		return numHandshakeFailed
	}
	return failedNegotiation
}

func (s *Server) handshakeFailed(ln *listener, a arrival, err error) {
	cause := handshakeFailure(err)
	s.handshakes.failed[cause].Add(1)
	attrs := []any{"listener", ln.name, "remote", a.remote, "err", err}
	if refused, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && len(refused.UnverifiedCertificates) > 0 {
		attrs = append(attrs, "certificate", refused.UnverifiedCertificates[0].Subject.String())
	}
	if s.cfg.HandshakeAdvice != nil {
		if advice := s.cfg.HandshakeAdvice(handshakeFailures[cause].name, err); advice != "" {
			attrs = append(attrs, "fix", advice)
		}
	}
	s.warn(s.cfg.Logger, handshakeFailures[cause].name, time.Now(), handshakeFailures[cause].message, attrs...)
}

// HandshakeFailures counts the TLS handshakes that failed, by cause. Any goroutine may call it.
func (s *Server) HandshakeFailures() map[string]int64 {
	out := make(map[string]int64, len(handshakeFailures))
	for i := range handshakeFailures {
		out[handshakeFailures[i].name] = s.handshakes.failed[i].Load()
	}
	return out
}

// listenerTLS wraps a listener's TLS configuration. Each client gets its own clone of the
// configuration chosen for it. The clone uses full-size records from the start and, if kernel TLS
// is available, captures the connection's traffic secret.
func (s *Server) listenerTLS(config *tls.Config) (*tls.Config, error) {
	if config == nil {
		return nil, nil
	}
	if len(config.Certificates) == 0 && config.GetCertificate == nil && config.GetConfigForClient == nil {
		return nil, errors.New("netio: a listener with TLS needs a certificate")
	}
	config = config.Clone()
	choose, kernel := config.GetConfigForClient, s.kernelTLS() == nil
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		chosen := config
		if choose != nil {
			c, err := choose(hello)
			if err != nil {
				return nil, err
			}
			if c != nil {
				chosen = c
			}
		}
		chosen = chosen.Clone()
		chosen.DynamicRecordSizingDisabled = true
		if kernel {
			w := hello.Conn.(*wire)
			w.keys = true
			chosen.KeyLogWriter = keyLog{w, chosen.KeyLogWriter}
		}
		return chosen, nil
	}
	return config, nil
}

// logTLS logs whether the kernel or this process encrypts, if any listener uses TLS.
func (s *Server) logTLS() {
	for _, ln := range s.listeners {
		if ln.tls == nil {
			continue
		}
		if err := s.kernelTLS(); err != nil {
			s.cfg.Logger.Info("TLS is encrypted in user space, without sendfile", "reason", err)
		} else {
			s.cfg.Logger.Info("TLS 1.3 is encrypted by the kernel, with sendfile")
		}
		return
	}
}
