package segment

import (
	"bytes"
	"testing"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// The tests' segment has one record in each batch, and an index entry for every other batch.
const testBatches, testInterval = 8, 100

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// storedBatches returns the contents of that segment, and the size of each batch.
func storedBatches(t *testing.T) (all []byte, each int64) {
	for offset := range int64(testBatches) {
		builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
		builder.Append(1000+offset, nil, []byte("value"))
		b, err := builder.Build()
		must(t, err)
		b.SetBaseOffset(offset)
		all = append(all, b...)
	}
	return all, int64(len(all)) / testBatches
}

// recovered stores a log file and recovers its segment, which stays pinned.
func recovered(t *testing.T, fsys vfs.FS, contents []byte) (s *Segment, pos, end int64) {
	t.Helper()
	must(t, vfs.WriteFile(fsys, "/"+ondisk.OffsetFileName(0)+ondisk.LogSuffix, contents))
	s, err := NewPool(fsys, 10, 0, nil).Found("/", 0, 0)
	must(t, err)
	_, err = s.Acquire()
	must(t, err)
	pos, end, err = s.Recover(0, testInterval, func(int32, int64) {})
	must(t, err)
	return s, pos, end
}

func TestRecoveryEndsBeforeATornBatch(t *testing.T) {
	all, each := storedBatches(t)
	for size := range int64(len(all)) {
		overwritten := append(all[:size:size], bytes.Repeat([]byte{0xaa}, len(all))...)
		for _, contents := range [][]byte{all[:size], overwritten} {
			if _, pos, end := recovered(t, vfs.NewMem(), contents); end != size/each || pos != end*each {
				t.Fatalf("%d of %d bytes are intact: recovered up to offset %d at position %d", size, len(contents), end, pos)
			}
		}
	}
}

func TestCutForgetsLaterOffsetsAndTimestamps(t *testing.T) {
	all, each := storedBatches(t)
	for end := int64(1); end < testBatches; end++ {
		s, _, _ := recovered(t, vfs.NewMem(), all)
		must(t, s.Cut(end*each, end))
		if ms, err := s.LargestTimestamp(); err != nil || ms != 1000+end-1 {
			t.Errorf("cut at %d: the largest timestamp is %d, %v", end, ms, err)
		}
		for offset := range int64(testBatches) {
			b, found, err := s.Locate(s.File(), offset, s.Size(), place.OnWorker)
			if err != nil || found != (offset < end) || found && b.Position != offset*each {
				t.Errorf("cut at %d: offset %d is at position %d: %v, %v", end, offset, b.Position, found, err)
			}
		}
	}
}
