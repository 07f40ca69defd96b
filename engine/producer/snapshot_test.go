package producer

import (
	"bytes"
	"testing"

	"kserver/protocol/recordbatch"
)

func TestPruneSnapshot(t *testing.T) {
	const forgotten, known, inTransaction = 1, 2, 3
	all, want := NewState(10), NewState(10)
	for offset := range int64(9) {
		id := 1 + offset%3
		b := recordbatch.NewBuilder(recordbatch.BuilderConfig{
			BaseOffset: offset, Producer: &recordbatch.Producer{ID: id, BaseSequence: int32(offset / 3)}, Transactional: id == inTransaction,
		})
		b.Append(1, nil, nil)
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		if all.Apply(batch); id != forgotten {
			want.Apply(batch)
		}
	}
	got, err := PruneSnapshot(all.EncodeSnapshot(), []Info{{ProducerID: known}, {ProducerID: 99}})
	if err != nil || !bytes.Equal(got, want.EncodeSnapshot()) {
		t.Errorf("got %x, %v; want %x", got, err, want.EncodeSnapshot())
	}
}
