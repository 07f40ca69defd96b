package producer

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"testing"

	"kserver/engine/internal/ondisk"
	"kserver/internal/testkit/fuzzing"
)

// FuzzProducerSnapshot checks that a snapshot is rejected as corrupt, or is read in full and encodes
// to the same bytes. Memory use is proportional to its length.
func FuzzProducerSnapshot(f *testing.F) {
	p := NewState(MaxPerState)
	for i := range int32(3) {
		b := batchSpec{records: 2, pid: int64(i + 1), epoch: int16(i), seq: 4 * i, txn: i == 2}.build(f)
		b.SetBaseOffset(int64(10 * i))
		p.Apply(b)
	}
	f.Add(p.EncodeSnapshot())
	p.Apply(batchSpec{pid: 1, seq: 2}.build(f))
	f.Add(p.EncodeSnapshot())
	f.Add(NewState(MaxPerState).EncodeSnapshot())
	f.Add(p.EncodeSnapshot()[:40])
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, sealed := range []bool{false, true} {
			if b = bytes.Clone(b); sealed && len(b) >= snapshotHeadBytes {
				binary.BigEndian.PutUint32(b[2:], crc32.Checksum(b[6:], ondisk.Castagnoli)) // else nothing gets past the checksum
			}
			var err error
			q := NewState(MaxPerState)
			fuzzing.Bounded(t, 32*uint64(len(b)), func() { q = NewState(MaxPerState); err = decodeSnapshot(q, b, 7) })
			if err != nil {
				if !errors.Is(err, ondisk.ErrCorrupt) {
					t.Errorf("error %v", err)
				}
				continue
			}
			again := NewState(MaxPerState)
			if err := decodeSnapshot(again, q.EncodeSnapshot(), 7); err != nil {
				t.Fatalf("encoded again: %v", err)
			}
			if !bytes.Equal(again.EncodeSnapshot(), q.EncodeSnapshot()) || again.FirstOpenOffset() != q.FirstOpenOffset() {
				t.Errorf("first %+v, then %+v", q, again)
			}
		}
	})
}
