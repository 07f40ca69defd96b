package compact

import (
	"math/rand/v2"
	"testing"
)

func TestRecordMarks(t *testing.T) {
	const from, covered = 1000, 3 * 64
	var m recordMarks
	used := m.reset(from, 1<<40, 50)
	if used != 48 || !m.covers(from, from+covered-1) || m.covers(from, from+covered) || m.covers(from-1, from) {
		t.Fatalf("%d bytes cover %d to %d", used, m.from, m.to)
	}
	marked := map[int64]bool{}
	random := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		offset := from - 10 + random.Int64N(covered+20)
		m.mark(m.superseded, offset)
		marked[offset] = true
	}
	for first := m.from; first < m.to; first++ {
		want := 0
		for last := first; last < m.to; last++ {
			if marked[last] {
				want++
			}
			if got := m.count(m.superseded, first, last); got != want {
				t.Fatalf("%d to %d: %d marks, want %d", first, last, got, want)
			}
		}
	}
}
