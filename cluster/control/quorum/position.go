package quorum

import (
	"encoding/json"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"kserver/cluster/metadata"
)

// Position tracks, on a node that only copies the log, the Raft state that a controller needs in a
// snapshot. With this state, the node can later start as a controller even if it has trimmed its log.
// The zero value is the start of a log.
type Position struct {
	state   snapshotState
	unknown bool // the last snapshot or batch was written by Kafka
}

// PositionOf returns the position at the end of a snapshot.
func PositionOf(s metadata.Snapshot) (p Position, err error) {
	if s.Quorum != nil {
		if err := json.Unmarshal(s.Quorum, &p.state); err != nil {
			return p, fmt.Errorf("%w: %w", metadata.ErrSnapshot, err)
		}
	}
	p.unknown = p.state.Index == 0
	return p, nil
}

// Advance moves the position past the next committed batch.
func (p *Position) Advance(c metadata.Committed) error {
	p.state.Index++
	p.unknown = p.unknown || len(c.Records) == 0 // each epoch of Kafka begins with a control batch
	for _, r := range c.Records {
		switch q, ok := r.(*metadata.QuorumRecord); {
		case ok && q.Takeover:
			p.state.Index, p.unknown = uint64(c.LastOffset+1), false
		case ok && q.Membership != nil:
			var change pb.ConfChangeV2
			err := proto.Unmarshal(q.Membership, &change)
			if err == nil {
				p.state.Members, err = decodeMembers(change.Context)
			}
			if err != nil {
				return fmt.Errorf("quorum: membership change at offset %d: %w", c.BaseOffset, err)
			}
		}
	}
	return nil
}

// Snapshot returns a snapshot of image at this position.
func (p Position) Snapshot(image *metadata.MetadataImage) metadata.Snapshot {
	if p.unknown {
		return metadata.Snapshot{Image: image}
	}
	state, err := json.Marshal(p.state)
	if err != nil {
		panic(err) // plain values always encode
	}
	return metadata.Snapshot{Image: image, Quorum: state}
}
