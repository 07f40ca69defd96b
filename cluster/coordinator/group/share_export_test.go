package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

func (g *shareGroup) dump(b *strings.Builder, _ *shard, inMemory bool) {
	fmt.Fprintf(b, "share group %s %s epoch=%d assignment=%d states %v %v %v\n",
		g.id, g.state(), g.epoch, g.assignmentEpoch, g.states.initializing, g.states.initialized, g.states.deleting)
	if inMemory && g.initializing {
		b.WriteString("  states begin\n")
	}
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		fmt.Fprintf(b, "  member %s %s%s %+v topics=%v target=%v assigned=%v\n", id, m.clientID, m.clientHost, m.progress, m.subscription.topics, m.target, m.assigned)
	}
}

func (g *shareGroup) check() error {
	members := 0
	for _, sub := range g.subscriptions {
		members += sub.members
	}
	if members != len(g.members) {
		return fmt.Errorf("%d members, and %d subscribe", len(g.members), members)
	}
	for _, m := range g.members {
		for _, p := range m.assigned {
			if !g.states.initialized.Has(p) {
				return fmt.Errorf("member %s has %v, whose state has not begun", m.id, p)
			}
		}
	}
	return nil
}
