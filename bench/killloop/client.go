package main

import (
	"context"
	"errors"
	"math"
	"net"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"
)

const (
	// retryBackoff is short, so that a restarted broker is found at once.
	retryBackoff = 20 * time.Millisecond
	// unackedAtMost is how long a client's connection survives without TCP acknowledgements. The
	// node's kernel sends them however busy the node is.
	unackedAtMost = 250 * time.Millisecond
	// dialTimeoutCluster limits a connection attempt. The client requests metadata from any node. Its
	// requests to an unreachable node queue up, and each makes its own connection attempt.
	dialTimeoutCluster = 50 * time.Millisecond
)

// clientOptions are shared by producers and consumers, which retry without limit. Unless the
// client's default backoff is requested, they give up on a silent node quickly.
func clientOptions(o *options, addrs []string) []kgo.Opt {
	opts := []kgo.Opt{
		kgo.SeedBrokers(addrs...),
		kgo.ClientID("killloop"),
		kgo.RequestRetries(math.MaxInt32),
		// A dying broker closes connections before their first response, which the client takes for
		// a configuration error. It would fail its buffered records, and might reuse the sequence
		// numbers of a batch that a failing disk rejected but that is in the log. The broker, like
		// Kafka, would then drop the new batch as a duplicate.
		kgo.AlwaysRetryEOF(),
		kgo.RetryTimeout(0),
		kgo.DisableClientMetrics(),
	}
	if o.usualClient {
		return opts
	}
	opts = append(opts,
		kgo.RetryBackoffFn(func(int) time.Duration { return retryBackoff }),
		kgo.MetadataMinAge(50*time.Millisecond),
	)
	if o.nodes == 1 {
		return append(opts, kgo.DialTimeout(time.Second), kgo.ProduceRequestTimeout(5*time.Second), kgo.RequestTimeoutOverhead(5*time.Second))
	}
	return append(opts, kgo.Dialer(dialWithUserTimeout), kgo.ProduceRequestTimeout(time.Second), kgo.RequestTimeoutOverhead(300*time.Millisecond))
}

// dialWithUserTimeout opens a connection that closes if sent data gets no TCP acknowledgement for
// unackedAtMost.
func dialWithUserTimeout(ctx context.Context, network, addr string) (net.Conn, error) {
	d := net.Dialer{Timeout: dialTimeoutCluster, Control: func(_, _ string, c syscall.RawConn) error {
		var set error
		err := c.Control(func(fd uintptr) {
			set = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(unackedAtMost.Milliseconds()))
		})
		return errors.Join(err, set)
	}}
	return d.DialContext(ctx, network, addr)
}
