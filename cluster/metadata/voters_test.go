package metadata

import (
	"errors"
	"reflect"
	"slices"
	"testing"

	"kserver/internal/testkit/fuzzing"
	"kserver/protocol/recordbatch"
)

// votersValue is a VotersRecord with node 2 at C://h:9093, written by hand from Kafka's schema.
var votersValue = slices.Concat(
	[]byte{0, 0, 2, 0, 0, 0, 2}, []byte{15: 7}, // version, one voter, its id and directory
	[]byte{2, 2, 'C', 2, 'h', 0x23, 0x85, 0}, // one endpoint
	[]byte{0, 0, 0, 1, 0, 0, 0},              // kraft.version 0 to 1; no tagged fields in it, the voter or the record
)

func TestDecodeVoters(t *testing.T) {
	b, _ := controlBatch(0, controlRecord{ControlVoters, votersValue})
	want := []Voter{{ID: 2, Directory: UUID{15: 7}, Endpoints: []Endpoint{{Name: "C", Host: "h", Port: 9093}}}}
	if got, err := DecodeVoters(b); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
	b, _ = controlBatch(0, controlRecord{ControlVoters, votersValue[:len(votersValue)-3]})
	if got, err := DecodeVoters(b); err == nil {
		t.Errorf("truncated: %+v", got)
	}
	b, _ = controlBatch(0, controlRecord{ControlSnapshotHeader, votersValue})
	if got, err := DecodeVoters(b); got != nil || err != nil {
		t.Errorf("another control record: %+v, %v", got, err)
	}
}

// A snapshot lists the voters of Kafka's dynamic quorum until the last of them runs kserver.
func TestSnapshotKeepsKafkasVoters(t *testing.T) {
	b, _ := controlBatch(0, controlRecord{ControlVoters, votersValue})
	voters, err := DecodeBatch(b)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name   string
		broker *Broker
		quorum []byte
		want   []byte
	}{
		{"Kafka's controllers", &Broker{ID: 4}, nil, votersValue},
		{"Kafka on a voter", &Broker{ID: 2}, []byte{1}, votersValue},
		{"Kafka on another node", &Broker{ID: 4}, []byte{1}, nil},
		{"kserver on the voter", &Broker{ID: 2, Features: BrokerFeatures()}, []byte{1}, nil},
	} {
		d := NewDelta(NewImage(""))
		d.Next.brokers = []*Broker{c.broker}
		if _, err := d.Replay(voters); err != nil {
			t.Fatal(err)
		}
		var file []byte
		err := Snapshot{d.Image(), c.quorum}.Encode(SnapshotID{1, 1}, 0, func(b recordbatch.Batch) error {
			file = append(file, b...)
			return nil
		})
		s, decodeErr := decodeSnapshot(SnapshotID{1, 1}, file)
		if err := errors.Join(err, decodeErr); err != nil {
			t.Fatal(err)
		}
		if got := s.Image.KafkaVoters(); !slices.Equal(got, c.want) {
			t.Errorf("with %s, the voters are %v, want %v", c.name, got, c.want)
		}
	}
}

func FuzzDecodeVoters(f *testing.F) {
	f.Add(votersValue)
	f.Fuzz(func(t *testing.T, value []byte) {
		b, err := controlBatch(0, controlRecord{ControlVoters, value})
		if err != nil {
			t.Skip()
		}
		var voters []Voter
		fuzzing.Bounded(t, 256*uint64(len(b)), func() { voters, err = DecodeVoters(b) })
		if err != nil && voters != nil {
			t.Errorf("%+v with the error %v", voters, err)
		}
	})
}
