package netio

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"kserver/internal/loglimit"
)

// Server owns the listeners and the loops. Its methods may be called from any goroutine except a
// loop's goroutine.
//
// The caller should ensure GOMAXPROCS >= 2: a loop that sleeps in the kernel keeps its P until the
// scheduler notices.
type Server struct {
	cfg     Config
	handler Handler
	loops   []*Loop
	budget  inputBudget
	nextID  atomic.Uint64

	warnings loglimit.Limiter[string] // by subject; see warn

	placement  placement
	handshakes handshakes
	kernelTLS  func() error // returns nil if the kernel can encrypt

	admissionMu sync.Mutex  // held for every call of cfg.Admission
	full        []*listener // guarded by admissionMu; listeners that wait for a connection or handshake slot

	mu        sync.Mutex
	state     serverState // guarded by mu
	backend   Backend     // guarded by mu
	reason    string      // guarded by mu
	listeners []*listener // guarded by mu; a copy, the loops own them once started
}

type serverState uint8

const (
	serverNew serverState = iota
	serverStarted
	serverClosed
)

// New creates a server that passes requests to h. It applies defaults to cfg, validates it, and
// chooses the back-end by probing the kernel. Close must be called even if Start is not.
func New(cfg Config, h Handler) (*Server, error) {
	cfg.EnsureDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	s := &Server{cfg: cfg, handler: h}
	s.warnings.Interval = warnInterval
	s.budget.limit = cfg.InputBudgetBytes
	s.placement.counts = make(map[placed]int64)
	s.handshakes.init(&s.cfg)
	s.kernelTLS = sync.OnceValue(func() error {
		if cfg.NoSendfile {
			return errors.New("sendfile is disabled")
		}
		return KernelTLS()
	})
	var err error
	if s.backend, s.reason, err = chooseBackend(cfg.Backend, cfg.AttemptsFor); err != nil {
		return nil, err
	}
	for i := range cfg.Loops {
		l, err := newLoop(s, i)
		if err != nil {
			return nil, errors.Join(err, s.closeMailboxes())
		}
		s.loops = append(s.loops, l)
	}
	return s, nil
}

// chooseBackend returns the back-end to use and the reason for the choice.
func chooseBackend(want Backend, attemptsFor string) (Backend, string, error) {
	if want == BackendEpoll {
		return BackendEpoll, "forced by configuration", nil
	}
	if want == BackendAuto && attemptsFor != "" {
		return BackendEpoll, "faster with " + attemptsFor, nil
	}
	err := uringUsable()
	switch {
	case err == nil && want == BackendUring:
		return BackendUring, "forced by configuration", nil
	case err == nil:
		return BackendUring, "available", nil
	case want == BackendUring:
		return "", "", fmt.Errorf("netio: io_uring is not available: %w", err)
	}
	return BackendEpoll, "io_uring is not available: " + err.Error(), nil
}

// Listen binds addr ("host:port"; ":0" picks a port) on network "tcp", "tcp4" or "tcp6" and returns
// the bound address. name is the listener name that Conn.Listener reports. If config is not nil,
// connections use TLS; its GetConfigForClient and GetCertificate can supply renewed certificates.
// If the port is in use, the error wraps unix.EADDRINUSE. Call Listen before Accept and Start; the
// kernel queues incoming connections until then.
func (s *Server) Listen(network, addr, name string, config *tls.Config) (net.Addr, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.state {
	case serverStarted:
		return nil, fmt.Errorf("netio: listen on %s: %w", addr, errStarted)
	case serverClosed:
		return nil, fmt.Errorf("netio: listen on %s: %w", addr, ErrServerClosed)
	}
	config, err := s.listenerTLS(config)
	if err != nil {
		return nil, err
	}
	ln, err := bindListener(&s.cfg, network, addr, name)
	if err != nil {
		return nil, err
	}
	ln.tls = config
	ln.loop = s.loops[len(s.listeners)%len(s.loops)]
	s.listeners = append(s.listeners, ln)
	return ln.addr, nil
}

var errStarted = errors.New("netio: server already started")

// Accept starts accepting on the listeners with the given name, before Start opens the others.
func (s *Server) Accept(name string) error {
	return s.accept(func(ln *listener) bool { return ln.name == name })
}

// StartLoops starts the loops, as the first Accept or Start does.
func (s *Server) StartLoops() error { return s.accept(func(*listener) bool { return false }) }

// Start starts accepting on every listener.
func (s *Server) Start() error { return s.accept(func(*listener) bool { return true }) }

// accept starts accepting on the listeners for which the function on returns true. The first call
// starts the loops. With BackendAuto, it falls back to epoll if io_uring cannot be set up (for lack
// of memory or descriptors).
func (s *Server) accept(on func(*listener) bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == serverClosed {
		return fmt.Errorf("netio: start: %w", ErrServerClosed)
	}
	if s.state == serverNew {
		err := s.startLoops()
		if err != nil && s.backend == BackendUring && s.cfg.Backend == BackendAuto {
			s.backend, s.reason = BackendEpoll, "io_uring failed to start: "+err.Error()
			err = s.startLoops()
		}
		if err != nil {
			return err
		}
		s.state = serverStarted
		s.cfg.Logger.Info("event loops started", "backend", s.backend, "reason", s.reason, "loops", len(s.loops))
		s.logTLS()
	}
	for _, ln := range s.listeners {
		if !ln.opened && on(ln) {
			ln.opened = true
			ln.loop.Post(func() { ln.loop.addListener(ln) })
		}
	}
	return nil
}

// startLoops starts every loop, or none.
func (s *Server) startLoops() error {
	opened, proceed := make(chan error, len(s.loops)), make(chan bool, len(s.loops))
	for _, l := range s.loops {
		l.done = make(chan struct{})
		s.cfg.Scope.Go(func() { l.run(s.backend, opened, proceed) })
	}
	var errs []error
	for range s.loops {
		if err := <-opened; err != nil {
			errs = append(errs, err)
		}
	}
	for range len(s.loops) - len(errs) {
		proceed <- errs == nil
	}
	if errs == nil {
		return nil
	}
	for _, l := range s.loops {
		<-l.done
	}
	return fmt.Errorf("netio: %d of %d loops failed to start on %s: %w", len(errs), len(s.loops), s.backend, errs[0])
}

// Backend returns the back-end in use and the reason why it was chosen.
func (s *Server) Backend() (backend Backend, reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.backend, s.reason
}

// Loops returns the event loops, which New creates. The caller must not modify the slice.
func (s *Server) Loops() []*Loop { return s.loops }

// Shutdown shuts the server down gracefully. It stops accepting connections and delivering frames, and
// closes each connection once its peer has received the pending responses. It returns when no
// connection is left, or with ctx's error if ctx ends first. Call Close afterwards.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	if s.state != serverStarted {
		s.mu.Unlock()
		return nil
	}
	for _, l := range s.loops {
		l.Post(l.beginShutdown)
	}
	s.mu.Unlock()
	for _, l := range s.loops {
		select {
		case <-l.quiet:
		case <-l.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Close closes listeners and connections at once, waits for the loops to end
// and releases everything. Unanswered requests may still be answered before
// their connection's Closed returns; functions posted later are dropped. It
// must not be called on a loop.
func (s *Server) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.state {
	case serverClosed:
		return nil
	case serverStarted:
		s.handshakes.close()
		for _, l := range s.loops {
			l.Post(func() { l.stop(ErrServerClosed) })
		}
		for _, l := range s.loops {
			<-l.done
		}
		s.state = serverClosed
		errs := s.closeUnopened()
		for _, l := range s.loops {
			errs = append(errs, l.failed)
		}
		return errors.Join(errs...)
	}
	s.state = serverClosed
	return errors.Join(append(s.closeUnopened(), s.closeMailboxes())...)
}

// closeUnopened closes the listeners that were never passed to a loop. The caller holds mu.
func (s *Server) closeUnopened() (errs []error) {
	for _, ln := range s.listeners {
		if !ln.opened {
			errs = append(errs, unix.Close(ln.fd))
		}
	}
	return errs
}

func (s *Server) closeMailboxes() error {
	var errs []error
	for _, l := range s.loops {
		errs = append(errs, l.mail.close())
	}
	return errors.Join(errs...)
}
