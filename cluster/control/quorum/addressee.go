package quorum

import "google.golang.org/protobuf/encoding/protowire"

// toField is the protobuf field number of raftpb.Message.To. Only the type field comes before it.
const toField = 2

// Addressee returns the destination node of the first message in Message.Raft, without decoding its
// entries. ok is false if there is no message, or if it is a fragment or damaged.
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
