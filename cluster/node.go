package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"kserver/cluster/adopt"
	"kserver/cluster/api/handlers"
	"kserver/cluster/api/login"
	"kserver/cluster/api/quota"
	"kserver/cluster/api/telemetry"
	"kserver/cluster/configs"
	"kserver/cluster/control/membership"
	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/group/streams"
	"kserver/cluster/coordinator/share"
	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/coordinator/txn"
	"kserver/cluster/coordinator/txnlink"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/replica"
	"kserver/cluster/transport"
	"kserver/engine"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/pagecache"
	"kserver/security/audit"
)

// metadataTopic is the name of the cluster metadata log. Clients do not see it as a topic.
const metadataTopic = "__cluster_metadata"

// Environment holds the dependencies that a node gets from its process. A simulation passes its own.
type Environment struct {
	// Endpoints are the advertised addresses of the node, by listener name.
	Endpoints map[string]handlers.Endpoint
	// Controller is the address at which other controllers reach the node. A node listed in
	// controller.quorum.voters does not need it.
	Controller handlers.Endpoint
	// Do schedules a function that may block. bytes is the memory that it is expected to use.
	Do func(bytes int64, run func())
	// Peers creates the client for requests to other nodes.
	Peers func(transport.Hooks) peer.Client
	// Connections receives the connection quotas for IP addresses. Configure applies all other
	// dynamic network settings.
	Connections *quota.Connections
	Configure   func(*configs.Network)
	// CheckSecurity validates new security settings of the listeners. Nil allows every change.
	CheckSecurity func(map[string]configs.Security) error
	// Warm loads records into the page cache ahead of consumers. Nil disables that.
	Warm *pagecache.Warmer

	Clock    clock.Clock
	Executor func() serial.Executor
	Random   io.Reader
	// Disks runs the background work of the log directories and the coordinators. If it is nil,
	// they use their own goroutines.
	Disks serial.Executor
	// Limits is zero outside of simulations.
	Limits Limits
}

// Limits lets a simulation reach limits that are not configurable. A zero field keeps the default.
type Limits struct {
	// CoordinatorQueue is coordinator.Config.MaxWaiting of all coordinators.
	CoordinatorQueue int
	// ControllerQueue is controller.Config.MaxPending.
	ControllerQueue int
	// FirstLeaderEpoch is controller.Config.FirstLeaderEpoch.
	FirstLeaderEpoch int32
}

// Node is a broker, a controller or both, without sockets: requests arrive through Requests.
// NewNode, Join and Close are called once each, in this order, by one goroutine.
type Node struct {
	wrong  wrongNodes
	cfg    Config
	env    Environment
	logger *slog.Logger
	live   *configs.Live // cfg.Broker plus the dynamic settings

	logs *engine.LogManager
	// withoutMetadata is the error of a node that has partitions and no metadata log.
	withoutMetadata error
	replicas        *replica.Manager
	wheel           *coordinator.Wheel
	groups          *group.Coordinator
	txns            *txn.Coordinator
	txnLink         *txnlink.Link
	shares          *share.Manager
	shareStates     *state.Coordinator
	shareClient     *state.Client
	quotas          *quota.Manager
	telemetry       *telemetry.Manager
	logins          *login.Logins
	initialUsers    func() []metadata.ScramCredential
	audit           *audit.Log  // nil if auditing is off
	auditFile       *audit.File // nil without a file
	control         *control
	publisher       *publisher
	peers           peer.Client
	absences        absences
	tooFewBrokers   topicWarnings
	stall           stalledDisk
	// toController sends requests to the active controller, local or remote.
	toController *membership.ToController
	requests     *handlers.Broker // the handlers' view of the node
	failed       chan error
}

// NewNode opens the log directories. The node is idle until Join. On error, NewNode closes
// everything that it opened.
func NewNode(cfg Config, env Environment) (_ *Node, err error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	b := &Node{cfg: cfg, env: env, logger: cfg.Logger, live: configs.NewLive(cfg.Broker), quotas: quota.NewManager(), wheel: coordinator.NewWheel(env.Clock)}
	b.telemetry = telemetry.NewManager(cfg.Broker.Metrics.TelemetryMaxBytes, env.Clock.Now)
	defer func() {
		if err != nil {
			err = errors.Join(err, b.Close())
		}
	}()
	if err := b.openAudit(); err != nil {
		return nil, err
	}
	b.initialUsers = login.HashOnce(cfg.Broker.InitialUsers)
	b.logins, err = login.New(login.Config{
		Security: cfg.Broker.Network.Security, Image: b.credentials, PreferOwn: b.ownPasswordIsNewer, InitialUsers: b.initialUsers,
		TokenSecret: cfg.Broker.Tokens.Secret, Logger: b.logger, Now: env.Clock.Now,
	})
	if err != nil {
		return nil, err
	}
	if err := b.openLogs(); err != nil {
		return nil, err
	}
	if err := b.compose(); err != nil {
		return nil, err
	}
	b.requests = b.handlers()
	b.stall.started.Store(true)
	return b, nil
}

// Requests returns the request handlers. Controller requests may be passed to them before Join, all
// other requests only after it.
func (b *Node) Requests() *handlers.Broker { return b.requests }

// Close stops the node and closes the logs cleanly. No request may be passed to the node afterwards.
func (b *Node) Close() error {
	closed := make(chan error, 1)
	b.CloseThen(func(err error) { closed <- err })
	return <-closed
}

// CloseThen is the asynchronous form of Close. It calls done when the node is closed.
func (b *Node) CloseThen(done func(error)) {
	if b.groups != nil {
		b.groups.Close()
	}
	if b.txns != nil {
		b.txns.Close()
	}
	if b.shareStates != nil {
		b.shareStates.Close()
	}
	b.wheel.Close()
	if b.control == nil {
		done(b.closeLogs())
		return
	}
	b.control.close(func() { done(b.closeLogs()) })
}

// closeLogs closes the logs and the other components that control depends on.
func (b *Node) closeLogs() error {
	if b.logins != nil {
		b.logins.Close()
	}
	if b.replicas != nil {
		b.replicas.Close()
	}
	if b.peers != nil {
		b.peers.Close()
	}
	err := b.closeAudit()
	if b.logs == nil {
		return err
	}
	return errors.Join(err, b.logs.Close())
}

// openLogs opens the log directories.
func (b *Node) openLogs() (err error) {
	cfg := b.cfg.engineConfig(b.env.Warm)
	if b.cfg.Broker.Roles.Controller { // a broker-only node keeps a copy of the controllers' log, as in Kafka
		if err := adopt.CheckStart(b.cfg.fs(), b.cfg.Broker.Storage.AllDirs()); err != nil {
			return err
		}
	}
	if err := b.cfg.metadataDir().Check(); err != nil {
		return err
	}
	// An interval of 0 means continuous scrubbing here, but selects the default in the engine.
	cfg.ScrubInterval = b.cfg.Broker.Scrub.Interval
	if cfg.ScrubInterval == 0 {
		cfg.ScrubInterval = 1
	}
	cfg.ScrubBytesPerSecond = float64(b.cfg.Broker.Scrub.BytesPerSecond)
	cfg.Clock, cfg.Random, cfg.Background = b.env.Clock, b.env.Random, b.env.Disks
	opened := make(chan struct{})
	defer close(opened)
	cfg.OnOffline = func(dir string, err error) {
		<-opened
		b.dirFailed(dir, err)
	}
	cfg.StallTimeout = b.cfg.Broker.Storage.StallTimeout
	cfg.OnStalled = func() {
		if b.stall.started.Load() {
			b.leaveControllerRole()
		}
	}
	cfg.Needed = func() bool { return b.stall.started.Load() && b.needed() }
	cfg.JoinsCluster = b.cfg.Broker.JoinsCluster()
	b.failed = make(chan error, 1)
	b.logs, err = engine.OpenLogManager(cfg)
	return err
}

// dirFailed handles the failure of a log directory. As in Kafka, the broker stops if the directory
// holds the metadata log or was the last one online. Otherwise only its partitions go offline.
func (b *Node) dirFailed(dir string, err error) {
	log, ok := b.logs.Log(engine.TopicPartition{Topic: metadataTopic})
	fatal := ok && log.Dir() == dir
	online := 0
	for _, d := range b.logs.PartitionDirs() {
		if d.Err == nil {
			online++
		}
	}
	if !fatal && online > 0 {
		b.logger.Error("the partitions of a log directory are offline until the next start", "dir", dir, "online", online)
		if m := b.control.member.Load(); m != nil {
			m.Beat() // report the failure now, so that other brokers take over
		}
		return
	}
	b.fail(fmt.Errorf("the broker cannot go on without its log directory: %w", err))
}

// fail reports a fatal error on the Failed channel.
func (b *Node) fail(err error) {
	select {
	case b.failed <- err:
	default: // an error is already pending
	}
}

// Failed returns a channel that delivers a fatal error. The owner of the node must then stop it.
func (b *Node) Failed() <-chan error { return b.failed }

// compose creates the data plane, the coordinators and the metadata components.
func (b *Node) compose() error {
	b.absences = absences{clock: b.env.Clock, image: b.image, await: func(offset int64, done func(error)) { b.control.follower.Await(offset, done) }}
	b.peers = b.env.Peers(transport.Hooks{ClusterID: b.logs.ClusterID, CarriesClusterID: func(class string) bool { return class == raftClass }, Disconnected: b.peerDisconnected, OtherCluster: b.reachedOtherCluster})
	b.toController = &membership.ToController{
		Local: b.serveHere, Active: b.activeController, Peers: b.peers, Clock: b.env.Clock, RetryPause: b.cfg.Broker.Quorum.RetryBackoff,
	}
	b.replicas = replica.NewManager(replica.Config{
		NodeID: b.cfg.Broker.NodeID, Logs: b.logs, Logger: b.logger, Clock: b.env.Clock, Executor: b.env.Executor, Space: b.cfg.space,
		Image: b.image, Replication: b.cfg.Broker.Replication, Peers: b.peers, Nodes: b.brokerNode, BrokerEpoch: b.brokerEpoch,
		Alter: &membership.ISRs{Controller: b.toController, NodeID: b.cfg.Broker.NodeID, BrokerEpoch: b.brokerEpoch},
	})
	storage := &topicStorage{replicas: b.replicas, topic: group.TopicName}
	groups := b.cfg.groupConfig(storage, imageTopics{b.image}, b.wheel)
	groups.Clock, groups.Background, groups.Enlist = b.env.Clock, b.env.Disks, b.enlistOffsets
	groups.Times, groups.MaxWaiting = b.groupTimes, b.env.Limits.CoordinatorQueue
	groups.ShareMaxSize, groups.ShareStates = b.cfg.Broker.Shares.GroupSize, groupStates{b}
	groups.Streams.Settings, groups.Streams.CreateTopic = b.streamsSettings, b.createStreamsTopic
	var err error
	if b.groups, err = group.New(groups); err != nil {
		return err
	}
	if err = b.transactions(); err != nil {
		return err
	}
	if err = b.shareGroups(); err != nil {
		return err
	}
	if b.withoutMetadata = b.cfg.metadataDir().Missing(b.logs); b.withoutMetadata != nil && !b.cfg.Broker.JoinsCluster() {
		return b.withoutMetadata
	}
	if b.withoutMetadata != nil {
		b.logger.Warn("this node has partitions and no metadata log: it waits for a controller that has one; is a disk not mounted?",
			"dir", b.cfg.Broker.Storage.AllDirs()[0])
	}
	b.cfg.metadataDir().UpdatePointers(b.logs, b.logger)
	b.control, err = b.openControl()
	return err
}

// groupTimes returns the effective timeouts and intervals of a group with server-side assignment.
func (b *Node) groupTimes(kind group.Kind, id string) configs.GroupTimes {
	return b.live.Current().GroupTimes(string(kind), b.groupOverrides(id))
}

// streamsSettings returns the other effective settings of a streams group.
func (b *Node) streamsSettings(id string) configs.StreamsSettings {
	return b.live.Current().StreamsSettings(b.groupOverrides(id))
}

func (b *Node) groupOverrides(id string) map[string]string {
	return b.image().Configs(metadata.ConfigResource{Type: metadata.ResourceGroup, Name: id})
}

// createStreamsTopic creates an internal topic of a Kafka Streams application, unless it exists.
func (b *Node) createStreamsTopic(t streams.InternalTopic, done func(error)) {
	topic := membership.Topic{Name: t.Name, Partitions: t.Partitions, ReplicationFactor: cmp.Or(t.ReplicationFactor, -1), Configs: make(map[string]string)}
	for _, c := range t.Configs {
		topic.Configs[c.Key] = c.Value
	}
	b.control.member.Load().EnsureTopic(topic, done)
}

// advertised returns the endpoints that the broker registers with the controller.
func (b *Node) advertised() (out []metadata.Endpoint) {
	n := &b.cfg.Broker.Network
	for _, a := range n.Advertised {
		e := b.env.Endpoints[a.Name]
		out = append(out, metadata.Endpoint{Name: a.Name, Host: e.Host, Port: uint16(e.Port), SecurityProtocol: int16(n.Security[a.Name].Protocol)})
	}
	return out
}

// newPublisher creates the publisher that applies metadata changes to the components of this node.
func (b *Node) newPublisher() *publisher {
	dirs := &membership.LogDirs{Controller: b.toController, NodeID: b.cfg.Broker.NodeID, BrokerEpoch: b.brokerEpoch, Clock: b.env.Clock}
	return &publisher{
		nodeID: b.cfg.Broker.NodeID, broker: b.cfg.Broker.Roles.Broker, live: b.live, logger: b.logger,
		logs: b.logs, replicas: b.replicas, assignDir: dirs.Assign, groups: b.groups, shareStates: b.shareStates,
		coordinators: map[string]shards{group.TopicName: b.groups, txn.TopicName: b.txns, state.TopicName: b.shareStates},
		quotas:       b.quotas, telemetry: b.telemetry, connections: b.env.Connections, configure: b.configure,
		open: b.cfg.Broker.Authorizer == nil,
	}
}

// image returns the published metadata, which requests see.
func (b *Node) image() *metadata.MetadataImage { return b.control.follower.Image() }

// handlers is the handlers' view of the broker.
func (b *Node) handlers() *handlers.Broker {
	return &handlers.Broker{
		Identity: handlers.Identity{Configs: b.cfg.Broker, Live: b.live, ClusterID: b.logs.ClusterID, Endpoints: b.env.Endpoints},
		DataPlane: handlers.DataPlane{
			Replicas: b.replicas, Sessions: b.replicas.NewSessionCache(b.cfg.Broker.Network.FetchSessions), Shares: b.shares, TxnLink: b.txnLink,
		},
		Coordinators: handlers.Coordinators{Groups: b.groups, Transactions: b.txns, ShareStates: b.shareStates},
		Metadata: handlers.Metadata{
			Image: b.image, Quorum: b.quorumStatus, Control: controlPlane{b}, Controller: b.control.controller,
			EnsureTopic: b.ensureTopic, NewProducerID: b.newProducerID,
		},
		Security: handlers.Security{Logins: b.logins, ACLs: b.acls, Quotas: b.quotas, Audit: b.audit, CheckSecurity: b.env.CheckSecurity},
		Workers:  b.env.Do, Telemetry: b.telemetry, Logger: b.logger,
	}
}
