package metadata

import "time"

// UnsetRetention is for how long a topic keeps records if nobody has set a retention.
const UnsetRetention = 7 * 24 * time.Hour

// noteFromAppend is a note of a topic: the time until which its retention counts from the append, in Unix milliseconds.
func noteFromAppend(topic UUID) note { return note{topic.String(), "retention.from.append"} }

// FromAppendRecord returns the record with which a topic's records keep the rest of UnsetRetention, although the topic now gets a
// retention. It must precede that change.
func FromAppendRecord(topic UUID, now time.Time) Record {
	return noteFromAppend(topic).setInt(now.Add(UnsetRetention).UnixMilli())
}

// FromAppendUntil returns the time in that record, or 0 without one. It does not apply to a retention below UnsetRetention.
func (m *MetadataImage) FromAppendUntil(topic UUID, retentionMs int64) int64 {
	if retentionMs < UnsetRetention.Milliseconds() {
		return 0
	}
	return noteFromAppend(topic).intIn(m)
}
