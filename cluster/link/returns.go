package link

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"kserver/cluster/coordinator/group"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// The way back (rule 14). Each broker copies the commits of the groups that it coordinates to the source. A round reads the source's
// offsets, lets the group coordinator decide and store what to offer (group.Coordinator.ReturnOffsets), and commits that at the source.
// The source itself refuses the commit while the group has members there.

const (
	// returnInterval is the shortest pause between two rounds.
	returnInterval = time.Second
	// maxIdleInterval is the longest time between two looks at the source's offsets of a group that is idle here.
	maxIdleInterval = time.Minute
	// returnOverdue is how long the rounds of a group may fail before the link has a problem.
	returnOverdue = 30 * time.Second
)

// returns is the state of the groups that have committed on this broker in a mirror that forwards.
type returns struct {
	groups map[string]*movedGroup
	// listed means that groups has all of them.
	listed bool
}

type movedGroup struct {
	name string
	// broker is its coordinator at the source, if located is set.
	broker  int32
	located bool
	// offer is the last one. active has the mirrors that the last round has found to be read at the source.
	offer  group.Offer
	active []string
	// busyAt is when it last had members or an unsent offset here, and lookedAt when its last round began.
	busyAt, lookedAt time.Time
	// asOf is when the group last had the offsets that the source is known to have got, or zero.
	asOf time.Time
	// err is why the last round has failed. All rounds have since failingSince.
	err          error
	failingSince time.Time
}

// keepReturning runs rounds for at most half of the time.
func (l *link) keepReturning(t *serial.Task) {
	for pause := returnInterval; ; t.Sleep(pause) {
		began := l.m.now()
		mirrors := map[string]*mirror{}
		for _, m := range l.mirrors {
			if m.forwards && m.copies() {
				mirrors[m.Name] = m
			}
		}
		groups := l.listMovedGroups(t, slices.Sorted(maps.Keys(mirrors)))
		if len(groups) > 0 && l.State == operations.LinkActive {
			l.returnOffsets(t, groups, mirrors)
		}
		pause = min(max(returnInterval, l.m.now().Sub(began)), refreshInterval)
	}
}

// listMovedGroups updates l.returns, and returns the groups that need a round, by name.
func (l *link) listMovedGroups(t *serial.Task, topics []string) (due []*movedGroup) {
	if len(topics) == 0 {
		l.returns = returns{}
		return nil
	}
	now, isBusy := l.m.now(), map[string]bool{}
	found, err := l.m.readings(t, l.m.cfg.Groups.MovedGroups, topics)
	busy, busyErr := l.m.readings(t, l.m.cfg.Groups.BusyGroups, topics)
	for _, r := range busy {
		isBusy[r.Group] = true
	}
	before := l.returns.groups
	l.returns = returns{groups: map[string]*movedGroup{}, listed: err == nil && busyErr == nil}
	for _, r := range found {
		if l.returns.groups[r.Group] != nil || !l.selects.group(r.Group) {
			continue
		}
		g := cmp.Or(before[r.Group], &movedGroup{name: r.Group, busyAt: now})
		l.returns.groups[g.name] = g
		if w := l.joins.groups[g.name]; isBusy[g.name] || busyErr != nil || (w != nil && !w.abandoned(now)) {
			g.busyAt = now
		}
		if g.due(now) {
			due = append(due, g)
		} else {
			g.asOf = now
		}
	}
	return due
}

// returnOffsets is one round.
func (l *link) returnOffsets(t *serial.Task, groups []*movedGroup, mirrors map[string]*mirror) {
	began, topics := l.m.now(), slices.Sorted(maps.Keys(mirrors))
	var err error
	if slices.ContainsFunc(groups, func(g *movedGroup) bool { return !g.located }) {
		_, err = l.source.catalog(t, []string{}, false) // a broker that leads no mirror knows no broker of the source
	}
	failed, offered := map[*movedGroup]error{}, map[string]bool{}
	_ = serial.Each(t, groupsAtOnce, groups, func(t *serial.Task, g *movedGroup) error {
		if failed[g] = err; err == nil {
			failed[g] = l.prepareOffer(t, g, topics, mirrors)
		}
		for i := 0; failed[g] == nil && i < len(g.offer.Offsets); i++ {
			offered[g.offer.Offsets[i].Topic] = true
		}
		return nil
	})
	var ends offsets
	if len(offered) > 0 {
		ends, err = l.source.ends(t, slices.DeleteFunc(l.mirrorsIn(operations.Mirroring), func(m *mirror) bool { return !offered[m.Name] }))
	}
	_ = serial.Each(t, groupsAtOnce, groups, func(t *serial.Task, g *movedGroup) error {
		result := failed[g]
		if result == nil && len(g.offer.Offsets) > 0 {
			result = err
			if err == nil {
				result = l.commitOffer(t, g, mirrors, ends)
			}
		}
		// A source that denies the commits has old offsets, so one stray member there must not take the group back.
		g.active = nil
		if errors.Is(result, errHasMembers) || (result == nil && len(g.offer.News) > 0) {
			g.active = l.recall(t, g, mirrors)
		}
		stays := func(o group.CopiedOffset) bool { return !slices.Contains(g.active, o.Topic) }
		if errors.Is(result, errHasMembers) && !slices.ContainsFunc(g.offer.Offsets, stays) {
			result = nil
		}
		g.endRound(began, result)
		return nil
	})
}

// prepareOffer sets g.offer.
func (l *link) prepareOffer(t *serial.Task, g *movedGroup, topics []string, mirrors map[string]*mirror) (err error) {
	if !g.located {
		if g.broker, err = l.source.findCoordinator(t, g.name); err != nil {
			return err
		}
	}
	theirs := &sourceGroup{name: g.name, broker: g.broker}
	_, err = l.source.readOffsets(t, theirs, mirrors, false)
	err = cmp.Or(err, theirs.fault)
	if g.located = err == nil; err != nil {
		return err
	}
	from := &group.Return{Group: g.name, Topics: topics, Offsets: theirs.offsets, SinceMs: l.forwardsSinceMs, Active: g.active}
	offer := serial.Await(t, func(done func(group.Offer)) { l.m.cfg.Groups.ReturnOffsets(from, done) })
	if offer.Code != protocol.None {
		return fmt.Errorf("its coordinator here responds with %s", offer.Code)
	}
	g.offer = offer
	return nil
}

// commitOffer commits the offsets that mean the same at the source. It may have lost records, or have a new topic of the same name.
// ends must have been read after the offer was made.
func (l *link) commitOffer(t *serial.Task, g *movedGroup, mirrors map[string]*mirror, ends offsets) (leftOut error) {
	valid := slices.DeleteFunc(slices.Clone(g.offer.Offsets), func(o group.CopiedOffset) bool {
		m := mirrors[o.Topic]
		end, err := ends.get(m.partition(int(o.Partition)))
		if err == nil && (o.Offset > end || l.m.image().MirrorFailure(m.partitionID(int(o.Partition))) != "") {
			err = errOtherRecords
		}
		leftOut = cmp.Or(leftOut, err)
		return err != nil
	})
	for _, run := range chunks(valid, chunkBytes, offsetBytes) {
		if err := l.source.commit(t, g.broker, g.name, run); err != nil {
			return err
		}
	}
	return leftOut
}

var errOtherRecords = errors.New("one lies past the end of the source's partition, or its mirror has stopped")

// recall takes those mirrors from the members here that members at the source are proved to read, and returns them.
func (l *link) recall(t *serial.Task, g *movedGroup, mirrors map[string]*mirror) (topics []string) {
	there := serial.Within(t, joinTimeout, groupState{}, func(done func(groupState)) { l.askAbout(g.name, done) }).members
	switch {
	case there.known:
		topics = slices.DeleteFunc(slices.Clone(there.topics), func(name string) bool { return mirrors[name] == nil })
	case there.active:
		topics = g.offer.News
	}
	if len(topics) > 0 {
		l.m.cfg.Groups.Recall(g.name, topics)
	}
	return topics
}

func (g *movedGroup) hasMoved() bool { return g.offer.Moved && len(g.active) == 0 }

// due reports whether a group needs a round. The longer it has been idle, the more rarely it does.
func (g *movedGroup) due(now time.Time) bool {
	return g.err != nil || now.Sub(g.lookedAt).Abs() >= min(now.Sub(g.busyAt).Abs()/10, maxIdleInterval)
}

func (g *movedGroup) endRound(began time.Time, err error) {
	g.lookedAt = began
	switch {
	case err == nil:
		g.asOf, g.err = began, nil
	case g.err == nil:
		g.err, g.failingSince = err, began
	default:
		g.err = err
	}
}

// returnReport is the returns of one broker, or of all, for a status and a promotion.
type returnReport struct {
	// Groups are those whose offsets the source follows. AgeMs is the age of the oldest copy there, or operations.Unknown.
	Groups []string `json:"groups,omitzero"`
	AgeMs  int64    `json:"age_ms"`
	// Failures has the groups whose rounds keep failing.
	Failures reasons `json:"failures"`
}

func (r *returns) report(now time.Time) *returnReport {
	report := &returnReport{}
	if !r.listed {
		report.AgeMs = operations.Unknown
	}
	var failures []operations.Reason
	for _, name := range slices.Sorted(maps.Keys(r.groups)) {
		g := r.groups[name]
		if g.err != nil && (isStop(g.err) || now.Sub(g.failingSince) > returnOverdue) {
			failures = append(failures, notReturned(name, g.err))
		}
		switch {
		case g.asOf.IsZero():
			report.AgeMs = operations.Unknown
		case g.hasMoved():
			report.addAge(max(0, now.Sub(g.asOf).Milliseconds()))
		}
		if g.hasMoved() {
			report.Groups = append(report.Groups, name)
		}
	}
	report.Failures = listOf(failures)
	return report
}

func notReturned(name string, err error) operations.Reason {
	return operations.Reason{Group: name, Reason: "the offsets that it commits here are not copied back to the source: " + sentence(err)}
}

func (r *returnReport) addAge(ms int64) { r.AgeMs = known(r.AgeMs, ms, max(r.AgeMs, ms)) }

// add adds the report of a broker. It is nil if the broker has not responded, or runs 0.9.0, which copies nothing back.
func (r *returnReport) add(other *returnReport) {
	other = cmp.Or(other, &returnReport{AgeMs: operations.Unknown})
	r.Groups, r.Failures = append(r.Groups, other.Groups...), concat(r.Failures, other.Failures)
	r.addAge(other.AgeMs)
}
