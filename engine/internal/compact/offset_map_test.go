package compact

import (
	"encoding/binary"
	"flag"
	"runtime"
	"testing"
)

var manyKeys = flag.Int("compaction.keys", 300_000, "distinct keys of the key map test; 10000000 is the long run")

func putKey(m *offsetMap, key []byte, offset int64) bool {
	h := m.hash(key)
	_, ok := m.put(&h, offset)
	return ok
}

// TestOffsetMapHoldsWhatItMay checks that the map holds the promised number of keys within the
// configured memory, and finds them all.
func TestOffsetMapHoldsWhatItMay(t *testing.T) {
	const load = 0.9
	memory := int64(float64(*manyKeys)*BytesPerKey/load) + 10*BytesPerKey
	runtime.GC()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	var m offsetMap
	m.reset(memory, load)
	key := make([]byte, 8)
	n := 0
	for ; ; n++ {
		binary.BigEndian.PutUint64(key, uint64(n))
		if !putKey(&m, key, int64(n)) {
			break
		}
	}
	runtime.ReadMemStats(&after)
	if n < *manyKeys {
		t.Fatalf("%d bytes took %d keys, not %d", memory, n, *manyKeys)
	}
	if grew := int64(after.TotalAlloc - before.TotalAlloc); grew > memory+1<<20 {
		t.Fatalf("%d keys took %d bytes, %d were given", n, grew, memory)
	}
	for i := range n {
		binary.BigEndian.PutUint64(key, uint64(i))
		if got := m.get(key); got != int64(i) {
			t.Fatalf("key %d is at %d", i, got)
		}
	}
	if got := m.get([]byte("never put")); got != -1 {
		t.Fatalf("unknown key at %d", got)
	}
	if !putKey(&m, key[:0:0], 5) && m.get(nil) != -1 {
		t.Fatal("a full map took a new key")
	}
	binary.BigEndian.PutUint64(key, 0)
	if !putKey(&m, key, 1<<40) || m.get(key) != 1<<40 {
		t.Fatal("a full map does not update a known key")
	}
}

// A map takes memory for its keys, however many records have them, and keeps it for the next log.
func TestOffsetMapSize(t *testing.T) {
	var m offsetMap
	key := make([]byte, 8)
	for _, c := range []struct{ keys, memory, allocates int64 }{
		{10, 128 << 20, 64 << 10}, {200_000, 128 << 20, 13 << 20}, {200_000, 128 << 20, 64 << 10}, {9, 240, 64 << 10}, {1, 0, 64 << 10},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		m.reset(c.memory, 0.9)
		for i := range 2 * c.keys {
			binary.BigEndian.PutUint64(key, uint64(i%c.keys))
			if !putKey(&m, key, i) {
				t.Fatalf("%+v: record %d is refused", c, i)
			}
		}
		runtime.ReadMemStats(&after)
		if n := int64(after.TotalAlloc - before.TotalAlloc); n > c.allocates || int64(m.keys) != c.keys {
			t.Errorf("%+v: %d bytes for %d keys", c, n, m.keys)
		}
	}
}

func BenchmarkOffsetMap(b *testing.B) {
	var m offsetMap
	m.reset(64<<20, 0.9)
	key := make([]byte, 16)
	for i := range b.N {
		binary.BigEndian.PutUint64(key, uint64(i)%uint64(m.limit))
		putKey(&m, key, int64(i))
	}
}
