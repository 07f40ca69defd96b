package segment

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"kserver/engine/vfs"
)

// The rings return the bytes that were appended or nothing, however often they wrap.
func TestTailHasOnlyWhatWasAppended(t *testing.T) {
	const ringBytes = 2048
	random := rand.New(rand.NewPCG(1, 2))
	pool := NewPool(vfs.NewMem(), 0, ringBytes*minRings, nil)
	segments, files := make([]*Segment, 10*minRings), make([][]byte, 10*minRings)
	for i := range segments {
		segments[i] = pool.New("dir", 0, 0)
	}
	found := map[bool]int{}
	for range 50_000 {
		i, b := random.IntN(len(segments)), make([]byte, 1+random.IntN(ringBytes/tailShare))
		for j := range b {
			b[j] = byte(random.Uint32())
		}
		s, start := segments[i], segments[i].Size()
		s.NoteAppend(b, 0, 0)
		files[i] = append(files[i], b...)
		s.Publish(start + int64(len(b)))
		if kept, small := s.readKept(b, start), tailHeaderBytes+len(b) <= ringBytes/tailShare; kept != small {
			t.Fatalf("an append of %d bytes: kept is %v", len(b), kept)
		}

		i = random.IntN(len(segments))
		off := max(0, len(files[i])-random.IntN(ringBytes/4))
		p := make([]byte, 1+random.IntN(len(files[i])-off+1)) // may pass the end
		ok := segments[i].readKept(p, int64(off))
		if found[ok]++; ok && !bytes.HasPrefix(files[i][off:], p) {
			t.Fatalf("wrong bytes for %d at position %d of %d", len(p), off, len(files[i]))
		}
	}
	if min(found[true], found[false]) < 5000 {
		t.Errorf("too few hits or misses: %v", found)
	}
}
