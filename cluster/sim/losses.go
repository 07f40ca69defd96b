package sim

import (
	"maps"
	"slices"
	"strconv"

	"kserver/cluster/metadata"
)

// A cluster may lose committed records of a partition in two cases only:
//
//   - The operator allows unclean elections.
//   - min.insync.replicas of its candidates (the ISR and the ELR) are suspects at the same time,
//     and no other candidate is left. That is the limit of KIP-966.
//
// A replica is a suspect from the moment that its disk loses data, its broker is unregistered, or
// its broker crashes while it does not sync what it acknowledges, until it is in the ISR again.

// suspicion is held against one replica.
type suspicion struct {
	since     int64 // version of the metadata; a registration up to it is from before the event
	candidate bool  // the replica has been a candidate since then
}

// suspectAll makes all replicas of a broker suspects.
func (c *checks) suspectAll(id int32) {
	for _, known := range c.logs {
		c.suspect(known, id)
	}
}

// suspect makes one replica a suspect.
func (c *checks) suspect(known *committedLog, id int32) {
	if slices.Contains(known.state.Replicas, id) {
		known.suspects[id] = suspicion{since: c.newest.Version, candidate: known.suspects[id].candidate}
		known.weighSuspects()
	}
}

// weighSuspects notes whether the partition has come to where it may lose records.
func (l *committedLog) weighSuspects() {
	p, count := l.state, 0
	candidates := slices.Concat(p.ISR, p.ELR)
	for id, s := range l.suspects {
		if s.candidate || slices.Contains(candidates, id) {
			l.suspects[id] = suspicion{s.since, true}
			count++
		}
	}
	intact := func(id int32) bool { _, ok := l.suspects[id]; return !ok }
	if count >= max(1, min(l.minISR, len(p.Replicas)-len(p.Adding))) && !slices.ContainsFunc(candidates, intact) {
		l.mayLose = true
	}
}

func noCandidates(p *metadata.Partition) bool { return len(p.ISR)+len(p.ELR) == 0 }

// follow takes the state of a partition from the newest image, and clears the suspects that are back.
func (c *checks) follow(t *metadata.Topic, index int) {
	known, p := c.logOf(t, index), t.Partitions[index]
	known.minISR = c.w.shape.MinISR
	if n, err := strconv.Atoi(t.Configs["min.insync.replicas"]); err == nil {
		known.minISR = n
	}
	for _, id := range known.state.Replicas {
		if _, ok := c.newest.Broker(id); !ok {
			c.suspect(known, id)
		}
	}
	known.state = p
	known.weighSuspects()
	if noCandidates(p) && !known.mayLose && t.Name != uncleanTopic {
		c.w.failf("%s-%d: nobody may lead it: %+v", t.Name, index, p)
	}
	maps.DeleteFunc(known.suspects, func(id int32, s suspicion) bool {
		if !slices.Contains(p.Replicas, id) {
			return len(p.ISR) >= min(known.minISR, len(p.Replicas))
		}
		b, ok := c.newest.Broker(id)
		return ok && b.Epoch > s.since && b.Active() && slices.Contains(p.ISR, id)
	})
}

// lostf ends the simulation because a replica lacks committed records, unless the partition may
// lose them. Then its replicas are compared again at the end only. Clients are hushed if they use
// the partition, since their checks rest on it. The cluster must still recover.
func (c *checks) lostf(r *checkedReplica, format string, args ...any) {
	if !r.known.mayLose && r.name.topic != uncleanTopic {
		c.w.failf(format, args...)
	}
	c.w.note("a loss that is allowed: "+format, args...)
	r.known.lost = true
	if !isScratch(r.name.topic) && !c.w.hushed {
		c.w.hushed = true
		c.w.counts.Losses++
	}
}
