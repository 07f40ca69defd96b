package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/wire"
)

const (
	// maxIdentities limits the transactions that one producer has under way. If a transaction is due before the last has ended, it takes
	// another transactional id, so that a slow cluster gets as many commits as a fast one.
	maxIdentities = 64
	// maxQueuedBytes limits the values that wait in the transactions of the producers of a line.
	maxQueuedBytes = 1 << 30
	// maxTransactionTime ends a transaction well before its timeout, also if a low --scale leaves it without its records.
	maxTransactionTime, transactionTimeout = 40 * time.Second, time.Minute
	retryBackoff                           = 20 * time.Millisecond
)

// identity is a producer id with its sequence numbers. One goroutine uses it at a time.
type identity struct {
	name      *string // the transactional id, or nil
	id        int64   // -1 for none
	epoch     int16
	sequences map[destination]int32
}

func (p *replayer) newIdentity() *identity {
	id := &identity{id: -1, sequences: map[destination]int32{}}
	p.identities++
	if p.Transaction > 0 {
		id.name = new(fmt.Sprint(p.o.TransactionalID, "-", p.index, "-", p.identities))
	}
	return id
}

// stamp completes the batches.
func (id *identity) stamp(batches []batch) []batch {
	for _, b := range batches {
		if id.id >= 0 {
			b.SetProducer(id.id, id.epoch, id.sequences[b.to])
			id.sequences[b.to] = wire.NextSequence(id.sequences[b.to], b.Count())
		}
		b.Seal()
	}
	return batches
}

func (p *replayer) connectToCoordinators() (err error) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.AddPartitionsToTxn), 3) // later ones are for brokers
	if !p.v2 {
		versions.SetMaxKeyVersion(int16(kmsg.EndTxn), 4)
	}
	p.coordinators, err = kgo.NewClient(append(p.o.Via.Options(),
		kgo.SeedBrokers(p.o.Brokers...), kgo.ClientID(p.o.ClientID), kgo.MaxVersions(versions), kgo.DisableClientMetrics())...)
	return err
}

// retry repeats f while a coordinator is not ready, or is still completing the previous transaction.
func retry(ctx context.Context, f func() error) error {
	for {
		if err := f(); !transient(err) || pace.Sleep(ctx, retryBackoff) != nil {
			return err
		}
	}
}

func transient(err error) bool {
	return kerr.IsRetriable(err) || errors.Is(err, kerr.ConcurrentTransactions)
}

// initialize gets a producer id. That also aborts an open transaction.
func (p *replayer) initialize(ctx context.Context, id *identity) error {
	ctx, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = id.name, int32(transactionTimeout.Milliseconds())
	return retry(ctx, func() error {
		resp, err := req.RequestWith(ctx, p.coordinators)
		if err == nil {
			id.id, id.epoch, err = resp.ProducerID, resp.ProducerEpoch, kerr.ErrorForCode(resp.ErrorCode)
		}
		return err
	})
}

// transaction passes its requests from the schedule to its own goroutine.
type transaction struct {
	requests chan []batch
	began    int64
	records  float64 // final when requests is closed
}

// transactions runs the schedule, and ends each transaction after the recorded number of records.
func (p *replayer) transactions(ctx context.Context) {
	var running sync.WaitGroup
	var open *transaction
	var records float64 // past the last full transaction, so that the mean stays when a request does not fit
	requestBytes := p.Request * p.Batch.Mean() * p.RecordBytes()
	queue := int(min(maxOutstanding, maxQueuedBytes/maxIdentities/float64(p.Count)/requestBytes))
	p.schedule(ctx, func(batches []batch) {
		if open == nil {
			if len(p.idle) == 0 && p.identities < maxIdentities {
				p.idle <- p.newIdentity()
			}
			id, t := <-p.idle, &transaction{requests: make(chan []batch, queue), began: batches[0].due}
			running.Go(func() { p.transact(ctx, id, t) })
			open = t
		}
		for _, b := range batches {
			records, open.records = records+float64(b.records), open.records+float64(b.records)
		}
		open.requests <- batches
		_, next := p.first()
		if records >= p.Transaction || next-open.began >= int64(maxTransactionTime) {
			close(open.requests)
			open, records = nil, math.Mod(max(records, p.Transaction), p.Transaction)
		}
	})
	if open != nil {
		open.records = p.Transaction // it counts only as a part of a commit
		close(open.requests)
	}
	running.Wait()
}

// transact sends the requests of a transaction as they become due, and commits it.
func (p *replayer) transact(ctx context.Context, id *identity, t *transaction) {
	defer func() { p.idle <- id }()
	var err error
	if id.id < 0 {
		err = p.initialize(p.drain, id)
	}
	var pending sync.WaitGroup
	added, measured := map[destination]bool{}, map[*ReplayLine]float64{}
	for batches := range t.requests {
		known := true
		for _, b := range batches {
			known, added[b.to] = known && added[b.to], true
			if p.m.Window.contains(b.due) {
				measured[b.line] += float64(b.records)
			}
		}
		switch {
		case err != nil:
			p.count(batches, err)
		case known:
			p.send(id, id.stamp(batches), &pending, p.answered)
		default:
			err = p.enter(id, id.stamp(batches))
		}
	}
	pending.Wait()
	if err == nil {
		err = p.commit(id)
	}
	if err == nil {
		for line, n := range measured {
			line.count(report.Replayed{Commits: n / t.records})
		}
		return
	}
	if p.drain.Err() == nil { // else the meter or the consumers show what is missing
		p.fail(fmt.Errorf("transaction %s: %w", *id.name, err))
	}
	// An open transaction would block the consumers in the next steps of a search. After a failure, its own timeout aborts it.
	_ = p.initialize(ctx, id)
}

func (p *replayer) count(batches []batch, err error) {
	for _, b := range batches {
		p.answered(b.tally, err)
	}
}

// enter sends a request with partitions that are new to the transaction, and waits. The coordinator may refuse those at first.
func (p *replayer) enter(id *identity, batches []batch) error {
	err := retry(p.drain, func() (refusal error) {
		if err := p.addPartitions(id, batches); err != nil {
			return err
		}
		var pending sync.WaitGroup
		var errs sync.Map
		p.send(id, batches, &pending, func(t tally, err error) { errs.Store(t.to, err) })
		pending.Wait()
		batches = slices.DeleteFunc(batches, func(b batch) bool {
			outcome, _ := errs.Load(b.to)
			if err, failed := outcome.(error); failed {
				refusal = cmp.Or(refusal, err)
				return false
			}
			p.answered(b.tally, nil)
			return true
		})
		return refusal
	})
	p.count(batches, err)
	return err
}

func (p *replayer) addPartitions(id *identity, batches []batch) error {
	if p.v2 {
		return nil
	}
	req := &kmsg.AddPartitionsToTxnRequest{TransactionalID: *id.name, ProducerID: id.id, ProducerEpoch: id.epoch}
	partitions := map[string][]int32{}
	for _, b := range batches {
		partitions[b.to.topic] = append(partitions[b.to.topic], b.to.partition)
	}
	for topic, own := range partitions {
		req.Topics = append(req.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: topic, Partitions: own})
	}
	resp, err := req.RequestWith(p.drain, p.coordinators)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, partition := range t.Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(partition.ErrorCode))
		}
	}
	return err
}

func (p *replayer) commit(id *identity) error {
	req := &kmsg.EndTxnRequest{TransactionalID: *id.name, ProducerID: id.id, ProducerEpoch: id.epoch, Commit: true}
	return retry(p.drain, func() error {
		resp, err := req.RequestWith(p.drain, p.coordinators)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err == nil && resp.Version >= 5 { // each transaction has its own epoch
			id.id, id.epoch, id.sequences = resp.ProducerID, resp.ProducerEpoch, map[destination]int32{}
		}
		return err
	})
}
