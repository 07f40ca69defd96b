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
)

// returns is the state of the groups that have committed on this broker in a mirror that forwards.
type returns struct {
	groups map[string]*movedGroup
	// listed means that groups has all of them.
	listed bool
}

// movedGroup is one of them.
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

// keepReturning pauses after each round for as long as that has taken, within limits.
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
	if slices.ContainsFunc(groups, func(g *movedGroup) bool { return !g.located }) {
		if _, err := l.source.catalog(t, []string{}, false); err != nil { // a broker that leads no mirror knows no broker of the source
			for _, g := range groups {
				g.endRound(began, err)
			}
			return
		}
	}
	failed, offered := map[*movedGroup]error{}, map[string]bool{}
	_ = serial.Each(t, groupsAtOnce, groups, func(t *serial.Task, g *movedGroup) error {
		failed[g] = l.prepareOffer(t, g, topics, mirrors)
		for i := 0; failed[g] == nil && i < len(g.offer.Offsets); i++ {
			offered[g.offer.Offsets[i].Topic] = true
		}
		return nil
	})
	var ends offsets
	var endsErr error
	if len(offered) > 0 {
		ends, endsErr = l.source.ends(t, slices.DeleteFunc(l.mirrorsIn(operations.Mirroring), func(m *mirror) bool { return !offered[m.Name] }))
	}
	_ = serial.Each(t, groupsAtOnce, groups, func(t *serial.Task, g *movedGroup) error {
		err := failed[g]
		if err == nil && len(g.offer.Offsets) > 0 {
			err = endsErr
		}
		if err == nil {
			err = l.commitOffer(t, g, mirrors, ends)
		}
		g.endRound(began, l.noticeReturn(t, g, mirrors, err))
		return nil
	})
}

// prepareOffer sets g.offer.
func (l *link) prepareOffer(t *serial.Task, g *movedGroup, topics []string, mirrors map[string]*mirror) error {
	if !g.located {
		broker, err := l.source.findCoordinator(t, g.name)
		if err != nil {
			return err
		}
		g.broker, g.located = broker, true
	}
	theirs := &sourceGroup{name: g.name, broker: g.broker}
	if _, err := l.source.readOffsets(t, theirs, mirrors, false); err != nil || theirs.fault != nil {
		g.located = false
		return cmp.Or(err, theirs.fault)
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

// noticeReturn sets g.active, given the result of a commit at the source. A refusal is no error if the group has gone back.
func (l *link) noticeReturn(t *serial.Task, g *movedGroup, mirrors map[string]*mirror, result error) error {
	refused := errors.Is(result, errHasMembers)
	g.active = nil
	// A source that denies the commits has old offsets, so one stray member there must not take the group back.
	if refused || (result == nil && len(g.offer.News) > 0) {
		g.active = l.recall(t, g, mirrors)
	}
	stays := func(o group.CopiedOffset) bool { return !slices.Contains(g.active, o.Topic) }
	if refused && !slices.ContainsFunc(g.offer.Offsets, stays) {
		return nil
	}
	return result
}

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
