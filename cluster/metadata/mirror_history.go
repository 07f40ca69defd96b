package metadata

import "slices"

// MirrorHistory is what the leaders of a mirror's partition pass on to their successors. No field ever decreases,
// so reports can be merged in any order.
type MirrorHistory struct {
	// FirstEnd is the source's end offset when the first copy began.
	FirstEnd int64 `json:"first_end,omitempty"`
	// CaughtUp is 1 once the partition has reached the source's end.
	CaughtUp int64 `json:"caught_up,omitempty"`
	// OvertakenAt is the last offset to which it has skipped before that, because the source had deleted records.
	OvertakenAt int64 `json:"overtaken_at,omitempty"`
	// Doubts counts how often it has continued without proof of being equal to the source. Verified is that
	// count at the start of the last comparison that has found it equal.
	Doubts   int64 `json:"doubts,omitempty"`
	Verified int64 `json:"verified,omitempty"`
	// Late is the number of the last doubt that is about expired tombstones.
	Late int64 `json:"late,omitempty"`
}

// MayReviveKeys reports whether the partition may have missed a tombstone since its last comparison.
func (h MirrorHistory) MayReviveKeys() bool { return h.Late > h.Verified }

// Merge returns the history with all that h or other has.
func (h MirrorHistory) Merge(other MirrorHistory) MirrorHistory {
	return MirrorHistory{
		max(h.FirstEnd, other.FirstEnd), max(h.CaughtUp, other.CaughtUp), max(h.OvertakenAt, other.OvertakenAt),
		max(h.Doubts, other.Doubts), max(h.Verified, other.Verified), max(h.Late, other.Late),
	}
}

// noteHistories lists the fields of each partition's MirrorHistory.
func noteHistories(topic UUID) note { return note{topic.String(), "mirror.histories"} }

// MirrorHistories returns the history of each partition. It is zero until a leader has reported it.
func (m *MetadataImage) MirrorHistories(t *Topic) (all []MirrorHistory) {
	for f := range slices.Chunk(noteHistories(t.ID).listIn(m), 6) {
		all = append(all, MirrorHistory{f[0], f[1], f[2], f[3], f[4], f[5]})
	}
	return append(all, make([]MirrorHistory, max(0, len(t.Partitions)-len(all)))...) // t may be from an earlier image
}

// MergeMirrorHistories returns the records that add reports, by partition, to the histories.
func (m *MetadataImage) MergeMirrorHistories(t *Topic, reports map[int32]MirrorHistory) []Record {
	if len(reports) == 0 {
		return nil
	}
	var numbers []int64
	for i, h := range m.MirrorHistories(t) {
		h = h.Merge(reports[int32(i)])
		numbers = append(numbers, h.FirstEnd, h.CaughtUp, h.OvertakenAt, h.Doubts, h.Verified, h.Late)
	}
	return noteHistories(t.ID).setList(numbers)
}
