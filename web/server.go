package web

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"

	"kserver/internal/lifetime"
)

const (
	// readTimeout limits the time to receive a request, and writeTimeout the time until its response
	// is sent. Handlers should use a shorter timeout, so that they can still report an error.
	readTimeout  = 10 * time.Second
	writeTimeout = 60 * time.Second
	idleTimeout  = 2 * time.Minute
	// closeTimeout is how long Close waits for requests in progress.
	closeTimeout = time.Second
)

// Config configures a Server.
type Config struct {
	// Hosts are the accepted values of the Host header, in addition to IP addresses and localhost.
	Hosts []string
	// HostsKey is the configuration key that sets Hosts. The response to a rejected host names it.
	HostsKey string
	// CheckHost selects the requests whose Host header must be known. Nil selects all.
	CheckHost func(*http.Request) bool
	// Refuse writes the response to a rejected request. Nil writes plain text.
	Refuse func(w http.ResponseWriter, status int, message string)
	// TLS configures the https:// listeners. It is required if there are any.
	TLS *tls.Config
	// Revoked returns an error if a client's certificate was revoked after its handshake. Optional.
	Revoked func(*tls.ConnectionState) error
	Logger  *slog.Logger
}

// Server serves HTTP on a set of listeners.
type Server struct {
	listeners      []listener
	maxConnections int
	connections    atomic.Int64 // open connections of all listeners
	headers        headerBudget

	// Serve sets these fields.
	http    *http.Server
	logger  *slog.Logger
	serving sync.WaitGroup
	scope   *lifetime.Scope // of the connections, and the work that their requests leave in the background
}

// scopeKey is the key of Server.scope in the context of a request.
type scopeKey struct{}

type listener struct {
	net.Listener
	scheme string // http or https
}

// Listen binds the addresses, which have the form http://host:port or https://host:port. Requests
// are not served until Serve. A listener that has maxConnections open accepts no more until one closes.
func Listen(addresses []string, maxConnections int) (*Server, error) {
	s := &Server{maxConnections: maxConnections, headers: headerBudget{limit: maxHeaderMemory, sizes: map[*meteredConn]int{}}}
	for _, address := range addresses {
		scheme, address, _ := strings.Cut(address, "://")
		l, err := net.Listen("tcp", address)
		if err != nil {
			return nil, errors.Join(err, s.closeListeners())
		}
		s.listeners = append(s.listeners, listener{netutil.LimitListener(l, maxConnections), strings.ToLower(scheme)})
	}
	return s, nil
}

// Serve starts passing requests to handler in the background. Cross-site writes and requests for
// unknown hosts never reach the handler. Serve must be called at most once.
func (s *Server) Serve(cfg Config, handler http.Handler) {
	s.scope, s.logger = lifetime.New(), cfg.Logger
	s.http = &http.Server{
		Handler: s.shed(guard(cfg, handler)), ReadTimeout: readTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: maxHeaderBytes, ConnState: s.count, ConnContext: withMeter,
		ErrorLog:    slog.NewLogLogger(cfg.Logger.Handler(), slog.LevelDebug),
		BaseContext: func(net.Listener) context.Context { return context.WithValue(s.scope.Context(), scopeKey{}, s.scope) },
	}
	for _, l := range s.listeners {
		accept := meteredListener{Listener: l.Listener, budget: &s.headers, logger: cfg.Logger}
		if l.scheme == "https" {
			accept.tls = cmp.Or(cfg.TLS, new(tls.Config)) // never plain text
		}
		s.serving.Go(func() {
			if err := s.http.Serve(accept); !errors.Is(err, http.ErrServerClosed) {
				cfg.Logger.Error("HTTP listener failed", "address", l.Addr().String(), "err", err)
			}
		})
	}
}

func (s *Server) count(c net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		s.scope.Enter()
		s.headers.add(meterOf(c))
		s.connections.Add(1)
	case http.StateIdle:
		meterOf(c).beginHeader()
	case http.StateClosed, http.StateHijacked:
		s.headers.remove(meterOf(c))
		s.connections.Add(-1)
		s.scope.Leave()
	}
}

// shed turns keep-alive off while more than three quarters of the connections are in use, so that
// idle connections cannot lock out new clients.
func (s *Server) shed(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Context().Value(meterKey{}).(*meteredConn).inHandler.Store(true)
		if s.connections.Load() > int64(s.maxConnections*3/4) {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// URLs returns the base URL of each listener.
func (s *Server) URLs() (urls []string) {
	for _, l := range s.listeners {
		urls = append(urls, l.scheme+"://"+l.Addr().String())
	}
	return urls
}

// Close closes the listeners, waits up to closeTimeout for requests in progress, and then closes
// their connections, cancels their handlers and waits for those. It must be called only once.
func (s *Server) Close() error {
	if s.http == nil {
		return s.closeListeners()
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	err := s.http.Shutdown(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = s.http.Close()
	}
	s.serving.Wait()
	if hung := s.scope.Close(); hung != nil {
		s.logger.Warn("stopping without waiting for HTTP requests that hang", "err", hung)
	}
	return err
}

func (s *Server) closeListeners() error {
	var errs []error
	for _, l := range s.listeners {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}
