package commit

import (
	"slices"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/segment"
)

// Sync makes segments of a log durable without a round, for which they may be too large.
type Sync struct {
	state  *State
	ranges []dirtyRange
	end    int64
	// Targets is what the caller must sync, together with the log directory, before it calls End.
	Targets []disk.SyncTarget
}

// BeginSync pins the first segments of a frozen log, which end at the offset end. It returns nil if they are durable.
func (s *State) BeginSync(dir string, segments []*segment.Segment, end int64) *Sync {
	if end <= s.End() {
		return nil
	}
	y := &Sync{state: s, end: end}
	for _, seg := range segments[segment.IndexOf(segments, s.End()):] {
		if seg.Durable() {
			continue
		}
		if _, err := seg.Acquire(); err != nil { // it is open, or was synced by other means
			y.end = min(y.end, seg.Base)
			break
		}
		y.ranges = append(y.ranges, dirtyRange{seg, seg.Committed(), seg.Size()})
		y.Targets = append(y.Targets, disk.SyncTarget{File: seg})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	y.Targets = disk.NamesTargets(y.Targets, dir, true, s.End() == 0 || s.freshDir)
	return y
}

// End releases the segments. The log is frozen. synced says that the targets are durable, and that the log was not truncated.
func (y *Sync) End(synced bool) {
	if s := y.state; synced {
		s.mu.Lock()
		for _, r := range y.ranges {
			if r.s.Commit(r.to); r.s.Durable() {
				r.s.MarkCaptured()
			}
		}
		s.dirty = slices.DeleteFunc(s.dirty, func(seg *segment.Segment) bool { return !seg.Dirty() })
		s.end.Store(max(s.End(), y.end))
		s.mu.Unlock()
	}
	for _, r := range y.ranges {
		r.s.Release()
	}
}
