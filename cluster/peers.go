package cluster

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/quorum"
	"kserver/cluster/peer"
	"kserver/protocol"
)

// raftClass is the connection class for Raft messages between controllers.
const raftClass = "raft"

// brokerNode returns the address of a broker's inter-broker listener.
func (b *Node) brokerNode(id int32) (peer.Node, bool) {
	broker, ok := b.image().Broker(id)
	if !ok {
		return peer.Node{}, false
	}
	listener := b.cfg.Broker.Network.InterBroker
	e, ok := broker.Endpoint(listener)
	if !ok {
		b.withoutListener(id)
	}
	return peer.Node{ID: id, Host: e.Host, Port: int32(e.Port), Listener: listener}, ok
}

// brokerEpoch is the epoch of this broker's registration, -1 before the first.
func (b *Node) brokerEpoch() int64 {
	if m := b.control.member.Load(); m != nil {
		return m.Epoch()
	}
	if own, ok := b.image().Broker(b.cfg.Broker.NodeID); ok && !b.cfg.Broker.Roles.Broker { // see releaseReplicas
		return own.Epoch
	}
	return -1
}

// sendToController sends quorum messages to another controller. They may be lost; the quorum retries.
func (b *Node) sendToController(to quorum.Member, m quorum.Message) {
	req := &protocol.RaftMessagesRequest{
		ClusterID: b.logs.ClusterID(), From: m.From, Empty: m.Empty, Ask: m.Ask, Forgot: m.Forgot, Messages: m.Raft, Index: int64(m.Index),
		ClaimedServers: m.Claim.Servers, ClaimedAddress: m.Claim.Address,
	}
	if m.Ask {
		m.Members = []quorum.Member{m.Sender}
	}
	for _, one := range m.Members {
		req.Members = append(req.Members, protocol.RaftMember{ID: one.ID, Directory: one.Directory, Host: one.Host, Port: one.Port, Votes: one.Votes})
	}
	b.peers.Send(b.controllerNode(to.ID, to.Host, to.Port), raftClass, req, b.cfg.Broker.Quorum.RequestTimeout, func(resp kmsg.Response, err error) {
		if err != nil {
			return
		}
		answer := resp.(*protocol.RaftMessagesResponse)
		if m.Ask {
			b.learnACLs(to, answer)
		}
		if protocol.ErrorCode(answer.ErrorCode) != protocol.InconsistentClusterID {
			b.control.loggedIn.Store(true)
		}
		b.control.quorum.SetLimit(to.ID, int(answer.MaxRequestBytes))
		b.refusedBy(to, protocol.ErrorCode(answer.ErrorCode))
		if answer.ErrorCode == 0 && len(answer.Messages) > 0 { // an earlier release echoes what it refuses
			b.control.quorum.Receive(quorum.Message{From: to.ID, Holds: answer.Holds, Raft: answer.Messages}, nil)
		}
	})
}

// peerDisconnected is called when another node closes a connection from this node. It checks at
// once whether that node is down.
//
// A closed connection says nothing about the quorum leader. Voters respond on the leader's
// connections, so their own connections to it are idle, and it closes them after
// connections.max.idle.ms.
func (b *Node) peerDisconnected(to peer.Node, class string) {
	if class == probeClass {
		return // probe handles its own failures
	}
	if b.cfg.Broker.Roles.Broker && b.absences.begin(to.ID) {
		b.probe(to.ID)
	}
	if q := b.control.quorum; q != nil && class == raftClass && to.ID != q.Status().Leader {
		q.Disconnected(to.ID)
	}
}

// probeAll probes every unfenced broker.
func (b *Node) probeAll() {
	for _, other := range b.image().Brokers() {
		if !other.Fenced {
			b.probe(other.ID)
		}
	}
}

// probe checks whether a broker is alive. If it is down, the controller need not wait for its
// session to expire. A dedicated controller does wait: as in Kafka, it has no inter-broker listener
// and never connects to brokers.
func (b *Node) probe(id int32) {
	if !b.cfg.Broker.Roles.Broker {
		return
	}
	broker, registered := b.image().Broker(id) // first, so that the address is not older than the epoch
	if node, ok := b.brokerNode(id); ok && registered && id != b.cfg.Broker.NodeID {
		probe(b.peers, b.env.Clock, node, func() { b.absences.end(id) }, func() { b.control.controller.Unreachable(id, broker.Epoch) })
	}
}
