package sim

import (
	"maps"
	"slices"
	"strconv"

	"kserver/cluster/metadata"
)

// A cluster may lose committed records of a partition in two cases only:
//
//   - The operator allows unclean elections (unclean.go), or confirms the loss in a recovery of the quorum.
//   - min.insync.replicas of its candidates (the ISR and the ELR) are suspects at the same time,
//     and no candidate is left that must have all records. That is the limit of KIP-966.
//
// A replica is a suspect from one of the causes below until it is in the ISR again.

// cause is the reason why a replica is a suspect. If there are several, the highest value applies.
type cause uint8

const (
	// crashed is a crash of a broker that syncs before it acknowledges. The broker has lost nothing,
	// but cannot always prove that. This cause counts only if another candidate has crashed unsynced.
	crashed cause = iota + 1
	// crashedUnsynced is a crash of a broker with Kafka's default flush setting, which acknowledges
	// before it syncs.
	crashedUnsynced
	// gone is a disk that has lost data, a discarded replica, or a broker that is unregistered.
	gone
)

// suspicion records why one replica may lack committed records.
type suspicion struct {
	cause     cause
	since     int64 // metadata version at the event; broker epochs up to this value predate the event
	candidate bool  // the replica has been a candidate since then
}

// suspectAll makes all replicas of a broker suspects.
func (c *checks) suspectAll(id int32, why cause) {
	for _, known := range c.logs {
		c.suspect(known, id, why)
	}
}

// suspect makes one replica a suspect.
func (c *checks) suspect(known *committedLog, id int32, why cause) {
	if s := known.suspects[id]; slices.Contains(known.state.Replicas, id) {
		known.suspects[id] = suspicion{max(s.cause, why), c.newest.Version, s.candidate}
		known.weighSuspects()
		if why >= crashedUnsynced {
			known.owed = owed{}
		}
	}
}

// suspectFlipped makes suspects of the replicas of a crashed broker in which a byte has flipped. Its recovery may
// truncate them at the damage.
func (c *checks) suspectFlipped(id int32) {
	for _, known := range c.logs {
		if slices.Contains(known.flipped, id) {
			c.suspect(known, id, gone)
		}
	}
}

// weighSuspects sets mayLose if the partition has reached a state in which it may lose records.
func (l *committedLog) weighSuspects() {
	p, count := l.state, 0
	candidates := slices.Concat(p.ISR, p.ELR)
	unsyncedLeft := slices.ContainsFunc(candidates, func(id int32) bool { return l.suspects[id].cause == crashedUnsynced })
	for id, s := range l.suspects {
		s.candidate = s.candidate || slices.Contains(candidates, id)
		if l.suspects[id] = s; s.candidate && (s.cause > crashed || unsyncedLeft) {
			count++
		}
	}
	complete := func(id int32) bool { return l.suspects[id].cause <= crashed }
	if count >= max(1, min(l.minISR, len(p.Replicas)-len(p.Adding))) && !slices.ContainsFunc(candidates, complete) {
		l.mayLose = true
	}
}

func noCandidates(p *metadata.Partition) bool { return len(p.ISR)+len(p.ELR)+len(p.LastKnownELR) == 0 }

// inDoubt reports whether a replica may lead only after a comparison of the logs.
func inDoubt(p *metadata.Partition, id int32) bool {
	return len(p.Replicas) > 1 && slices.Contains(p.LastKnownELR, id)
}

// needsOperator reports whether only an unclean election can give a partition a leader: it has no candidate, or its
// comparison waits only for brokers that will not return and for logs that cannot be opened.
func (w *world) needsOperator(name partition, p *metadata.Partition) bool {
	lost := func(id int32) bool {
		m := w.machine(id)
		if !m.up() {
			return m.retired
		}
		r := m.replicaOf(name)
		return r != nil && corrupt(r)
	}
	awaited := func(id int32) bool { return !lost(id) && !available(w.checks.newest, p, id) }
	return noCandidates(p) || len(p.ISR) == 0 && slices.ContainsFunc(p.Replicas, lost) && !slices.ContainsFunc(p.Replicas, awaited) &&
		slices.ContainsFunc(p.Replicas, func(id int32) bool { return inDoubt(p, id) })
}

// oweReachable is called with each new state of a partition. Whatever the partition may lose, a leader that the controller
// elects by itself must have the committed records of every replica that the controller can reach.
func (c *checks) oweReachable(name partition, known *committedLog, after *metadata.Partition) {
	before := known.state
	if before.Leader != metadata.NoLeader || after.Leader == metadata.NoLeader || known.lost || known.givenUp ||
		c.w.needsOperator(name, before) {
		return
	}
	for _, id := range after.Replicas {
		if m := c.w.machine(id); available(c.newest, before, id) && !m.troubled() && m.serves() && len(known.flipped) == 0 {
			if r := m.replicaOf(name); r != nil && known.mayLose {
				_ = r.Log().Load() // a controller that does not ask leaves it unloaded; owe skips a log that fails
			}
			known.owe(m, name, "at the election")
		}
	}
}

// follow updates a partition's state from the newest image, and clears the suspects that have rejoined
// the ISR.
func (c *checks) follow(t *metadata.Topic, index int) {
	known, p := c.logOf(t, index), t.Partitions[index]
	known.minISR = c.w.shape.MinISR
	if n, err := strconv.Atoi(t.Configs["min.insync.replicas"]); err == nil {
		known.minISR = n
	}
	for _, id := range known.state.Replicas {
		if _, ok := c.newest.Broker(id); !ok {
			c.suspect(known, id, gone)
		}
	}
	if known.state != p {
		c.w.note("%s-%d has leader %d in epoch %d, replicas %v, ISR %v, ELR %v", t.Name, index, p.Leader, p.LeaderEpoch, p.Replicas, p.ISR, p.ELR)
	}
	if c.w.shape.Incidents {
		c.elected(t, index, known)
	}
	c.oweReachable(partition{t.Name, int32(index)}, known, p)
	c.move(partition{t.Name, int32(index)}, known.state, p)
	known.deposed[known.state.Leader] = c.w.elapsed()
	delete(known.deposed, p.Leader)
	known.state = p
	known.weighSuspects()
	if noCandidates(p) && known.end() == 0 && c.w.shape.Incidents {
		known.mayLose = true // it may have been created on disks that were already lost, which no broker can tell from a later loss
	}
	if noCandidates(p) && !known.mayLose && !known.givenUp {
		c.w.failf("%s-%d: no replica is eligible to be the leader: %+v", t.Name, index, p)
	}
	maps.DeleteFunc(known.suspects, func(id int32, s suspicion) bool {
		if !slices.Contains(p.Replicas, id) {
			return len(p.ISR) >= min(known.minISR, len(p.Replicas))
		}
		b, ok := c.newest.Broker(id)
		return ok && b.Epoch > s.since && b.Active() && slices.Contains(p.ISR, id)
	})
}

// lostf fails the simulation because a replica lacks committed records, unless the partition is
// allowed to lose them. After an allowed loss, its replicas are compared again only at the end. If
// clients use the partition they are stopped, because their checks depend on it. The cluster must
// still recover.
func (c *checks) lostf(r *checkedReplica, format string, args ...any) {
	if !r.known.mayLose && !r.known.givenUp {
		c.w.failf(format, args...)
	}
	c.w.note("allowed data loss: "+format, args...)
	r.known.lost = true
	if !isScratch(r.name.topic) && !c.w.hushed {
		c.w.hushed = true
		c.w.counts.Losses++
	}
}
