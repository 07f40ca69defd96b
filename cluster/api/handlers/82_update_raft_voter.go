package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/quorum"
	"kserver/protocol"
)

// UpdateRaftVoter (key 82), version 0 (KIP-853).
//
// Updates a voter's endpoint. kserver's own controllers report their endpoints in RaftMessages instead.
func handle82UpdateRaftVoter(b *Broker, r *Request) {
	var req kmsg.UpdateRaftVoterRequest
	if !r.Decode(&req) {
		return
	}
	member := quorum.Member{ID: req.VoterID, Directory: req.VoterDirectoryID}
	err := b.checkVoter("Update", req.ClusterID, member)
	if err == nil {
		err = checkVoterUpdate(&req, b.Quorum().Epoch)
	}
	if err == nil {
		listeners := make([]raftListener, len(req.Listeners))
		for i, l := range req.Listeners {
			listeners[i] = raftListener{l.Name, l.Host, l.Port}
		}
		err = b.setAddress(&member, listeners)
	}
	b.changeVoters(r, quorum.Change{Kind: quorum.Update, Member: member}, err, func(err *protocol.Error) kmsg.Response {
		resp := kmsg.NewPtrUpdateRaftVoterResponse()
		resp.ErrorCode, _ = codeAndMessage(err)
		return resp
	})
}

// checkVoterUpdate refuses a request that is meant for another leader, or whose range of
// kraft.version is empty.
func checkVoterUpdate(req *kmsg.UpdateRaftVoterRequest, epoch int32) *protocol.Error {
	switch supported := req.KRaftVersionFeature; {
	case req.CurrentLeaderEpoch < epoch:
		return &protocol.Error{Code: protocol.FencedLeaderEpoch}
	case req.CurrentLeaderEpoch > epoch:
		return &protocol.Error{Code: protocol.UnknownLeaderEpoch}
	case supported.MinSupportedVersion < 0 || supported.MaxSupportedVersion < supported.MinSupportedVersion:
		return &protocol.Error{Code: protocol.InvalidRequest}
	}
	return nil
}
