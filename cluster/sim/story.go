package sim

import (
	"fmt"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine/vfs"
)

// The topic that clients use. The first who asks for it makes it.
const (
	topicName  = "t"
	partitions = 2
)

// live is the history of a cluster: it starts, things go wrong, and when they stop going wrong it
// must recover.
func (w *world) live() {
	nodes := int32(3 + 2*w.rand.IntN(2))
	if w.chance(0.2) {
		w.skews = []time.Duration{30*time.Minute + w.upTo(time.Second), -30*time.Minute - w.upTo(time.Second)}
	}
	if w.chance(0.5) {
		w.journalBytes = 1 << 20 // so small that its files are used again many times
	}
	w.begin(nodes)
	for i := range int32(partitions) {
		to := partition{topicName, i}
		w.produce(to, true)
		w.produce(to, true)
		w.produce(to, false)
		w.consume(to)
		w.consume(to)
	}
	w.commit()
	w.move()
	for i := range int32(partitions) {
		w.transact(i == 1 && w.chance(0.5))
		w.readCommitted(partition{txnTopic, i})
		w.join()
		w.share()
		w.stream()
	}
	w.run(time.Second, nil)
	for range w.cfg.Faults {
		w.fail()
		w.run(w.upTo(time.Second), nil)
	}
	w.note("all goes well from now on")
	w.heal()
	w.healing = true
	for _, m := range w.machines {
		if !m.up() {
			m.start()
		}
	}
	if !w.run(time.Minute, w.recovered) {
		w.failf("the cluster has not recovered a minute after the last fault")
	}
	if !w.run(time.Minute, w.ended) {
		w.failf("clients have not come to an end a minute after the cluster has recovered; not in sync: %s", w.behind())
	}
	w.history.complete()
	if found := w.judged(); len(found) > 0 {
		w.failf("transactions: %v", found)
	}
}

// ended reports whether all clients have come to their end.
func (w *world) ended() bool {
	return !slices.ContainsFunc(w.clients, func(c *client) bool { return !c.idle })
}

// writing reports whether anybody may still write records: until then no reader has come to its end.
func (w *world) writing() bool {
	return slices.ContainsFunc(w.clients, func(c *client) bool { return c.writes && !c.idle })
}

// begin starts a cluster.
func (w *world) begin(nodes int32) {
	w.heal()
	for id := range nodes {
		w.machines = append(w.machines, &machine{w: w, id: id + 1, disk: vfs.NewMem(), shown: -1, owes: -1})
	}
	for i, skew := range w.skews {
		w.machines[i].skew = skew
	}
	for _, m := range w.machines {
		m.start()
	}
	if !w.run(30*time.Second, w.serving) {
		w.failf("the cluster does not start in 30 s")
	}
}

// serving reports whether all brokers serve.
func (w *world) serving() bool {
	return !slices.ContainsFunc(w.machines, func(m *machine) bool { return !m.up() || !m.serves() })
}

// recovered reports whether all brokers serve and show the same image, in which all partitions have leaders.
func (w *world) recovered() bool {
	if !w.serving() {
		return false
	}
	image := w.machines[0].Requests().Image()
	for _, m := range w.machines {
		if m.Requests().Image().Version != image.Version {
			return false
		}
	}
	for _, b := range image.Brokers() {
		if !b.Active() {
			return false
		}
	}
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			if p.Leader == metadata.NoLeader {
				return false
			}
		}
	}
	return true
}

// behind names the partitions that do not have all replicas in sync.
func (w *world) behind() (names string) {
	for t := range w.machines[0].Requests().Image().Topics() {
		for i, p := range t.Partitions {
			if len(p.ISR) < len(p.Replicas) {
				names += fmt.Sprintf("%s-%d %+v ", t.Name, i, *p)
				for _, m := range w.machines {
					if on, err := m.Requests().Replicas.Partition(t.Name, int32(i)); err == nil {
						names += fmt.Sprintf("(node %d: %d of %d) ", m.id, on.HighWatermark(), on.Log().LogEndOffset())
					}
				}
			}
		}
	}
	return names
}

// whole reports whether the cluster can lose one disk: it has recovered, no node stands still or is about to go, all replicas
// are in sync and stay where they are, and all controllers may vote.
func (w *world) whole() bool {
	absent := func(m *machine) bool { return m.leaving || m.doomed || m.asleep.After(w.Now()) }
	if !w.recovered() || w.moving || slices.ContainsFunc(w.machines, absent) {
		return false
	}
	for t := range w.machines[0].Requests().Image().Topics() {
		for _, p := range t.Partitions {
			if len(p.ISR) < len(p.Replicas) || p.Reassigning() {
				return false
			}
		}
	}
	return !slices.ContainsFunc(w.machines, func(m *machine) bool { return !m.Requests().Quorum().Voting })
}
