package control

import (
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/control/controller"
	"kserver/cluster/control/membership"
	"kserver/cluster/control/quorum"
	"kserver/cluster/control/snapshots"
	"kserver/cluster/disks"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// Config holds the parameters of a Plane. All fields are required, unless they say otherwise.
type Config struct {
	// Broker is the configuration at startup. Live adds the dynamic settings.
	Broker *configs.Broker
	Live   *configs.Live
	// Endpoints are the advertised listeners that the broker registers.
	Endpoints []metadata.Endpoint
	// ControllerHost and ControllerPort are where other controllers reach this node. A node listed in
	// controller.quorum.voters does not need them.
	ControllerHost string
	ControllerPort int32
	// InitialUsers returns the SCRAM credentials of a new cluster.
	InitialUsers func() []metadata.ScramCredential

	Logs  *engine.LogManager
	FS    vfs.FS // the file system of Logs
	Peers peer.Pool
	// ServeEnvelope handles a client request that this node forwarded, and that has come back because
	// this node is now the active controller.
	ServeEnvelope func(req *kmsg.EnvelopeRequest, done func(kmsg.Response))
	// Reservations is as in controller.Config.
	Reservations func(*metadata.MetadataImage) func(topic string) *protocol.Error
	// Replicas returns the node's replicas, once the broker joins its cluster.
	Replicas func() Replicas
	// Usage is as membership.UsageSampler.Measure.
	Usage func() (report []byte, moving bool)
	// Store returns the report on the object store, or nil. It must not block. Optional.
	Store func() *metadata.StoreReport
	// Logins reports on authentication at this node. It must not block.
	Logins func() operations.Logins
	// ShortOfCPU reports whether a lack of CPU delays this node. It must not block. Optional.
	ShortOfCPU func() bool
	// Fail reports an error after which the node must stop.
	Fail func(error)

	// MaxPending and FirstLeaderEpoch are as in controller.Config. Only simulations set them.
	MaxPending       int
	FirstLeaderEpoch int32

	Clock    clock.Clock
	Majority *clock.Majority // the Plane sets it
	Executor func() serial.Executor
	Random   io.Reader
	Logger   *slog.Logger
}

// Publisher applies the metadata to the rest of the node.
type Publisher interface {
	// CheckLogDirs compares the log directories with the metadata, before the broker registers. An
	// error means that the broker must not start.
	CheckLogDirs(*metadata.MetadataImage) (disks.Plan, error)
	// Publish is as in loader.Config.
	Publish(*metadata.Delta, *metadata.MetadataImage) error
	// Losses is as in membership.Config.
	Losses() []metadata.Loss
}

// controllerConfig returns the configuration of the controller, without its links to the quorum.
func (c *Config) controllerConfig() controller.Config {
	b := c.Broker
	cfg := controller.Config{
		NodeID: b.NodeID, NumPartitions: b.Topics.NumPartitions, ReplicationFactor: b.Topics.ReplicationFactor,
		FitFactor: !b.Topics.FactorSet, Reservations: c.Reservations,
		DisableDelete: !b.Topics.Delete, ValidateTopic: settingRules{c.Live}.validateNewTopic, SessionTimeout: b.Session.Timeout,
		Tokens: controller.TokenConfig(b.Tokens), Dedicated: !b.Roles.Broker, ExtendSessions: !b.Session.TimeoutSet,
		ClusterID: c.newClusterID, InitialUsers: c.InitialUsers, MaxPending: c.MaxPending, FirstLeaderEpoch: c.FirstLeaderEpoch,
		InitialMetadataVersion: metadata.ReleaseLevel(b.InitialRelease),
		Settings:               settingRules{c.Live}, Unclean: topicSettings{b}.uncleanElection, MinISR: topicSettings{b}.minISR,
		Cached:   settingRules{c.Live}.mayBeCached,
		Balancer: func() configs.Balancer { return c.Live.Current().Balancer }, Planner: c.Executor(),
		Clock: c.Clock, Executor: c.Executor(), Random: c.Random, Logger: c.Logger, Probation: 3 * b.Storage.StallTimeout,
	}
	if b.Replication.RebalanceLeaders {
		cfg.RebalanceInterval = b.Replication.RebalanceCheckInterval
	}
	return cfg
}

// snapshotPolicy returns when this node takes metadata snapshots, and how much of the log it retains.
func (c *Config) snapshotPolicy() snapshots.Policy {
	m := &c.Broker.Quorum.Metadata
	return snapshots.Policy{Bytes: m.SnapshotBytes, Interval: m.SnapshotInterval, RetentionBytes: m.RetentionBytes, Retention: m.Retention}
}

// self returns this node as a quorum member.
func (c *Config) self(log *engine.Log) quorum.Member {
	return quorum.Member{ID: c.Broker.NodeID, Directory: c.directoryOf(log), Host: c.ControllerHost, Port: c.ControllerPort}
}

// directoryOf returns the id of the log directory that holds log.
func (c *Config) directoryOf(log *engine.Log) metadata.UUID {
	for _, d := range c.Logs.Dirs() {
		if d.Path == log.Dir() {
			return metadata.UUID(d.ID)
		}
	}
	return metadata.UUID{}
}

// controllerNode returns the peer.Node for a controller address.
func (c *Config) controllerNode(id int32, host string, port int32) peer.Node {
	return peer.Node{ID: id, Host: host, Port: port, Listener: c.Broker.Network.ToController}
}

// findControllers fills cfg with the configured voters of a new cluster, or with the addresses at
// which to look for an existing cluster. If neither is configured, this node is the only voter.
func (c *Config) findControllers(cfg *quorum.Config) {
	q := &c.Broker.Quorum
	for _, v := range q.Voters {
		cfg.Voters = append(cfg.Voters, quorum.Member{ID: v.ID, Host: v.Host, Port: v.Port})
	}
	for i, a := range q.Others {
		cfg.Addresses = append(cfg.Addresses, quorum.Member{ID: int32(-1 - i), Host: a.Host, Port: a.Port})
	}
	cfg.InitialVoters, cfg.JoinOnly, cfg.Founder = q.InitialVoters, q.JoinOnly, quorum.Member{Host: q.Own.Host, Port: q.Own.Port}
	if len(cfg.Voters) == 0 && (len(cfg.Addresses) == 0 || q.Standalone) {
		cfg.Voters = []quorum.Member{cfg.Self}
	}
}

// newClusterID returns the id for a new cluster: the one that this node already has, or a random one.
func (c *Config) newClusterID() string {
	if id := c.Logs.ClusterID(); id != "" {
		return id
	}
	id, err := metadata.NewUUID(c.Random)
	if err != nil {
		panic(err) // rand.Reader never fails
	}
	return id.String()
}

// checkClusterID returns an error if id, the controllers' cluster id, differs from that of the log
// directories or the configuration.
func (c *Config) checkClusterID(id string) error {
	if own := c.Logs.ClusterID(); own != "" && id != "" && own != id {
		return fmt.Errorf("the controllers belong to cluster %s, but the log directories of this node belong to cluster %s: correct "+
			"controller.quorum.voters, cluster.id or log.dirs, and check that the controllers have their own disks", id, own)
	}
	return nil
}

// Replicas is what a broker's heartbeats and its health need from replica.Manager.
type Replicas interface {
	membership.Leaders
	DrainAll(timeout time.Duration, done func())
	DamageReports() []metadata.DamageReport
	OutOfSpace() []metadata.LogEnd
	LogEnds(questions []metadata.LogEnd) []metadata.LogEnd
	Unavailable() []metadata.PartitionID
	Timings() *metadata.Timings
	Slow() metadata.SlowSet
	SetSlow(metadata.SlowSet)
}
