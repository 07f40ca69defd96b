package txnrouter

import (
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/txn"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// inquiry asks all coordinators about the transactions of some producers. It collects only explicit
// statements: a response that is missing, has an error or is filtered by ACLs proves nothing.
type inquiry struct {
	// partitions are those of __transaction_state; there are none if the topic does not exist.
	partitions []*metadata.Partition

	mu       sync.Mutex                 // guards the fields below until the last response arrives
	left     int                        // outstanding responses
	searched map[int32]bool             // partitions of __transaction_state that a report covers
	open     map[txn.OpenPartition]bool // the open partitions that the reports list
	// idle holds the producers listed by coordinators that send no Report. The value is true if the
	// producer has no transaction in progress.
	idle map[int64]bool
}

// inquire asks the leaders of __transaction_state about producers. done is called once.
func (rt *Router) inquire(producerIDs []int64, done func(*inquiry)) {
	q := &inquiry{searched: make(map[int32]bool), open: make(map[txn.OpenPartition]bool), idle: make(map[int64]bool)}
	if t, ok := rt.Latest().Topic(txn.TopicName); ok {
		q.partitions = t.Partitions
	}
	leaders := make(map[int32]bool)
	for _, p := range q.partitions {
		leaders[p.Leader] = true
	}
	delete(leaders, metadata.NoLeader)
	if q.left = len(leaders); q.left == 0 {
		done(q)
		return
	}
	for _, broker := range slices.Sorted(maps.Keys(leaders)) {
		rt.listTransactions(broker, txn.NewInquiry(producerIDs), func(resp *kmsg.ListTransactionsResponse) {
			q.mu.Lock()
			if resp != nil && resp.ErrorCode == 0 {
				q.take(broker, resp)
			}
			q.left--
			last := q.left == 0
			q.mu.Unlock()
			if last {
				done(q)
			}
		})
	}
}

// listTransactions asks one broker. done gets nil if there is no response.
func (rt *Router) listTransactions(broker int32, req *kmsg.ListTransactionsRequest, done func(*kmsg.ListTransactionsResponse)) {
	if broker == rt.NodeID {
		rt.Coordinator.ListTransactions(req, done)
		return
	}
	rt.send(broker, addPartitionsClass, req, func(resp kmsg.Response, err error) {
		if err != nil {
			done(nil)
			return
		}
		done(resp.(*kmsg.ListTransactionsResponse))
	})
}

// take records a broker's response about the __transaction_state partitions that it leads.
func (q *inquiry) take(broker int32, resp *kmsg.ListTransactionsResponse) {
	if report, ok := txn.ReportOf(resp); ok {
		for _, s := range report.Shards {
			// A coordinator in an earlier epoch does not know the transactions that its successors began.
			if s.Partition >= 0 && int(s.Partition) < len(q.partitions) && s.LeaderEpoch >= q.partitions[s.Partition].LeaderEpoch {
				q.searched[s.Partition] = true
			}
		}
		for _, on := range report.Open {
			q.open[on] = true
		}
		return
	}
	for _, t := range resp.TransactionStates {
		idle, listed := q.idle[t.ProducerID]
		switch t.TransactionState {
		case txn.Empty.String(), txn.CompleteCommit.String(), txn.CompleteAbort.String():
			if q.partitions[protocol.CoordinatorPartition(t.TransactionalID, int32(len(q.partitions)))].Leader == broker {
				q.idle[t.ProducerID] = idle || !listed
			}
		default:
			q.idle[t.ProducerID] = false
		}
	}
}

// hangs reports whether the responses prove that no coordinator will end a producer's transaction on
// a partition.
func (q *inquiry) hangs(on txn.OpenPartition) bool {
	if q.open[on] {
		return false
	}
	if idle, listed := q.idle[on.ProducerID]; listed {
		return idle
	}
	return len(q.searched) == len(q.partitions)
}
