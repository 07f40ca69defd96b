package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/quorum"
	"kserver/protocol"
)

// RemoveRaftVoter (key 81), version 0 (KIP-853).
//
// Removes a voter from the quorum. If the controller is running, it becomes an observer. The request
// fails for the last voter, or if the remaining voters could not form a majority.
func handle81RemoveRaftVoter(b *Broker, r *Request) {
	var req kmsg.RemoveRaftVoterRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrRemoveRaftVoterResponse()
	member := quorum.Member{ID: req.VoterID, Directory: req.VoterDirectoryID}
	b.changeVoters(r, quorum.Change{Kind: quorum.RemoveVoter, Member: member}, b.checkVoter("Remove", req.ClusterID, member), func(err *protocol.Error) kmsg.Response {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		return resp
	})
}
