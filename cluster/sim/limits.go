package sim

import (
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/txn"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

const (
	// maxTransactors is how many transactional ids a history has at most.
	maxTransactors = partitions + 1
	// agedProducerID is the first producer id of the aged transactional ids. No history allocates it.
	agedProducerID = 1 << 40
)

func transactionalID(n int) string { return fmt.Sprint("txn-", n) }

// ageTransactionalIDs sets the producer epochs of the transactional ids just below the maximum. That
// would take 32,000 requests for each id, so it writes the records directly to the coordinators' logs
// and restarts the leaders.
func (w *world) ageTransactionalIDs() {
	find := &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: transactionalID(0), CoordinatorType: int8(coordinator.KeyTransaction)}
	w.expect("there is no transaction coordinator", func() string {
		if r, _ := w.call(w.operator.anyNode(), clientPort, find).(*kmsg.FindCoordinatorResponse); r == nil || r.ErrorCode != 0 {
			return fmt.Sprintf("%+v", r)
		}
		return w.degraded()
	})
	var leaders []*machine
	for n := range maxTransactors {
		key, value := kmsg.TxnMetadataKey{TransactionalID: transactionalID(n)}, kmsg.NewTxnMetadataValue()
		value.ProducerID, value.ProducerEpoch = agedProducerID+int64(n), int16(math.MaxInt16-1-w.rand.IntN(6))
		value.TimeoutMillis, value.LastUpdateTimestamp, value.StartTimestamp = txnTimeoutMs, w.Now().UnixMilli(), -1
		index := protocol.CoordinatorPartition(key.TransactionalID, partitions)
		m := w.machine(w.checks.logNamed(partition{txn.TopicName, index}).state.Leader)
		p, refused := m.Requests().Replicas.Partition(txn.TopicName, index)
		if refused != nil {
			w.failf("advance the producer epoch of %s: %v", key.TransactionalID, refused)
		}
		batch := w.batch(recordbatch.BuilderConfig{}, key.AppendTo(nil), value.AppendTo(nil))
		if _, err := p.Append(batch, replica.AnyEpoch, false, engine.AppendOptions{Origin: engine.OriginCoordinator}); err != nil {
			w.failf("advance the producer epoch of %s: %w", key.TransactionalID, err)
		}
		leaders = append(leaders, m)
	}
	w.expect("the advanced producer epochs are not replicated", w.unequalReplicas)
	for _, m := range leaders {
		m.ifUp(func() { m.die(false) })
	}
	w.relieve()
	w.expect("the cluster does not recover", w.unrecovered)
}
