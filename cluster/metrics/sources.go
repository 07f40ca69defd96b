package metrics

import (
	"context"
	"iter"
	"runtime"
	"time"

	"kserver/cluster/api/handlers"
	"kserver/cluster/api/quota"
	"kserver/cluster/api/telemetry"
	"kserver/cluster/control/controller"
	"kserver/cluster/control/loader"
	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/share"
	"kserver/cluster/coordinator/txn"
	"kserver/cluster/link"
	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/replica/session"
	"kserver/engine"
	"kserver/internal/lag"
	"kserver/internal/lifetime"
	"kserver/netio"
	"kserver/pagecache"
	"kserver/protocol/operations"
	"kserver/security/certificates"
)

// Sources are the components from which the metrics are read.
type Sources struct {
	NodeID             int32
	ClusterID, Version string
	// Backend returns the I/O backend in use and the reason why it was chosen.
	Backend func() (name, reason string)
	// InputBudget is the memory limit for incoming requests, in bytes.
	InputBudget int64
	// Saturated reports, for each resource, whether clients are waiting for it.
	Saturated func() map[string]bool
	// CPUShortage returns the total since the start, or nil if it is unknown.
	CPUShortage func() *operations.CPUShortage
	// Partitions enables per-partition series.
	Partitions bool
	// GroupLag computes the lag of the groups that this broker coordinates.
	GroupLag func(context.Context, func(*lag.GroupLag)) error
	// Scope runs the calls of GroupLag, which may outlast a scrape. It may be nil.
	Scope *lifetime.Scope
	// Image returns the published metadata.
	Image func() *metadata.MetadataImage
	// MinISR returns min.insync.replicas of a topic, as metadata.Partition.MinISR takes it.
	MinISR func(*metadata.Topic) int
	// ActiveController reports whether this node is the active controller.
	ActiveController func() bool
	// Status returns the status of the cluster.
	Status func(context.Context) (*operations.Status, error)
	// Expiries yields the certificates and revocation lists of each listener, the earliest expiry first.
	Expiries iter.Seq2[string, certificates.Expiry]
	// Limits yields the used fraction of each limit that refuses everything new.
	Limits iter.Seq2[string, float64]
	// Space returns the free and total bytes of a log directory's file system.
	Space func(dir string) (free, total int64, err error)

	Network func() netio.Stats
	Busy    func() []time.Duration // busy time of each event loop
	// LongestTurns returns the longest recent iteration of each event loop.
	LongestTurns func() []time.Duration
	// HandshakeFailures counts failed TLS handshakes by cause.
	HandshakeFailures func() map[string]int64
	Closed            func() map[string]int64 // closed connections, by reason
	Logins            func() map[string]int64 // SASL logins, by result
	Requests          *handlers.Metrics
	Replicas          *replica.Manager
	Sessions          *session.Cache
	Logs              *engine.LogManager
	Warmer            *pagecache.Warmer // nil if page cache warming is disabled
	Groups            *group.Coordinator
	Transactions      *txn.Coordinator
	Shares            *share.Manager
	Tiering           *Tiering // nil without an object store
	Schemas           *Schemas
	Links             func() []link.Stats
	Controller        *controller.Controller
	Metadata          *loader.MetadataLoader
	Quotas            *quota.Manager
	Telemetry         *telemetry.Manager
}

// newCatalogue registers all metrics. It does not read the sources before the first scrape.
func newCatalogue(src *Sources) *catalogue {
	c := &catalogue{}
	c.broker(src)
	c.network(src)
	c.expiries(src)
	c.requests(src)
	c.failures(src)
	c.topics(src)
	c.load(src)
	c.partitions(src)
	c.storage(src)
	c.tiering(src)
	c.schemas(src)
	c.links(src)
	c.groups(src)
	c.groupLag(src)
	c.transactions(src)
	c.shares(src)
	c.cluster(src)
	c.balancer(src)
	c.health(src)
	c.telemetry(src)
	return c
}

// broker registers the metrics of the broker's identity, clock and saturation.
func (c *catalogue) broker(src *Sources) {
	info := c.gauge("broker_info", "Always 1. The labels identify the node, its cluster, its versions and its I/O backend.", "node_id", "cluster_id", "version", "go_version", "io_backend")
	scrape := c.gauge("broker_time_seconds", "Current time of the broker's clock, in seconds since the Unix epoch.")
	saturated := c.gauge("broker_saturated", "1 while clients wait for a saturated resource, otherwise 0. By resource: "+
		"cpu (a CPU limit or too few cores; absent if the kernel does not show it), disk (group commits are slow and run without a pause), "+
		"request_memory (increase queued.max.request.bytes), workers (increase num.io.threads), "+
		"event_loops (increase num.network.threads). While cpu is 1, disk, workers and event_loops are 0.", "resource")
	limits := c.gauge("broker_limit_used_ratio", "Used fraction of a limit at which everything new is refused, by limit: groups, schemas, "+
		"share_sessions, share_partitions, acls, connections (1 while a listener is full, otherwise 0).", "limit")
	c.section(func(s *sink) {
		for name, used := range src.Limits {
			s.put(limits, used, name)
		}
		for resource, yes := range src.Saturated() {
			s.flag(saturated, yes, resource)
		}
		backend, _ := src.Backend()
		s.put(info, 1, itoa(src.NodeID), src.ClusterID, src.Version, runtime.Version(), backend)
		s.put(scrape, float64(time.Now().UnixMilli())/1000)
	})
}
