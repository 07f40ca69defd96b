package cluster

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/quorum"
	"kserver/cluster/peer"
	"kserver/protocol"
)

// controlPlane gives request handlers access to the node's metadata components. It implements
// handlers.ControlPlane.
type controlPlane struct{ b *Node }

// Leads implements handlers.ControlPlane.
func (p controlPlane) Leads() bool {
	_, here, _ := p.b.activeController()
	return here
}

// Controllers implements handlers.ControlPlane.
func (p controlPlane) Controllers() []peer.Node { return p.b.controllers() }

// Ask implements handlers.ControlPlane.
func (p controlPlane) Ask(class string, req kmsg.Request, timeout time.Duration, done func(kmsg.Response, error)) {
	p.b.toController.Send(class, req, timeout, done)
}

// Offset implements handlers.ControlPlane.
func (p controlPlane) Offset() int64 { return p.b.image().Version }

// Await implements handlers.ControlPlane.
func (p controlPlane) Await(offset int64, done func(error)) { p.b.control.follower.Await(offset, done) }

// AwaitLeaders implements handlers.ControlPlane.
func (p controlPlane) AwaitLeaders(known func()) bool { return p.b.absences.wait(known) }

// Serve implements handlers.ControlPlane.
func (p controlPlane) Serve(req kmsg.Request, done func(kmsg.Response)) {
	p.b.control.controller.Serve(req, done)
}

// FetchMetadata implements handlers.ControlPlane.
func (p controlPlane) FetchMetadata(req *kmsg.FetchRequest, done func(*kmsg.FetchResponse)) (now func()) {
	return p.b.control.source.Fetch(req, done)
}

// FetchSnapshot implements handlers.ControlPlane.
func (p controlPlane) FetchSnapshot(req *kmsg.FetchSnapshotRequest) *kmsg.FetchSnapshotResponse {
	return p.b.control.source.FetchSnapshot(req)
}

// Disconnected implements handlers.ControlPlane.
func (p controlPlane) Disconnected(node int32) {
	if p.Leads() {
		p.b.probe(node)
	} else if q := p.b.control.quorum; q != nil {
		q.Disconnected(node) // that node may have been the leader
	}
}

// ChangeControllers implements handlers.ControlPlane.
func (p controlPlane) ChangeControllers(c quorum.Change, done func(refused, err error)) {
	p.b.changeControllers(c, done)
}

// MetadataState implements handlers.ControlPlane.
func (p controlPlane) MetadataState(clusterID string) *protocol.MetadataState {
	if known := p.b.logs.ClusterID(); p.b.control.quorum == nil || known != "" && clusterID != "" && clusterID != known {
		return nil
	}
	image, current := p.b.accessImage()
	if !current && !guardsControllerListeners(p.b.cfg.Broker) { // the log has not been read
		return nil
	}
	return &protocol.MetadataState{Offset: image.Version, Current: current}
}

// Receive implements handlers.ControlPlane.
func (p controlPlane) Receive(m *protocol.RaftMessagesRequest, done func(*protocol.RaftMessagesResponse)) {
	if p.b.control.quorum == nil {
		done(&protocol.RaftMessagesResponse{ErrorCode: int16(protocol.NotController)})
		return
	}
	if p.b.isSecondCluster(m) {
		p.b.stopSecondCluster(m)
		done(&protocol.RaftMessagesResponse{ErrorCode: int16(protocol.InconsistentClusterID)})
		return
	}
	if known := p.b.logs.ClusterID(); known != "" && m.ClusterID != "" && m.ClusterID != known {
		p.b.calledFromElsewhere(m)
		done(&protocol.RaftMessagesResponse{ErrorCode: int16(protocol.InconsistentClusterID)})
		return
	}
	message := quorum.Message{From: m.From, Empty: m.Empty, Holds: !m.Empty, Ask: m.Ask, Forgot: m.Forgot, Raft: m.Messages, Index: uint64(m.Index)}
	message.Claim = quorum.Claim{Servers: m.ClaimedServers, Address: m.ClaimedAddress}
	for _, one := range m.Members {
		message.Members = append(message.Members, quorum.Member{ID: one.ID, Directory: one.Directory, Host: one.Host, Port: one.Port, Votes: one.Votes})
	}
	if m.Ask {
		if len(m.Members) != 1 || m.Members[0].ID != m.From {
			done(&protocol.RaftMessagesResponse{ErrorCode: int16(protocol.InvalidRequest)})
			return
		}
		message.Sender, message.Members = message.Members[0], nil
		if p.b.askedItself(message.Sender) {
			done(nil) // the next connection to that address may reach another node
			return
		}
		if p.b.control.quorum.IsImpostor(message.Sender) {
			p.b.control.quorum.Receive(message, nil) // the sender may be the only node with that id by now
			done(&protocol.RaftMessagesResponse{ErrorCode: int16(protocol.DuplicateBrokerRegistration)})
			return
		}
	}
	resp := &protocol.RaftMessagesResponse{MaxRequestBytes: int32(p.b.cfg.Broker.Network.MaxRequestBytes)}
	if m.Ask {
		resp.Metadata = p.MetadataState(m.ClusterID) // first, so that the ACLs are not older
		resp.ClusterACLs = p.b.clusterACLs()
	}
	p.b.control.quorum.Receive(message, func(raft [][]byte) {
		resp.Messages, resp.Holds = raft, p.b.control.quorum.Status().LogEnd > 0
		done(resp)
	})
}
