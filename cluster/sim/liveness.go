package sim

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
)

// Each condition in this file returns a description of what is still missing, or "" when it is met.

const (
	// recoveryTime is how long a cluster without faults may take to meet a condition.
	recoveryTime = 90 * time.Second
	// pollPause is the time between two checks of a condition.
	pollPause = 100 * time.Millisecond
)

// await runs the simulation until met returns true, for at most d, and reports whether it did.
func (w *world) await(d time.Duration, met func() bool) bool {
	for end := w.Now().Add(d); !met(); w.run(pollPause, nil) {
		if w.Now().After(end) {
			return false
		}
	}
	return true
}

// expect fails the simulation unless a condition is met within recoveryTime.
func (w *world) expect(failure string, condition func() string) {
	var missing string
	if !w.await(recoveryTime, func() bool { missing = condition(); return missing == "" }) {
		w.failf("%s within %v: %s; the balancer is %+v", failure, recoveryTime, missing, w.status().Balancer)
	}
}

// unrecovered is met when the quorum has a leader, all nodes serve and have published the newest
// image, all brokers are unfenced, and all partitions have a leader.
func (w *world) unrecovered() string {
	if c := w.controller(); c == nil || !c.Requests().Quorum().Active { // its predecessor's last records may yet be committed
		return "the quorum has no active leader"
	}
	image := w.checks.newest
	for _, m := range w.withRole(combined) {
		if !m.up() || !m.serves() {
			return fmt.Sprintf("node %d is not serving clients", m.id)
		}
		if v := m.Requests().Image().Version; v != image.Version {
			return fmt.Sprintf("node %d has published metadata version %d, expected %d", m.id, v, image.Version)
		}
		if b, ok := image.Broker(m.id); m.role.broker() && (!ok || !b.Active()) {
			return fmt.Sprintf("broker %d is fenced or not registered", m.id)
		}
	}
	for name, p := range partitionsOf(image) {
		if p.Leader == metadata.NoLeader {
			return fmt.Sprintf("%s has no leader: %+v", name, *p)
		}
	}
	return ""
}

// degraded is met when the cluster has recovered, each partition has a full ISR and is not being
// reassigned, and all voters can vote.
func (w *world) degraded() string {
	if missing := w.unrecovered(); missing != "" {
		return missing
	}
	for name, p := range partitionsOf(w.checks.newest) {
		if len(p.ISR) < len(p.Replicas) || p.Reassigning() {
			return fmt.Sprintf("%s is under-replicated or being reassigned: %+v", name, *p)
		}
	}
	for _, v := range w.voters() {
		if m := w.machine(v.ID); !m.up() || !m.Requests().Quorum().Voting {
			return fmt.Sprintf("voter %d is down or cannot vote yet", v.ID)
		}
	}
	return ""
}

// whole reports whether the cluster is healthy enough to lose one disk: it is not degraded, no node is
// stalled or about to stop, and no reassignment request is in flight.
func (w *world) whole() bool {
	return !w.moving && !slices.ContainsFunc(w.withRole(combined), (*machine).troubled) && w.degraded() == ""
}

// unfinished is met when the operator has no procedure in progress.
func (w *world) unfinished() string {
	if w.procedure == "" {
		return ""
	}
	if w.procedure != "maintenance" {
		w.endMaintenance() // a request that timed out may have begun one, which would hold the procedure up
	}
	return fmt.Sprintf("%s (%s)", w.procedure, w.degraded())
}

// waitingClients is met when all clients have finished. For group members this means that the group
// has its assignment.
func (w *world) waitingClients() string {
	var waiting []string
	for _, c := range w.clients {
		if !c.idle && !w.hushed && (c.writes || !w.writing()) { // readers wait for the writers
			waiting = append(waiting, fmt.Sprintf("client %d (%s)", c.id, c.kind))
		}
	}
	return strings.Join(waiting, ", ")
}

// openTransactions checks that no coordinator and no replica has an open transaction.
func (w *world) openTransactions() string {
	req := kmsg.NewPtrListTransactionsRequest()
	req.StateFilters = []string{"Ongoing", "PrepareCommit", "PrepareAbort"}
	for _, m := range w.withRole(brokerRole) {
		r, _ := w.call(m.id, clientPort, req).(*kmsg.ListTransactionsResponse)
		if r == nil || r.ErrorCode != 0 || len(r.TransactionStates) > 0 || !m.up() {
			return fmt.Sprintf("node %d is down, or ListTransactions fails or lists open transactions: %+v", m.id, r)
		}
		for _, r := range m.checked.replicas {
			if r.known.lost && r.known.compacted && !r.Leadership().IsLeader {
				continue // it may differ from its leader (see compareAtEnd), and aborts hanging transactions once it leads
			}
			if open := r.Log().OpenTxns(); len(open) > 0 {
				return fmt.Sprintf("%s on node %d has open transactions: %+v", r.name, m.id, open)
			}
		}
	}
	return ""
}

// unequalReplicas is met when the cluster is not degraded, and all replicas of a partition end at
// the same offset and know that it is committed.
func (w *world) unequalReplicas() (missing string) {
	if missing = w.degraded(); missing != "" {
		return missing
	}
	ends := map[partition]int64{}
	for _, m := range w.withRole(brokerRole) {
		for _, r := range m.checked.replicas {
			err := r.Activate() // after a start, a replica moves its high watermark only once it is used
			end := r.Log().LogEndOffset()
			switch other, ok := ends[r.name]; {
			case err != nil:
				missing = fmt.Sprintf("%s on node %d: %v", r.name, m.id, err)
			case ok && other != end:
				missing = fmt.Sprintf("%s ends at %d on node %d, but at %d on another node", r.name, end, m.id, other)
			case r.HighWatermark() != end:
				missing = fmt.Sprintf("%s ends at %d on node %d, but its high watermark is %d", r.name, end, m.id, r.HighWatermark())
			}
			ends[r.name] = end
		}
	}
	return missing
}

// untrimmed is met when every node has deleted the first segment of its metadata log, if
// shape.Snapshots is set. Nodes trim the log only as it grows, so the operator keeps changing a
// setting.
func (w *world) untrimmed() string {
	for _, m := range w.withRole(combined) {
		if _, err := m.disk.Stat(path.Join(dataDir, "__cluster_metadata-0", "00000000000000000000.log")); err == nil && w.shape.Snapshots {
			w.call(w.operator.anyNode(), clientPort, alterTopic("last", "retention.ms", fmt.Sprint(w.Now().UnixMilli())))
			return fmt.Sprintf("node %d still has the first segment of its metadata log", m.id)
		}
	}
	return ""
}
