package metadata

import (
	"testing"

	"kserver/protocol/recordbatch"
)

func TestDownSince(t *testing.T) {
	image := NewImage("")
	register := &RegisterBrokerRecord{Broker{ID: 1, Fenced: true}} // as in a snapshot of Kafka or an earlier release
	fence := func(fenced bool) Record { return &BrokerRegistrationChangeRecord{ID: 1, Fenced: &fenced} }
	for offset, step := range []struct {
		record Record
		want   int64
	}{
		{register, 0}, {fence(true), 0}, {fence(false), 0}, {fence(true), 3}, {fence(false), 0},
		{&BrokerRegistrationChangeRecord{ID: 1, InControlledShutdown: true}, 5}, {fence(true), 5}, {register, 0},
	} {
		d := NewDelta(image)
		if err := d.ApplyAll([]Record{step.record}); err != nil {
			t.Fatal(err)
		}
		var file []byte
		id := SnapshotID{int64(offset + 1), 1}
		write := func(b recordbatch.Batch) error { file = append(file, b...); return nil }
		if err := (Snapshot{Image: d.Image()}).Encode(id, 0, write); err != nil {
			t.Fatal(err)
		}
		s, err := decodeSnapshot(id, file)
		if err != nil {
			t.Fatal(err)
		}
		image = s.Image
		if b, _ := image.Broker(1); b.DownSince != step.want {
			t.Errorf("after offset %d, the broker is down since %d, want %d", offset, b.DownSince, step.want)
		}
	}
}
