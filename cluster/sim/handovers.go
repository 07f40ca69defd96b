package sim

import (
	"bytes"
	"slices"
	"time"
)

// This file checks what acks=1 guarantees: no record is lost without a failure, and a leader that was replaced
// acknowledges none.

// harmless names the faults that are no failures.
var harmless = []string{"controlled stop", "maintenance", slowDisk, slowLink}

// acknowledgement is a value that was acknowledged with acks=1.
type acknowledgement struct {
	offset int64
	value  string
}

// handOver moves leadership in a cluster without failures, while the followers lag. The mover and the admins add
// reassignments and preferred elections.
func (w *world) handOver() {
	if !w.await(calmTime, func() bool { return w.checks.logNamed(partition{topicName, 0}) != nil && w.whole() }) {
		return
	}
	possible := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return !slices.Contains(harmless, f.name) })
	w.keepsAcksOne(func() {
		w.delayFetches(w.upTo(100 * time.Millisecond))
		for range 2 {
			f, m := pick(w, possible...), pick(w, w.withRole(brokerRole)...)
			w.note("node %d: %s, without a failure", m.id, f.name)
			f.begin(w, m)
			w.run(time.Second, nil)
			w.expect("the operator cannot finish", w.unfinished)
			if !w.await(calmTime, w.whole) {
				break
			}
		}
		w.heal()
	})
}

// delayFetches delays the replica fetches and their responses, until the network heals.
func (w *world) delayFetches(by time.Duration) {
	for _, m := range w.withRole(brokerRole) {
		for _, class := range []string{"fetch-0", "fetch-1"} {
			w.net.Slow(class, m.id, by)
		}
	}
}

// keepsAcksOne writes to each partition with acks=1 during an incident, and checks that all acknowledged values are then committed.
func (w *world) keepsAcksOne(incident func()) {
	var producers []*producer
	for i := range int32(partitions) {
		p := w.produce(partition{topicName, i}, false)
		p.pace, producers = 100*time.Millisecond, append(producers, p)
	}
	incident()
	for _, p := range producers {
		p.stopped = true
	}
	for _, p := range producers {
		w.expectCommitted(p)
	}
}

// expectCommitted checks that the values that a stopped producer had acknowledged with acks=1 get committed.
func (w *world) expectCommitted(p *producer) {
	known := w.checks.logNamed(p.to)
	w.await(recoveryTime, func() bool { return p.idle && (len(p.acked) == 0 || known.end() > p.acked[len(p.acked)-1].offset) })
	for _, a := range p.acked {
		if at, ok := known.find(a.offset); !ok || !bytes.Contains(known.batches[at], []byte(a.value)) {
			w.failf("%s: %s was acknowledged with acks=1 at offset %d and is lost", p.to, a.value, a.offset)
		}
	}
}

// replacedIn returns the latest leader epoch of a partition if a node other than id has begun to lead in it, or else -1. The
// lease does not cover what the operator overrides: an unclean election, or the unregistration of a running broker.
func (w *world) replacedIn(name partition, id int32) int32 {
	known := w.checks.logNamed(name)
	if known == nil || known.latest < 0 || known.leaders[known.latest].machine.id == id {
		return -1
	}
	if known.unclean || known.givenUp || w.quorumRecovered || w.counts.Faults["unregister"] > 0 {
		return -1
	}
	return known.latest
}
