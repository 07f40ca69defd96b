package sim

import (
	"fmt"
	"slices"
	"time"

	"kserver/protocol/operations"
)

// detectionTime exceeds the time that the controller needs to learn of any fault and to plan again.
const detectionTime = 20 * time.Second

// audit checks that a cluster that reports itself healthy and balanced really is. A report may be out of date, so
// it is wrong only if the cluster keeps giving it for detectionTime.
func (w *world) audit() {
	for end := w.Now().Add(detectionTime); ; w.run(time.Second, nil) {
		s := w.status()
		if !s.Health.Healthy || s.Balancer.State != operations.BalancerBalanced {
			return
		}
		flaw := w.flaw()
		if flaw == "" {
			w.counts.Audits++
			return
		}
		if w.Now().After(end) {
			w.failf("the cluster has been healthy and balanced (%q) for %v, but %s", s.Balancer.Reason, detectionTime, flaw)
		}
	}
}

// flaw describes a partition that is not fully replicated, spread over the racks and readable, or returns "".
func (w *world) flaw() string {
	for name, p := range partitionsOf(w.checks.newest) {
		known := w.checks.logNamed(name)
		if len(p.ISR) < known.factor {
			return fmt.Sprintf("%s has fewer than %d replicas in sync: %+v", name, known.factor, *p)
		}
		for _, id := range p.ISR {
			if why := w.machine(id).lacks(name); why != "" {
				return fmt.Sprintf("the replica of %s on node %d is %s: %+v", name, id, why, *p)
			}
		}
		if why := w.crowded(known); why != "" {
			return fmt.Sprintf("%s %s: %+v", name, why, *p)
		}
	}
	return w.unfetchable()
}

// lacks says why the node has no working replica of a partition, or returns "".
func (m *machine) lacks(name partition) string {
	switch r := m.replicaOf(name); {
	case r == nil:
		return "down or missing"
	case m.offline(r):
		return "on a dead disk"
	case r.Log().Err() != nil:
		return fmt.Sprintf("unusable (%v)", r.Log().Err())
	case slices.Contains(r.known.flipped, m.id) && slices.ContainsFunc(m.batchesIn(m.partitionPath(name)), badChecksum):
		return "damaged"
	}
	return ""
}

// replicaOf returns the node's replica of a partition, or nil if it has none or is down.
func (m *machine) replicaOf(name partition) *checkedReplica {
	if m.up() {
		if at := slices.IndexFunc(m.checked.replicas, func(r *checkedReplica) bool { return r.name == name }); at >= 0 {
			return m.checked.replicas[at]
		}
	}
	return nil
}
