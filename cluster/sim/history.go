package sim

import (
	"fmt"
	"slices"
	"strings"
)

// history records what clients have observed: which values were acknowledged and which were read. Each
// value has the form "producer/number", and its producer produces it once, in order.
type history struct {
	w          *world
	partitions map[partition]*partitionHistory
	producers  map[int64]bool
}

// partitionHistory is what clients know of one partition.
type partitionHistory struct {
	name partition
	read map[int64]string // by offset
	end  int64            // the last offset read, plus one
	// at holds the offset at which each value was read or acknowledged.
	at map[string]int64
	// acked holds the values acknowledged with acks=all, by offset.
	acked map[int64]string
}

func (h *history) of(name partition) *partitionHistory {
	p := h.partitions[name]
	if p == nil {
		p = &partitionHistory{name: name, read: map[int64]string{}, at: map[string]int64{}, acked: map[int64]string{}}
		h.partitions[name] = p
	}
	return p
}

// producerID notes that a producer was given an id.
func (h *history) producerID(id int64) {
	if h.producers[id] {
		h.w.failf("two producers were given the same producer id %d", id)
	}
	h.producers[id] = true
}

// ack records that a value was acknowledged with acks=all, so it must never be lost.
func (h *history) ack(name partition, offset int64, value string) {
	p := h.of(name)
	h.place(p, offset, value, "acknowledged")
	p.acked[offset] = value
	h.w.counts.Acked++
}

// saw notes that a consumer has read a value.
func (h *history) saw(name partition, offset int64, value string) {
	p := h.of(name)
	h.place(p, offset, value, "read")
	p.read[offset] = value
	p.end = max(p.end, offset+1)
	h.w.counts.Read++
}

// place checks that each offset has only one value, and that each value has only one offset.
func (h *history) place(p *partitionHistory, offset int64, value, how string) {
	for _, known := range []map[int64]string{p.acked, p.read} {
		if other, ok := known[offset]; ok && other != value {
			h.w.failf("%s: offset %d had the value %s, but now %s is %s at the same offset", p.name, offset, other, value, how)
		}
	}
	if at, ok := p.at[value]; ok && at != offset {
		h.w.failf("%s: duplicate value: %s is at offset %d and is also %s at offset %d", p.name, value, at, how, offset)
	}
	p.at[value] = offset
}

// complete checks at the end that every acknowledged value was read, in the order of each idempotent
// producer.
func (h *history) complete() {
	for i := range int32(partitions) {
		p := h.of(partition{topicName, i})
		ordered := map[string]bool{}
		for _, offset := range sortedKeys(p.acked) {
			if _, ok := p.read[offset]; !ok {
				h.w.failf("%s: %s was acknowledged at offset %d and is lost", p.name, p.acked[offset], offset)
			}
			producer, _, _ := strings.Cut(p.acked[offset], "/")
			ordered[producer] = true
		}
		last := map[string]int{}
		for _, offset := range sortedKeys(p.read) {
			producer, text, _ := strings.Cut(p.read[offset], "/")
			var number int
			if _, err := fmt.Sscan(text, &number); err != nil {
				h.w.failf("%s: offset %d has the malformed value %q", p.name, offset, p.read[offset])
			}
			if before, ok := last[producer]; ok && ordered[producer] && number <= before {
				h.w.failf("%s: values are out of order: offset %d has %s, which follows number %d", p.name, offset, p.read[offset], before)
			}
			last[producer] = number
		}
	}
}

func sortedKeys[V any](m map[int64]V) []int64 {
	keys := make([]int64, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}
