package console

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"kserver/client/command"
	"kserver/security/sso"
	"kserver/web"
)

// ErrListener means that an address in console.listeners cannot be bound.
var ErrListener = errors.New("console.listeners")

// Config configures a console.
type Config struct {
	// Hosts are the host names that browsers may use, in addition to IP addresses and localhost.
	Hosts []string
	// TLS configures the https:// listeners.
	TLS *tls.Config
	// Revoked is as in web.Config.
	Revoked func(*tls.ConnectionState) error
	// Cluster describes how to connect to the cluster.
	Cluster web.Cluster
	// SignOn names the identity provider through which people can log in, or is nil. The cluster must accept its tokens.
	SignOn *sso.Config
	// Commands runs the commands that make changes and list groups, users, ACLs and quotas. It is required.
	Commands command.Runner
	// Node is the broker that the console runs in, or nil if it runs outside a broker.
	Node Node
	// Gate is nil if the console runs outside a broker.
	Gate Gate
	// Schemas is nil if the broker has no schema registry.
	Schemas Schemas
	Logger  *slog.Logger
}

// Console serves the pages. A nil Console serves nothing.
type Console struct {
	server  *web.Server
	handler *handler // nil until Serve
	closing sync.Once
}

// Open binds the addresses (scheme://host:port), or returns nil if there are none. Requests are not
// served until Serve. maxConnections limits the open connections of each listener.
//
// Errors: ErrListener.
func Open(addresses []string, maxConnections int) (*Console, error) {
	if len(addresses) == 0 {
		return nil, nil
	}
	server, err := web.Listen(addresses, maxConnections)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrListener, err)
	}
	return &Console{server: server}, nil
}

// Serve starts serving in the background. It must be called at most once.
func (c *Console) Serve(cfg Config) {
	if c == nil {
		return
	}
	c.handler = newHandler(cfg)
	c.server.Serve(web.Config{Hosts: cfg.Hosts, HostsKey: "console.hosts", TLS: cfg.TLS, Revoked: cfg.Revoked, Logger: cfg.Logger}, c.handler)
}

// URLs returns the base URL of each listener.
func (c *Console) URLs() []string {
	if c == nil {
		return nil
	}
	return c.server.URLs()
}

// Close stops the console, after a short wait for requests in progress. Further calls do nothing.
func (c *Console) Close() (err error) {
	if c == nil {
		return nil
	}
	c.closing.Do(func() {
		err = c.server.Close()
		if c.handler != nil {
			c.handler.close()
		}
	})
	return err
}
