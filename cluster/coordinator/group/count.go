package group

import (
	"sync"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// groupStates lists the states that CountGroups always reports, even with a count of zero.
var groupStates = [...]string{"Assigning", "CompletingRebalance", "Empty", "PreparingRebalance", "Reconciling", "Stable"}

// CountGroups counts the groups by state, and their members, for metrics. Partitions that are not loaded are left out.
// reply is called once, from any goroutine.
func (c *Coordinator) CountGroups(reply func(states map[string]int, members int)) {
	var mu sync.Mutex
	states := make(map[string]int, len(groupStates))
	for _, state := range groupStates {
		states[state] = 0
	}
	members := 0
	partitions := c.runtime.Partitions()
	all := newGather(len(partitions), func() { reply(states, members) })
	for _, p := range partitions {
		c.do(p, func(ev *coordinator.Event, s *shard) {
			mu.Lock()
			for _, g := range s.groups {
				states[g.listed().GroupState]++
				members += g.size()
			}
			mu.Unlock()
			ev.Answer(func(protocol.ErrorCode) { all.done() })
		}, func(protocol.ErrorCode) { all.done() })
	}
}
