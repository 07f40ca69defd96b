package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// noticeTime is how long a broker may take to notice a full disk and to tell the controller.
const noticeTime = 6 * time.Second

// fillAllDisks lets producers fill the disks while there is no other fault. All brokers must stay in service, and
// consumers must read and commit. Then the operator deletes topics or adds brokers, which must end the shortage.
func (w *world) fillAllDisks(*machine) bool {
	if !w.shape.Tight || w.procedure != "" || !w.onlyBulkFillsDisks() {
		return false
	}
	w.settled = true
	w.relieve()
	w.flood(nil)
	w.run(floodTime+noticeTime, nil)
	w.expect("with full disks, consumers cannot read and commit", w.unconsumable)
	if w.reassigned || len(w.machines) > len(w.shape.Roles)+maxAdded || w.chance(0.5) { // the balancer respects reassignments
		w.deleteBulk()
		w.expect("deleting topics does not end the shortage of space", w.shortOfSpace)
		w.createBulk()
	} else {
		w.addBrokersForSpace()
	}
	if acked := w.counts.Acked; !w.await(recoveryTime, func() bool { return w.hushed || w.counts.Acked > acked }) {
		w.failf("producers do not go on after the shortage of space")
	}
	w.settled = false
	return true
}

// onlyBulkFillsDisks reports whether all disks work, and no broker has a reason to keep files for the operator.
func (w *world) onlyBulkFillsDisks() bool {
	atRisk := func(name partition) bool {
		known := w.checks.logNamed(name)
		return known.lost || known.mayLose || known.givenUp
	}
	return !w.flipped && !w.quorumRecovered && !slices.ContainsFunc(w.bulkPartitions(), atRisk) &&
		!slices.ContainsFunc(w.machines, func(m *machine) bool { return m.deadDir != "" })
}

func (w *world) deleteBulk() {
	w.note("the operator deletes the bulk topics")
	w.expect("with full disks, topics cannot be deleted", func() string {
		w.call(w.operator.anyNode(), clientPort, deleteTopics(bulkTopics...))
		if left := w.bulkPartitions(); len(left) > 0 {
			return fmt.Sprint(left)
		}
		return ""
	})
}

// addBrokersForSpace adds large brokers, one at a time. One may not be enough: it takes only one replica of each
// partition, and it is in one rack.
func (w *world) addBrokersForSpace() {
	const enough = 3 // the largest number of replicas and of racks
	for range enough {
		m := w.newMachine(brokerRole)
		w.note("the operator adds broker %d for its space", m.id)
		m.enlarge()
		m.start()
		w.run(untilMove, nil)
		w.expect("with full disks and a new broker, consumers cannot read and commit", w.unconsumable)
		if w.await(maxOutage, func() bool { return w.shortOfSpace() == "" }) {
			return
		}
	}
	w.expectAfterBackoff("adding brokers does not end the shortage of space", w.shortOfSpace)
}

// shortOfSpace is met when no disk is full, and the cluster is not degraded.
func (w *world) shortOfSpace() string { return cmp.Or(w.fullDisks(), w.degraded()) }

// fullDisks describes the full log directories, or returns "".
func (w *world) fullDisks() (full string) {
	for _, m := range w.machines {
		for _, v := range m.volumes {
			if m.room(v.dir) < 0 {
				full += fmt.Sprintf("%s of node %d is full; ", v.dir, m.id)
			}
		}
	}
	return full
}

// unconsumable is met when all brokers are in service, all partitions can be read, and groups can commit.
func (w *world) unconsumable() string {
	missing := w.unrecovered()
	if missing == "" {
		missing = cmp.Or(w.unfetchable(), w.uncommittable("a"), w.uncommittable("b")) // one group for each coordinator
	}
	if missing == "" {
		return ""
	}
	return w.fullDisks() + missing
}

// unfetchable is met when the leader of each partition serves a consumer. It must serve the last committed batch,
// unless the ISR is too small for a restarted leader to raise its high watermark.
func (w *world) unfetchable() string {
	for name := range partitionsOf(w.checks.newest) {
		known := w.checks.logNamed(name)
		if known == nil { // deleted meanwhile
			continue
		}
		p, c, end := known.state, consumer{from: name, epoch: -1}, int64(0)
		if p.Leader == metadata.NoLeader {
			return fmt.Sprintf("%s has no leader: %+v", name, *p)
		}
		if n := len(known.batches); n > 0 && !known.lost && len(p.ISR) >= min(known.minISR, p.Factor()) {
			c.next, end = known.batches[n-1].BaseOffset(), known.end()
		}
		req := c.request(leader{p.Leader, -1}).(*kmsg.FetchRequest)
		req.MaxWaitMillis, req.MaxBytes = 0, 1
		r, _ := w.call(p.Leader, clientPort, req).(*kmsg.FetchResponse)
		if r == nil || len(r.Topics) == 0 {
			return fmt.Sprintf("node %d does not answer a fetch of %s", p.Leader, name)
		}
		got := r.Topics[0].Partitions[0]
		if got.ErrorCode != 0 || got.HighWatermark < end || got.HighWatermark > c.next && len(got.RecordBatches) == 0 && !known.compacted {
			return fmt.Sprintf("a fetch of %s at offset %d returns %s, %d bytes and the high watermark %d, with %d records committed: %+v",
				name, c.next, protocol.ErrorCode(got.ErrorCode), len(got.RecordBatches), got.HighWatermark, known.end(), *p)
		}
	}
	return ""
}

// uncommittable is met when a group commits an offset.
func (w *world) uncommittable(group string) string {
	find := &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: group, CoordinatorType: int8(coordinator.KeyGroup)}
	found, _ := w.call(w.operator.anyNode(), clientPort, find).(*kmsg.FindCoordinatorResponse)
	if found == nil || found.ErrorCode != 0 {
		return fmt.Sprintf("group %s has no coordinator: %+v", group, found)
	}
	r, _ := w.call(found.NodeID, clientPort, commitRequest(group, 0)).(*kmsg.OffsetCommitResponse)
	if r == nil || r.Topics[0].Partitions[0].ErrorCode != 0 {
		return fmt.Sprintf("node %d answers a commit of group %s with %+v", found.NodeID, group, r)
	}
	return ""
}
