package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kserver/cluster/coordinator/group/streams"
)

func (g *streamsGroup) dump(b *strings.Builder, s *shard, inMemory bool) {
	topology := int32(-1) // replayed records may make a group without one
	if g.topology != nil {
		topology = g.topology.Epoch
	}
	fmt.Fprintf(b, "streams group %s %s epoch=%d assigned=%d topology=%d validated=%d settings=%v\n",
		g.id, g.state(), g.epoch, g.assignmentEpoch, topology, g.validated, g.settings)
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		fmt.Fprintf(b, "  member %s process=%s epoch=%d/%d state=%d has=%s revoking=%s target=%s\n", m.id, m.processID, m.epoch, m.previousEpoch, m.state,
			dumpTasks(m.assigned, true), dumpTasks(m.revoking, true), dumpTasks(m.target, false))
	}
	dumpOffsets(b, s, s.offsets[g.id])
}

// dumpTasks shows tasks as subtopology-partition@epoch, standby tasks in parentheses.
func dumpTasks(a streams.Assignment, epochs bool) string {
	var out []string
	for _, t := range a.Active {
		text := fmt.Sprintf("%s-%d", t.Subtopology, t.Partition)
		if epochs {
			text += fmt.Sprintf("@%d", t.Epoch)
		}
		out = append(out, text)
	}
	for _, t := range a.Standby {
		out = append(out, fmt.Sprintf("(%s-%d)", t.Subtopology, t.Partition))
	}
	return fmt.Sprint(out)
}

func (g *streamsGroup) check() error {
	settled := make(map[int32]int)
	active := make(map[streams.TaskID]string)
	copies := make(map[string]string)
	for id, m := range g.members {
		if m.id != id {
			return fmt.Errorf("member %s is indexed as %s", m.id, id)
		}
		if m.instanceID != nil && g.static[*m.instanceID] != m {
			return fmt.Errorf("static member %s is not indexed", m.id)
		}
		if m.state == memberStable {
			settled[m.epoch]++
		}
		for _, has := range []streams.Assignment{m.assigned, m.revoking} {
			for _, t := range has.Active {
				if other, taken := active[t.TaskID]; taken {
					return fmt.Errorf("%v is active at %s and %s", t.TaskID, other, m.id)
				}
				active[t.TaskID] = m.id
			}
			for t := range has.All() {
				key := fmt.Sprint(m.processID, t.TaskID)
				if other, taken := copies[key]; taken {
					return fmt.Errorf("process %s has %v at %s and %s", m.processID, t.TaskID, other, m.id)
				}
				copies[key] = m.id
			}
		}
		switch {
		case m.session.timer == nil:
			return fmt.Errorf("member %s has no session", m.id)
		case (m.revocation != nil) != (m.state == memberUnrevoked):
			return fmt.Errorf("member %s in state %d has a rebalance timer: %t", m.id, m.state, m.revocation != nil)
		}
	}
	if !maps.Equal(settled, g.settled) {
		return fmt.Errorf("settled members %v, counted %v", settled, g.settled)
	}
	return nil
}
