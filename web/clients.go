package web

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/security/acl"
)

// Cluster describes how to connect to the cluster.
type Cluster struct {
	// Seeds are the bootstrap brokers, as host:port.
	Seeds []string
	// Dial connects to a broker. If it is nil, plain TCP is used.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// TLSFlags are what a command on this machine needs instead of Dial, such as --tls.
	TLSFlags []string
	// Mechanism is the SASL mechanism with which users log in: SCRAM, PLAIN or TokenMechanism.
	// If it is "", there is no login, and every request has the permissions of the listener's anonymous
	// user.
	Mechanism string
}

// TokenMechanism is the SASL mechanism for Credentials with a token.
const TokenMechanism = "OAUTHBEARER"

// Credentials are a user's name and password, or a token. The zero value is the anonymous user.
type Credentials struct {
	User, Password, Token string
	// Mechanism replaces that of the Cluster, because a user may have a password for only one mechanism.
	Mechanism string
	// Source supplies the successors of Token, or is nil.
	Source TokenSource
}

// TokenSource holds a token that is refreshed. It must be comparable, as a pointer is.
type TokenSource interface {
	// AccessToken returns the newest token, without waiting.
	AccessToken() string
}

// bearer returns the token for a connection that authenticates now, for the first time or again (KIP-368).
func (c Credentials) bearer(context.Context) (oauth.Auth, error) {
	if c.Source != nil {
		return oauth.Auth{Token: c.Source.AccessToken()}, nil
	}
	return oauth.Auth{Token: c.Token}, nil
}

const (
	// RequestTimeout limits one request to the cluster.
	RequestTimeout = 10 * time.Second
	// ReauthenticateInterval is how long Acquire relies on a successful password check.
	ReauthenticateInterval = 2 * time.Second
	// clientIdleTimeout is how long an unused client stays open.
	clientIdleTimeout = time.Minute
)

// Client is a service's state for one user: a *kgo.Client, or a type that wraps Kafka clients.
type Client interface{ Close() }

// Clients keeps one client per user, shared by all requests with the same credentials and origin.
//
// A refreshed token gets a new client, which replaces that of the previous token. The new token may have
// fewer permissions, and the old connections and caches would keep those of the old one.
type Clients[C Client] struct {
	cluster  Cluster
	clientID string
	open     func(...kgo.Opt) (C, error)

	mu     sync.Mutex
	byUser map[sender]*pooled[C]
	// closing counts the clients that have left byUser and are not closed yet.
	closing sync.WaitGroup
}

// sender is the key of a client.
type sender struct {
	Credentials
	origin netip.Addr
}

// pooled is an entry of Clients.
type pooled[C Client] struct {
	client        C
	authenticated Cache[struct{}] // the last successful password check
	refs          int             // requests that use the client; guarded by Clients.mu
	idle          *time.Timer     // closes the client if refs is 0
	idleTimeout   time.Duration   // 0 once the client has been replaced; guarded by Clients.mu
}

// NewClients returns an empty pool. open creates a user's client from options that hold the
// connection settings and the credentials; it runs under the pool's lock and must not block.
func NewClients[C Client](cluster Cluster, clientID string, open func(...kgo.Opt) (C, error)) *Clients[C] {
	return &Clients[C]{cluster: cluster, clientID: clientID, open: open, byUser: make(map[sender]*pooled[C])}
}

// Authenticate verifies credentials by logging in on a new connection. The error matches
// kerr.SaslAuthenticationFailed if the cluster rejects them.
func (c *Clients[C]) Authenticate(ctx context.Context, user Credentials) error {
	client, err := kgo.NewClient(c.options(sender{Credentials: user})...)
	if err != nil {
		return err
	}
	defer client.Close()
	return client.Ping(ctx)
}

// Acquire returns the user's client. Unless it fails, the caller must call release once. If origin is
// valid, the brokers also apply the ACLs of that address to the client's requests.
//
// It fails like Authenticate if the cluster no longer accepts the password. This needs a separate
// check, because a broker keeps serving connections that have already authenticated.
func (c *Clients[C]) Acquire(ctx context.Context, user Credentials, origin netip.Addr) (client C, release func(), err error) {
	p, err := c.acquire(sender{user, origin})
	if err != nil {
		return client, nil, err
	}
	if c.cluster.Mechanism != "" {
		_, err = p.authenticated.Get(ctx, ReauthenticateInterval, LoadTimeout, func(ctx context.Context) (struct{}, error) {
			return struct{}{}, c.Authenticate(ctx, user)
		})
		if err != nil {
			c.release(p)
			return client, nil, err
		}
	}
	return p.client, func() { c.release(p) }, nil
}

func (c *Clients[C]) acquire(user sender) (*pooled[C], error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.byUser[user]
	if p == nil {
		client, err := c.open(c.options(user)...)
		if err != nil {
			return nil, err
		}
		c.retirePredecessors(user)
		p = &pooled[C]{client: client, idleTimeout: clientIdleTimeout}
		p.idle = time.AfterFunc(clientIdleTimeout, func() { c.closeIfUnused(user, p) })
		c.byUser[user] = p
	}
	p.refs++
	return p, nil
}

// retirePredecessors makes the clients of a user's earlier tokens close as soon as no request uses them.
func (c *Clients[C]) retirePredecessors(user sender) {
	for other, p := range c.byUser {
		if user.Source != nil && other.Source == user.Source && other.Token != user.Token {
			p.idleTimeout = 0
			p.idle.Reset(0)
		}
	}
}

func (c *Clients[C]) release(p *pooled[C]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.refs--; p.refs == 0 {
		p.idle.Reset(p.idleTimeout)
	}
}

func (c *Clients[C]) closeIfUnused(user sender, p *pooled[C]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.refs == 0 && c.byUser[user] == p {
		delete(c.byUser, user)
		c.closing.Go(p.client.Close)
	}
}

// Close closes all clients.
func (c *Clients[C]) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for user, p := range c.byUser {
		p.idle.Stop()
		p.client.Close()
		delete(c.byUser, user)
	}
	c.closing.Wait()
}

func (c *Clients[C]) options(user sender) []kgo.Opt {
	clientID := c.clientID
	if user.origin.IsValid() {
		clientID = acl.WithOrigin(clientID, user.origin)
	}
	opts := []kgo.Opt{
		kgo.SeedBrokers(c.cluster.Seeds...), kgo.ClientID(clientID), kgo.DisableClientMetrics(),
		kgo.RetryTimeout(RequestTimeout), kgo.RequestTimeoutOverhead(RequestTimeout), kgo.MetadataMinAge(250 * time.Millisecond),
	}
	if c.cluster.Dial != nil {
		opts = append(opts, kgo.Dialer(c.cluster.Dial))
	}
	mechanism := cmp.Or(user.Mechanism, c.cluster.Mechanism)
	if user.Token != "" {
		mechanism = TokenMechanism
	}
	switch mechanism {
	case TokenMechanism:
		opts = append(opts, kgo.SASL(oauth.Oauth(user.bearer)))
	case "PLAIN":
		opts = append(opts, kgo.SASL(plain.Auth{User: user.User, Pass: user.Password}.AsMechanism()))
	case "SCRAM-SHA-256":
		opts = append(opts, kgo.SASL(scram.Auth{User: user.User, Pass: user.Password}.AsSha256Mechanism()))
	case "SCRAM-SHA-512":
		opts = append(opts, kgo.SASL(scram.Auth{User: user.User, Pass: user.Password}.AsSha512Mechanism()))
	}
	return opts
}
