package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"kserver/internal/lazy"
	"kserver/internal/version"
)

// DefaultBootstrap is the bootstrap server to use if the user names none.
const DefaultBootstrap = "127.0.0.1:9092"

// ID is the client ID that brokers see.
const ID = "kserver"

// SoftwareVersion is the version that brokers see.
var SoftwareVersion = version.Number

const (
	// MinTimeout is the smallest valid Config.Timeout.
	MinTimeout = 100 * time.Millisecond
	// RequestTimeout limits one attempt of a request, and dialTimeout one attempt to connect.
	RequestTimeout = 10 * time.Second
	dialTimeout    = 5 * time.Second
	// closeTimeout limits the wait for a client to close, which can hang on an unresponsive broker.
	closeTimeout = time.Second
	// metadataMinAge is the minimum time between two metadata refreshes.
	metadataMinAge = 250 * time.Millisecond
	defaultPort    = "9092"
)

// Config describes how to connect to a cluster.
type Config struct {
	// Seeds are the bootstrap servers, as ParseAddress returns them.
	Seeds []string
	// Timeout limits all attempts of a request together. It is at least MinTimeout.
	Timeout time.Duration
	// Dial opens a connection, with TLS if needed. It is required; build it on NetDialer.
	Dial DialFunc
	// SASL authenticates each connection. With nil there is no authentication.
	SASL sasl.Mechanism
}

// NetDialer returns a TCP dialer with the timeout for one attempt to connect.
func (c Config) NetDialer() *net.Dialer { return &net.Dialer{Timeout: min(c.Timeout, dialTimeout)} }

// Options returns the options for kgo.NewClient.
func (c Config) Options() []kgo.Opt {
	opts := []kgo.Opt{
		kgo.SeedBrokers(c.Seeds...), kgo.Dialer(newFailFastDialer(c.Dial, c.Timeout, c.Seeds).DialContext),
		kgo.ClientID(ID), kgo.DisableClientMetrics(),
		RetryTimeout(c.Timeout), kgo.RequestTimeoutOverhead(min(c.Timeout, RequestTimeout)), kgo.MetadataMinAge(metadataMinAge),
	}
	if c.SASL != nil {
		opts = append(opts, kgo.SASL(c.SASL))
	}
	return append(opts, PrivateAPIs()...)
}

var listenerName = lazy.Regexp(`^[\w.-]+://`)

// ParseAddress returns a broker's address as host:port. The default host is 127.0.0.1, the default port 9092.
// As in Kafka's tools, the listener's name in NAME://host:port does not select a security protocol.
func ParseAddress(address string) (string, error) {
	address = strings.TrimSpace(address)
	if name := listenerName().FindString(address); name != "http://" && name != "https://" {
		address = address[len(name):]
	}
	host, port, err := net.SplitHostPort(address)
	if bare := strings.Trim(address, "[]"); err != nil && (!strings.Contains(bare, ":") || net.ParseIP(bare) != nil) {
		host, port, err = bare, defaultPort, nil
	}
	number, perr := strconv.ParseUint(port, 10, 16)
	if err != nil || perr != nil || number == 0 || strings.ContainsAny(host, "/ ") {
		return "", fmt.Errorf("%s: give it as host:port", address)
	}
	return net.JoinHostPort(cmp.Or(host, "127.0.0.1"), port), nil
}

// Ping waits until a broker responds or ctx is done. Unlike kgo.Client.Ping, it also observes ctx while
// it connects.
func Ping(ctx context.Context, cl *kgo.Client) error {
	result := make(chan error, 1)
	ping := func() { result <- cl.Ping(ctx) }
	go ping()
	var undecided error
	for {
		select {
		case err := <-result:
			if closedDuringLogin(cl, err) {
				undecided = Failf(ExitUnreachable, "the broker closes the connection during the login: it may be unable to check the credentials")
			} else if !errors.Is(err, errSilent) {
				return err
			}
			time.AfterFunc(MinTimeout, ping) // a starting broker accepts connections before it responds
		case <-ctx.Done():
			return cmp.Or(undecided, ctx.Err())
		}
	}
}

// closedDuringLogin reports whether a broker has closed the connection instead of judging the credentials, which asks for a retry.
func closedDuringLogin(cl *kgo.Client, err error) bool {
	mechanisms, _ := cl.OptValue(kgo.SASL).([]sasl.Mechanism)
	return len(mechanisms) > 0 && errors.Is(err, io.EOF) && !errors.As(err, new(*kgo.ErrFirstReadEOF))
}

// Close closes cl and waits at most a second for it. The caller must have flushed and committed before.
func Close(cl *kgo.Client) {
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		cl.Close()
	}()
	select {
	case <-closed:
	case <-time.After(closeTimeout):
	}
}
