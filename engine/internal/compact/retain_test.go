package compact

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
	"kserver/protocol/recordbatch/recordbatchtest"
)

func TestCompactionOfTombstones(t *testing.T) {
	l := newLog(t, vfs.NewMem(), "/")
	l.addSegment(batch(t, "a=1"), batch(t, "a", "b=1"))
	l.compact()
	l.expect("1-2 horizon 1:a= 2:b=1")
	l.NowMs += l.DeleteRetentionMs - 1
	l.addSegment(batch(t, "c=1"))
	l.compact()
	l.expect("1-2 horizon 1:a= 2:b=1", "3-3 3:c=1")
	l.NowMs++
	l.addSegment(batch(t, "c=1"))
	l.compact()
	l.expect("1-2 horizon 2:b=1", "4-4 4:c=1")
}

func TestTombstoneStaysWhileTheTimeIsInDoubt(t *testing.T) {
	l := newLog(t, vfs.NewMem(), "/")
	l.addSegment(batch(t, "a", "b=1"))
	l.compact()
	l.NowMs, l.SkewMs = l.NowMs+l.DeleteRetentionMs, 1
	l.addSegment(batch(t, "c=1"))
	l.compact()
	l.expect("0-1 horizon 0:a= 1:b=1", "2-2 2:c=1")
}

// A batch with more keys than the cleaner holds back supersedes nothing either, if its end is malformed.
func TestLargeMalformedBatchSupersedesNothing(t *testing.T) {
	l := newLog(t, vfs.NewMem(), "/")
	var records []string
	for i := range maxPendingKeys + 10 {
		records = append(records, fmt.Sprint(i, "="))
	}
	l.addSegment(batch(t, "0=good"), recordbatchtest.WithCount(compressed(t, recordbatch.CodecLZ4, records...), maxPendingKeys+11))
	stored := l.bytes()
	if l.compact(); !bytes.Equal(l.bytes(), stored) {
		t.Fatal("the log changed")
	}
	l.addSegment(compressed(t, recordbatch.CodecLZ4, records...))
	if l.compact(); l.batches()[0].BaseOffset() != 1 {
		t.Fatal("the valid batch superseded nothing")
	}
}

// withFalseOffset builds a batch of a=1 and b=1, in which b has the offset delta.
func withFalseOffset(t *testing.T, delta byte) recordbatch.Batch {
	b := batch(t, "a=1", "b=1")
	b[slices.Index(b.Payload(), 'b')+recordbatch.HeaderSize-2] = delta << 1 // a varint, before the key's size
	b.UpdateCRC()
	return b
}

// A Kafka leader can store uncompressed records that share an offset. Superseding one of them must not
// remove the others.
func TestCompactionOfRecordsThatShareAnOffset(t *testing.T) {
	l := newLog(t, vfs.NewMem(), "/")
	l.addSegment(withFalseOffset(t, 0), batch(t, "a=2"))
	l.compact()
	l.expect("0-1 0:b=1", "2-2 2:a=2")
}

// The offset of such a record can also lie in a later batch. Superseding the record that is really there
// must not remove it.
func TestCompactionOfRecordBeyondItsBatch(t *testing.T) {
	l := newLog(t, vfs.NewMem(), "/")
	l.addSegment(withFalseOffset(t, 2))
	l.compact()
	l.addSegment(batch(t, "c=1"), batch(t, "c=2"))
	l.compact()
	l.expect("0-1 0:a=1 2:b=1", "3-3 3:c=2")
}

// Consumers may read some records of a malformed batch, and compaction cannot remove them. Without the
// later tombstone, a deleted key would be back.
func TestTombstoneOutlastsMalformedBatch(t *testing.T) {
	l := newLog(t, vfs.NewMem(), "/")
	l.addSegment(batch(t, "earlier"), recordbatchtest.WithCount(compressed(t, recordbatch.CodecLZ4, "a=1"), 2), batch(t, "a"))
	for range 2 {
		l.addSegment(batch(t, "other=x"))
		l.compact()
		l.NowMs += l.DeleteRetentionMs + 1
	}
	var offsets []int64
	for _, b := range l.batches() {
		offsets = append(offsets, b.BaseOffset())
	}
	if want := []int64{1, 3, 5}; !slices.Equal(offsets, want) {
		t.Fatalf("batches at %v, want %v", offsets, want)
	}
}
