package link

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"kserver/cluster/coordinator/group"
	"kserver/internal/planted"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// The broker that coordinates a group here asks the source itself before the first member joins (rule 13). The offsets of the
// link's coordinator may be a minute old, and the group may have started again since.

const (
	// joinTimeout is how long a join waits for the source's answer.
	joinTimeout = 3 * time.Second
	// minJoinInterval is the shortest time between two rounds of questions.
	minJoinInterval = 500 * time.Millisecond
	// waitLifetime is how long a group counts as waiting after a member's last attempt.
	waitLifetime = 30 * time.Second
)

// joins is the state of the members that want to join on this broker.
type joins struct {
	asked   map[string][]func(groupState) // for the next round
	running bool
	// waiting has the groups that were refused lately.
	waiting map[string]*waitingGroup
}

type waitingGroup struct {
	why string
	at  time.Time
	// since is the first snapshot with the group's last offsets, which are in offsets. A mirror that lags never reaches the newest one.
	since   *snapshot
	offsets []group.CopiedOffset
}

// Admit calls done with nil when a new member may join a group, or else with a retriable error.
func (m *Manager) Admit(name string, done func(*protocol.Error)) {
	if !m.image().HasLinks() || planted.Is(planted.MirrorAdmitsMembers) {
		done(nil)
		return
	}
	m.post(func() { m.requests.Go(func(t *serial.Task) { done(m.admit(t, name)) }) })
}

func (m *Manager) admit(t *serial.Task, name string) *protocol.Error {
	links := slices.DeleteFunc(slices.Clone(*m.links.Load()), func(l *link) bool {
		return !l.selects.group(name) || !slices.ContainsFunc(l.mirrors, (*mirror).copies)
	})
	if len(links) == 0 {
		return nil
	}
	here := serial.Await(t, func(done func(group.Presence)) { m.cfg.Groups.Presence(name, done) })
	if here.Code != protocol.None {
		return &protocol.Error{Code: here.Code}
	}
	for _, l := range links {
		mirrored := func(topics map[string]bool) bool {
			return slices.ContainsFunc(l.mirrors, func(m *mirror) bool { return m.copies() && topics[m.Name] })
		}
		if here.Members || mirrored(here.Own) { // it has moved
			continue
		}
		state := serial.Within(t, joinTimeout, groupState{}, func(done func(groupState)) { l.askAbout(name, done) })
		state.expected = mirrored(here.Copied) || l.joins.waiting[name] != nil
		why := state.wait()
		if l.noteWait(name, why); why != "" {
			return protocol.Errorf(protocol.CoordinatorLoadInProgress, "The group waits for a cluster link: %s.", why)
		}
	}
	return nil
}

// noteWait also forgets the groups whose members have given up.
func (l *link) noteWait(name, why string) {
	now, waiting := l.m.now(), l.joins.waiting
	if why == "" {
		delete(waiting, name)
	} else {
		l.waitingGroup(name).why = why
	}
	maps.DeleteFunc(waiting, func(_ string, g *waitingGroup) bool { return now.Sub(g.at).Abs() > waitLifetime })
}

func (l *link) waitingGroup(name string) *waitingGroup {
	if l.joins.waiting[name] == nil {
		l.joins.waiting[name] = &waitingGroup{}
	}
	l.joins.waiting[name].at = l.m.now()
	return l.joins.waiting[name]
}

// Waits calls done with the reason for which the members of each group wait, or "".
func (m *Manager) Waits(groups []string, done func(reasons []string)) {
	reasons := make([]string, len(groups))
	if !m.image().HasLinks() {
		done(reasons)
		return
	}
	m.post(func() {
		for _, l := range *m.links.Load() {
			for i, name := range groups {
				if g := l.joins.waiting[name]; g != nil && g.why != "" && m.now().Sub(g.at).Abs() <= waitLifetime {
					reasons[i] = "members wait for link " + l.Name + ": " + g.why
				}
			}
		}
		done(reasons)
	})
}

// askAbout calls done after the next round, if the link can read its source.
func (l *link) askAbout(name string, done func(groupState)) {
	if l.State != operations.LinkActive {
		done(groupState{})
		return
	}
	l.joins.asked[name] = append(l.joins.asked[name], done)
	if !l.joins.running {
		l.joins.running = true
		l.tasks.Go(l.keepAsking)
	}
}

// keepAsking asks about all groups at once, and for at most half of the time.
func (l *link) keepAsking(t *serial.Task) {
	for len(l.joins.asked) > 0 {
		asked, began := l.joins.asked, l.m.now()
		l.joins.asked = map[string][]func(groupState){}
		names := slices.Sorted(maps.Keys(asked))
		states := l.followGroups(t, names)
		for _, name := range names {
			for _, done := range asked[name] {
				done(states[name])
			}
		}
		t.Sleep(min(max(minJoinInterval, l.m.now().Sub(began)), joinTimeout/2))
	}
	l.joins.running = false
}

// followGroups reads the sorted groups at the source, and copies the offsets of those that are empty there. The result lacks the
// groups about which it has learned nothing.
func (l *link) followGroups(t *serial.Task, names []string) map[string]groupState {
	if _, err := l.source.catalog(t, []string{}, false); err != nil { // a broker that leads no mirror knows no broker of the source
		return nil
	}
	s, err := l.readOffsets(t, l.mirrorsIn(operations.Mirroring), true, names)
	if err != nil {
		return nil
	}
	states := map[string]groupState{}
	for _, g := range s.beginners {
		states[g.name] = groupState{answered: true, atSource: true, active: l.source.hasMembers(t, g), copied: true}
	}
	s.groups = slices.DeleteFunc(s.groups, func(g *sourceGroup) bool {
		states[g.name] = groupState{answered: true, atSource: true, active: l.source.hasMembers(t, g)}
		return states[g.name].active
	})
	for _, name := range l.copyLastOffsets(t, s) {
		states[name] = groupState{answered: true, atSource: true, copied: true}
	}
	others := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return states[name].answered })
	for name, offsets := range l.source.askEveryBroker(t, others, s.mirrors) {
		states[name] = groupState{answered: true, atSource: len(offsets) > 0}
	}
	return states
}

// copyLastOffsets returns the groups of a snapshot whose offsets it has stored here, as rule 5 allows.
func (l *link) copyLastOffsets(t *serial.Task, s *snapshot) (stored []string) {
	if len(s.groups) == 0 || l.readEnds(t, s) != nil {
		return nil
	}
	t.Sleep(tick) // for the mirrors
	v := l.gather(t)
	holdups := map[*snapshot]*holdup{s: l.findHoldup(v, s)}
	s.groups = slices.DeleteFunc(s.groups, func(g *sourceGroup) bool {
		w := l.waitingGroup(g.name)
		if w.since == nil || holdups[s] == nil || !reflect.DeepEqual(w.offsets, g.offsets) {
			w.since, w.offsets = s, g.offsets
		}
		h, found := holdups[w.since]
		if !found {
			h = l.findHoldup(v, w.since)
			holdups[w.since] = h
		}
		if h != nil && h.retake {
			w.since = nil
		}
		return h != nil
	})
	if l.sendOffsets(t, v, s, false) != nil {
		return nil
	}
	for _, g := range s.groups {
		if !slices.ContainsFunc(s.faults, func(r operations.Reason) bool { return r.Group == g.name }) {
			stored = append(stored, g.name)
		}
	}
	return stored
}
