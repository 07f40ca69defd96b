package vfs

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// Two contents that are often clones of each other behave like two slices.
func TestMemBytesAgainstSlices(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	nearPageEnd := func() int { return max(0, r.IntN(7)*memPageBytes/2+r.IntN(3)-1) }
	var got [2]memBytes
	var want [2][]byte
	for step := range 20_000 {
		i, off := r.IntN(2), nearPageEnd()
		grow := func(size int) { want[i] = append(want[i], make([]byte, max(0, size-len(want[i])))...) }
		switch r.IntN(5) {
		case 0:
			got[i], want[i] = got[1-i].clone(), bytes.Clone(want[1-i])
		case 1:
			got[i].resize(int64(off))
			grow(off)
			want[i] = want[i][:off]
		default:
			p := bytes.Repeat([]byte{byte(r.IntN(3))}, nearPageEnd())
			got[i].write(frozen(p), int64(off))
			grow(off + len(p))
			copy(want[i][off:], p)
		}
		for i := range got {
			from, p := min(nearPageEnd(), len(want[i])), bytes.Repeat([]byte{9}, len(want[i])+1)
			if n := got[i].read(p, int64(from)); !bytes.Equal(p[:n], want[i][from:]) {
				t.Fatalf("step %d: content %d differs after position %d", step, i, from)
			}
		}
	}
}
