package txn

import (
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/engine"
	"kserver/internal/planted"
	"kserver/protocol"
)

// kafkaStates are Kafka's states that are valid in a filter, but never occur here.
var kafkaStates = []string{"Dead", "PrepareEpochFence"}

// maxMatchCost limits the pattern matching of one ListTransactions request, which blocks transactions
// while it runs. The cost is the size of the pattern times the total bytes of the ids.
const maxMatchCost = 1 << 28

// filter holds the filters of a ListTransactions request.
type filter struct {
	states    []string
	producers []int64 // sorted
	olderMs   int64   // -1: any
	id        *coordinator.Pattern
	cost      int64 // cost of matching the id pattern so far
}

func (f *filter) matches(e *entry, nowMs int64) bool {
	_, named := slices.BinarySearch(f.producers, e.producerID)
	return (len(f.states) == 0 || slices.Contains(f.states, e.state.String())) &&
		(len(f.producers) == 0 || named) &&
		(f.olderMs < 0 || nowMs-e.startMs > f.olderMs) &&
		(f.id == nil || f.id.MatchString(e.id))
}

// chargeCost adds the cost of matching a shard's ids, and reports whether the total is within maxMatchCost.
func (f *filter) chargeCost(s *shard) bool {
	if f.id != nil {
		for id := range s.ids {
			f.cost += int64(f.id.Size * len(id))
		}
	}
	return f.cost <= maxMatchCost
}

// ListTransactions handles ListTransactions v0-2. It lists the transactional ids of all partitions
// that this broker coordinates. If a partition is still loading, the response has that error and no
// ids. The response to an inquiry also carries a Report.
func (c *Coordinator) ListTransactions(req *kmsg.ListTransactionsRequest, reply func(*kmsg.ListTransactionsResponse)) {
	resp := kmsg.NewPtrListTransactionsResponse()
	f := filter{states: req.StateFilters, producers: slices.Sorted(slices.Values(req.ProducerIDFilters)), olderMs: req.DurationFilterMillis}
	for _, state := range req.StateFilters {
		if !slices.Contains(stateNames[:], state) && !slices.Contains(kafkaStates, state) {
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, state)
		}
	}
	if p := req.TransactionalIDPattern; p != nil && *p != "" {
		pattern, err := coordinator.CompilePattern(*p)
		if err != nil {
			resp.ErrorCode = int16(protocol.InvalidRegularExpression)
			reply(resp)
			return
		}
		f.id = &pattern
	}
	var mu sync.Mutex // guards resp and report
	var report Report
	inquiry := IsInquiry(req)
	partitions := c.runtime.Partitions()
	all := newGather(len(partitions), func() {
		if resp.ErrorCode != 0 {
			resp.TransactionStates = nil
		} else if inquiry {
			report.attach(resp)
		}
		slices.SortFunc(resp.TransactionStates, func(a, b kmsg.ListTransactionsResponseTransactionState) int {
			return strings.Compare(a.TransactionalID, b.TransactionalID)
		})
		reply(resp)
	})
	failed := func(code protocol.ErrorCode) {
		mu.Lock()
		if code != protocol.NotCoordinator { // NOT_COORDINATOR: the partition has moved, so skip it
			resp.ErrorCode = int16(code)
		}
		mu.Unlock()
		all.done()
	}
	for _, p := range partitions {
		c.do(p, func(ev *coordinator.Event, s *shard) {
			if !f.chargeCost(s) {
				ev.Answer(func(protocol.ErrorCode) { failed(protocol.InvalidRegularExpression) })
				return
			}
			list, open := s.list(&f, ev.NowMs(), inquiry)
			searched := ShardEpoch{p, ev.LeaderEpoch()}
			ev.Answer(func(code protocol.ErrorCode) {
				if code != protocol.None {
					failed(code)
					return
				}
				mu.Lock()
				resp.TransactionStates = append(resp.TransactionStates, list...)
				report.Shards, report.Open = append(report.Shards, searched), append(report.Open, open...)
				mu.Unlock()
				all.done()
			})
		}, failed)
	}
}

// list returns the transactional ids that match f. With withOpen, it also returns the open partitions
// of their transactions.
func (s *shard) list(f *filter, nowMs int64, withOpen bool) (out []kmsg.ListTransactionsResponseTransactionState, open []OpenPartition) {
	for _, e := range s.ids {
		if !f.matches(e, nowMs) {
			continue
		}
		out = append(out, kmsg.ListTransactionsResponseTransactionState{
			TransactionalID: e.id, ProducerID: e.producerID, TransactionState: e.state.String(),
		})
		if withOpen {
			for _, tp := range e.open() {
				open = append(open, OpenPartition{e.producerID, tp})
			}
		}
	}
	return out, open
}

// DescribeTransactions handles DescribeTransactions v0.
func (c *Coordinator) DescribeTransactions(req *kmsg.DescribeTransactionsRequest, reply func(*kmsg.DescribeTransactionsResponse)) {
	resp := kmsg.NewPtrDescribeTransactionsResponse()
	resp.TransactionStates = make([]kmsg.DescribeTransactionsResponseTransactionState, len(req.TransactionalIDs))
	left := newGather(len(req.TransactionalIDs), func() { reply(resp) })
	for i, id := range req.TransactionalIDs {
		out := &resp.TransactionStates[i]
		fail := func(code protocol.ErrorCode) {
			*out = kmsg.NewDescribeTransactionsResponseTransactionState()
			out.TransactionalID, out.ErrorCode = id, int16(code)
			left.done()
		}
		if id == "" {
			fail(protocol.InvalidRequest)
			continue
		}
		c.do(c.partitionFor(id), func(ev *coordinator.Event, s *shard) {
			described, found := s.describe(id)
			ev.Answer(func(code protocol.ErrorCode) {
				switch {
				case code != protocol.None:
					fail(code)
				case !found:
					fail(protocol.TransactionalIDNotFound)
				default:
					*out = described
					left.done()
				}
			})
		}, fail)
	}
}

func (s *shard) describe(id string) (out kmsg.DescribeTransactionsResponseTransactionState, found bool) {
	e := s.ids[id]
	if e == nil {
		return out, false
	}
	out = kmsg.DescribeTransactionsResponseTransactionState{
		TransactionalID: e.id, State: e.state.String(), TimeoutMillis: e.timeoutMs, StartTimestamp: e.startMs,
		ProducerID: e.producerID, ProducerEpoch: e.epoch,
	}
	for _, tp := range e.open() {
		if n := len(out.Topics); n == 0 || out.Topics[n-1].Topic != tp.Topic {
			out.Topics = append(out.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: tp.Topic})
		}
		last := &out.Topics[len(out.Topics)-1]
		last.Partitions = append(last.Partitions, tp.Partition)
	}
	return out, true
}

// open returns the partitions on which the transaction has not ended.
func (e *entry) open() []engine.TopicPartition {
	if e.state.preparing() {
		return e.unmarked
	}
	return e.partitions
}

// Committing finds the producers of a partition of __transaction_state whose commit is decided, but may lack markers. It
// reads them before it returns, and calls done when those decisions are durable, or with an error.
func (c *Coordinator) Committing(partition int32, done func(producerIDs []int64, code protocol.ErrorCode)) {
	c.do(partition, func(ev *coordinator.Event, s *shard) {
		var ids []int64
		for _, e := range s.ids {
			if e.state == PrepareCommit && !planted.Is(planted.PointSplitsCommit) {
				ids = append(ids, e.producerID)
			}
		}
		slices.Sort(ids)
		ev.Answer(func(code protocol.ErrorCode) { done(ids, code) })
	}, func(code protocol.ErrorCode) { done(nil, code) })
}
