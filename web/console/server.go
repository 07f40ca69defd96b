package console

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"kserver/client/command"
)

// The limits of the server.
const (
	// maxConnections bounds the open connections of one listener. A browser opens up to six.
	maxConnections = 256
	maxHeaderBytes = 64 << 10
	// requestTimeout bounds the arrival of a request, answerTimeout all of it. Views end before: see viewTimeout.
	requestTimeout = 10 * time.Second
	answerTimeout  = 60 * time.Second
	idleTimeout    = 2 * time.Minute
	// closeTimeout is how long Close waits for answers under way.
	closeTimeout = time.Second
)

// ErrListener is the error of Open when an address of console.listeners cannot be opened.
var ErrListener = errors.New("console.listeners")

// Config says what a console shows, and to whom.
type Config struct {
	// Hosts are the names by which browsers may call the console, besides IP addresses and localhost.
	Hosts []string
	// Cluster is how to connect to the cluster.
	Cluster Cluster
	// Commands runs the commands that make changes and list groups, users, ACLs and quotas. It is required.
	Commands command.Runner
	// Node is the broker that the console runs in, nil if it is none.
	Node   Node
	Logger *slog.Logger
}

// Console serves the pages. A nil Console serves nothing.
type Console struct {
	listeners []net.Listener
	server    http.Server
	handler   *handler
	serving   sync.WaitGroup
	closing   sync.Once
}

// Open binds the addresses, host:port. Without any it returns nil. Nothing is answered before Serve.
func Open(addresses []string) (*Console, error) {
	if len(addresses) == 0 {
		return nil, nil
	}
	c := &Console{}
	for _, address := range addresses {
		l, err := net.Listen("tcp", address)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("%w: %w", ErrListener, err), c.closeListeners())
		}
		c.listeners = append(c.listeners, netutil.LimitListener(l, maxConnections))
	}
	return c, nil
}

// Serve begins to answer. It is called once.
func (c *Console) Serve(cfg Config) {
	if c == nil {
		return
	}
	c.handler = newHandler(cfg)
	c.server = http.Server{
		Handler: c.handler, ReadTimeout: requestTimeout, WriteTimeout: answerTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: maxHeaderBytes, ErrorLog: slog.NewLogLogger(cfg.Logger.Handler(), slog.LevelDebug),
	}
	for _, l := range c.listeners {
		c.serving.Go(func() {
			if err := c.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				cfg.Logger.Error("the console is gone", "address", l.Addr().String(), "err", err)
			}
		})
	}
}

// URLs are the addresses of the console.
func (c *Console) URLs() (urls []string) {
	if c == nil {
		return nil
	}
	for _, l := range c.listeners {
		urls = append(urls, "http://"+l.Addr().String())
	}
	return urls
}

// Close ends the console, and after a moment the answers under way. It can be called again.
func (c *Console) Close() (err error) {
	if c != nil {
		c.closing.Do(func() { err = c.close() })
	}
	return err
}

func (c *Console) close() error {
	if c.handler == nil {
		return c.closeListeners()
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	err := c.server.Shutdown(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = c.server.Close()
	}
	c.serving.Wait()
	c.handler.close()
	return err
}

func (c *Console) closeListeners() error {
	var errs []error
	for _, l := range c.listeners {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}
