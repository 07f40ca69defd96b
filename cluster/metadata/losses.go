package metadata

import (
	"encoding/binary"
	"fmt"
)

// Loss is a broker's report that its replica of a partition may lack committed records. It is not a
// metadata record: it is sent to the controller in a heartbeat (protocol.TagLosses).
type Loss struct {
	TopicID UUID
	Index   int32
	Extent  LossExtent
}

// LossExtent says how much a replica lacks.
type LossExtent uint8

const (
	LostPerhaps LossExtent = iota // it may still be complete
	LostAll                       // it is empty
	LostNewest                    // the operator has given up its commit journal, or it is shorter than at its SoleLeader note
)

func (e LossExtent) String() string {
	return [...]string{"perhaps", "all", "newest"}[min(e, LostNewest)]
}

// lossBytes is the size of an encoded Loss: topic id, index, and one byte for the extent.
const lossBytes = 16 + 4 + 1

// EncodeLosses encodes losses as a sequence of fixed-size entries.
func EncodeLosses(losses []Loss) []byte {
	out := make([]byte, 0, len(losses)*lossBytes)
	for _, l := range losses {
		out = append(binary.BigEndian.AppendUint32(append(out, l.TopicID[:]...), uint32(l.Index)), byte(l.Extent))
	}
	return out
}

// DecodeLosses is the reverse of EncodeLosses.
func DecodeLosses(b []byte) ([]Loss, error) {
	if len(b)%lossBytes != 0 {
		return nil, fmt.Errorf("metadata: loss report has an invalid size of %d bytes", len(b))
	}
	losses := make([]Loss, 0, len(b)/lossBytes)
	for ; len(b) > 0; b = b[lossBytes:] {
		losses = append(losses, Loss{TopicID: UUID(b), Index: int32(binary.BigEndian.Uint32(b[16:])), Extent: LossExtent(b[20])})
	}
	return losses, nil
}
