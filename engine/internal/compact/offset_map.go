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

const pageSlots = 1024

type slotPage [pageSlots]offsetSlot

// offsetMap maps each key to its latest offset in memory that grows with the keys up to a limit, like Kafka's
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
	salt       [16]byte
	pages      []*slotPage // the slots, which are probed linearly; a page is nil until it is used
	spare      []*slotPage
	size, most int // slots now, and at the limit
	limit      int // keys it may hold
	keys       int
	scratch    []byte
	hashed     uint64 // keys hashed since the reset
}

// reset empties the map, and limits it to memory bytes at load factor load (0 to 1). At least one key always fits.
func (m *offsetMap) reset(memory int64, load float64) {
	_, _ = rand.Read(m.salt[:]) // never fails
	m.most = int(max(2, memory/BytesPerKey))
	m.limit = min(max(1, int(float64(m.most)*load)), m.most-1)
	for _, p := range m.pages {
		m.recycle(p)
	}
	if len(m.spare) > m.most/pageSlots+1 { // the limit was lowered
		m.spare = nil
	}
	m.pages, m.keys, m.hashed = nil, 0, 0
	m.resize(pageSlots)
}

// resize moves the keys to a table of up to n slots. Both tables are in the order of the hashes, so the new one fills page by page,
// and takes over the old pages as they are emptied. So the two together never exceed the limit, and leave no garbage.
func (m *offsetMap) resize(n int) {
	old := m.pages
	m.size = min(n, m.most)
	m.pages = make([]*slotPage, (m.size+pageSlots-1)/pageSlots)
	for _, p := range old {
		for i := 0; p != nil && i < pageSlots; i++ {
			if p[i].next != 0 {
				*m.slot(&p[i].hash) = p[i]
			}
		}
		m.recycle(p)
	}
}

func (m *offsetMap) recycle(p *slotPage) {
	if p != nil {
		m.spare = append(m.spare, p)
	}
}

func (m *offsetMap) newPage() *slotPage {
	last := len(m.spare) - 1
	if last < 0 {
		return new(slotPage)
	}
	p := m.spare[last]
	*p, m.spare = slotPage{}, m.spare[:last]
	return p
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
	high, _ := bits.Mul64(binary.LittleEndian.Uint64(h[:]), uint64(m.size))
	for i := int(high); ; {
		if m.pages[i/pageSlots] == nil {
			m.pages[i/pageSlots] = m.newPage()
		}
		s := &m.pages[i/pageSlots][i%pageSlots]
		if s.next == 0 || s.hash == *h {
			return s
		}
		if i++; i == m.size {
			i = 0
		}
	}
}

// put records that the key with hash h occurs at offset, which must be larger than all earlier
// offsets. older is the key's previous offset, or -1. ok is false, and nothing changes, if the key is
// new and the map is full.
func (m *offsetMap) put(h *keyHash, offset int64) (older int64, ok bool) {
	if m.keys > m.size/2 && m.size < m.most {
		m.resize(2 * m.size)
	}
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
func (m *offsetMap) utilization() float64 { return float64(m.keys) / float64(m.most) }
