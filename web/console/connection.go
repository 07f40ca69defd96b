package console

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/records"
	"kserver/internal/lag"
	"kserver/protocol/operations"
	"kserver/web"
)

const (
	clientID = "kserver-console"
	// metadataAge and storageAge are how long metadata and sizes on disk are cached.
	metadataAge = 2 * time.Second
	storageAge  = 10 * time.Second
	// Cache times increase by their base value for every smallCluster partitions in the cluster, up to
	// maxScale times the base value.
	smallCluster = 500
	maxScale     = 10
	// optionalWait is how long a page waits for optional data, and smallClusterWait replaces it in a
	// small cluster, which is slow only while a broker is down.
	smallClusterWait = 2 * time.Second
	optionalWait     = 75 * time.Millisecond
)

// connection holds one user's Kafka clients and cached cluster state. The caches are per user
// because ACLs decide what each user sees.
type connection struct {
	Client *kgo.Client
	Admin  *kadm.Client
	lag    *lag.Tracker

	// bulk is the client for requesting the sizes and the lag of all partitions. A broker responds to
	// the requests of a connection in order, so these slow requests would delay pages if they used
	// Client.
	bulk    *kgo.Client
	bulkLag *lag.Tracker

	metadata    web.Cache[*metadata]
	status      web.Cache[status]
	outage      web.Cache[string]
	links       web.Cache[[]operations.LinkStatus]
	histories   web.Cache[histories]
	storage     web.Cache[*storage]
	groups      web.Cache[[]groupLine]
	consumption web.Cache[consumption]
	volumes     web.Cache[map[string]volume]
	slowness    web.Cache[slowness]
	traffic     web.Cache[traffic[string]]
	blockers    web.Cache[[]blocker]
	positions   web.Cache[positions]
	rates       rateMeter
	partitions  atomic.Int64 // partition count in the latest metadata
	schemas     records.Schemas
}

func newConnection(opts ...kgo.Opt) (*connection, error) {
	opts = slices.Concat(client.PrivateAPIs(), opts, []kgo.Opt{client.RetryTimeout(web.RequestTimeout)})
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
	c.Admin.SetTimeoutMillis(int32(web.RequestTimeout.Milliseconds()))
	return c, nil
}

// Close implements web.Client.
func (c *connection) Close() {
	c.Client.Close()
	c.bulk.Close()
}

// scaled extends a cache time according to the size of the cluster. The cost of a cluster-wide
// request grows with the partition count, and adds latency for other clients.
func (c *connection) scaled(age time.Duration) time.Duration {
	return age * time.Duration(min(1+c.partitions.Load()/smallCluster, maxScale))
}

// bulkWait returns how long a page waits for offsets of all partitions. Call Metadata first.
func (c *connection) bulkWait() time.Duration {
	if c.partitions.Load() >= smallCluster {
		return optionalWait
	}
	return smallClusterWait
}

// Metadata returns brokers, topics and partitions. The result is shared and must not be modified.
func (c *connection) Metadata(ctx context.Context) (*metadata, error) {
	return c.metadata.Get(ctx, c.scaled(metadataAge), web.LoadTimeout, func(ctx context.Context) (*metadata, error) {
		m, err := fetchMetadata(ctx, c.Client)
		if err == nil {
			c.partitions.Store(int64(m.Partitions))
		}
		return m, err
	})
}

// Storage returns the log directories of all brokers and the sizes of topics. The result is shared
// and must not be modified. Call Metadata first: in a large cluster, Storage waits only briefly.
func (c *connection) Storage(ctx context.Context) (*storage, error) {
	maxWait := web.LoadTimeout
	if c.partitions.Load() >= smallCluster {
		maxWait = optionalWait
	}
	return c.storage.Get(ctx, c.scaled(storageAge), maxWait, func(ctx context.Context) (*storage, error) {
		return fetchStorage(ctx, kadm.NewClient(c.bulk))
	})
}

// invalidate clears the caches, so that the next page shows the effect of a change.
func (c *connection) invalidate() {
	c.metadata.Invalidate()
	c.status.Invalidate()
	c.storage.Invalidate()
	c.groups.Invalidate()
	c.consumption.Invalidate()
	c.volumes.Invalidate()
	c.blockers.Invalidate()
	c.positions.Invalidate()
}
