package console

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/client"
	"kserver/client/records"
	"kserver/internal/lag"
)

// Cluster is how the console connects to the cluster.
type Cluster struct {
	// Seeds are the brokers to begin with, host:port.
	Seeds []string
	// Dial connects to a broker. With nil it is plain TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Login is the SASL mechanism by which visitors log in, one of Logins. "" lets everybody in, with
	// the rights of the listener's anonymous user.
	Login string
}

// Logins are the SASL mechanisms that take a name and a password, the best first.
var Logins = []string{"SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"}

const (
	clientID = "kserver-console"
	// clusterTimeout bounds one request to the cluster.
	clusterTimeout = 10 * time.Second
	// clientIdle is how long a client that nobody uses is kept.
	clientIdle = time.Minute
	// metadataAge is how old shared metadata may be, storageAge that of the sizes on disk.
	metadataAge = 2 * time.Second
	storageAge  = 10 * time.Second
	// Ages count once more for each smallCluster partitions, up to maxScale times.
	smallCluster = 500
	maxScale     = 10
)

// login is what a person gave to log in; the zero value is nobody's.
type login struct{ user, password string }

// connection is how one user reaches the cluster, shared by all who log in alike.
type connection struct {
	Client *kgo.Client
	Admin  *kadm.Client
	lag    *lag.Tracker

	// bulk asks for the sizes and the lag of all partitions. A broker answers the requests of a
	// connection in order, so pages would wait behind these on Client.
	bulk    *kgo.Client
	bulkLag *lag.Tracker

	authenticated gathered[struct{}] // the last check of the password

	metadata   gathered[*metadata]
	storage    gathered[*storage]
	groups     gathered[[]groupLine]
	lags       gathered[lag.Report] // of all groups
	partitions atomic.Int64         // of the cluster, by the last metadata
	schemas    records.Schemas
	users      int         // requests that use it; guarded by clients.mu
	idle       *time.Timer // closes it when nobody uses it
}

func newConnection(opts []kgo.Opt) (*connection, error) {
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, err
	}
	bulk, err := kgo.NewClient(opts...)
	if err != nil {
		cl.Close()
		return nil, err
	}
	c := &connection{
		Client: cl, Admin: kadm.NewClient(cl), lag: lag.NewTracker(client.NewLagSource(cl), lag.Config{}),
		bulk: bulk, bulkLag: lag.NewTracker(client.NewLagSource(bulk), lag.Config{}),
	}
	c.Admin.SetTimeoutMillis(int32(clusterTimeout.Milliseconds()))
	return c, nil
}

func (c *connection) close() {
	c.Client.Close()
	c.bulk.Close()
}

// scaled is how long an answer about the whole cluster is kept, where a small cluster keeps it for
// age. Such an answer costs the brokers in proportion to the partitions, and their clients feel that.
func (c *connection) scaled(age time.Duration) time.Duration {
	return age * time.Duration(min(1+c.partitions.Load()/smallCluster, maxScale))
}

// Metadata returns brokers, topics and partitions. Nobody may change what it returns.
func (c *connection) Metadata(ctx context.Context) (*metadata, error) {
	return c.metadata.get(ctx, c.scaled(metadataAge), gatherTimeout, func(ctx context.Context) (*metadata, error) {
		m, err := askMetadata(ctx, c.Client)
		if err == nil {
			c.partitions.Store(int64(m.Partitions))
		}
		return m, err
	})
}

// Storage returns the log directories of all brokers and what topics take there. Nobody may change
// what it returns. Call Metadata first: pages of a large cluster do not wait long for the sizes.
func (c *connection) Storage(ctx context.Context) (*storage, error) {
	patience := gatherTimeout
	if c.partitions.Load() >= smallCluster {
		patience = gatherPatience
	}
	return c.storage.get(ctx, c.scaled(storageAge), patience, func(ctx context.Context) (*storage, error) {
		return askStorage(ctx, kadm.NewClient(c.bulk))
	})
}

// forget has the next pages ask the cluster anew, after a change.
func (c *connection) forget() {
	c.metadata.forget()
	c.storage.forget()
	c.groups.forget()
	c.lags.forget()
}

// clients are the connections in use.
type clients struct {
	to Cluster

	mu     sync.Mutex
	byUser map[login]*connection
}

// acquire returns the connection of a user. release must follow.
func (c *clients) acquire(l login) (_ *connection, release func(), err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	found := c.byUser[l]
	if found == nil {
		if found, err = newConnection(c.options(l)); err != nil {
			return nil, nil, err
		}
		found.idle = time.AfterFunc(clientIdle, func() { c.drop(l, found) })
		c.byUser[l] = found
	}
	found.users++
	return found, func() { c.release(found) }, nil
}

// authenticate logs in on a new connection, and closes it.
func (c *clients) authenticate(ctx context.Context, l login) error {
	cl, err := kgo.NewClient(c.options(l)...)
	if err != nil {
		return err
	}
	defer cl.Close()
	return cl.Ping(ctx)
}

func (c *clients) release(used *connection) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if used.users--; used.users == 0 {
		used.idle.Reset(clientIdle)
	}
}

// drop closes a connection, unless somebody uses it.
func (c *clients) drop(l login, unused *connection) {
	c.mu.Lock()
	if unused.users > 0 || c.byUser[l] != unused {
		c.mu.Unlock()
		return
	}
	delete(c.byUser, l)
	c.mu.Unlock()
	unused.close()
}

func (c *clients) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for l, open := range c.byUser {
		open.idle.Stop()
		open.close()
		delete(c.byUser, l)
	}
}

func (c *clients) options(l login) []kgo.Opt {
	opts := []kgo.Opt{
		kgo.SeedBrokers(c.to.Seeds...), kgo.ClientID(clientID), kgo.DisableClientMetrics(),
		kgo.RetryTimeout(clusterTimeout), kgo.RequestTimeoutOverhead(clusterTimeout), kgo.MetadataMinAge(250 * time.Millisecond),
	}
	if c.to.Dial != nil {
		opts = append(opts, kgo.Dialer(c.to.Dial))
	}
	switch c.to.Login {
	case "PLAIN":
		opts = append(opts, kgo.SASL(plain.Auth{User: l.user, Pass: l.password}.AsMechanism()))
	case "SCRAM-SHA-256":
		opts = append(opts, kgo.SASL(scram.Auth{User: l.user, Pass: l.password}.AsSha256Mechanism()))
	case "SCRAM-SHA-512":
		opts = append(opts, kgo.SASL(scram.Auth{User: l.user, Pass: l.password}.AsSha512Mechanism()))
	}
	return opts
}
