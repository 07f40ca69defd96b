package control

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/quorum"
	"kserver/cluster/peer"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// raftClass is the connection class for Raft messages between controllers.
const raftClass = "raft"

// CarriesClusterID reports whether all requests of a connection class contain the cluster id; see peer.Config.
func CarriesClusterID(class string) bool { return class == raftClass }

// sendRaftMessage sends quorum messages to another controller. They may be lost; the quorum retries.
func (p *Plane) sendRaftMessage(to quorum.Member, m quorum.Message) {
	req := &protocol.RaftMessagesRequest{
		ClusterID: p.cfg.Logs.ClusterID(), From: m.From, Empty: m.Empty, Ask: m.Ask, Forgot: m.Forgot,
		Messages: m.Raft, Index: int64(m.Index), ClaimedServers: m.Claim.Servers, ClaimedAddress: m.Claim.Address,
	}
	if m.Ask {
		m.Members = []quorum.Member{m.Sender}
	}
	for _, v := range m.Members {
		req.Members = append(req.Members, protocol.RaftMember{ID: v.ID, Directory: v.Directory, Host: v.Host, Port: v.Port, Votes: v.Votes})
	}
	generationOf(p.Quorum.raft.Status()).AddTo(&req.UnknownTags)
	node, sent := p.cfg.controllerNode(to.ID, to.Host, to.Port), p.cfg.Clock.Now()
	p.cfg.Peers.Send(node, raftClass, req, p.cfg.Broker.Quorum.RequestTimeout, func(r kmsg.Response, err error) {
		if err != nil {
			p.absences.note(node, "does not answer ("+err.Error()+")", p.cfg.Clock.Now())
			if errors.Is(err, peer.ErrUnsupported) {
				p.announcer.RunsKafka(node)
			}
			return
		}
		resp := r.(*protocol.RaftMessagesResponse)
		if !p.generations.accepts(to, resp) {
			return
		}
		p.absences.note(node, absenceIn(resp), p.cfg.Clock.Now())
		if m.Ask {
			p.Access.learnACLs(to, resp)
		}
		if protocol.ErrorCode(resp.ErrorCode) != protocol.InconsistentClusterID {
			p.Access.loggedIn.Store(true)
		}
		p.memberLogins.Store(to.ID, new(operations.DecodeLogins(resp.Logins)))
		p.clocks.Record(to.ID, resp.TimeMs)
		p.Quorum.raft.SetLimit(to.ID, int(resp.MaxRequestBytes))
		p.checks.noteResponse(to, protocol.ErrorCode(resp.ErrorCode))
		if resp.ErrorCode == 0 && len(resp.Messages) > 0 {
			p.Quorum.raft.Receive(quorum.Message{From: to.ID, Holds: resp.Holds, Raft: resp.Messages, Asked: sent}, nil)
		}
	})
}

// Receive implements handlers.ControlPlane.
func (p *Plane) Receive(m *protocol.RaftMessagesRequest, done func(*protocol.RaftMessagesResponse)) {
	if p.Quorum.raft == nil {
		done(&protocol.RaftMessagesResponse{ErrorCode: int16(protocol.NotController)})
		return
	}
	if p.Formation.IsSecondCluster(m, p.cfg.Clock.Now()) {
		p.Formation.stopSecondCluster(m)
		done(&protocol.RaftMessagesResponse{ErrorCode: int16(protocol.InconsistentClusterID)})
		return
	}
	if known := p.cfg.Logs.ClusterID(); known != "" && m.ClusterID != "" && m.ClusterID != known {
		p.checks.logForeignCluster(m)
		done(&protocol.RaftMessagesResponse{ErrorCode: int16(protocol.InconsistentClusterID)})
		return
	}
	if resp := p.generations.rejection(m); resp != nil {
		done(resp)
		return
	}
	message := quorum.Message{
		From: m.From, Empty: m.Empty, Holds: !m.Empty, Ask: m.Ask, Forgot: m.Forgot, Raft: m.Messages, Index: uint64(m.Index),
		Claim: quorum.Claim{Servers: m.ClaimedServers, Address: m.ClaimedAddress},
	}
	for _, v := range m.Members {
		message.Members = append(message.Members, quorum.Member{
			ID: v.ID, Directory: v.Directory, Host: v.Host, Port: v.Port, Votes: v.Votes,
		})
	}
	if m.Ask {
		if len(m.Members) != 1 || m.Members[0].ID != m.From {
			done(&protocol.RaftMessagesResponse{ErrorCode: int16(protocol.InvalidRequest)})
			return
		}
		message.Sender, message.Members = message.Members[0], nil
		if p.Formation.isOwnRequest(message.Sender) {
			done(nil) // the next connection to that address may reach another node
			return
		}
		if p.Quorum.raft.IsImpostor(message.Sender) {
			p.Quorum.raft.Receive(message, nil) // the other node with that id may have stopped by now
			done(&protocol.RaftMessagesResponse{ErrorCode: int16(protocol.DuplicateBrokerRegistration)})
			return
		}
	}
	resp := &protocol.RaftMessagesResponse{MaxRequestBytes: int32(p.cfg.Broker.Network.MaxRequestBytes), Logins: p.cfg.Logins().Encode()}
	if m.Ask {
		resp.Metadata = p.MetadataState(m.ClusterID) // read this first, so that the ACLs are at least as new as this state
		resp.ClusterACLs = p.Access.clusterACLs()
	}
	p.Quorum.raft.Receive(message, func(raft [][]byte) {
		resp.Messages, resp.Holds = raft, p.Quorum.raft.Status().LogEnd > 0
		resp.TimeMs = p.cfg.Clock.Now().UnixMilli()
		done(resp)
	})
}
