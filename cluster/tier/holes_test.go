package tier

import (
	"fmt"
	"testing"
	"time"

	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/protocol/recordbatch"
)

// firstBatch returns the base offset of the first batch that a consumer gets from an offset, or why it gets none.
func (b *broker) firstBatch(offset int64) string {
	req := &replica.FetchRequest{Offset: offset, MaxBytes: 1 << 20, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}
	for range 10 {
		if res, _ := b.partition(0).Read(req, req.MaxBytes, true, engine.OnWorker); res.Range != nil {
			defer res.Range.Release()
			data := make([]byte, res.Range.Len())
			_, err := res.Range.ReadAt(data, res.Range.Offset())
			b.w.must(err)
			return fmt.Sprint(recordbatch.Batch(data).BaseOffset())
		} else if res.Err != nil || !res.AwaitsRemote {
			return fmt.Sprint("no records: ", res.Err)
		}
		b.w.run(0)
	}
	return "still waiting"
}

// A topic that was compacted before it was tiered has offsets without records: where leader epochs begin, and
// at the ends of segments.
func TestConsumersPassOffsetsWithoutRecords(t *testing.T) {
	const far = 1 << 32 // the segment before such a hole ends with it
	w := newWorld(t)
	w.config.LocalRetentionBytes = batchBytes
	b := w.broker(1).assign(2, 2, 1)
	offsets := []int64{0, 3, 6, far, 2 * far}
	for i, offset := range offsets {
		batch := batchOf(0, 100)
		batch.SetBaseOffset(offset)
		batch.SetPartitionLeaderEpoch(min(int32(i), 2))
		_, err := b.log().AppendAsFollower(batch, 2)
		w.must(err)
		if i == 0 {
			w.must(b.log().Seal())
		}
	}
	b.lead(3)
	w.run(time.Minute)
	expect(w, "local start", b.log().LocalLogStartOffset(), 2*far)
	for i, offset := range offsets[1:] {
		for _, from := range []int64{offsets[i] + 1, offset} {
			if got := b.firstBatch(from); got != fmt.Sprint(offset) {
				t.Errorf("a fetch from offset %d gets %s, expected %d", from, got, offset)
			}
		}
	}
}

// Other replicas may have the lost records, and would delete them if the store claimed their offsets.
func TestLostSegmentIsNotUploadedAsAHole(t *testing.T) {
	w := newWorld(t)
	w.settings.CopyDisabled = true
	b := w.broker(1).lead(0)
	b.segments(3)
	w.run(time.Minute)
	b.Close(func() {})
	w.run(0)
	w.must(b.logs.Close())
	for _, suffix := range []string{".log", ".index", ".timeindex"} {
		_ = b.disk.Remove("/data/t-0/00000000000000000002" + suffix) // an empty index has no file
	}
	w.settings.CopyDisabled = false
	w.brokerOn(1, b.disk).lead(1)
	w.run(time.Minute)
	if end := w.manifest().End(); end > 2 {
		t.Errorf("the store claims the offsets below %d, but lacks 2 and 3", end)
	}
	w.expectLogged("no batch contains offset 2")
}
