package interop

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The topics of TestTieredHistory, and the group whose offset its transactions commit.
const (
	historyOrders, historyEvents, historyTable = "orders", "events", "table"
	historyPartitions                          = 2
	historyGroup                               = "billing"
)

var historyTopics = []string{historyOrders, historyEvents, historyTable}

// historyPartition names a partition of one of those topics.
type historyPartition struct {
	topic string
	index int32
}

// historySpine gets a record in each step, and never loses one. Its last record therefore tells where a restore ends.
var historySpine = historyPartition{historyOrders, 0}

// historyRecord is a record as a client sees it. A tombstone has an empty value.
type historyRecord struct {
	offset     int64
	key, value string
}

// historyStep is a transaction, or a single record outside of one.
type historyStep struct {
	// sent is before the request that makes the step visible, and acked is after its response.
	sent, acked   time.Time
	aborted       bool
	transactional bool // it also commits the offset after its record in historySpine
	records       map[historyPartition]historyRecord
}

// historyTrim is a deletion of records. The partition starts at atLeast or later once it is acked, and it moves the start to atMost
// at the furthest.
type historyTrim struct {
	historyPartition
	sent, acked     time.Time
	atLeast, atMost int64
}

// historyLedger is what the clients have done. A step begins after the previous one is acknowledged, so each recovery point must
// have exactly the first steps, up to some step.
type historyLedger struct {
	steps []historyStep // belongs to the writer while that runs
	trims []historyTrim
}

// historyState is what a read_committed consumer finds in restored topics.
type historyState struct {
	starts  map[historyPartition]int64
	records map[historyPartition][]historyRecord
	offset  int64 // of historyGroup in historySpine
}

// write adds steps until stop is called. Each kind of step comes once in four.
func (l *historyLedger) write(t *testing.T, addr string) (stop func()) {
	options := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RequestRetries(1000), kgo.RetryTimeout(testTimeout),
		kgo.UnknownTopicRetries(-1), kgo.ProducerLinger(0)}
	plain := newKgoAt(t, addr, options...)
	txn := newKgoAt(t, addr, append(options, kgo.TransactionalID("writer"), kgo.TransactionTimeout(2*testTimeout))...)
	stopping, run := make(chan struct{}), time.Now().UnixMilli()
	var writer sync.WaitGroup
	writer.Go(func() {
		for tick := time.Tick(25 * time.Millisecond); ; {
			n := len(l.steps)
			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			step, err := historyStep{transactional: n%4 != 3, aborted: n%4 == 1}, error(nil)
			if records := historyRecords(n, run); step.transactional {
				err = step.transact(ctx, txn, records)
			} else {
				step.sent = time.Now()
				err = step.produce(ctx, plain, records[:1])
			}
			cancel()
			if err != nil {
				t.Errorf("step %d: %v", n, err)
				return
			}
			step.acked = time.Now()
			l.steps = append(l.steps, step)
			select {
			case <-stopping:
				return
			case <-tick:
			}
		}
	})
	stop = sync.OnceFunc(func() {
		close(stopping)
		writer.Wait()
	})
	t.Cleanup(stop)
	return stop
}

// historyRecords returns a record for each partition, first that for historySpine. No other run or step has their values.
func historyRecords(step int, run int64) (records []*kgo.Record) {
	for _, topic := range historyTopics {
		for p := range int32(historyPartitions) {
			r := &kgo.Record{Topic: topic, Partition: p, Key: fmt.Appendf(nil, "k%d-%d", p, step%13)}
			if topic != historyTable || step%7 != 0 {
				r.Value = fmt.Appendf(nil, "%s-%d-%d-%d", topic, p, run, step)
			}
			records = append(records, r)
		}
	}
	return records
}

func (s *historyStep) produce(ctx context.Context, client *kgo.Client, records []*kgo.Record) error {
	err := client.ProduceSync(ctx, records...).FirstErr()
	s.records = map[historyPartition]historyRecord{}
	for _, r := range records {
		s.records[historyPartition{r.Topic, r.Partition}] = historyRecord{r.Offset, string(r.Key), string(r.Value)}
	}
	return err
}

func (s *historyStep) transact(ctx context.Context, client *kgo.Client, records []*kgo.Record) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	if err := s.produce(ctx, client, records); err != nil {
		return err
	}
	for s.sendOffset(ctx, client) != nil && ctx.Err() == nil { // a coordinator may be moving
		time.Sleep(10 * time.Millisecond)
	}
	s.sent = time.Now()
	return client.EndTransaction(ctx, kgo.TransactionEndTry(!s.aborted))
}

func (s *historyStep) groupOffset() int64 { return s.records[historySpine].offset + 1 }

// sendOffset adds the group's offset to the transaction. The group has no members, so a restored cluster waits for no session.
func (s *historyStep) sendOffset(ctx context.Context, client *kgo.Client) error {
	id, epoch, err := client.ProducerID(ctx)
	if err != nil {
		return err
	}
	add := kmsg.AddOffsetsToTxnRequest{TransactionalID: "writer", ProducerID: id, ProducerEpoch: epoch, Group: historyGroup}
	added, err := add.RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(added.ErrorCode)
	}
	if err != nil {
		return err
	}
	commit := kmsg.TxnOffsetCommitRequest{
		TransactionalID: "writer", ProducerID: id, ProducerEpoch: epoch, Group: historyGroup, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: historySpine.topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{
			{Partition: historySpine.index, Offset: s.groupOffset(), LeaderEpoch: -1},
		}}},
	}
	committed, err := commit.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(committed.Topics[0].Partitions[0].ErrorCode)
}

// check compares restored topics with the ledger. The point's moment lies between two times. It returns the number of its steps.
func (l *historyLedger) check(t *testing.T, got historyState, earliest, latest time.Time) int {
	t.Helper()
	spine := got.records[historySpine]
	if len(spine) == 0 {
		t.Fatalf("%v has no records", historySpine)
	}
	n := 1 + slices.IndexFunc(l.steps, func(s historyStep) bool { return s.records[historySpine] == spine[len(spine)-1] })
	if n == 0 {
		t.Fatalf("%v ends with %v, which no client has written", historySpine, spine[len(spine)-1])
	}
	if sent := l.steps[n-1].sent; sent.After(latest) {
		t.Errorf("the point has step %d, which was sent %v after it", n-1, sent.Sub(latest))
	}
	if i := slices.IndexFunc(l.steps[n:], func(s historyStep) bool { return !s.aborted && s.acked.Before(earliest) }); i >= 0 {
		t.Errorf("the point lacks step %d, which was acknowledged %v before it", n+i, earliest.Sub(l.steps[n+i].acked))
	}
	want := stateAfter(l.steps[:n])
	if got.offset != want.offset {
		t.Errorf("the group has the offset %d, want %d after %d steps", got.offset, want.offset, n)
	}
	for p, records := range want.records {
		start := got.starts[p]
		if atLeast, atMost := l.startBetween(p, earliest, latest); start < atLeast || start > atMost {
			t.Errorf("%v starts at %d, want %d to %d", p, start, atLeast, atMost)
		}
		if p.topic == historyTable {
			wantTable(t, p, got.records[p], records)
		} else {
			wantLog(t, p, got.records[p], slices.DeleteFunc(records, func(r historyRecord) bool { return r.offset < start }))
		}
	}
	return n
}

// stateAfter returns all that the steps have committed.
func stateAfter(steps []historyStep) historyState {
	state := historyState{records: map[historyPartition][]historyRecord{}}
	for _, s := range steps {
		if s.aborted {
			continue
		}
		for p, r := range s.records {
			state.records[p] = append(state.records[p], r)
		}
		if s.transactional {
			state.offset = s.groupOffset()
		}
	}
	return state
}

// startBetween returns the bounds of a partition's log start offset at a moment between two times.
func (l *historyLedger) startBetween(p historyPartition, earliest, latest time.Time) (atLeast, atMost int64) {
	for _, trim := range l.trims {
		if trim.historyPartition == p && trim.acked.Before(earliest) {
			atLeast = max(atLeast, trim.atLeast)
		}
		if trim.historyPartition == p && trim.sent.Before(latest) {
			atMost = max(atMost, trim.atMost)
		}
	}
	return atLeast, atMost
}

// continuedFrom returns the ledger of a cluster that was restored with the first n steps.
func (l *historyLedger) continuedFrom(n int, restored historyState) *historyLedger {
	next := &historyLedger{steps: slices.Clone(l.steps[:n])}
	for p, start := range restored.starts {
		next.trims = append(next.trims, historyTrim{historyPartition: p, atLeast: start, atMost: start})
	}
	return next
}

func wantLog(t *testing.T, p historyPartition, got, want []historyRecord) {
	t.Helper()
	same := 0
	for same < min(len(got), len(want)) && got[same] == want[same] {
		same++
	}
	if same < max(len(got), len(want)) {
		t.Errorf("%v has %d records, want %d; after %d equal ones it has %v, want %v",
			p, len(got), len(want), same, got[same:min(same+2, len(got))], want[same:min(same+2, len(want))])
	}
}

// wantTable accepts any compaction of the written records that leaves the last value of each key.
func wantTable(t *testing.T, p historyPartition, got, written []historyRecord) {
	t.Helper()
	if i := slices.IndexFunc(got, func(r historyRecord) bool { return !slices.Contains(written, r) }); i >= 0 {
		t.Errorf("%v has %v, which was not committed before the point", p, got[i])
	}
	if got, want := lastValues(got), lastValues(written); !maps.Equal(got, want) {
		t.Errorf("%v has the table %v, want %v", p, got, want)
	}
}

func lastValues(records []historyRecord) map[string]string {
	table := map[string]string{}
	for _, r := range records {
		if table[r.key] = r.value; r.value == "" {
			delete(table, r.key)
		}
	}
	return table
}
