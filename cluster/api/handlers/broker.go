package handlers

import (
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"kserver/cluster/api/login"
	"kserver/cluster/api/quota"
	"kserver/cluster/api/telemetry"
	"kserver/cluster/configs"
	"kserver/cluster/control/controller"
	"kserver/cluster/control/quorum"
	"kserver/cluster/control/recovery"
	"kserver/cluster/control/takeover"
	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/share"
	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/coordinator/txn"
	"kserver/cluster/coordinator/txnrouter"
	"kserver/cluster/link"
	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/replica/session"
	"kserver/cluster/schemacheck"
	"kserver/cluster/schemalog"
	"kserver/engine"
	"kserver/internal/loglimit"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/security/acl"
	"kserver/security/audit"
)

// Broker gives handlers access to the node's components, which package cluster assembles. Except for
// Stopping and Metrics, it is read-only once serving has started.
type Broker struct {
	Identity
	DataPlane
	Coordinators
	Metadata
	Security

	// Workers queues a function that may block on a bounded pool. bytes is its estimated memory use.
	Workers func(bytes int64, f func())
	// Telemetry holds the client metrics subscriptions and the pushed metrics.
	Telemetry *telemetry.Manager
	// History returns the last hour of the broker's metrics. It is nil if they are not recorded.
	History func() operations.History
	// TopicHistory is like History, for one topic.
	TopicHistory func(topic string) operations.History
	// Load returns the recorded views of DescribeUsage, which must not be modified. It is nil if History is.
	Load func() operations.Usage
	// Usage passes the recent load of the clients to done, on a worker. The front sets it. It may be nil.
	Usage  func(done func([]operations.UsageRow))
	Logger *slog.Logger
	// LogLevel is the level of Logger, or nil if it cannot be changed.
	LogLevel *slog.LevelVar

	// Metrics counts requests.
	Metrics Metrics
	// Stopping is set during shutdown. New requests must then not wait.
	Stopping atomic.Bool

	nodeWarnings loglimit.Limiter[misconfiguredNode]
}

// Identity describes this node: its configuration, its cluster and its addresses.
type Identity struct {
	// Configs is the static configuration. Live adds the dynamic configs to it.
	Configs *configs.Broker
	Live    *configs.Live
	// ClusterID returns "" until this node has joined its cluster.
	ClusterID func() string
	// Endpoints holds the advertised host and port of this broker, by listener.
	Endpoints map[string]Endpoint
}

// DataPlane writes and reads the partitions of this broker.
type DataPlane struct {
	Replicas *replica.Manager
	// Sessions holds the incremental fetch sessions (KIP-227).
	Sessions *session.Cache
	// Shares manages the share partitions that this broker leads.
	Shares *share.Manager
	// TxnRouter adds partitions that this broker leads to transactions, and writes their markers.
	TxnRouter *txnrouter.Router
	// RemoteSize returns the size of the remote records of a tiered partition that this broker leads, if
	// it is known. It may be nil.
	RemoteSize func(engine.TopicPartition) (bytes int64, ok bool)
	// StoreFingerprint is bucket.Bucket.Fingerprint. It is nil on a broker without an object store.
	StoreFingerprint func(probe string, done func(string, error))
	// TakePoint is tier.Manager.TakePoint.
	TakePoint func(operations.TakePoint) *operations.Obstacle
	// FilesExhausted reports whether the log segments have no descriptors for reads of a rank. It may be nil.
	FilesExhausted func(FileRank) bool
	// ReclaimFiles closes the connections that leave file ranges unread. The front sets it. It may be nil.
	ReclaimFiles func()
	// Links runs the cluster links.
	Links *link.Manager
	// SchemaLog serves _schemas to the registries of other brokers.
	SchemaLog *schemalog.Leader
	// Validator checks the records of the topics that validate schemas.
	Validator *schemacheck.Validator
}

// Coordinators are the coordinators of this broker. Each serves the keys that map to the partitions
// of its internal topic that this broker leads.
type Coordinators struct {
	Groups       *group.Coordinator
	Transactions *txn.Coordinator
	ShareStates  *state.Coordinator
}

// Metadata reads and changes the cluster metadata.
type Metadata struct {
	// Image returns the current metadata image.
	Image func() *metadata.MetadataImage
	// Quorum returns the status of the metadata quorum.
	Quorum func() quorum.Status
	// Control connects this node to the controller quorum.
	Control ControlPlane
	// ControllerAPIs returns the API versions of an active controller that may run an older release, by
	// key, or nil if there is none. It may be nil itself.
	ControllerAPIs func() map[int16]protocol.VersionRange
	// Controller changes the metadata while this node leads the quorum.
	Controller *controller.Controller
	// DescribeStatus passes the status of the cluster to done, which may modify it.
	DescribeStatus func(done func(*operations.Status))
	// EnsureTopic creates a topic unless it exists, and passes the result to done, which may be nil.
	EnsureTopic func(name string, done func(error))
	// NewProducerID allocates a producer id that has never been used.
	NewProducerID func(done func(id int64, err error))
	// DescribeLogs returns what this node has on its disks. It may block.
	DescribeLogs func(recovery.Request) (recovery.Report, error)
	// DescribeTakeover tells how far this controller is in taking over from Kafka.
	DescribeTakeover func() takeover.Report
}

// Security authenticates, authorizes, throttles and audits clients. The authorizer is
// Configs.Authorizer; if it is nil, every request is allowed.
type Security struct {
	// Logins holds the SASL mechanisms of the listeners.
	Logins *login.Logins
	// ACLs returns the ACLs that apply to requests with an API key, or nil until they are loaded.
	ACLs func(key int16) *acl.Set
	// Quotas enforces client quotas.
	Quotas *quota.Manager
	// Audit records logins, authorization failures and metadata changes. It is nil if auditing is off.
	Audit *audit.Log
	// CheckSecurity returns an error if this broker's listeners cannot use the given security settings.
	CheckSecurity func(map[string]configs.Security) error
	// NodePrincipals returns the principals as which this node connects to other nodes. It may be nil.
	NodePrincipals func() []string
}

// rack returns this broker's rack, or nil if it has none.
func (id *Identity) rack() *string {
	if id.Configs.Rack == "" {
		return nil
	}
	return &id.Configs.Rack
}

// Endpoint is where clients reach a broker.
type Endpoint struct {
	Host string
	Port int32
}

// redirects is called with the error of each partition, and reports whether the response should name its leader. A broker
// that may have been replaced would name itself. Instead, it will refuse the client's next Metadata request.
func (r *Request) redirects(err *protocol.Error) bool {
	if err.Code == protocol.NotLeaderOrFollower { // a partition may know of a change that Metadata does not show yet
		r.Client.sentAway.Store(true)
	}
	if err == replica.ErrMayBeReplaced {
		return false
	}
	return err.Code == protocol.NotLeaderOrFollower || err.Code == protocol.FencedLeaderEpoch
}

// leaderHint returns the current leader of a partition that this broker does not lead (KIP-951), and
// appends that node to leaders. If there is no hint, it returns nil and leaders unchanged.
func leaderHint(t *replica.Topic, index int32, leaders []int32) (*protocol.LeaderIDAndEpoch, []int32) {
	if t == nil {
		return nil, leaders
	}
	leader, epoch, ok := t.Leader(index)
	if !ok {
		return nil, leaders
	}
	if leader >= 0 {
		leaders = append(leaders, leader)
	}
	return &protocol.LeaderIDAndEpoch{LeaderID: leader, LeaderEpoch: epoch}, leaders
}

// shareLeaderHint is leaderHint for a share partition that failed with err. The field is mandatory, so "no hint" is -1.
// Kafka leaves zeros, and franz-go then waits for a broker 0 instead of retrying.
func shareLeaderHint(
	b *Broker, r *Request, id share.PartitionID, err *protocol.Error, leaders []int32,
) (protocol.LeaderIDAndEpoch, []int32) {
	if r.redirects(err) {
		topic, _ := b.Replicas.TopicByID(id.Topic)
		if hint, leaders := leaderHint(topic, id.Partition, leaders); hint != nil {
			return *hint, leaders
		}
	}
	return protocol.LeaderIDAndEpoch{LeaderID: -1, LeaderEpoch: -1}, leaders
}

// endpoints returns the endpoints of nodes for a listener, without duplicates.
func endpoints(b *Broker, listener string, nodes []int32) []protocol.NodeEndpoint {
	var out []protocol.NodeEndpoint
	for i, id := range nodes {
		if slices.Contains(nodes[:i], id) {
			continue
		}
		if id == b.Configs.NodeID {
			if e, ok := b.Endpoints[listener]; ok {
				out = append(out, protocol.NodeEndpoint{NodeID: id, Host: e.Host, Port: e.Port, Rack: b.rack()})
			}
			continue
		}
		if node, ok := b.Image().Broker(id); ok {
			if e, ok := node.Endpoint(listener); ok {
				out = append(out, protocol.NodeEndpoint{NodeID: id, Host: e.Host, Port: int32(e.Port), Rack: node.Rack})
			}
		}
	}
	return out
}

// advertised lists the APIs that an audience may use now: those whose feature is finalized, and those
// that need no feature. The private APIs are listed only if private is true.
func (b *Broker) advertised(to Audience, private bool) []protocol.VersionRange {
	apis := Advertised(to)
	if to == Clients && b.ControllerAPIs != nil {
		apis = forwardable(apis, b.ControllerAPIs())
	}
	return slices.DeleteFunc(apis, func(v protocol.VersionRange) bool {
		return !b.enabled(v.Key) || protocol.IsPrivate(v.Key) && !private
	})
}

// rebalanceProtocols maps features to the protocols that group.coordinator.rebalance.protocols can disable.
var rebalanceProtocols = map[string]string{metadata.GroupFeature: "consumer", metadata.StreamsFeature: "streams"}

// enabled reports whether the API is served now: its feature is finalized, and this broker offers its
// protocol.
func (b *Broker) enabled(key int16) bool {
	feature := byKey[key].Feature
	if feature == "" {
		return true
	}
	name, optional := rebalanceProtocols[feature]
	return b.Image().Features()[feature] > 0 && (!optional || slices.Contains(b.Configs.Groups.Protocols, name))
}

// features returns the supported and the finalized features, for ApiVersions.
func (b *Broker) features() protocol.Features {
	image := b.Image()
	f := protocol.Features{FinalizedEpoch: image.Version}
	for _, s := range metadata.SupportedFeatures() {
		f.Supported = append(f.Supported, protocol.SupportedFeature{Name: s.Name, Min: s.Min, Max: s.Max})
	}
	for name, level := range image.Features() {
		f.Finalized = append(f.Finalized, protocol.FinalizedFeature{Name: name, Level: level})
	}
	slices.SortFunc(f.Finalized, func(a, b protocol.FinalizedFeature) int { return strings.Compare(a.Name, b.Name) })
	return f
}
