package sim

import (
	"fmt"
	"path"
	"slices"
	"time"

	"kserver/cluster/metadata"
)

// An unclean election may lose the committed records that its leader lacks, with two limits: it takes the most
// complete of the running replicas, and it completes no move, because that deletes the replicas that have the rest.

const uncleanKey = "unclean.leader.election.enable"

// owed is what the next leader of a partition must have, even though the partition may lose records.
type owed struct {
	end int64
	why string
}

// steadyTime is how long a broker must have run undisturbed before the controller surely knows what it has.
const steadyTime = 5 * time.Second

// electUncleanly kills a node, and makes the operator impatient for a while: each bulk partition without a leader
// gets an unclean election.
func (w *world) electUncleanly(m *machine) bool {
	a, end := w.newAdmin(), w.Now().Add(maxOutage)
	var next func()
	next = func() {
		if w.healing || w.settled || w.Now().After(end) {
			return
		}
		for _, name := range w.bulkPartitions() {
			if known := w.checks.logNamed(name); known.state.Leader == metadata.NoLeader {
				known.unclean = true
				a.order(electLeaders(uncleanElection, name))
			}
		}
		w.AfterFunc(w.upTo(adminPace), next)
	}
	next()
	m.ifUp(func() { m.crash(false) })
	return true
}

// runAhead lets the followers of a broker lose their connections to it, one after the other, while producers write.
// Then the broker fails, and leaves replicas of different lengths.
func (w *world) runAhead(m *machine) bool {
	if m.role.controller() || m.troubled() { // the other brokers stay in touch with the controller
		return false
	}
	for _, id := range w.placements() {
		if id != m.id {
			w.net.Cut(id, m.id)
		}
		for _, name := range w.bulkPartitions() {
			w.bulk.write(name, 16, func(bool) {})
		}
		w.run(w.upTo(retryPause), nil)
	}
	w.run(w.upTo(3*time.Duration(m.tuning.ReplicaLag)*time.Millisecond), nil)
	if w.chance(0.5) {
		w.electUncleanly(m)
	} else {
		w.keepDown(m)
	}
	w.heal()
	return true
}

// elected is called with each new state of a partition. If it shows an unclean election, elected notes what that may lose.
func (c *checks) elected(t *metadata.Topic, index int, known *committedLog) {
	name, before, after := partition{t.Name, int32(index)}, known.state, t.Partitions[index]
	known.unclean = known.unclean || t.Configs[uncleanKey] == "true"
	if known.unclean && after.LeaderEpoch > before.LeaderEpoch+1 { // no node has published the states in between
		known.givenUp = true
	}
	if after.Leader == metadata.NoLeader || slices.Contains(before.ISR, after.Leader) || slices.Contains(before.ELR, after.Leader) {
		return
	}
	stays := func(id int32) bool { return slices.Contains(after.Replicas, id) }
	completes := len(before.Removing) > 0 && !slices.ContainsFunc(before.Removing, stays)
	if completes && before.Leader != metadata.NoLeader && available(c.newest, before, before.Leader) {
		return // the new leader has joined the ISR in the same change
	}
	c.w.counts.Unclean++
	if known.mayLose && !isScratch(t.Name) { // lostf can miss it: the last records may have been committed on a dying disk
		c.w.hushed = true
	}
	known.givenUp, known.owed = known.givenUp || known.unclean, owed{}
	if known.lost || after.PartitionEpoch != before.PartitionEpoch+1 {
		return
	}
	if completes {
		known.owed = owed{known.end(), fmt.Sprintf("its unclean election has completed a move, from %+v to %+v", *before, *after)}
		return
	}
	for _, id := range after.Replicas {
		if m := c.w.machine(id); id == after.Leader || c.steady(m) && available(c.newest, after, id) && !slices.Contains(known.flipped, id) {
			known.owe(m, name, "at the unclean election")
		}
	}
}

// owe raises what the next leader owes to the committed records that a running replica has on disk.
func (l *committedLog) owe(m *machine, name partition, when string) {
	r := m.replicaOf(name)
	if r == nil || r.known != l || !r.Loaded() || r.Log().Err() != nil || m.offline(r) {
		return
	}
	end, where := int64(0), "its log"
	for _, b := range m.batchesIn(path.Join(r.Log().Dir(), name.String())) {
		if l.has(b) {
			end = min(b.NextOffset(), r.Log().DurableEndOffset())
		}
	}
	if d, _ := m.Logs().DamageOf(r.TopicPartition()); d.Old != nil && !d.Old.Unusable {
		end, where = d.Old.HighWatermark, "the old files of its repair"
	} else if d.Found() { // a crash may truncate it at the damage
		return
	}
	if end = min(end, l.end()); end > l.owed.end {
		l.owed = owed{end, fmt.Sprintf("node %d had them in %s %s", m.id, where, when)}
	}
}

// leadsWithOwed checks the first leader after a time without one.
func (c *checks) leadsWithOwed(m *machine, r *checkedReplica) {
	known := r.known
	if known.owed.end == 0 || r.Leadership().LeaderEpoch != known.state.LeaderEpoch {
		return
	}
	if end := r.Log().LogEndOffset(); end < known.owed.end {
		c.w.failf("%s: node %d leads with only %d of %d committed records, and %s", r.name, m.id, end, known.owed.end, known.owed.why)
	}
	known.owed = owed{}
}

// steady reports whether a broker has been in service and in touch with the controller for steadyTime.
func (c *checks) steady(m *machine) bool {
	return c.w.connected() && !m.troubled() && m.serves() && c.w.Now().Sub(m.stalled) > steadyTime && c.activeFor(m.id, steadyTime)
}

// connected reports whether no node has been cut off for steadyTime.
func (w *world) connected() bool { return w.Now().Sub(w.cutUntil) > steadyTime }

// activeFor reports whether the metadata has shown a broker as active for d.
func (c *checks) activeFor(id int32, d time.Duration) bool {
	since, active := c.activeSince[id]
	return active && c.w.elapsed()-since >= d
}

// noteActive updates activeSince from the newest image.
func (c *checks) noteActive() {
	for _, b := range c.newest.Brokers() {
		if _, known := c.activeSince[b.ID]; !b.Active() {
			delete(c.activeSince, b.ID)
		} else if !known {
			c.activeSince[b.ID] = c.w.elapsed()
		}
	}
}

// allSteady reports whether all available replicas of a partition are on steady brokers.
func (c *checks) allSteady(p *metadata.Partition) bool {
	return !slices.ContainsFunc(p.Replicas, func(id int32) bool { return available(c.newest, p, id) && !c.steady(c.w.machine(id)) })
}
