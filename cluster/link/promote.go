package link

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"kserver/cluster/coordinator/group"
	"kserver/cluster/metadata"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// quietPeriod is how long the source must not change before a promotion. A reader cannot stop the source's producers, so
// watchPromoted looks for slower ones afterwards.
const quietPeriod = 5 * time.Second

// promotion is an operator's request to promote mirrors or to fail over.
type promotion struct {
	l   *link
	req *operations.AlterLink
	// only selects the topics, unless it is empty.
	only patterns
	// schemas adds _schemas to them.
	schemas bool
	// change is its first step.
	change *metadata.LinkChange
	// held has the mirrors whose forwarding drain has stopped.
	held []metadata.UUID
	omissions
}

func (l *link) promote(t *serial.Task, req *operations.AlterLink, deadline time.Time) (*operations.LinkAltered, error) {
	only, err := compile(req.Topics)
	if err != nil {
		return nil, err
	}
	for i := range only {
		if !slices.ContainsFunc(l.mirrors, func(m *mirror) bool { return only[i : i+1].match(m.Name) }) {
			return nil, protocol.Errorf(protocol.ResourceNotFound, "The link has no mirror that matches %s.", only[i])
		}
	}
	change := &metadata.LinkChange{Link: l.Link, ValidateOnly: req.ValidateOnly}
	p := &promotion{l: l, req: req, only: only, schemas: l.takesSchemas(only), change: change}
	defer p.release()
	mirrors, ends := p.mirrors(), len(only) == 0 && l.State != operations.LinkEnded
	result := &operations.LinkAltered{}
	if req.Action == operations.LinkPromote && (len(mirrors) > 0 || ends) {
		if mirrors, err = p.prove(t); err != nil {
			p.fault("", "", err)
		}
		result.Obstacles, result.NotCopied = listOf(p.faults, p.conflicts), concat(listOf(p.notices), p.unselected)
	} else {
		result.NotCopied = l.status(l.gather(t), false).NotCopied
		if len(mirrors) > 0 {
			result.NotCopied = concat(listOf([]operations.Reason{commitsNotCarried("a failover copies none")}), result.NotCopied)
		}
	}
	switch {
	case result.Obstacles.Total > 0:
		return result, nil
	case l.m.now().After(deadline):
		return nil, errTimeout
	case ends:
		change.Write, change.Link.State = true, operations.LinkEnded
	}
	for _, m := range mirrors {
		result.Topics = append(result.Topics, m.Name)
		change.Steps = append(change.Steps, metadata.MirrorStep{
			Topic: m.ID, To: operations.MirrorStopping, Partitions: len(m.Partitions),
			Failover: req.Action == operations.LinkFailover || p.waives(m.Name),
		})
	}
	for _, m := range l.mirrors {
		if p.selects(m.Name) && m.State != operations.Mirroring {
			result.Topics = append(result.Topics, m.Name)
		}
	}
	result.Topics = slices.Compact(slices.Sorted(slices.Values(result.Topics)))
	if _, err := l.m.change(t, change); err != nil || req.ValidateOnly {
		return result, err
	}
	p.held = nil // a leader that has yet to learn of the step must not forward again
	return result, nil
}

func (p *promotion) selects(topic string) bool {
	return len(p.only) == 0 || p.only.match(topic) || (p.schemas && topic == protocol.SchemasTopic)
}

// waives reports whether a topic is cut without checks, because the operator has excluded it and does not ask for it now.
func (p *promotion) waives(topic string) bool {
	return p.l.selects.excludes(topic) && !p.only.match(topic)
}

func (p *promotion) mirrors() []*mirror {
	return slices.DeleteFunc(p.l.mirrorsIn(operations.Mirroring), func(m *mirror) bool { return !p.selects(m.Name) })
}

func (p *promotion) object(topic, group, format string, args ...any) {
	p.faults = append(p.faults, operations.Reason{Topic: topic, Group: group, Reason: fmt.Sprintf(format, args...)})
}

// prove reads the source twice. If only forwarded records have arrived and the mirrors have it all, it copies the group offsets
// for the last time, stores the completed commits, and holds the forwarding. Otherwise it notes the faults.
// It returns the mirrors that it has checked, and the waived ones.
func (p *promotion) prove(t *serial.Task) ([]*mirror, error) {
	if p.l.State != operations.LinkActive {
		return nil, stopf("the link is paused: resume it first")
	}
	before, err := p.observe(t)
	if err != nil {
		return nil, err
	}
	t.Sleep(quietPeriod)
	topics, ids, unread := p.l.source.probes(t)
	commits, notCarried := p.l.source.commits(t, ids) // before the ends, which then cover their records
	after, err := p.observe(t)
	if err != nil {
		return nil, err
	}
	v, mirrors := p.l.gather(t), p.l.stillIn(after)
	p.checkMirrors(v, mirrors, before, after.ends, false)
	p.checkGroups(t, before, after, v.returns.Groups)
	if h := p.l.findHoldup(v, before); h != nil && len(p.faults) == 0 { // a topic that stays; after has the same offsets
		p.faults = append(p.faults, h.reason())
	}
	err = p.l.copyOffsets(t, v, after, p.req.ValidateOnly || len(p.faults) > 0)
	if len(commits) > 0 {
		unproved := cmp.Or(p.l.checkWhole(t, after, topics), unread)
		if unproved != nil {
			commits, notCarried = nil, unproved
		}
	}
	p.noteMissingCommits(cmp.Or(notCarried, unread))
	p.omissions = merge(p.l.missingRecords(v), merge(p.omissions, after.omissions))
	if err == nil && len(p.faults)+len(p.conflicts) == 0 && !p.req.ValidateOnly {
		err = p.carry(t, commits)
		if err == nil {
			err = p.drain(t, mirrors, before) // last, because producers wait from here on
		}
	}
	return append(mirrors, slices.DeleteFunc(p.mirrors(), func(m *mirror) bool { return !p.waives(m.Name) })...), err
}

// observe brings the topics up to date, and takes a snapshot.
func (p *promotion) observe(t *serial.Task) (*snapshot, error) {
	p.l.described = time.Time{}
	found, err := p.l.syncTopics(t, false)
	if err != nil {
		return nil, err
	}
	p.omissions = omissions{notices: found.notices, unselected: found.unselected}
	for _, r := range found.faults {
		if r.Topic == "" || (p.selects(r.Topic) && !p.waives(r.Topic)) {
			p.faults = append(p.faults, r)
		} else {
			p.notices = append(p.notices, r)
		}
	}
	return p.l.takeSnapshot(t, slices.DeleteFunc(p.mirrors(), func(m *mirror) bool { return p.waives(m.Name) }), true)
}

// checkMirrors objects to the mirrors that lack records, given the source's ends before the quiet period and after it.
func (p *promotion) checkMirrors(v *view, mirrors []*mirror, before *snapshot, ends offsets, held bool) {
	for _, m := range mirrors {
		for i := range m.Partitions {
			if err := p.checkPartition(m, i, v.of(m, i), before, ends, held); err != nil {
				p.object(m.Name, "", "partition %d: %s", i, sentence(err))
				break
			}
		}
		if slices.ContainsFunc(p.l.m.image().MirrorHistories(m.Topic), metadata.MirrorHistory.MayReviveKeys) {
			p.object(m.Name, "", "it is unverified, so deleted keys could survive: "+
				"run kserver link verify, and if it differs, delete the local topic for a new copy")
		}
		if ends.has(m.partition(len(m.Partitions))) {
			p.object(m.Name, "", "it has new partitions at the source: try again")
		}
	}
}

func (p *promotion) checkPartition(m *mirror, index int, own progress, before *snapshot, ends offsets, held bool) error {
	first, firstErr := before.ends.get(m.partition(index))
	end, err := ends.get(m.partition(index))
	if m.forwards && !held { // its end still moves
		end = first
	}
	watchedMs := p.l.m.now().Sub(before.read).Milliseconds()
	switch {
	case own.Problem != "":
		return stopf("%s", own.Problem)
	case firstErr != nil || err != nil:
		return fmt.Errorf("%w: try again", cmp.Or(err, firstErr))
	case m.forwards && own.QuietMs >= 0 && own.QuietMs < watchedMs:
		return stopf("the source still gets records directly, or a leader has just changed: move its producers here, and try again")
	case !m.forwards && (first != end || own.End > end):
		return stopf("the source still gets records: stop its producers, or move them here with --forward")
	case own.ContactMs < 0 || own.ContactMs > watchedMs:
		return stopf("the mirror's leader has not heard from the source lately: try again")
	case min(own.End, own.SourceEnd) < end:
		return stopf("the mirror lags by %d records: let it catch up", end-min(own.End, own.SourceEnd))
	case own.OpenTxns > 0:
		return stopf("a transaction is open at the source: let it end")
	}
	return nil
}

// checkGroups objects to the groups that may still commit a higher offset at the source. The link itself commits there for
// the moved groups, and copyOffsets finds any other commit of theirs.
func (p *promotion) checkGroups(t *serial.Task, before, after *snapshot, moved []string) {
	slices.Sort(moved)
	earlier := map[string][]group.CopiedOffset{}
	for _, g := range before.groups {
		earlier[g.name] = g.offsets
	}
	unread := func(o group.CopiedOffset) bool {
		return o.Offset < after.ends.values[operations.Partition{Topic: o.Topic, Index: o.Partition}]
	}
	_ = serial.Each(t, groupsAtOnce, after.groups, func(t *serial.Task, g *sourceGroup) error {
		_, hasMoved := slices.BinarySearch(moved, g.name)
		committed := !hasMoved && !reflect.DeepEqual(earlier[g.name], g.offsets)
		switch active := p.l.source.members(t, g).mayRead(func(topic string) bool { return after.mirrors[topic] != nil }); {
		case committed || (active && slices.ContainsFunc(g.offsets, unread)):
			p.object("", g.name, "it still consumes at the source: stop its consumers, or leave it out with --exclude-groups")
		case active:
			p.notice("", g.name, "its consumers at the source will get no new records")
		}
		delete(earlier, g.name)
		return nil
	})
	for _, g := range before.groups {
		if earlier[g.name] != nil {
			p.object("", g.name, "the source no longer shows its offsets: try again")
		}
	}
}
