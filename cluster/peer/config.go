package peer

import (
	"context"
	"log/slog"
	"net"
	"time"

	"kserver/internal/lifetime"
	"kserver/security/sasl"
)

// Config configures the Client that New returns. The zero value of a field selects its default.
type Config struct {
	// ClientID identifies this node in the logs and metrics of other nodes, for example "broker-1".
	ClientID string
	// SoftwareVersion is the release that this node reports in ApiVersions; default "unknown".
	SoftwareVersion string
	// NodeID is this node's id. ClusterID returns its cluster id, "" while that is unknown; default "".
	NodeID    int32
	ClusterID func() string
	// CarriesClusterID reports whether all requests of a class contain the cluster id. Such requests
	// are sent even to a node of another cluster, if it has the expected node id, so that both ends
	// detect the misconfiguration. Default false.
	CarriesClusterID func(class string) bool

	// Foreign makes this an ordinary client of another cluster, whose id ClusterID returns. It can send only
	// protocol.ForeignAPIs, and checks each response before decoding it. MaxResponseBytes then also limits the sum of
	// the responses whose callbacks have not returned.
	Foreign bool

	// Logger reports when a node becomes unreachable, unless Failed has handled the error, and when it
	// is reachable again. By default messages are discarded.
	Logger *slog.Logger
	// Scope, if not nil, waits for the callbacks of the requests that are sent after Close.
	Scope *lifetime.Scope
	// Failed, if not nil, is called for each failed connection attempt and each unauthorized request.
	// It reports whether it has handled the error, and must not block.
	Failed func(to Node, err error) bool

	// Disconnected, if not nil, is called when a connection is lost that this side did not close, so
	// the node may be down. It must not block.
	Disconnected func(to Node, class string)

	// ConnectTimeout is the timeout of the first connection attempt, including the ApiVersions
	// exchange. It doubles after each failure, up to ConnectTimeoutMax. Defaults 1 s and 10 s.
	ConnectTimeout, ConnectTimeoutMax time.Duration
	// Backoff is the pause after the first failed attempt. It doubles with each failure up to
	// BackoffMax. Requests sent meanwhile wait for the next attempt. Defaults 50 ms and 500 ms.
	Backoff, BackoffMax time.Duration

	// MaxWaiting limits the pending requests per node and class; default 1024.
	MaxWaiting int
	// MaxResponseBytes limits the size of a response; default 128 MiB.
	MaxResponseBytes int

	// Login returns the SASL client for a node, or nil if it needs no authentication. By default no node does.
	Login func(to Node) sasl.Client

	// Dial opens a connection; the default is in tcp.go. A *net.TCPConn needs the same keep-alive probes.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// Protect wraps a new connection in TLS before the first request, if the node's listener requires it. The
	// default returns conn unchanged. The connection is closed when ctx ends, and after an error.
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
		c.Dial = redialing(dialer.DialContext)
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
