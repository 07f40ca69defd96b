package control

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/internal/loglimit"
	"kserver/internal/version"
	"kserver/protocol"
)

// setupChecks logs misconfigurations between nodes, and remembers them to avoid repeated messages.
type setupChecks struct {
	cfg    *Config
	quorum *QuorumView

	foreignCluster    loglimit.Limiter[struct{}] // for requests from another cluster
	noOtherController sync.Once

	mu sync.Mutex
	// refused holds, by node id, the error with which a controller rejected this node's last message.
	refused map[int32]protocol.ErrorCode
	// otherCluster is when this broker first reached a controller of another cluster.
	otherCluster time.Time
	// listenerless is the set of brokers that lack this broker's inter-broker listener.
	listenerless map[int32]bool
}

// noteResponse logs why another controller rejects this node's messages, if the reason has changed.
func (c *setupChecks) noteResponse(to quorum.Member, code protocol.ErrorCode) {
	c.mu.Lock()
	before := c.refused[to.ID]
	if code == protocol.None {
		delete(c.refused, to.ID)
	} else if before != code {
		if c.refused == nil {
			c.refused = map[int32]protocol.ErrorCode{}
		}
		c.refused[to.ID] = code
	}
	c.mu.Unlock()
	switch {
	case code == protocol.None || code == before:
	case code == protocol.DuplicateBrokerRegistration:
		c.cfg.Logger.Error("another running node has the same node.id: stop this node and give it a unique node.id",
			"node.id", c.cfg.Broker.NodeID, "told_by", to.ID)
	case code == protocol.InconsistentClusterID:
		c.cfg.Logger.Warn("a controller belongs to a different cluster: waiting for this cluster's controller to answer at its address",
			"node", to.ID, "host", to.Host, "port", to.Port, "cluster", c.cfg.Logs.ClusterID())
	case code == protocol.ClusterAuthorizationFailed: // package transport logs the principal
	default:
		c.cfg.Logger.Warn("a controller rejects this node's Raft messages", "node", to.ID, "err", code)
	}
}

// clusterRejection returns an error if a controller rejects this node because of its cluster id.
func (c *setupChecks) clusterRejection() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, code := range c.refused {
		if code == protocol.InconsistentClusterID {
			return fmt.Errorf("the log directories of this node belong to cluster %s, but another controller does not: correct "+
				"controller.quorum.voters, cluster.id or log.dirs", c.cfg.Logs.ClusterID())
		}
	}
	return nil
}

// logForeignCluster logs that a controller of another cluster treats this node as a member.
func (c *setupChecks) logForeignCluster(m *protocol.RaftMessagesRequest) {
	if c.foreignCluster.Allow(struct{}{}, c.cfg.Clock.Now()) {
		c.cfg.Logger.Warn("a different cluster treats this node as its member, as after a change of addresses: ignoring its messages",
			"node", m.From, "their_cluster", m.ClusterID, "this_cluster", c.cfg.Logs.ClusterID())
	}
}

// otherClusterGrace is how long a starting broker assumes stale DNS when it reaches another cluster.
// Kubernetes caches names for 30 seconds.
const otherClusterGrace = time.Minute

// reachedOtherCluster fails the startup of a broker that keeps reaching controllers of another cluster.
func (c *setupChecks) reachedOtherCluster(to peer.Node, clusterID string) {
	now := c.cfg.Clock.Now()
	c.mu.Lock()
	if c.otherCluster.IsZero() {
		c.otherCluster = now
	}
	lasted := now.Sub(c.otherCluster)
	c.mu.Unlock()
	if lasted >= min(otherClusterGrace, c.cfg.Broker.Session.RegistrationTimeout/2) {
		c.cfg.Fail(fmt.Errorf("controller at %s: %w", to.Addr(), c.cfg.checkClusterID(clusterID)))
	}
}

// checkVoters logs an error if the configured voters differ from the cluster's voters, which take
// precedence.
func (c *setupChecks) checkVoters() {
	q := c.quorum.raft
	if q == nil || len(c.cfg.Broker.Quorum.Voters) == 0 || c.cfg.Broker.Quorum.InitialVoters {
		return
	}
	var configured, voters []int32
	for _, v := range c.cfg.Broker.Quorum.Voters {
		configured = append(configured, v.ID)
	}
	for _, v := range q.Status().Voters {
		voters = append(voters, v.ID)
	}
	slices.Sort(configured)
	slices.Sort(voters)
	if !slices.Equal(configured, voters) {
		c.cfg.Logger.Error("controller.quorum.voters differs from the cluster's voters and is ignored: correct the setting on this node, "+
			"or change the voters with kserver cluster add and remove",
			"node", c.cfg.Broker.NodeID, "configured", configured, "cluster", voters)
	}
}

// logMissingListener logs, once per broker, that another broker lacks the inter-broker listener.
func (c *setupChecks) logMissingListener(id int32) {
	c.mu.Lock()
	logged := c.listenerless[id]
	if c.listenerless == nil {
		c.listenerless = map[int32]bool{}
	}
	c.listenerless[id] = true
	c.mu.Unlock()
	if !logged {
		c.cfg.Logger.Error("another broker lacks this broker's inter-broker listener, so they cannot replicate: "+
			"set the same inter.broker.listener.name on all brokers",
			"broker", id, "inter.broker.listener.name", c.cfg.Broker.Network.InterBroker)
	}
}

// checkListenersOf warns about listeners that another broker has and this broker lacks. One of them
// may be the other broker's inter-broker listener.
func (c *setupChecks) checkListenersOf(other *metadata.Broker) {
	for _, e := range other.Endpoints {
		sameName := func(own metadata.Endpoint) bool { return own.Name == e.Name }
		if !slices.ContainsFunc(c.cfg.Endpoints, sameName) && other.ID != c.cfg.Broker.NodeID {
			c.cfg.Logger.Warn("another broker has a listener that this broker lacks", "broker", other.ID, "listener", e.Name,
				"fix", "if it is that broker's inter.broker.listener.name, add it to this broker's listeners and advertised.listeners")
		}
	}
}

// warnIfNoOtherController warns once if the quorum has other members but this node's configuration names none.
func (c *setupChecks) warnIfNoOtherController() {
	q := c.quorum.raft
	if q == nil || c.cfg.Broker.JoinsCluster() {
		return
	}
	s := q.Status()
	var servers []string
	for _, m := range slices.Concat(s.Voters, s.Followers) {
		servers = append(servers, m.Address())
	}
	if len(servers) > 1 {
		c.noOtherController.Do(func() {
			c.cfg.Logger.Warn("this node's settings list no other controller, so it would form a second cluster if it lost its disk: "+
				"list all controllers in controller.quorum.bootstrap.servers", "controllers", strings.Join(servers, ","))
		})
	}
}

// ReachedOtherCluster is called when a connection to another node was dropped because that node is in
// another cluster. This is fatal only for a broker that has not found its own cluster yet.
func (p *Plane) ReachedOtherCluster(to peer.Node, clusterID string) {
	if !p.cfg.Broker.Roles.Controller && p.member.Load() == nil && !p.Quorum.observer.Status().Known {
		p.checks.reachedOtherCluster(to, clusterID)
	}
}

// ownAddressTimeout is how long a broker tries to reach itself at its advertised address. A proxy may learn of it late.
const ownAddressTimeout = 10 * time.Second

// CheckAddresses checks that the listeners of the other brokers match those of this broker. It then
// sends a request to this broker's advertised address, which may be unreachable or belong to
// another broker.
func (p *Plane) CheckAddresses() {
	if !p.cfg.Broker.Roles.Broker {
		return
	}
	for _, other := range p.Image().Brokers() {
		p.BrokerNode(other.ID) // logs a missing inter-broker listener
		p.checks.checkListenersOf(other)
	}
	self, ok := p.BrokerNode(p.cfg.Broker.NodeID)
	if !ok || !p.cfg.Broker.JoinsCluster() {
		return
	}
	p.checkOwnAddress(self, p.cfg.Clock.Now().Add(ownAddressTimeout))
}

// checkOwnAddress warns unless this broker answers at its advertised address by the deadline.
func (p *Plane) checkOwnAddress(self peer.Node, deadline time.Time) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 3, "kserver", version.Number
	p.cfg.Peers.Send(self, peer.ProbeClass, req, ownAddressTimeout, func(_ kmsg.Response, err error) {
		const fix = "unless DNS or a load balancer is still being updated, correct advertised.listeners"
		switch _, wrongNode := errors.AsType[*peer.WrongNodeError](err); {
		case err == nil, p.closing.Load():
		case p.cfg.Clock.Now().Before(deadline):
			p.cfg.Clock.AfterFunc(time.Second, func() { p.checkOwnAddress(self, deadline) })
		case wrongNode:
			p.cfg.Logger.Warn("another broker responds at this broker's advertised address", "address", self.Addr(), "fix", fix)
		default:
			p.cfg.Logger.Warn("this broker cannot connect to its own advertised address, so others may fail too",
				"address", self.Addr(), "err", err, "fix", fix)
		}
	})
}
