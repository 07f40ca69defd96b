package metadata

import (
	"reflect"
	"slices"
	"testing"

	"kserver/internal/testkit/fuzzing"
)

// votersValue is a VotersRecord with node 2 at C://h:9093, written by hand from Kafka's schema.
var votersValue = slices.Concat(
	[]byte{0, 0, 2, 0, 0, 0, 2}, []byte{15: 7}, // version, one voter, its id and directory
	[]byte{2, 2, 'C', 2, 'h', 0x23, 0x85, 0}, // one endpoint
	[]byte{0, 0, 0, 1, 0, 0, 0},              // kraft.version 0 to 1; no tagged fields in it, the voter or the record
)

func TestDecodeVoters(t *testing.T) {
	b, _ := controlBatch(controlVoters, votersValue, 0)
	want := []Voter{{ID: 2, Directory: UUID{15: 7}, Endpoints: []Endpoint{{Name: "C", Host: "h", Port: 9093}}}}
	if got, err := DecodeVoters(b); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
	b, _ = controlBatch(controlVoters, votersValue[:len(votersValue)-3], 0)
	if got, err := DecodeVoters(b); err == nil {
		t.Errorf("truncated: %+v", got)
	}
	b, _ = controlBatch(snapshotHeader, votersValue, 0)
	if got, err := DecodeVoters(b); got != nil || err != nil {
		t.Errorf("another control record: %+v, %v", got, err)
	}
}

func FuzzDecodeVoters(f *testing.F) {
	f.Add(votersValue)
	f.Fuzz(func(t *testing.T, value []byte) {
		b, err := controlBatch(controlVoters, value, 0)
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
