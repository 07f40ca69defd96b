package state

import (
	"math/rand/v2"
	"testing"
)

// TestMerge compares Merge with one state for each offset, updates coming in any order.
func TestMerge(t *testing.T) {
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 1))
		var batches []Batch
		want, start := make(map[int64]Batch), int64(0)
		for step := range 20 {
			var updates []Batch
			for range 1 + r.IntN(4) {
				first := start + int64(r.IntN(50)) - 5
				updates = append(updates, Batch{first, first + int64(r.IntN(10)), Delivery(2 * r.IntN(3)), int16(r.IntN(4))})
			}
			start += int64(r.IntN(4))
			batches = Merge(batches, updates, start)
			for _, b := range updates {
				for o := b.First; o <= b.Last; o++ {
					if old, known := want[o]; !known || b.laterThan(old) {
						want[o] = b
					}
				}
			}
			for o := range want {
				if o < start {
					delete(want, o)
				}
			}
			n := 0
			for i, b := range batches {
				if i > 0 && (b.First <= batches[i-1].Last || len(Append(batches[i-1:i:i], b)) == 1) {
					t.Fatalf("seed %d, step %d: %+v and %+v", seed, step, batches[i-1], b)
				}
				for o := b.First; o <= b.Last; o++ {
					if w := want[o]; w.State != b.State || w.Deliveries != b.Deliveries {
						t.Fatalf("seed %d, step %d: offset %d is in %+v, not %+v", seed, step, o, b, w)
					}
					n++
				}
			}
			if n != len(want) {
				t.Fatalf("seed %d, step %d: %d offsets, not %d", seed, step, n, len(want))
			}
		}
	}
}
