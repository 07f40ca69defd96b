package partlog_test

import (
	"bytes"
	"testing"

	. "kserver/engine"
	"kserver/engine/vfs"
)

// After a restart all batches are verified. Intact ones reach a consumer wherever it begins, whatever its limit is.
func TestConsumerGetsIntactBatchesAfterARestart(t *testing.T) {
	mem, cfg := vfs.NewMem(), testLogConfig()
	cfg.SegmentBytes, cfg.IndexIntervalBytes = 500, 200
	m := openManager(t, Config{FS: mem, Stepped: true})
	l := create(t, m, testTP, cfg)
	for i := range 7 {
		appendBatch(t, l, batchSpec{Records: 1 + i%4, Value: "amount=1000"})
	}
	wants := make([][]byte, l.LogEndOffset())
	for from := range wants {
		wants[from], _ = consumeUnchecked(t, m, l, int64(from), 1<<20, copyInPieces)
	}
	must(t, m.Close())
	m = openManager(t, Config{FS: mem, Stepped: true})
	defer m.Close()
	l = create(t, m, testTP, cfg)
	must(t, l.Load())
	for from, want := range wants {
		for _, limit := range []int{1, 150, 1 << 20} {
			got, err := consumeUnchecked(t, m, l, int64(from), limit, copyInPieces)
			if err != nil || len(got) == 0 || !bytes.Equal(got, want) {
				t.Errorf("from offset %d with the limit %d: %d of %d bytes, %v", from, limit, len(got), len(want), err)
			}
		}
	}
}
