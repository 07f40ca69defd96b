package compact

import "math/bits"

// marksShare is the largest share of a cleaner thread's map memory that recordMarks may use, as a
// divisor. With the default 128 MiB, they cover 67 million offsets.
const marksShare = 8

// recordMarks remembers, in two bits per offset, what filling the offset map revealed about each
// record. The rewrite then hashes none of these keys again, and does not decode a batch that it keeps
// or drops as a whole. For offsets that the marks do not cover, it asks the offset map.
type recordMarks struct {
	from, to int64 // the offsets covered; to is exclusive
	// superseded marks the records that have a newer record with the same key.
	superseded bitset
	// special marks the records whose fate depends on more than that: tombstones and records without
	// a key.
	special bitset
}

// reset clears the marks and covers as many of the offsets from..to as fit in memory bytes. It
// returns the bytes that it uses.
func (m *recordMarks) reset(from, to, memory int64) int64 {
	const wordPair = 16 // bytes for 64 offsets
	words := min((to-from+63)/64, memory/wordPair)
	*m = recordMarks{from: from, to: min(to, from+64*words), superseded: make(bitset, words), special: make(bitset, words)}
	return words * wordPair
}

// endAt stops covering the offsets from offset on.
func (m *recordMarks) endAt(offset int64) { m.to = min(m.to, offset) }

// covers reports whether the offsets first to last, inclusive, have marks.
func (m *recordMarks) covers(first, last int64) bool { return m.from <= first && last < m.to }

// mark sets the bit of offset in set, if the offset is covered.
func (m *recordMarks) mark(set bitset, offset int64) {
	if m.covers(offset, offset) {
		i := uint64(offset - m.from)
		set[i/64] |= 1 << (i % 64)
	}
}

// count returns how many of the covered offsets first to last, inclusive, are marked in set.
func (m *recordMarks) count(set bitset, first, last int64) (n int) {
	for i, end := uint64(first-m.from), uint64(last-m.from)+1; i < end; {
		width := min(64-i%64, end-i)
		n += bits.OnesCount64(set[i/64] >> (i % 64) << (64 - width))
		i += width
	}
	return n
}

// bitset holds bit i in word i/64.
type bitset []uint64
