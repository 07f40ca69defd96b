package web

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/net/netutil"
)

const (
	// maxConnections limits the open connections of one listener. A browser opens up to six.
	maxConnections = 256
	maxHeaderBytes = 64 << 10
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
	Logger   *slog.Logger
}

// Server serves HTTP on a set of listeners.
type Server struct {
	listeners []net.Listener
	http      *http.Server // nil until Serve
	serving   sync.WaitGroup
}

// Listen binds the addresses (host:port). Requests are not served until Serve.
func Listen(addresses []string) (*Server, error) {
	s := &Server{}
	for _, address := range addresses {
		l, err := net.Listen("tcp", address)
		if err != nil {
			return nil, errors.Join(err, s.closeListeners())
		}
		s.listeners = append(s.listeners, netutil.LimitListener(l, maxConnections))
	}
	return s, nil
}

// Serve starts passing requests to handler in the background. Cross-site writes and requests for
// unknown hosts never reach the handler. Serve must be called at most once.
func (s *Server) Serve(cfg Config, handler http.Handler) {
	s.http = &http.Server{
		Handler: guard(cfg, handler), ReadTimeout: readTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: maxHeaderBytes, ErrorLog: slog.NewLogLogger(cfg.Logger.Handler(), slog.LevelDebug),
	}
	for _, l := range s.listeners {
		s.serving.Go(func() {
			if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				cfg.Logger.Error("HTTP listener failed", "address", l.Addr().String(), "err", err)
			}
		})
	}
}

// URLs returns the base URL of each listener.
func (s *Server) URLs() (urls []string) {
	for _, l := range s.listeners {
		urls = append(urls, "http://"+l.Addr().String())
	}
	return urls
}

// Close closes the listeners, waits up to closeTimeout for requests in progress, and then closes
// their connections. It must be called only once.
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
	return err
}

func (s *Server) closeListeners() error {
	var errs []error
	for _, l := range s.listeners {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}
