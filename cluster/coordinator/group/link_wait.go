package group

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// A group must not begin to read a mirror until its cluster link admits it. No error code can say so, because Sarama and KafkaJS
// give up after a few refused joins. So a member that waits (Client.Held) joins as usual, and gets no partition of that mirror.
//
// While members wait, the coordinator asks the link in the background, because the answer may take longer than a heartbeat may.
// When the link admits it, a classic group rebalances. A member of a consumer group asks again with its next join or heartbeat.

// admitInterval is the pause between two questions about members that wait.
const admitInterval = time.Second

// plainAssignors lists the client assignors whose members accept an assignment from which topics were removed. The user data of
// others may have to match the partitions, as that of Kafka Streams does. The last two are of KafkaJS and kafka-go.
var plainAssignors = slices.Concat(knownAssignors, []string{"RoundRobinAssigner", "rack-affinity"})

// MayHold reports whether a join may be served with Client.Held. Any other member that has to wait must be refused.
func MayHold(req *kmsg.JoinGroupRequest) bool {
	return !slices.ContainsFunc(req.Protocols, func(p kmsg.JoinGroupRequestProtocol) bool {
		return !slices.Contains(plainAssignors, p.Name) || addSubscribedTopics(map[string]struct{}{}, p.Metadata) != nil
	})
}

// linkWait is a wait for some mirrors, of a classic group or of one member of a consumer group.
type linkWait struct {
	group  string
	topics func() []string
	// lasts reports whether the members still wait, and have begun no other wait.
	lasts   func() bool
	release func(*coordinator.Event)
}

// awaitLink asks the link until it admits the group, or the wait has ended otherwise.
func (s *shard) awaitLink(ev *coordinator.Event, w *linkWait) {
	answered := func(err *protocol.Error) {
		s.resume(func(ev *coordinator.Event) {
			switch {
			case !w.lasts():
			case err != nil:
				s.awaitLink(ev, w)
			default:
				w.release(ev)
			}
		})
	}
	ev.After(admitInterval, func(ev *coordinator.Event) {
		if w.lasts() {
			topics := w.topics()
			ev.Answer(func(protocol.ErrorCode) { s.cfg.Admit(w.group, topics, answered) }) // unlocked: the link calls the coordinator
		}
	})
}

// noteAdmitted lets the next assignment have the mirrors of a join that the link has admitted.
func (s *shard) noteAdmitted(g *classicGroup, r joinRequest) {
	rebalances := g.state == statePreparingRebalance || g.state == stateCompletingRebalance
	if r.client.Held || !rebalances { // the verdict would be outdated by the next assignment
		return
	}
	topics, _ := Subscription(r.JoinGroupRequest)
	for _, name := range topics {
		if s.isMirror(name) {
			g.admit(name)
		}
	}
}

func (g *classicGroup) admit(topic string) {
	if g.admitted == nil {
		g.admitted = map[string]bool{}
	}
	g.admitted[topic] = true
}

// reviewMirrors divides the mirrors to which a group subscribes into admitted and withheld ones.
func (s *shard) reviewMirrors(g *classicGroup) {
	before := g.admitted
	g.admitted, g.withheld = nil, nil
	if !slices.Contains(plainAssignors, g.protocol) {
		return
	}
	for name := range g.subscribed {
		switch {
		case !s.isMirror(name):
		case before[name] || !s.needsAdmission(g.id, g, name):
			g.admit(name)
		default:
			g.withheld = append(g.withheld, name)
		}
	}
	slices.Sort(g.withheld)
}

// withoutWithheld returns what a member gets of the assignment that the leader has computed for it.
func (g *classicGroup) withoutWithheld(assignment []byte) []byte {
	if len(g.withheld) == 0 {
		return assignment
	}
	var a kmsg.ConsumerMemberAssignment
	if readValue(embeddedAssignment, &a, assignment) != nil {
		return nil // it may name a mirror
	}
	a.Topics = slices.DeleteFunc(a.Topics, func(t kmsg.ConsumerMemberAssignmentTopic) bool { return g.withholds(t.Topic) })
	return a.AppendTo(nil)
}

func (g *classicGroup) withholds(topic string) bool {
	_, found := slices.BinarySearch(g.withheld, topic)
	return found
}

// awaitWithheld starts a rebalance when the link admits a Stable group to the mirrors that its assignment lacks.
func (s *shard) awaitWithheld(ev *coordinator.Event, g *classicGroup) {
	if len(g.withheld) == 0 {
		return
	}
	s.log.Info("group waits for a cluster link", "group", g.id, "generation", g.generation, "mirrors", len(g.withheld))
	generation := g.generation
	s.awaitLink(ev, &linkWait{
		group:  g.id,
		topics: func() []string { return g.withheld },
		lasts:  func() bool { return s.isCurrent(g) && g.state == stateStable && g.generation == generation },
		release: func(ev *coordinator.Event) {
			for _, name := range g.withheld { // a slow source may hold the joins again, and the group would rebalance in a loop
				g.admit(name)
			}
			s.prepareRebalance(ev, g, "a cluster link has admitted the group")
		},
	})
}

// hold stores the verdict on a request of a consumer group's member.
func (s *shard) hold(ev *coordinator.Event, g *consumerGroup, m *consumerMember, held bool) {
	switch {
	case !held:
		m.wait = nil
	case m.wait == nil:
		w := &linkWait{
			group:   g.id,
			topics:  func() []string { return m.subscription.topicNames(g.patterns) },
			release: func(*coordinator.Event) { m.wait = nil },
		}
		w.lasts = func() bool { return s.groups[g.id] == g && g.members[m.id] == m && m.wait == w }
		m.wait = w
		s.awaitLink(ev, w)
	}
}

func (m *consumerMember) held() bool { return m.wait != nil }

// Holds reports whether a member of a consumer group waits for a link, which its heartbeat then need not ask.
func (c *Coordinator) Holds(id, memberID string) (held bool) {
	c.do(c.PartitionFor(id), func(_ *coordinator.Event, s *shard) {
		g, _ := s.groups[id].(*consumerGroup)
		held = g != nil && g.members[memberID] != nil && g.members[memberID].held()
	}, ignoreRefusal)
	return held
}

// lacksOnlyWithheld reports whether another join would give a classic member nothing, because it waits for a link.
func (s *shard) lacksOnlyWithheld(g *consumerGroup, m *consumerMember) bool {
	return m.held() && !slices.ContainsFunc(byTopic(m.target), func(partitions assign.Partitions) bool {
		lacksAny := slices.ContainsFunc(partitions, func(p assign.Partition) bool { return g.owners[p] != m })
		topic, _ := s.cfg.Topics.TopicByID(partitions[0].Topic)
		return lacksAny && !s.isUnreadMirror(g, topic.Name)
	})
}

// refuseWithheld adds to a check, which may be nil, that a commit names no withheld topic. The offset would replace the source's,
// and the link would take the group for one that has moved.
func (s *shard) refuseWithheld(group string, check commitCheck, withheld func(topic string) bool, code protocol.ErrorCode) commitCheck {
	return func(id [16]byte, partition int32) protocol.ErrorCode {
		topic, _ := s.cfg.Topics.TopicByID(id)
		switch {
		case withheld(topic.Name) && !s.isRecalled(group, topic.Name): // members commit what they give up
			return code
		case check != nil:
			return check(id, partition)
		}
		return protocol.None
	}
}
