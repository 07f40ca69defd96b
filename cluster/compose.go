package cluster

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/handlers"
	"kserver/cluster/control"
	"kserver/cluster/control/membership"
	"kserver/cluster/link"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/publish"
	"kserver/cluster/replica"
	"kserver/cluster/replica/session"
	"kserver/cluster/transport"
	"kserver/protocol"
)

// compose creates the control plane, the replica manager and the coordinators, and connects them.
func (n *Node) compose(initialUsers func() []metadata.ScramCredential) error {
	n.peers = n.env.Peers(transport.Hooks{
		ClusterID: n.logs.ClusterID, CarriesClusterID: control.CarriesClusterID,
		Disconnected: func(to peer.Node, class string) { n.control.PeerDisconnected(to, class) },
		OtherCluster: func(to peer.Node, clusterID string) { n.control.ReachedOtherCluster(to, clusterID) },
	})
	n.control = control.New(control.Config{
		Broker: n.cfg.Broker, Live: n.live, InitialUsers: initialUsers, Reservations: link.Reservations,
		Endpoints: n.advertised(), ControllerHost: n.env.Controller.Host, ControllerPort: n.env.Controller.Port,
		Logs: n.logs, FS: n.cfg.fs(), Peers: n.peers, ServeEnvelope: n.serveEnvelope, Usage: n.usage, Store: n.storeReport, Fail: n.fail,
		Replicas: func() control.Replicas { return n.replicas }, Logins: n.healthReport, ShortOfCPU: n.env.ShortOfCPU,
		MaxPending: n.env.Limits.ControllerQueue, FirstLeaderEpoch: n.env.Limits.FirstLeaderEpoch,
		Clock: n.env.Clock, Majority: &n.majority, Executor: n.env.Executor, Random: n.env.Random, Logger: n.logger,
	})
	if err := n.openBucket(); err != nil {
		return err
	}
	n.replicas = replica.NewManager(replica.Config{
		NodeID: n.cfg.Broker.NodeID, Logs: n.logs, Logger: n.logger, Clock: n.env.Clock, Executor: n.env.Executor, Space: n.cfg.space,
		Yield: n.env.Yield, Loops: n.env.Loops,
		Image: n.control.Image, Latest: n.control.LatestImage, Replication: n.cfg.Broker.Replication,
		Blocked: func() bool { return n.control.Stalls.ThreadBlocked() },
		Restore: n.restorer(), Remote: n.openReader(), RemoteStates: n.remoteStates(),
		Peers: n.peers, Nodes: n.control.BrokerNode, BrokerEpoch: n.control.BrokerEpoch,
		Alter: &membership.ISRs{Controller: n.control.ToController(), NodeID: n.cfg.Broker.NodeID, BrokerEpoch: n.control.BrokerEpoch},
	})
	n.composeTiering()
	n.composeSchemas()
	if err := n.composeCoordinators(); err != nil {
		return err
	}
	n.links = link.NewManager(link.Config{
		NodeID: n.cfg.Broker.NodeID, Control: n.control, Replicas: n.replicas, Groups: n.groups, Transactions: n.txns,
		Settings: n.live.Current, Peers: n.peers, Connect: n.env.Sources,
		Clock: n.env.Clock, Majority: &n.majority, Executor: n.env.Executor, Random: n.env.Random, Logger: n.logger,
	})
	if err := n.control.DropOutdatedMetadata(); err != nil {
		return err
	}
	missingLog := n.cfg.metadataDir().Missing(n.logs)
	if missingLog != nil && !n.cfg.Broker.JoinsCluster() {
		return missingLog
	}
	if missingLog != nil {
		n.logger.Warn("this node has partitions but no metadata log: waiting for a controller that has the log; "+
			"check that all disks are mounted",
			"dir", n.cfg.Broker.Storage.AllDirs()[0])
	}
	n.cfg.metadataDir().UpdatePointers(n.logs, n.logger)
	n.publisher = n.newPublisher()
	err := n.control.Open(n.publisher, missingLog)
	if err != nil && !n.env.Offline {
		return n.control.SetAsideIfCorrupt(err)
	}
	return err
}

// serveEnvelope handles a client request that this node forwarded before it became the active controller.
func (n *Node) serveEnvelope(req *kmsg.EnvelopeRequest, done func(kmsg.Response)) {
	n.requests.Serve(req, &handlers.Client{From: handlers.Controllers, Principal: protocol.Anonymous, Own: true}, done)
}

// usage measures the disks for a heartbeat, which must stay far below the size limit of a request.
func (n *Node) usage() (report []byte, moving bool) {
	return n.replicas.Usage(n.cfg.Broker.Network.MaxRequestBytes / 4)
}

// removalGrace is how long a session outlasts its password. A user who changes their own must still get the responses.
const removalGrace = 2 * time.Second

// loginsRemoved ends the sessions whose password or delegation token is gone.
func (n *Node) loginsRemoved(removed []metadata.Login, image *metadata.MetadataImage) {
	if r := n.logins.Remove(removed, image); n.env.CloseRemoved != nil {
		n.env.Clock.AfterFunc(removalGrace, func() { n.env.CloseRemoved(r) })
	}
}

// advertised returns the endpoints that the broker registers with the controller.
func (n *Node) advertised() (out []metadata.Endpoint) {
	network := &n.cfg.Broker.Network
	for _, a := range network.Advertised {
		e := n.env.Endpoints[a.Name]
		out = append(out, metadata.Endpoint{
			Name: a.Name, Host: e.Host, Port: uint16(e.Port), SecurityProtocol: int16(network.Security[a.Name].Protocol),
		})
	}
	return out
}

// newPublisher creates the publisher that applies metadata changes to the components of this node.
func (n *Node) newPublisher() *publish.Publisher {
	dirs := &membership.LogDirs{
		Controller: n.control.ToController(), NodeID: n.cfg.Broker.NodeID, BrokerEpoch: n.control.BrokerEpoch, Clock: n.env.Clock,
	}
	return publish.New(publish.Config{
		NodeID: n.cfg.Broker.NodeID, Broker: n.cfg.Broker.Roles.Broker, Live: n.live, Minimum: &n.minimum, Configure: n.configure,
		Logs: n.logs, Replicas: n.replicas, Groups: n.groups, Transactions: n.txns, ShareStates: n.shareStates,
		Quotas: n.quotas, Connections: n.env.Connections, Telemetry: n.telemetry, Tier: n.tier, StartTiering: n.startTiering,
		BrokersChanged: n.control.BrokersChanged, LoginsRemoved: n.loginsRemoved, AssignDir: dirs.Assign, Links: n.links.Publish,
		Image: n.control.Image, Stored: n.control.StoredImage, Publishing: n.env.Publishing, Clock: n.env.Clock, Logger: n.logger,
	})
}

// handlers collects the components that the request handlers use.
func (n *Node) handlers() *handlers.Broker {
	return &handlers.Broker{
		Identity: handlers.Identity{Configs: n.cfg.Broker, Live: n.live, ClusterID: n.logs.ClusterID, Endpoints: n.env.Endpoints},
		DataPlane: handlers.DataPlane{
			Replicas: n.replicas, Sessions: n.newSessionCache(),
			Shares: n.shares, TxnRouter: n.txnRouter, RemoteSize: n.remoteSize, SchemaLog: n.schemaLog.Leader, Validator: n.validator,
			FilesExhausted: n.segmentFilesExhausted, StoreFingerprint: n.storeFingerprint(), TakePoint: n.takePoint, Links: n.links,
		},
		Coordinators: handlers.Coordinators{Groups: n.groups, Transactions: n.txns, ShareStates: n.shareStates},
		Metadata: handlers.Metadata{
			Image: n.control.Image, Quorum: n.control.Quorum.Status, Control: n.control, Controller: n.control.Controller(),
			DescribeLogs: n.control.DescribeLogs, DescribeTakeover: n.control.DescribeTakeover, ControllerAPIs: n.control.ControllerAPIs,
			EnsureTopic: n.control.EnsureTopic, NewProducerID: n.control.NewProducerID, DescribeStatus: n.control.DescribeStatus,
		},
		Security: handlers.Security{
			Logins: n.logins, ACLs: n.control.Access.ACLs, Quotas: n.quotas, Audit: n.audit, CheckSecurity: n.env.CheckSecurity,
			NodePrincipals: n.env.NodePrincipals,
		},
		Workers: n.env.Do, Telemetry: n.telemetry, History: n.env.History, TopicHistory: n.env.TopicHistory, Load: n.env.Load,
		Logger: n.logger, LogLevel: n.cfg.LogLevel,
	}
}

func (n *Node) newSessionCache() *session.Cache {
	return session.NewCache(session.Config{
		Slots: n.cfg.Broker.Network.FetchSessions, RackAware: n.replicas.RackAware(), Now: n.env.Clock.Now,
		Replicas: func() int { return n.replicas.Counts().Partitions },
	})
}
