package group

import (
	"time"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// While a topic is a mirror, a copy expires when the source has lacked it for offsets.retention.minutes. The copy stores a
// duration and not a date, so only the time counts for which the link has evidence: an outage, a pause or a wrong clock adds
// nothing, and a restart loses one interval at most. A Copy of the offset resets the duration.

// maxAbsenceInterval limits the time that a restart of the link's coordinator can lose.
const maxAbsenceInterval = time.Hour

// Absence says that the source has no offsets of a group in a topic.
type Absence struct {
	Reading
	// ForMs is how long the link has read the source since its last check.
	ForMs int64 `json:"for_ms"`
}

// AbsenceInterval returns how often a link should check for absences. Each check rewrites the absent copies.
func (c *Coordinator) AbsenceInterval() time.Duration {
	return min(c.cfg.OffsetsRetention()/8, maxAbsenceInterval)
}

// NoteAbsence brings the copies of a group in a topic closer to their expiry. done is called once.
func (c *Coordinator) NoteAbsence(a Absence, done func(protocol.ErrorCode)) {
	a.ForMs = min(a.ForMs, 2*c.AbsenceInterval().Milliseconds()) // no single report may expire a copy
	c.do(c.PartitionFor(a.Group), func(ev *coordinator.Event, s *shard) {
		if err := s.noteAbsence(ev, a); err != nil {
			done(coordinator.AppendError(err))
			return
		}
		ev.Answer(done)
	}, done)
}

func (s *shard) noteAbsence(ev *coordinator.Event, a Absence) error {
	changed := map[offsetKey]*committedOffset{}
	for p, o := range s.offsets[a.Group][a.Topic] {
		if !o.copied || s.goneAtSource(o) {
			continue
		}
		absent := *o
		if absent.absentMs += a.ForMs; o.absentMs == 0 {
			absent.absentMs = 1 // the source may have had it until a moment ago
		}
		changed[offsetKey{a.Topic, p}] = &absent
	}
	return s.storeCopies(ev, a.Group, changed)
}

// goneAtSource reports whether o is a copy that the source has lacked for the whole retention time.
func (s *shard) goneAtSource(o *committedOffset) bool {
	return o.copied && o.absentMs > s.cfg.OffsetsRetention().Milliseconds()
}
