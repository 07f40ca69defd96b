package metrics

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"kserver/internal/lifetime"
)

// Limits of the endpoint.
const (
	// maxConnections limits the open connections per listener: enough for a few scrapers and a person.
	maxConnections = 16
	// maxScrapes limits concurrent scrapes. Further ones get status 503.
	maxScrapes = 4
	// maxHeaderBytes limits the size of the request headers.
	maxHeaderBytes = 16 << 10
	// requestTimeout is the timeout for reading a request, answerTimeout for writing the response.
	requestTimeout = 5 * time.Second
	answerTimeout  = 30 * time.Second
	// idleTimeout closes connections between scrapes; it is longer than the usual interval of a minute.
	idleTimeout = 2 * time.Minute
	// closeTimeout is how long Close waits for scrapes in progress.
	closeTimeout = time.Second
)

// Path is the URL path of the metrics.
const Path = "/metrics"

// Endpoint serves metrics and the health checks over HTTP. A nil Endpoint serves nothing.
type Endpoint struct {
	listeners []net.Listener
	urls      []string
	server    http.Server
	metrics   atomic.Pointer[http.Handler] // nil before Serve
	open      bool                         // everyone may read the metrics
	guard     atomic.Pointer[Guard]        // nil before SetGuard
	checking  atomic.Int32                 // checks of the cluster in progress
	refusals  refusals
	logger    *slog.Logger
	serving   sync.WaitGroup
}

// ErrListener means that an address in metrics.listeners cannot be bound.
var ErrListener = errors.New("metrics.listeners")

// Address is where an Endpoint listens.
type Address struct {
	HostPort string
	TLS      *tls.Config // nil for plain HTTP; it must have GetConfigForClient
}

// Open binds the addresses and starts serving the health checks. It returns nil if
// there are no addresses. Unless open is true, the metrics need a Guard. scope waits for the connections that Close has closed.
func Open(addresses []Address, open bool, checks *Checks, scope *lifetime.Scope, logger *slog.Logger) (*Endpoint, error) {
	if len(addresses) == 0 {
		return nil, nil
	}
	e := &Endpoint{open: open, logger: logger}
	for _, address := range addresses {
		l, err := net.Listen("tcp", address.HostPort)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("%w: %w", ErrListener, err), e.closeListeners())
		}
		l = &boundedListener{Listener: l, free: make(chan struct{}, maxConnections), closed: make(chan struct{})}
		scheme := "http://"
		if address.TLS != nil {
			l, scheme = tls.NewListener(l, e.guardedTLS(address.TLS)), "https://"
		}
		e.listeners, e.urls = append(e.listeners, l), append(e.urls, scheme+l.Addr().String()+Path)
	}
	e.server = http.Server{
		Handler: e.handler(checks), ReadTimeout: requestTimeout, WriteTimeout: answerTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: maxHeaderBytes, ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		BaseContext: func(net.Listener) context.Context { return scope.Context() },
		ConnState: func(_ net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				scope.Enter()
			case http.StateClosed:
				scope.Leave()
			}
		},
	}
	for _, l := range e.listeners {
		e.serving.Go(func() {
			if err := e.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				e.logger.Error("the metrics endpoint failed: no metrics at this address until the broker restarts", "listener", l.Addr().String(), "err", err)
			}
		})
	}
	return e, nil
}

// handler serves GET and HEAD for the metrics and the health checks, and a page of links at /.
func (e *Endpoint) handler(checks *Checks) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+Path, func(w http.ResponseWriter, r *http.Request) {
		metrics := e.metrics.Load()
		if metrics == nil {
			refuse(w, http.StatusServiceUnavailable, errStarting)
			return
		}
		status, refusal := e.admit(r)
		e.refusals.note(r, status, time.Now())
		if refusal != nil {
			refuse(w, status, refusal)
			return
		}
		(*metrics).ServeHTTP(w, r)
	})
	mux.HandleFunc("GET "+LivePath, live)
	mux.HandleFunc("GET "+ReadyPath, ready(checks.Ready))
	mux.HandleFunc("GET "+InSyncPath, ready(checks.InSync))
	mux.HandleFunc("GET "+ClusterPath, e.check(checks, clusterVerdict))
	mux.HandleFunc("GET "+SafeToStopPath, e.check(checks, stopVerdict(checks.NodeID)))
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		fmt.Fprintf(w, "<!DOCTYPE html><title>kserver</title><a href=\"%s\">metrics</a> <a href=\"%s?verbose\">ready?</a>\n", Path, ReadyPath)
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil && checks.Revoked(r.TLS) != nil {
			panic(http.ErrAbortHandler) // closes the connection
		}
		mux.ServeHTTP(w, r)
	})
}

// scrape returns the handler for the metrics of src. It creates the registry on the first scrape.
func scrape(src *Sources, logger *slog.Logger) http.Handler {
	made := sync.OnceValue(func() http.Handler {
		r := prometheus.NewRegistry()
		r.MustRegister(newCatalogue(src), clients{src.Telemetry}, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
		return promhttp.HandlerFor(r, promhttp.HandlerOpts{
			ErrorLog: scrapeErrors{logger}, ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: maxScrapes, EnableOpenMetrics: true,
		})
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { made().ServeHTTP(w, r) })
}

// scrapeErrors logs the errors of promhttp. It implements promhttp.Logger.
type scrapeErrors struct{ logger *slog.Logger }

// Println implements promhttp.Logger.
func (l scrapeErrors) Println(v ...any) {
	l.logger.Warn("failed to collect some metrics", "err", strings.TrimSpace(fmt.Sprintln(v...)))
}

// URLs returns the metrics URL of each listener.
func (e *Endpoint) URLs() []string {
	if e == nil {
		return nil
	}
	return e.urls
}

// Serve starts serving the metrics of src.
func (e *Endpoint) Serve(src *Sources) {
	if e == nil {
		return
	}
	metrics := scrape(src, e.logger)
	e.metrics.Store(&metrics)
}

// Close stops the endpoint. Scrapes in progress get closeTimeout to finish. A second Close does nothing.
func (e *Endpoint) Close() error {
	if e == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	err := e.server.Shutdown(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = e.server.Close()
	}
	err = errors.Join(err, e.closeListeners()) // listeners that the server had not started to serve yet
	e.serving.Wait()
	return err
}

func (e *Endpoint) closeListeners() error {
	var errs []error
	for _, l := range e.listeners {
		if err := l.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// boundedListener accepts new connections only while fewer than cap(free) of its connections are open.
type boundedListener struct {
	net.Listener
	free   chan struct{} // a semaphore: one element per open connection
	once   sync.Once
	closed chan struct{}
}

// Accept implements net.Listener.
func (l *boundedListener) Accept() (net.Conn, error) {
	select {
	case l.free <- struct{}{}:
	case <-l.closed:
		return nil, net.ErrClosed
	}
	c, err := l.Listener.Accept()
	if err != nil {
		<-l.free
		return nil, err
	}
	return &boundedConn{Conn: c, l: l}, nil
}

// Close implements net.Listener.
func (l *boundedListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// boundedConn releases its slot in the listener when it is closed.
type boundedConn struct {
	net.Conn
	l    *boundedListener
	once sync.Once
}

// Close implements net.Conn.
func (c *boundedConn) Close() error {
	c.once.Do(func() { <-c.l.free })
	return c.Conn.Close()
}
