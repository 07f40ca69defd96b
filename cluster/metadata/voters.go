package metadata

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol/recordbatch"
)

// controlVoters is the type of Kafka's VotersRecord, a control record that lists the voters of a dynamic quorum (KIP-853).
const controlVoters = 6

// Voter is a voter of a dynamic quorum of Kafka.
type Voter struct {
	ID        int32
	Directory UUID
	Endpoints []Endpoint // without security protocols
}

// DecodeVoters returns the last voter list in a batch of Kafka's metadata log or snapshot, or nil if it has none.
func DecodeVoters(b recordbatch.Batch) (voters []Voter, _ error) {
	if !b.IsControl() {
		return nil, nil
	}
	for r, err := range b.Records(MaxBatchBytes) {
		if err != nil {
			return nil, err
		}
		if len(r.Key) != 4 || binary.BigEndian.Uint16(r.Key[2:]) != controlVoters {
			continue
		}
		value := kbin.Reader{Src: r.Value}
		if version := value.Int16(); version != 0 {
			return nil, fmt.Errorf("%w: version %d of the voter list at offset %d", ErrRecordType, version, b.BaseOffset())
		}
		if voters = readVoters(&value); !value.Ok() {
			return nil, fmt.Errorf("%w: the voter list at offset %d", ErrRecord, b.BaseOffset())
		}
	}
	return voters, nil
}

func readVoters(r *kbin.Reader) (voters []Voter) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		v := Voter{ID: r.Int32(), Directory: r.Uuid()}
		for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
			v.Endpoints = append(v.Endpoints, Endpoint{Name: r.CompactString(), Host: r.CompactString(), Port: r.Uint16()})
			kmsg.SkipTags(r)
		}
		r.Span(4) // the range of kraft.version
		kmsg.SkipTags(r)
		kmsg.SkipTags(r)
		voters = append(voters, v)
	}
	return voters
}
