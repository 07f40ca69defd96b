package handlers

import (
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/controller"
	"kserver/cluster/coordinator"
	"kserver/cluster/group"
	"kserver/cluster/login"
	"kserver/cluster/metadata"
	"kserver/cluster/quorum"
	"kserver/cluster/quota"
	"kserver/cluster/replica"
	"kserver/cluster/share"
	"kserver/cluster/share/state"
	"kserver/cluster/telemetry"
	"kserver/cluster/txn"
	"kserver/internal/loglimit"
	"kserver/protocol"
	"kserver/security/acl"
	"kserver/security/audit"
)

// Broker is what handlers reach: the rooms below, composed by package cluster.
// Except for Stopping and Metrics it is read-only once serving has begun.
type Broker struct {
	NodeID int32
	// ClusterID is "" while this node has not joined its cluster yet.
	ClusterID func() string
	// Endpoints are the advertised host and port of this broker, by listener.
	Endpoints map[string]Endpoint
	Rack      *string

	// Configs is what the broker was started with; Live is that and what was set since.
	Configs  *configs.Broker
	Live     *configs.Live
	Replicas *replica.Manager
	Sessions *replica.SessionCache
	Groups   *group.Coordinator
	// Transactions are those whose transactional ids this broker coordinates.
	Transactions *txn.Coordinator
	// Enlist asks the coordinator of a transaction, wherever it is, to add partitions that this broker leads, or
	// with verifyOnly whether they belong to it.
	Enlist func(a txn.Addition, verifyOnly bool, done func([]protocol.ErrorCode))
	// WriteMarkers ends transactions on partitions that this broker leads.
	WriteMarkers func(*kmsg.WriteTxnMarkersRequest, func(*kmsg.WriteTxnMarkersResponse))
	// Shares are the share groups' records on this broker, and ShareStates what is stored of such records here.
	Shares      *share.Manager
	ShareStates *state.Coordinator
	// Coordinators finds the broker in charge of a group.
	Coordinators *coordinator.Finder
	// Controller changes the metadata while this node leads the quorum.
	Controller *controller.Controller
	// Image is the metadata that requests see.
	Image func() *metadata.MetadataImage
	// EnsureTopic creates a topic unless it exists; done, which may be nil, hears the end.
	EnsureTopic func(name string, done func(error))
	// NewProducerID gives a producer id that nobody had before.
	NewProducerID func(done func(id int64, err error))
	// Quorum is the state of the metadata log.
	Quorum func() quorum.Status
	// Control is this node's place among the controllers and brokers.
	Control ControlPlane
	// CheckSecurity says why the listeners of this broker cannot be protected in another way.
	CheckSecurity func(map[string]configs.Security) error
	// Logins are the ways to log in at the listeners.
	Logins *login.Logins
	// Authorizer decides, with ACLs, who may do what; nil where everybody may do everything.
	Authorizer *acl.Authorizer
	// ACLs returns those that apply to requests with an API key, nil while they are not loaded.
	ACLs func(key int16) *acl.Set
	// Audit is told who logs in, is refused something, or changes the metadata; nil where nobody wants to know.
	Audit *audit.Log
	// Quotas are what clients may use.
	Quotas *quota.Manager
	// Telemetry is what clients are asked to push, and what they pushed.
	Telemetry *telemetry.Manager
	Logger    *slog.Logger
	// Metrics counts requests.
	Metrics Metrics

	// Advertised are the APIs as ApiVersions shows them to each audience; see Advertised.
	Advertised map[Audience][]protocol.VersionRange
	// Workers runs a function that may block on a bounded pool, soon. bytes is the
	// memory it is expected to take.
	Workers func(bytes int64, f func())
	// Stopping says that nothing new may wait.
	Stopping atomic.Bool
	// FetchMaxBytes bounds a fetch answer (fetch.max.bytes).
	FetchMaxBytes int

	mistakes loglimit.Limiter[nodeMistake]
}

// Endpoint is where clients reach a broker.
type Endpoint struct {
	Host string
	Port int32
}

// leaderHint is the current leader of a partition this broker does not lead
// (KIP-951), and leaders with that node added. Both are unchanged when there is
// nothing to hint.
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

// endpoints lists the nodes that hints name, each once, as seen by listener.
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

// rebalanceProtocols are those that group.coordinator.rebalance.protocols can leave out, by the feature they come with.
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

// features is what ApiVersions says about features: what this release can work
// with, and what is finalized in the metadata.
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
