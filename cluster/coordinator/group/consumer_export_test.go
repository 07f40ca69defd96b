package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kserver/cluster/coordinator/group/assign"
)

func (g *consumerGroup) dump(b *strings.Builder, s *shard, inMemory bool) {
	fmt.Fprintf(b, "consumer group %s %s epoch=%d assigned=%d\n", g.id, g.state(), g.epoch, g.assignmentEpoch)
	for _, text := range slices.Sorted(maps.Keys(g.patterns)) {
		fmt.Fprintf(b, "  pattern %q %v\n", text, g.patterns[text].topics)
	}
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		fmt.Fprintf(b, "  member %s", m.id)
		if m.instanceID != nil {
			fmt.Fprintf(b, " instance=%s", *m.instanceID)
		}
		if m.classic != nil {
			b.WriteString(" classic")
		}
		fmt.Fprintf(b, " epoch=%d/%d state=%d topics=%v%s has=%s revoking=%s target=%s\n", m.epoch, m.previousEpoch, m.state,
			m.subscription.topics, m.subscription.pattern, dumpHeld(s, m.assigned), dumpHeld(s, m.revoking), dumpSet(s, m.target))
	}
	dumpOffsets(b, s, s.offsets[g.id])
}

// dumpHeld shows partitions as topic-partition@epoch.
func dumpHeld(s *shard, list []heldPartition) string {
	var out []string
	for _, p := range list {
		out = append(out, fmt.Sprintf("%s@%d", dumpPartition(s, p.Partition), p.since))
	}
	return fmt.Sprint(out)
}

func dumpSet(s *shard, set assign.Partitions) string {
	var out []string
	for _, p := range set {
		out = append(out, dumpPartition(s, p))
	}
	return fmt.Sprint(out)
}

func dumpPartition(s *shard, p assign.Partition) string {
	t, _ := s.cfg.Topics.TopicByID(p.Topic)
	return fmt.Sprintf("%s-%d", t.Name, p.Index)
}

func (g *consumerGroup) check() error {
	owners := make(map[assign.Partition]*consumerMember)
	settled := make(map[int32]int)
	subscribers := make(map[*subscription]int)
	for id, m := range g.members {
		if m.id != id {
			return fmt.Errorf("member %s is indexed as %s", m.id, id)
		}
		for _, p := range slices.Concat(m.assigned, m.revoking) {
			if other := owners[p.Partition]; other != nil {
				return fmt.Errorf("%v is with %s and %s", p, other.id, m.id)
			}
			owners[p.Partition] = m
		}
		if m.state == memberStable {
			settled[m.epoch]++
		}
		subscribers[m.subscription]++
		if m.instanceID != nil && g.static[*m.instanceID] != m {
			return fmt.Errorf("instance %s is not member %s", *m.instanceID, m.id)
		}
		switch {
		case m.session.timer == nil:
			return fmt.Errorf("member %s has no session", m.id)
		case m.classic == nil && (m.revocation != nil) != (m.state == memberUnrevoked):
			return fmt.Errorf("member %s in state %d has a rebalance timer: %t", m.id, m.state, m.revocation != nil)
		}
	}
	switch {
	case !maps.Equal(owners, g.owners):
		return fmt.Errorf("owners of %d partitions are known of %d", len(g.owners), len(owners))
	case !maps.Equal(settled, g.settled):
		return fmt.Errorf("settled members %v, counted %v", settled, g.settled)
	case len(subscribers) != len(g.subscriptions):
		return fmt.Errorf("%d subscriptions, known are %d", len(subscribers), len(g.subscriptions))
	}
	for sub, n := range subscribers {
		if g.subscriptions[sub.key()] != sub || sub.members != n {
			return fmt.Errorf("subscription %s has %d members, counted %d", sub.key(), n, sub.members)
		}
	}
	return nil
}
