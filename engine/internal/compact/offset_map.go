package compact

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"math/bits"
)

// BytesPerKey is what one key costs in an offsetMap.
const BytesPerKey = 16 + 8

// keyHash stands for a key in one offsetMap, until its next reset.
type keyHash [16]byte

// offsetSlot is one key's hash and newest offset.
type offsetSlot struct {
	hash keyHash
	next int64 // the offset plus one; 0 is a free slot
}

// offsetMap maps each key to its latest offset in a fixed amount of memory, like Kafka's
// SkimpyOffsetMap. It stores a 16-byte hash instead of the key, so a key of any length costs
// BytesPerKey.
//
// A hash collision would make compaction drop a record. The hash is SHA-256 of a random salt and the
// key, truncated to 128 bits. n keys collide with probability n^2/2^129, below 10^-20 for 10^9 keys.
// Chosen keys do no better: finding a collision takes about 2^64 hashes and requires the salt, which
// never leaves the process. (Kafka uses MD5, for which collisions take seconds.)
//
// An offsetMap is not safe for concurrent use.
type offsetMap struct {
	salt    [16]byte
	slots   []offsetSlot // probed linearly
	limit   int          // keys it may hold
	keys    int
	scratch []byte
	hashed  uint64 // keys hashed since the reset
}

// reset empties the map and sizes it for want keys, limited to memory bytes at load factor load (0 to
// 1). At least one key always fits. It reuses its allocation if the size is suitable.
func (m *offsetMap) reset(want int64, memory int64, load float64) {
	_, _ = rand.Read(m.salt[:]) // never fails
	most := max(2, memory/BytesPerKey)
	n := most
	if float64(want) < float64(most)*load {
		n = min(most, int64(float64(want)/load)+2)
	}
	if int64(cap(m.slots)) >= n && int64(cap(m.slots)) <= most {
		m.slots = m.slots[:n]
		clear(m.slots)
	} else {
		m.slots = make([]offsetSlot, n)
	}
	m.limit = min(max(1, int(float64(n)*load)), int(n)-1)
	m.keys, m.hashed = 0, 0
}

func (m *offsetMap) hash(key []byte) (h keyHash) {
	m.hashed++
	m.scratch = append(append(m.scratch[:0], m.salt[:]...), key...)
	sum := sha256.Sum256(m.scratch)
	copy(h[:], sum[:])
	return h
}

// slot returns the slot that holds hash h, or the free slot where h belongs.
func (m *offsetMap) slot(h *keyHash) *offsetSlot {
	high, _ := bits.Mul64(binary.LittleEndian.Uint64(h[:]), uint64(len(m.slots)))
	for i := int(high); ; {
		s := &m.slots[i]
		if s.next == 0 || s.hash == *h {
			return s
		}
		if i++; i == len(m.slots) {
			i = 0
		}
	}
}

// put records that the key with hash h occurs at offset, which must be larger than all earlier
// offsets. older is the key's previous offset, or -1. ok is false, and nothing changes, if the key is
// new and the map is full.
func (m *offsetMap) put(h *keyHash, offset int64) (older int64, ok bool) {
	s := m.slot(h)
	if s.next == 0 {
		if m.keys == m.limit {
			return -1, false
		}
		m.keys++
		s.hash = *h
	}
	older, s.next = s.next-1, offset+1
	return older, true
}

// get returns the latest offset of key, or -1 if there is none.
func (m *offsetMap) get(key []byte) int64 {
	h := m.hash(key)
	return m.slot(&h).next - 1
}

// utilization is how full the map is, from 0 to 1.
func (m *offsetMap) utilization() float64 { return float64(m.keys) / float64(len(m.slots)) }
