package metadata

import (
	"encoding/binary"
	"fmt"

	"kserver/protocol/flexible"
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
		value := flexible.NewReader(r.Value)
		if version := value.Int16(); version != 0 {
			return nil, fmt.Errorf("%w: version %d of the voter list at offset %d", ErrRecordType, version, b.BaseOffset())
		}
		if voters = readVoters(value); value.Err() != nil {
			return nil, fmt.Errorf("the voter list at offset %d: %w", b.BaseOffset(), value.Err())
		}
	}
	return voters, nil
}

func readVoters(r *flexible.Reader) (voters []Voter) {
	const voterBytes, endpointBytes = 27, 5 // at least
	for range r.Length(voterBytes) {
		v := Voter{ID: r.Int32(), Directory: r.UUID()}
		for range r.Length(endpointBytes) {
			v.Endpoints = append(v.Endpoints, Endpoint{Name: r.String(), Host: r.String(), Port: uint16(r.Int16())})
			r.Tags(nil)
		}
		r.Take(4, "range of kraft.version")
		r.Tags(nil)
		r.Tags(nil)
		voters = append(voters, v)
	}
	return voters
}
