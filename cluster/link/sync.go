package link

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"kserver/internal/serial"
	"kserver/protocol/operations"
)

// syncState is what the coordinator has learned from the source.
type syncState struct {
	topics    survey
	surveyed  bool
	topicsErr error
	// pending waits for the mirrors, newest is the last snapshot that was read, and stored the last that was copied.
	pending, newest, stored *snapshot
	groupsErr               error
	// held names the partition that keeps groups from newer offsets, if that is a problem.
	held []operations.Reason
	// heard is when the last snapshot was read, or zero after an interruption. uncounted is how long the source has been
	// read since the last call of reportAbsences.
	heard     time.Time
	uncounted time.Duration
	// grown counts, for each promoted topic, the offsets that the source has past the cut.
	grown map[string]int64
}

// syncReport is a syncState for a status.
type syncReport struct {
	Problems  []string                           `json:"problems"`
	NotCopied operations.List[operations.Reason] `json:"not_copied"`
	Groups    int                                `json:"groups"`
	OffsetsMs int64                              `json:"offsets_ms"`
	Grown     map[string]int64                   `json:"grown"`
}

// keepSyncing is the coordinator's work that needs the source. A large source is asked for at most a fifth of the time.
func (l *link) keepSyncing(t *serial.Task) {
	var last time.Time
	var interval, tookBefore time.Duration
	for revision := int64(0); ; t.Sleep(tick) {
		began := l.m.now()
		if !l.m.coordinates() {
			l.sync, interval = syncState{}, 0
			continue
		}
		if began.Sub(last).Abs() < interval && revision == l.Revision {
			continue
		}
		last, revision = began, l.Revision
		l.readSource(t)
		took := l.m.now().Sub(began)
		if interval = refreshInterval; cmp.Or(l.sync.topicsErr, l.sync.groupsErr) == nil {
			// One slow read may have met a timeout, and says nothing about the size of the source.
			interval = min(max(refreshInterval, 5*min(took, tookBefore)), time.Minute)
		}
		tookBefore = took
		if s := l.sync.pending; s != nil {
			l.storePending(t, s)
		}
	}
}

func (l *link) readSource(t *serial.Task) {
	s := &l.sync
	if l.State != operations.LinkPaused {
		l.watchPromoted(t)
	}
	if l.State != operations.LinkActive {
		s.topicsErr, s.groupsErr, s.pending, s.held, s.topics.aclsDiffer = nil, nil, nil, nil, false
		s.interrupt()
		return
	}
	found, err := l.syncTopics(t, false)
	if s.topicsErr = err; err == nil {
		s.topics, s.surveyed = found, true
	}
	// A snapshot may wait for hours, and the groups and topics that appear meanwhile need offsets too.
	s.newest, s.groupsErr = l.readGroups(t, l.mirrorsIn(operations.Mirroring), false)
	s.pending = cmp.Or(s.pending, s.newest)
	if s.pending == nil {
		s.interrupt()
	}
}

// interrupt notes that the source cannot be read. That time does not count against any copy.
func (s *syncState) interrupt() { s.heard = time.Time{} }

// storePending gives the mirrors a moment to reach a snapshot.
func (l *link) storePending(t *serial.Task, s *snapshot) {
	var h *holdup
	var v *view
	for wait := tick; wait < refreshInterval/2; wait *= 4 {
		t.Sleep(wait)
		v = l.gather(t)
		if h = l.findHoldup(v, s); h == nil {
			l.sync.pending, l.sync.held, l.sync.groupsErr = nil, nil, l.store(t, v, s)
			return
		}
	}
	l.sync.groupsErr = cmp.Or(l.sendOffsets(t, v, cmp.Or(l.sync.newest, s).rewind(v), false), l.sync.groupsErr)
	if h.retake {
		l.sync.pending = nil
	}
	l.sync.held = nil
	if !errors.Is(h.cause, errLags) || l.m.now().Sub(s.read) > overdue {
		l.sync.held = []operations.Reason{h.reason()}
	}
}

// store copies the offsets of a snapshot.
func (l *link) store(t *serial.Task, v *view, s *snapshot) error {
	if err := l.copyOffsets(t, v, s, false); err != nil {
		return err
	}
	if !l.sync.heard.IsZero() {
		l.sync.uncounted += max(0, s.read.Sub(l.sync.heard))
	}
	l.sync.stored, l.sync.heard = s, s.read
	if period := l.sync.uncounted; period >= l.m.cfg.Groups.AbsenceInterval() {
		l.sync.uncounted = 0
		l.reportAbsences(t, s, period)
	}
	return nil
}

// watchPromoted looks for producers that still write to the source. The source may be gone by now, which is no problem.
func (l *link) watchPromoted(t *serial.Task) {
	promoted := slices.DeleteFunc(l.mirrorsIn(operations.MirrorPromoted), l.excluded)
	if len(promoted) == 0 {
		l.sync.grown = nil
		return
	}
	ends, _ := l.source.ends(t, promoted)
	grown := map[string]int64{}
	for p := range ends.values {
		if end, err := ends.get(p); err == nil {
			grown[p.Topic] += end
		}
	}
	for _, m := range promoted {
		for i, cut := range l.m.image().Cuts(m.Topic) {
			if end, err := ends.get(m.partition(i)); err == nil {
				grown[m.Name] -= min(end, cut.Offset)
			}
		}
		grown[m.Name] = max(grown[m.Name], l.sync.grown[m.Name])
	}
	maps.DeleteFunc(grown, func(_ string, offsets int64) bool { return offsets == 0 })
	l.sync.grown = grown
}

func (s *syncState) report(now time.Time, paused bool) *syncReport {
	stored := cmp.Or(s.stored, &snapshot{})
	found := merge(omissions{conflicts: s.held}, merge(s.topics.omissions, stored.omissions))
	switch {
	case paused || !s.surveyed || s.topicsErr != nil:
		found.conflicts = append(found.conflicts, unknownOmissions)
	case s.stored == nil || s.groupsErr != nil:
		found.conflict("", "the current offsets of the groups")
	}
	r := &syncReport{NotCopied: found.list(), Groups: len(stored.groups), OffsetsMs: operations.Unknown, Grown: s.grown}
	if s.stored != nil {
		r.OffsetsMs = max(0, now.Sub(stored.read).Milliseconds())
	}
	if s.topicsErr != nil {
		r.Problems = append(r.Problems, sentence(s.topicsErr))
	} else if s.groupsErr != nil {
		r.Problems = append(r.Problems, "the group offsets are not copied: "+sentence(s.groupsErr))
	} else if len(s.held) > 0 {
		r.Problems = append(r.Problems, "the group offsets are not copied: they wait for the records of a topic")
	}
	if len(found.faults) > 0 {
		r.Problems = append(r.Problems, "some of its topics or groups are not copied")
	}
	if s.topics.aclsDiffer {
		r.Problems = append(r.Problems, "some changes to the source's ACLs are not copied")
	}
	return r
}
