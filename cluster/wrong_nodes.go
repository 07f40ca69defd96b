package cluster

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/protocol"
)

// wrongNodes remembers which misconfigurations between nodes were logged, to avoid repeated messages.
type wrongNodes struct {
	mu sync.Mutex
	// refused holds, by node id, the error with which a controller rejected this node's last message.
	refused map[int32]protocol.ErrorCode
	called  time.Time // when a request from another cluster was last logged
	// otherCluster is when this broker first reached a controller of another cluster.
	otherCluster time.Time
	// listenerless is the set of brokers that lack this broker's inter-broker listener.
	listenerless map[int32]bool
	incarnation  metadata.UUID // of this start
	clock        time.Time     // when clock skew was last logged
}

// callsInterval is the minimum time between log messages about requests from another cluster.
const callsInterval = time.Minute

// refusedBy logs why another controller rejects this node's messages, if the reason has changed.
func (b *Node) refusedBy(to quorum.Member, code protocol.ErrorCode) {
	b.wrong.mu.Lock()
	before := b.wrong.refused[to.ID]
	if code == protocol.None {
		delete(b.wrong.refused, to.ID)
	} else if before != code {
		if b.wrong.refused == nil {
			b.wrong.refused = map[int32]protocol.ErrorCode{}
		}
		b.wrong.refused[to.ID] = code
	}
	b.wrong.mu.Unlock()
	switch {
	case code == protocol.None || code == before:
	case code == protocol.DuplicateBrokerRegistration:
		b.logger.Error("another node that runs has the node.id of this one: stop this node, and give it a node.id of its own",
			"node.id", b.cfg.Broker.NodeID, "told_by", to.ID)
	case code == protocol.InconsistentClusterID:
		b.logger.Error("another controller is of another cluster: its log.dirs have the data of one, or this node names the wrong address",
			"node", to.ID, "host", to.Host, "port", to.Port, "cluster", b.logs.ClusterID())
	case code == protocol.ClusterAuthorizationFailed: // package transport logs the principal
	default:
		b.logger.Warn("another controller does not take messages of this one", "node", to.ID, "err", code)
	}
}

// refusedCluster returns an error if a controller rejects this node because of its cluster id.
func (b *Node) refusedCluster() error {
	b.wrong.mu.Lock()
	defer b.wrong.mu.Unlock()
	for _, code := range b.wrong.refused {
		if code == protocol.InconsistentClusterID {
			return fmt.Errorf("the log directories of this node are of cluster %s, and another controller is not: correct "+
				"controller.quorum.voters or cluster.id, or give the node that is wrong empty directories in log.dirs", b.logs.ClusterID())
		}
	}
	return nil
}

// calledFromElsewhere logs that a controller of another cluster treats this node as a member.
func (b *Node) calledFromElsewhere(m *protocol.RaftMessagesRequest) {
	now := b.env.Clock.Now()
	b.wrong.mu.Lock()
	due := b.wrong.called.IsZero() || now.Sub(b.wrong.called) >= callsInterval
	if due {
		b.wrong.called = now
	}
	b.wrong.mu.Unlock()
	if due {
		b.logger.Error("nodes of another cluster take this one for theirs: if it is, stop it, list their controllers in "+
			"controller.quorum.bootstrap.servers, and start it with empty log.dirs",
			"node", m.From, "their_cluster", m.ClusterID, "this_cluster", b.logs.ClusterID())
	}
}

// otherClusterGrace is how long a starting broker assumes stale DNS when it reaches another cluster.
const otherClusterGrace = 10 * time.Second

// reachedOtherCluster fails the startup of a broker that keeps reaching controllers of another cluster.
func (b *Node) reachedOtherCluster(to peer.Node, clusterID string) {
	if b.cfg.Broker.Roles.Controller || b.control.member.Load() != nil || b.control.observer.Status().Known {
		return
	}
	now := b.env.Clock.Now()
	b.wrong.mu.Lock()
	if b.wrong.otherCluster.IsZero() {
		b.wrong.otherCluster = now
	}
	lasted := now.Sub(b.wrong.otherCluster)
	b.wrong.mu.Unlock()
	if lasted >= min(otherClusterGrace, b.cfg.Broker.Session.RegistrationTimeout/2) {
		b.fail(fmt.Errorf("controller at %s: %w", to.Addr(), b.checkClusterID(clusterID)))
	}
}

func (w *wrongNodes) setIncarnation(id metadata.UUID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.incarnation = id
}

const (
	// clocksApart is the clock skew above which a warning is logged, at most once per clockInterval.
	clocksApart   = 30 * time.Second
	clockInterval = 10 * time.Minute
)

// checkClock compares the local clock with the timestamp that the active controller put on a
// metadata batch. A batch may arrive late but never early, and the batch with this node's
// registration arrives without delay.
func (b *Node) checkClock(batch metadata.Committed) {
	if batch.Time <= 0 || b.control == nil || b.control.member.Load() == nil { // an old batch
		return
	}
	now := b.env.Clock.Now()
	ahead := now.Sub(time.UnixMilli(batch.Time))
	if ahead.Abs() <= clocksApart {
		return
	}
	b.wrong.mu.Lock()
	fresh := ahead < 0 || slices.ContainsFunc(batch.Records, func(r metadata.Record) bool {
		own, ok := r.(*metadata.RegisterBrokerRecord)
		return ok && own.Broker.Incarnation == b.wrong.incarnation
	})
	due := fresh && (b.wrong.clock.IsZero() || now.Sub(b.wrong.clock) >= clockInterval)
	if due {
		b.wrong.clock = now
	}
	b.wrong.mu.Unlock()
	if controller := b.quorumStatus().Leader; due && controller != b.cfg.Broker.NodeID {
		b.logger.Warn("the clocks of this node and of the active controller are far apart: set the one that is wrong; records expire and are found by time",
			"node", b.cfg.Broker.NodeID, "controller", controller, "ahead_here", ahead.Round(time.Second))
	}
}

// checkVoters logs an error if the configured voters differ from the cluster's voters, which take
// precedence.
func (b *Node) checkVoters() {
	q := b.control.quorum
	if q == nil || len(b.cfg.Broker.Quorum.Voters) == 0 || b.cfg.Broker.Quorum.InitialVoters {
		return
	}
	var configured, voters []int32
	for _, v := range b.cfg.Broker.Quorum.Voters {
		configured = append(configured, v.ID)
	}
	for _, v := range q.Status().Voters {
		voters = append(voters, v.ID)
	}
	slices.Sort(configured)
	slices.Sort(voters)
	if !slices.Equal(configured, voters) {
		b.logger.Error("controller.quorum.voters names other controllers than the cluster has: the cluster's count; correct the setting here, "+
			"or change the controllers with kserver cluster add and remove", "node", b.cfg.Broker.NodeID, "configured", configured, "cluster", voters)
	}
}

// withoutListener logs, once per broker, that another broker lacks the inter-broker listener.
func (b *Node) withoutListener(id int32) {
	b.wrong.mu.Lock()
	said := b.wrong.listenerless[id]
	if b.wrong.listenerless == nil {
		b.wrong.listenerless = map[int32]bool{}
	}
	b.wrong.listenerless[id] = true
	b.wrong.mu.Unlock()
	if !said {
		b.logger.Error("another broker has no listener with the name of inter.broker.listener.name here: give all brokers the same, or nothing is copied between them",
			"broker", id, "inter.broker.listener.name", b.cfg.Broker.Network.InterBroker)
	}
}

// checkListenersOf warns about listeners that another broker has and this broker lacks. One of them
// may be the other broker's inter-broker listener.
func (b *Node) checkListenersOf(other *metadata.Broker) {
	for _, e := range other.Endpoints {
		if _, ok := b.env.Endpoints[e.Name]; !ok && other.ID != b.cfg.Broker.NodeID {
			b.logger.Warn("another broker has a listener that this one lacks", "broker", other.ID, "listener", e.Name,
				"fix", "if it is inter.broker.listener.name there, add it to listeners and advertised.listeners here")
		}
	}
}

// ownAddressTimeout is the timeout of a broker's request to its own advertised address.
const ownAddressTimeout = 10 * time.Second

// checkAddresses checks that the listeners of the other brokers match those of this broker. It then
// sends a request to this broker's advertised address, which may be unreachable or belong to
// another broker.
func (b *Broker) checkAddresses() {
	if !b.cfg.Broker.Roles.Broker {
		return
	}
	for _, other := range b.image().Brokers() {
		b.brokerNode(other.ID)
		b.checkListenersOf(other)
	}
	self, ok := b.brokerNode(b.cfg.Broker.NodeID)
	if !ok || !b.cfg.Broker.JoinsCluster() {
		return
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 3, "kserver", "unknown"
	b.peers.Send(self, probeClass, req, ownAddressTimeout, func(_ kmsg.Response, err error) {
		switch _, wrongNode := errors.AsType[*peer.WrongNodeError](err); {
		case wrongNode:
			b.logger.Error("another broker answers at the advertised address of this one: correct advertised.listeners", "address", self.Addr())
		case err != nil:
			b.logger.Error("this broker does not reach itself at its advertised address, and others may not either: correct advertised.listeners",
				"address", self.Addr(), "err", err)
		}
	})
}
