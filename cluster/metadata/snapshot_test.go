package metadata

import (
	"errors"
	"os"
	"reflect"
	"testing"

	"kserver/protocol/recordbatch"
)

// imageOfKafka returns the image that results from the log in testdata.
func imageOfKafka(t testing.TB) *MetadataImage {
	t.Helper()
	data, err := os.ReadFile("testdata/kafka-4.3.1.log")
	if err != nil {
		t.Fatal(err)
	}
	draft := NewDraft("cluster-1")
	for len(data) > 0 {
		b, rest, err := recordbatch.Next(data)
		if err != nil {
			t.Fatal(err)
		}
		if err := draft.Apply(b); err != nil {
			t.Fatal(err)
		}
		data = rest
	}
	return draft.Image()
}

func decodeSnapshot(id SnapshotID, data []byte) (Snapshot, error) {
	d := NewSnapshotDecoder(id, "")
	for len(data) > 0 {
		b, rest, err := recordbatch.Next(data)
		if err != nil {
			return Snapshot{}, errors.Join(ErrSnapshot, err)
		}
		if err := d.Add(b); err != nil {
			return Snapshot{}, err
		}
		data = rest
	}
	return d.End()
}

// TestSnapshot checks that an image survives a snapshot round trip, and that damaged snapshots are rejected.
func TestSnapshot(t *testing.T) {
	image := imageOfKafka(t)
	id := SnapshotID{image.Version + 1, 7}
	if again, ok := ParseSnapshotName(id.FileName()); !ok || again != id || len(id.FileName()) != len("00000000000000000042-0000000007.checkpoint") {
		t.Errorf("%s is read as %v", id.FileName(), again)
	}
	var file []byte
	var ends []int
	err := Snapshot{Image: image, Quorum: []byte{1, 2}}.Encode(id, 1_700_000_000_000, func(b recordbatch.Batch) error {
		file = append(file, b...)
		ends = append(ends, len(file))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	s, err := decodeSnapshot(id, file)
	if err != nil {
		t.Fatal(err)
	}
	if s.Image.Version != image.Version || s.Image.ClusterID != image.ClusterID || string(s.Quorum) != "\x01\x02" {
		t.Errorf("version %d, cluster %q, quorum %v", s.Image.Version, s.Image.ClusterID, s.Quorum)
	}
	if d := Difference(image, s.Image); len(d) > 0 || !reflect.DeepEqual(state(t, image), state(t, s.Image)) ||
		len(s.Image.Controllers()) != 1 {
		t.Errorf("%d records of difference", len(d))
	}
	if len(ends) < 3 {
		t.Fatalf("%d batches", len(ends))
	}
	for _, end := range append(ends[:len(ends)-1:len(ends)-1], ends[0]-1, len(file)-1) {
		if _, err := decodeSnapshot(id, file[:end]); !errors.Is(err, ErrSnapshot) {
			t.Errorf("%d of %d bytes: %v", end, len(file), err)
		}
	}
	for at := 0; at < len(file); at += 13 {
		if at%ends[0] >= 12 && at%ends[0] < 16 {
			continue // the leader epoch, which no checksum covers
		}
		file[at] ^= 0x10
		if again, err := decodeSnapshot(id, file); err == nil && len(Difference(image, again.Image)) > 0 {
			t.Errorf("a changed byte at %d is not noticed", at)
		}
		file[at] ^= 0x10
	}
}

// A snapshot cannot tell an empty list of directories from none, so neither may the image.
func TestBrokerThatLosesItsLastDirectory(t *testing.T) {
	lost, restored := NewDelta(NewImage("")), NewDelta(NewImage(""))
	register := &RegisterBrokerRecord{Broker{ID: 1, LogDirs: []UUID{{1}}}}
	if err := lost.ApplyAll([]Record{register, &BrokerRegistrationChangeRecord{ID: 1, LogDirs: []UUID{}}}); err != nil {
		t.Fatal(err)
	}
	if err := restored.ApplyAll([]Record{&RegisterBrokerRecord{Broker{ID: 1}}}); err != nil {
		t.Fatal(err)
	}
	if changes := Changes(lost.Image(), restored.Image()); len(changes) > 0 {
		t.Errorf("the images differ by %+v", changes[0])
	}
}
