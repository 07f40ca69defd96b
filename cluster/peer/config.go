package peer

import (
	"context"
	"log/slog"
	"net"
	"time"

	"kserver/security/sasl"
)

// Config is what a Client with sockets is made from. The zero value of a field means its default.
type Config struct {
	// ClientID names this node in the other's log and metrics, such as "broker-1".
	ClientID string
	// SoftwareVersion is this release, as ApiVersions shows it to the other node; default
	// "unknown".
	SoftwareVersion string
	// NodeID is this node's id. ClusterID returns its cluster id, "" while that is unknown; default "".
	NodeID    int32
	ClusterID func() string
	// CarriesClusterID reports whether all requests of a class name their cluster. They are then sent to
	// the wanted node id of another cluster, too, so that both ends learn of the mistake; default none.
	CarriesClusterID func(class string) bool

	// Logger gets a line when a node is reached again, and when it cannot be reached unless Failed has
	// handled that; default discards.
	Logger *slog.Logger
	// Failed is told, if it is not nil, of each failed attempt to connect and of each request that is
	// not authorized. It reports whether it has handled the error, and must not block.
	Failed func(to Node, err error) bool

	// Disconnected is told, if it is not nil, when a connection of this class has closed without a word
	// from this side: the node may be gone. It must not block.
	Disconnected func(to Node, class string)

	// ConnectTimeout is how long the first attempt to connect may take, the exchange of versions
	// included. It doubles with each failure up to ConnectTimeoutMax. Defaults 1 s and 10 s.
	ConnectTimeout, ConnectTimeoutMax time.Duration
	// Backoff is the pause after the first failed attempt. It doubles with each failure up to
	// BackoffMax. Requests sent meanwhile wait for the next attempt. Defaults 50 ms and 500 ms.
	Backoff, BackoffMax time.Duration

	// MaxWaiting bounds the requests of one class that wait for one node; default 1024.
	MaxWaiting int
	// MaxResponseBytes bounds an answer; default 128 MiB.
	MaxResponseBytes int

	// Login is how this node logs in at another, nil where it need not; default nil for all.
	Login func(to Node) sasl.Client

	// Dial opens a connection; default that of a net.Dialer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// Protect makes a connection to a node what its listener asks for, before the first request: it
	// encrypts. Default leaves it as it is. The connection is closed when ctx ends, and
	// after an error.
	Protect func(ctx context.Context, conn net.Conn, to Node) (net.Conn, error)
}

func (c *Config) ensureDefaults() {
	if c.SoftwareVersion == "" {
		c.SoftwareVersion = "unknown"
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.ClusterID == nil {
		c.ClusterID = func() string { return "" }
	}
	if c.CarriesClusterID == nil {
		c.CarriesClusterID = func(string) bool { return false }
	}
	if c.Failed == nil {
		c.Failed = func(Node, error) bool { return false }
	}
	if c.Login == nil {
		c.Login = func(Node) sasl.Client { return nil }
	}
	if c.Dial == nil {
		c.Dial = new(net.Dialer).DialContext
	}
	if c.Protect == nil {
		c.Protect = func(_ context.Context, conn net.Conn, _ Node) (net.Conn, error) { return conn, nil }
	}
	defaultTo(&c.ConnectTimeout, time.Second)
	defaultTo(&c.ConnectTimeoutMax, 10*time.Second)
	defaultTo(&c.Backoff, 50*time.Millisecond)
	defaultTo(&c.BackoffMax, 500*time.Millisecond)
	defaultTo(&c.MaxWaiting, 1024)
	defaultTo(&c.MaxResponseBytes, 128<<20)
}

func defaultTo[T ~int | ~int64](field *T, value T) {
	if *field == 0 {
		*field = value
	}
}
