package handlers

import (
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/login"
	"kserver/cluster/api/quota"
	"kserver/cluster/api/telemetry"
	"kserver/cluster/configs"
	"kserver/cluster/control/controller"
	"kserver/cluster/control/quorum"
	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/share"
	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/coordinator/txn"
	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/internal/loglimit"
	"kserver/protocol"
	"kserver/security/acl"
	"kserver/security/audit"
)

// Broker gives handlers access to the node's components, which package cluster assembles. Except for
// Stopping and Metrics, it is read-only once serving has started.
type Broker struct {
	NodeID int32
	// ClusterID is "" while this node has not joined its cluster yet.
	ClusterID func() string
	// Endpoints are the advertised host and port of this broker, by listener.
	Endpoints map[string]Endpoint
	Rack      *string

	// Configs is the static configuration. Live adds the dynamic configs to it.
	Configs  *configs.Broker
	Live     *configs.Live
	Replicas *replica.Manager
	Sessions *replica.SessionCache
	Groups   *group.Coordinator
	// Transactions is this broker's transaction coordinator.
	Transactions *txn.Coordinator
	// Enlist asks a transaction's coordinator, local or remote, to add partitions that this broker
	// leads to the transaction. With verifyOnly it only checks that they belong to the transaction.
	Enlist func(a txn.Addition, verifyOnly bool, done func([]protocol.ErrorCode))
	// WriteMarkers ends transactions on partitions that this broker leads.
	WriteMarkers func(*kmsg.WriteTxnMarkersRequest, func(*kmsg.WriteTxnMarkersResponse))
	// Shares manages the share partitions that this broker leads. ShareStates is its share coordinator.
	Shares      *share.Manager
	ShareStates *state.Coordinator
	// Coordinators finds the coordinator of a group, transactional id or share partition.
	Coordinators *coordinator.Finder
	// Controller changes the metadata while this node leads the quorum.
	Controller *controller.Controller
	// Image returns the current metadata image.
	Image func() *metadata.MetadataImage
	// EnsureTopic creates a topic unless it exists, and passes the result to done, which may be nil.
	EnsureTopic func(name string, done func(error))
	// NewProducerID allocates a producer id that has never been used.
	NewProducerID func(done func(id int64, err error))
	// Quorum returns the status of the metadata quorum.
	Quorum func() quorum.Status
	// Control connects this node to the controller quorum.
	Control ControlPlane
	// CheckSecurity returns an error if this broker's listeners cannot use the given security settings.
	CheckSecurity func(map[string]configs.Security) error
	// Logins holds the SASL mechanisms of the listeners.
	Logins *login.Logins
	// Authorizer evaluates ACLs. If it is nil, everything is allowed.
	Authorizer *acl.Authorizer
	// ACLs returns the ACLs that apply to requests with an API key, or nil until they are loaded.
	ACLs func(key int16) *acl.Set
	// Audit records logins, authorization failures and metadata changes. It is nil if auditing is off.
	Audit *audit.Log
	// Quotas enforces client quotas.
	Quotas *quota.Manager
	// Telemetry holds the client metrics subscriptions and the pushed metrics.
	Telemetry *telemetry.Manager
	Logger    *slog.Logger
	// Metrics counts requests.
	Metrics Metrics

	// Advertised holds the ApiVersions entries for each audience; see the function Advertised.
	Advertised map[Audience][]protocol.VersionRange
	// Workers queues a function that may block on a bounded pool. bytes is its estimated memory use.
	Workers func(bytes int64, f func())
	// Stopping is set during shutdown. New requests must then not wait.
	Stopping atomic.Bool
	// FetchMaxBytes limits the size of a Fetch response (fetch.max.bytes).
	FetchMaxBytes int

	mistakes loglimit.Limiter[nodeMistake]
}

// Endpoint is where clients reach a broker.
type Endpoint struct {
	Host string
	Port int32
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

// endpoints returns the endpoints of nodes for a listener, without duplicates.
func endpoints(b *Broker, listener string, nodes []int32) []protocol.NodeEndpoint {
	var out []protocol.NodeEndpoint
	for i, id := range nodes {
		if slices.Contains(nodes[:i], id) {
			continue
		}
		if id == b.NodeID {
			if e, ok := b.Endpoints[listener]; ok {
				out = append(out, protocol.NodeEndpoint{NodeID: id, Host: e.Host, Port: e.Port, Rack: b.Rack})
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

// advertised lists the APIs that an audience may use now: those whose feature is finalized, or that need none.
func (b *Broker) advertised(to Audience) []protocol.VersionRange {
	return slices.DeleteFunc(slices.Clone(b.Advertised[to]), func(v protocol.VersionRange) bool { return !b.enabled(v.Key) })
}

// rebalanceProtocols maps features to the protocols that group.coordinator.rebalance.protocols can disable.
var rebalanceProtocols = map[string]string{metadata.GroupFeature: "consumer", metadata.StreamsFeature: "streams"}

// enabled reports whether the API is served now: its feature is finalized, and this broker offers its protocol.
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
