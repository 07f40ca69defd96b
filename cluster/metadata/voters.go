package metadata

import (
	"encoding/binary"
	"fmt"
	"slices"

	"kserver/protocol/flexible"
	"kserver/protocol/recordbatch"
)

// Voter is a voter of a dynamic quorum of Kafka.
type Voter struct {
	ID        int32
	Directory UUID
	Endpoints []Endpoint // without security protocols
}

// DecodeVoters returns the last voter list in a batch of Kafka's metadata log or snapshot, or nil if it has none.
func DecodeVoters(b recordbatch.Batch) ([]Voter, error) {
	list, err := lastVoterList(b)
	if list == nil {
		return nil, err
	}
	voters, err := decodeVoterList(list)
	if err != nil {
		return nil, fmt.Errorf("the voter list at offset %d: %w", b.BaseOffset(), err)
	}
	return voters, nil
}

func decodeVoterList(list []byte) ([]Voter, error) {
	value := flexible.NewReader(list)
	if version := value.Int16(); version != 0 {
		return nil, fmt.Errorf("%w: version %d", ErrRecordType, version)
	}
	voters := readVoters(value)
	return voters, value.Err()
}

// lastVoterList returns a copy of the value of the last VotersRecord in a batch, or nil.
func lastVoterList(b recordbatch.Batch) (list []byte, _ error) {
	if !b.IsControl() {
		return nil, nil
	}
	for r, err := range b.Records(MaxBatchBytes) {
		if err != nil {
			return nil, fmt.Errorf("control batch at offset %d: %w", b.BaseOffset(), err)
		}
		if len(r.Key) == 4 && int16(binary.BigEndian.Uint16(r.Key[2:])) == ControlVoters {
			list = append([]byte{}, r.Value...)
		}
	}
	return list, nil
}

// KafkaVoters returns the value of the last VotersRecord that Kafka's controllers wrote, or nil.
func (m *MetadataImage) KafkaVoters() []byte { return m.kafkaVoters }

// kafkaQuorum returns the control records that describe a dynamic quorum. Without them, the broker of a node that loads this
// snapshot with Kafka finds no controller, and exits. They end when the last voter is replaced: kserver does not update them,
// and Kafka would prefer them to its controller.quorum.voters.
func (s Snapshot) kafkaQuorum() []controlRecord {
	if s.Image.kafkaVoters == nil || s.Quorum != nil && !s.Image.voterRunsKafka() {
		return nil
	}
	// Version 0, kraft.version 1, no tagged fields.
	return []controlRecord{{ControlKRaftVersion, []byte{0, 0, 0, 1, 0}}, {ControlVoters, s.Image.kafkaVoters}}
}

// voterRunsKafka reports whether one of Kafka's voters is registered as a broker of Kafka.
func (m *MetadataImage) voterRunsKafka() bool {
	voters, err := decodeVoterList(m.kafkaVoters)
	return err == nil && slices.ContainsFunc(voters, func(v Voter) bool {
		b, ok := m.Broker(v.ID)
		return ok && b.RunsKafka()
	})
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
