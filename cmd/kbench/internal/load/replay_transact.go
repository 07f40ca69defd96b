package load

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cmd/kbench/internal/report"
)

const (
	// maxIdentities limits the transactions that one producer has under way. If a transaction is due before the last has ended, it takes
	// another transactional id, so that a slow cluster gets as many commits as a fast one.
	maxIdentities = 64
	// maxTransactionTime ends a transaction well before its timeout, also if a low --scale leaves it without its records.
	maxTransactionTime, transactionTimeout = 40 * time.Second, time.Minute
)

func (p *replayer) newIdentity() *identity {
	id := &identity{id: -1, sequences: map[destination]int32{}}
	p.identities++
	if p.Transaction > 0 {
		id.name = new(fmt.Sprint(p.o.TransactionalID, "-", p.index, "-", p.identities))
	}
	return id
}

// initialize gets a producer id. That also aborts an open transaction.
func (p *replayer) initialize(ctx context.Context, id *identity) error {
	ctx, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = id.name, int32(transactionTimeout.Milliseconds())
	return retry(ctx, func() error {
		resp, err := req.RequestWith(ctx, p.client)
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
	p.schedule(ctx, func(batches []batch) {
		if open == nil {
			if len(p.idle) == 0 && p.identities < maxIdentities {
				p.idle <- p.newIdentity()
			}
			id, t := <-p.idle, &transaction{requests: make(chan []batch, p.depth(maxIdentities)), began: batches[0].due}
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
	added, measured, first := map[destination]bool{}, map[*ReplayLine]float64{}, true
	for batches := range t.requests {
		queued := [][]batch{batches}
		for range len(t.requests) {
			queued = append(queued, <-t.requests)
		}
		if err == nil && !p.v2 {
			err = p.addPartitions(id, slices.Concat(queued...), added)
		}
		for _, batches := range queued {
			for _, b := range batches {
				if p.m.Window.contains(b.due) {
					measured[b.line] += float64(b.records)
				}
			}
			if err != nil {
				p.count(batches, err)
				continue
			}
			p.send(id, batches)
			if first && p.v2 { // it is refused until the last transaction has ended
				p.flush(id)
			}
			first = false
		}
	}
	p.flush(id)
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

// addPartitions adds the partitions of the batches that the transaction lacks, in one request.
func (p *replayer) addPartitions(id *identity, batches []batch, added map[destination]bool) error {
	partitions := map[string][]int32{}
	for _, b := range batches {
		if !added[b.to] {
			partitions[b.to.topic], added[b.to] = append(partitions[b.to.topic], b.to.partition), true
		}
	}
	if len(partitions) == 0 {
		return nil
	}
	req := &kmsg.AddPartitionsToTxnRequest{TransactionalID: *id.name, ProducerID: id.id, ProducerEpoch: id.epoch}
	for topic, own := range partitions {
		req.Topics = append(req.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: topic, Partitions: own})
	}
	return retry(p.drain, func() error {
		resp, err := req.RequestWith(p.drain, p.client)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, partition := range t.Partitions {
				err = cmp.Or(err, kerr.ErrorForCode(partition.ErrorCode))
			}
		}
		return err
	})
}

func (p *replayer) commit(id *identity) error {
	req := &kmsg.EndTxnRequest{TransactionalID: *id.name, ProducerID: id.id, ProducerEpoch: id.epoch, Commit: true}
	return retry(p.drain, func() error {
		resp, err := req.RequestWith(p.drain, p.client)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err == nil && resp.Version >= 5 { // each transaction has its own epoch
			id.id, id.epoch, id.sequences = resp.ProducerID, resp.ProducerEpoch, map[destination]int32{}
		}
		return err
	})
}
