package quorum

import "google.golang.org/protobuf/encoding/protowire"

// toField is the number of raftpb.Message.To, which only the type precedes.
const toField = 2

// Addressee returns the node that the first of Message.Raft is for, without decoding its entries.
// It returns false for no message, a fragment and a damaged message.
func Addressee(raft [][]byte) (node int32, ok bool) {
	if len(raft) == 0 {
		return 0, false
	}
	for b := raft[0]; ; {
		field, kind, n := protowire.ConsumeTag(b)
		if n < 0 || kind != protowire.VarintType {
			return 0, false
		}
		value, m := protowire.ConsumeVarint(b[n:])
		if m < 0 {
			return 0, false
		}
		if field == toField {
			return nodeID(value), true
		}
		b = b[n+m:]
	}
}
