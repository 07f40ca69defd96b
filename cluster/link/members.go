package link

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"kserver/cluster/coordinator/group"
	"kserver/internal/planted"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// The broker that coordinates a group here asks the source itself before a member reads a mirror (rule 13). The offsets of the
// link's coordinator may be a minute old, and the group may have started again since.

const (
	// joinTimeout is how long a join waits for the source's answer.
	joinTimeout = 3 * time.Second
	// minJoinInterval is the shortest time between two rounds of questions.
	minJoinInterval = 500 * time.Millisecond
	// answerLifetime is how long an answer that came too late for a join serves the member's next attempts.
	answerLifetime = 2 * joinTimeout
	// newMirrorAge is how long the link's coordinator may take to copy the first offsets in a new mirror.
	newMirrorAge = 15 * time.Second
	// waitLifetime is how long a group counts as waiting after a member's last attempt.
	waitLifetime = 30 * time.Second
)

// joins is the state of the members that want to join on this broker.
type joins struct {
	asked   map[string][]func(groupState) // for the next round
	running bool
	// groups has those that have lately tried to join, and were not admitted.
	groups map[string]*joiningGroup
}

type joiningGroup struct {
	why     string
	triedAt time.Time
	// last is the result of the last round, and seen means that any round has found the group.
	last   groupState
	lastAt time.Time
	seen   bool
	// since is the first snapshot with the group's last offsets, which are in offsets. A mirror that lags never reaches the newest one.
	since   *snapshot
	offsets []group.CopiedOffset
}

func (g *joiningGroup) abandoned(now time.Time) bool { return now.Sub(g.triedAt).Abs() > waitLifetime }

// Admit calls done with nil when a member may join a group, or else with a retriable error. topics is the member's subscription,
// or empty if that is not known.
func (m *Manager) Admit(name string, topics []string, done func(*protocol.Error)) {
	m.check(done, func(t *serial.Task) *protocol.Error { return m.admit(t, name, topics) })
}

// AdmitHeartbeat is Admit for a member that keeps its subscription, which a new mirror may match.
func (m *Manager) AdmitHeartbeat(name string, done func(*protocol.Error)) {
	m.check(done, func(t *serial.Task) *protocol.Error {
		if !serial.Await(t, func(done func(bool)) { m.cfg.Groups.MayGetMirror(name, done) }) {
			return nil
		}
		return m.admit(t, name, nil)
	})
}

// check passes the result of admit to done. Without a link, every member is admitted at once.
func (m *Manager) check(done func(*protocol.Error), admit func(*serial.Task) *protocol.Error) {
	if !m.image().HasLinks() || planted.Is(planted.MirrorAdmitsMembers) {
		done(nil)
		return
	}
	m.post(func() { m.requests.Go(func(t *serial.Task) { done(admit(t)) }) })
}

func (m *Manager) admit(t *serial.Task, name string, topics []string) *protocol.Error {
	for _, l := range *m.links.Load() {
		wanted := l.mirrorsAmong(topics)
		if len(wanted) == 0 || !l.selects.group(name) {
			continue
		}
		here := serial.Await(t, func(done func(group.Presence)) { m.cfg.Groups.Presence(name, wanted, done) })
		if here.Code != protocol.None {
			return &protocol.Error{Code: here.Code}
		}
		if why := l.whyWait(t, name, l.newApplicant(wanted, here)); why != "" {
			return protocol.Errorf(protocol.CoordinatorLoadInProgress, "The group waits for a cluster link: %s.", why)
		}
	}
	return nil
}

// mirrorsAmong returns the sorted names of the topics that are being copied. No topics stand for all.
func (l *link) mirrorsAmong(topics []string) (names []string) {
	if len(topics) == 0 {
		for _, m := range l.mirrorsIn(operations.Mirroring) {
			names = append(names, m.Name)
		}
		return names
	}
	return slices.DeleteFunc(slices.Sorted(slices.Values(topics)), func(name string) bool { return l.copying(name) == nil })
}

// copying returns nil unless the link is copying the topic.
func (l *link) copying(topic string) *mirror {
	i, found := slices.BinarySearchFunc(l.mirrors, topic, func(m *mirror, name string) int { return strings.Compare(m.Name, name) })
	if !found || !l.mirrors[i].copies() {
		return nil
	}
	return l.mirrors[i]
}

// newApplicant describes a group whose member may read the wanted mirrors.
func (l *link) newApplicant(wanted []string, here group.Presence) applicant {
	isMirror := func(name string) bool { return l.copying(name) != nil }
	a := applicant{
		topics: map[string]bool{}, forwards: len(l.Settings.Forward) > 0,
		moved: slices.ContainsFunc(here.Own, isMirror), hasCopy: slices.ContainsFunc(here.Copied, isMirror),
	}
	for _, name := range wanted {
		m := l.copying(name)
		_, read := slices.BinarySearch(here.Read, name)
		_, own := slices.BinarySearch(here.Own, name)
		// Only the source of a mirror that forwards can have a later offset than the group's own.
		if m != nil && !read && (!own || m.forwards) {
			a.topics[name] = true
			a.wantsNew = a.wantsNew || (!own && l.m.nowMs() < inMs(m.SinceMs, newMirrorAge))
		}
	}
	return a
}

// whyWait asks the source about a group, and returns applicant.wait.
func (l *link) whyWait(t *serial.Task, name string, a applicant) string {
	if len(a.topics) == 0 {
		return ""
	}
	g := cmp.Or(l.joins.groups[name], &joiningGroup{})
	l.joins.groups[name], g.triedAt = g, l.m.now()
	state := serial.Within(t, joinTimeout, groupState{asking: true}, func(done func(groupState)) { l.askAbout(name, done) })
	if state.asking && l.m.now().Sub(g.lastAt).Abs() <= answerLifetime {
		state = g.last
	}
	a.seen = g.seen
	g.why = a.wait(state)
	if g.why == "" {
		delete(l.joins.groups, name)
		serial.Await(t, func(done func(protocol.ErrorCode)) { l.m.cfg.Groups.EndRecall(name, a.topics, done) })
		return ""
	}
	return g.why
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
				if g := l.joins.groups[name]; g != nil && g.why != "" && !g.abandoned(m.now()) {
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
		maps.DeleteFunc(l.joins.groups, func(_ string, g *joiningGroup) bool { return g.abandoned(began) })
		states := l.followGroups(t, names)
		for _, name := range names {
			if g := l.joins.groups[name]; g != nil {
				g.last, g.lastAt, g.seen = states[name], l.m.now(), g.seen || states[name].atSource
			}
			for _, done := range asked[name] {
				done(states[name])
			}
		}
		t.Sleep(min(max(minJoinInterval, l.m.now().Sub(began)), joinTimeout/2))
	}
	l.joins.running = false
}

// followGroups reads the sorted groups at the source, and copies their offsets in the topics that they do not read there. The result
// lacks the groups about which it has learned nothing.
func (l *link) followGroups(t *serial.Task, names []string) map[string]groupState {
	if _, err := l.source.catalog(t, []string{}, false); err != nil { // a broker that leads no mirror knows no broker of the source
		return nil
	}
	s, err := l.readOffsets(t, l.mirrorsIn(operations.Mirroring), true, names)
	if err != nil {
		return nil
	}
	states := map[string]groupState{}
	for _, g := range slices.Concat(s.beginners, s.groups) {
		state := groupState{answered: true, atSource: true, members: l.source.members(t, g), topics: topicsOf(g.offsets)}
		// The offsets in a topic that is still read there are not the last ones.
		g.offsets = slices.DeleteFunc(g.offsets, func(o group.CopiedOffset) bool {
			return state.members.mayRead(func(topic string) bool { return topic == o.Topic })
		})
		if len(g.offsets) > 0 {
			state.outdated = l.outdatedTopics(t, s, g)
		}
		states[g.name] = state
	}
	s.groups = slices.DeleteFunc(s.groups, func(g *sourceGroup) bool { return len(states[g.name].outdated) == 0 })
	for _, name := range l.copyLastOffsets(t, s) {
		state := states[name]
		state.outdated = nil
		states[name] = state
	}
	others := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return states[name].answered })
	for name, offsets := range l.source.askEveryBroker(t, others, s.mirrors) {
		states[name] = groupState{answered: true, atSource: len(offsets) > 0, topics: topicsOf(offsets), outdated: topicsOf(offsets)}
	}
	return states
}

func topicsOf(offsets []group.CopiedOffset) (topics []string) {
	for _, o := range offsets {
		topics = append(topics, o.Topic)
	}
	return slices.Compact(topics)
}

// outdatedTopics returns group.Copied.Outdated. A group without any needs no copy, so it does not wait for a mirror that lags.
func (l *link) outdatedTopics(t *serial.Task, s *snapshot, g *sourceGroup) []string {
	trial := &group.Copy{Group: g.name, Offsets: g.offsets, ReadMs: s.readMs, ValidateOnly: true, Share: g.share}
	if result := l.m.storeOffsets(t, []*group.Copy{trial})[0]; result.Code == protocol.None {
		return result.Outdated
	}
	return topicsOf(g.offsets)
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
		w := cmp.Or(l.joins.groups[g.name], &joiningGroup{})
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
		failed := slices.ContainsFunc(s.faults, func(r operations.Reason) bool { return r.Group == g.name })
		if !failed && !slices.Contains(s.conflicts, operations.Reason{Group: g.name, Reason: returnedLately}) {
			stored = append(stored, g.name)
		}
	}
	return stored
}
