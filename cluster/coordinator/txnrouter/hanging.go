package txnrouter

import (
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/txn"
	"kserver/cluster/replica"
	"kserver/protocol"
)

// Hanging aborts hanging transactions (KIP-664). Such a transaction is open on a partition of this
// broker, but no coordinator will ever end it: the coordinator does not know the producer, or is
// finished with the partition. kserver should never create one, but a log directory taken over from
// another broker may contain some, and they would block read_committed consumers forever.
//
// A coordinator tracks a partition from before its first record is written until its marker is
// written. So a transaction hangs if it was open before the coordinators were asked, and they confirm
// that they do not know it (see inquiry). It is aborted when two consecutive rounds find this and its
// producer has written nothing to the partition in the meantime.
type Hanging struct {
	Router   *Router
	Replicas *replica.Manager
	Interval time.Duration // between two rounds
	Timer    coordinator.Timer
	Do       func(bytes int64, run func())
	Logger   *slog.Logger

	// unknown counts, for each open transaction of the last round, the consecutive rounds that found
	// it hanging. Only the running round uses it.
	unknown map[replica.OpenTxn]int
}

const (
	// hangingRounds is the number of consecutive rounds that must find a transaction hanging before it
	// is aborted.
	hangingRounds = 2
	// maxCheckedPerRound bounds the transactions that one round asks about.
	maxCheckedPerRound = 1000
	// roundBytes estimates the memory that a round uses.
	roundBytes = 1 << 20
)

// Start schedules the next round. Rounds repeat until the timer is stopped.
func (h *Hanging) Start() {
	h.Timer.After(h.Interval, func() { h.Do(roundBytes, h.round) })
}

func (h *Hanging) round() {
	now := make(map[replica.OpenTxn]int)
	var asked []replica.OpenTxn
	var producerIDs []int64
	for _, o := range h.Replicas.OpenTxns() {
		n, old := h.unknown[o]
		if now[o] = n; old && len(asked) < maxCheckedPerRound {
			asked, producerIDs = append(asked, o), append(producerIDs, o.ProducerID)
		}
	}
	h.unknown = now
	if len(asked) == 0 {
		h.Start()
		return
	}
	slices.Sort(producerIDs)
	h.Router.inquire(slices.Compact(producerIDs), func(q *inquiry) {
		h.Do(roundBytes, func() {
			h.abortOverdue(asked, q)
			h.Start()
		})
	})
}

// abortOverdue aborts the transactions that have hung for enough rounds.
func (h *Hanging) abortOverdue(asked []replica.OpenTxn, q *inquiry) {
	for _, o := range asked {
		if !q.hangs(txn.OpenPartition{ProducerID: o.ProducerID, Partition: o.Partition}) {
			h.unknown[o] = 0
			continue
		}
		if h.unknown[o]++; h.unknown[o] >= hangingRounds && h.unchanged(o) {
			h.abort(o)
		}
	}
}

// unchanged reports whether a transaction is still as it was before the coordinators were asked.
func (h *Hanging) unchanged(o replica.OpenTxn) bool {
	p, err := h.Replicas.Partition(o.Partition.Topic, o.Partition.Partition)
	return err == nil && slices.Contains(p.Log().OpenTxns(), o.Info)
}

// abort writes the marker. If that fails, the next round tries again.
func (h *Hanging) abort(o replica.OpenTxn) {
	log := h.Logger.With("topic", o.Partition.Topic, "partition", o.Partition.Partition, "producerId", o.ProducerID)
	log.Warn("aborting a hanging transaction that is unknown to all coordinators", "epoch", o.ProducerEpoch, "firstOffset", o.CurrentTxnStartOffset)
	h.Router.Markers.Write(abortMarker(&o), func(resp *kmsg.WriteTxnMarkersResponse) {
		if code := protocol.ErrorCode(resp.Markers[0].Topics[0].Partitions[0].ErrorCode); code != protocol.None {
			log.Warn("cannot abort the hanging transaction: will retry", "err", code.String())
			return
		}
		h.Router.Coordinator.Metrics().Hanging.Add(1)
	})
}

// abortMarker builds an abort marker as an admin client would, with the coordinator epoch that the
// partition last saw.
func abortMarker(o *replica.OpenTxn) *kmsg.WriteTxnMarkersRequest {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Markers = []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: o.ProducerID, ProducerEpoch: o.ProducerEpoch, CoordinatorEpoch: max(o.CoordinatorEpoch, 0),
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: o.Partition.Topic, Partitions: []int32{o.Partition.Partition}}},
	}}
	return req
}
