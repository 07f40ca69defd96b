package sim

import (
	"slices"
	"time"
)

// stallTimeout is log.dir.stall.timeout.ms of all nodes. Many hangs are longer, and many shorter.
const stallTimeout = 2 * time.Second

// watchHungDisk checks that a broker whose disk has just hung leaves its ISRs in time. There must be
// no other fault.
func (w *world) watchHungDisk(m *machine) {
	// The first node of a grown cluster does not probe an idle disk, and a quorum needs a majority of
	// working disks.
	if !m.up() || w.shape.Grows || m.role.controller() && len(w.voters()) < 3 {
		return
	}
	var handOver time.Duration
	for _, t := range w.shape.Timeouts {
		handOver = max(handOver, time.Duration(2*t.Heartbeat+4*t.Election)*time.Millisecond+10*w.shape.Latency)
	}
	bound := 2*stallTimeout + handOver // an idle disk waits one timeout for its probe
	if m.hung.Sub(w.Now()) > bound && !w.await(bound, func() bool { return !w.sharesISR(m.id) }) {
		w.failf("the disk of node %d has hung for %v, and the node is still in an ISR with others", m.id, bound)
	}
}

// sharesISR reports whether a broker is in any ISR that has another member.
func (w *world) sharesISR(id int32) bool {
	for _, p := range partitionsOf(w.checks.newest) {
		if len(p.ISR) > 1 && slices.Contains(p.ISR, id) {
			return true
		}
	}
	return false
}
