package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/traffic"
	"kserver/cmd/kbench/wire"
)

// replayer is one producer of recorded traffic. Its first error that is not transient ends the run.
type replayer struct {
	*traffic.Producers // of its first line
	o                  *ProduceOptions
	index              int
	lanes              []*replayLane
	owed               float64 // batches; see request
	requests           int64

	client  *kgo.Client // for the coordinators; nil without a producer id
	mu      sync.Mutex
	leaders map[string]map[int32]string // by topic
	pipes   map[string]*wire.Pipe       // by leader

	v2         bool // the cluster has transaction.version 2 (KIP-890)
	idle       chan *identity
	identities int

	// run sets these.
	m     *Meter
	drain context.Context
	fail  context.CancelCauseFunc
}

// identity is a producer id with its sequence numbers and its unacknowledged batches. One transaction uses it at a time.
type identity struct {
	name      *string // the transactional id, or nil
	id        int64   // -1 for none
	epoch     int16
	sequences map[destination]int32

	sending sync.Mutex // keeps new batches behind those that are repeated
	pending sync.WaitGroup
	mu      sync.Mutex // guards failed while requests are pending
	failed  [][]batch  // by request
}

type destination struct {
	topic     string
	partition int32
}

type batch struct {
	*wire.Batch
	line                               *ReplayLine
	to                                 destination
	due, sent                          int64
	records, valueBytes, plain, packed int64

	request int64 // its number among those of the producer
	err     error // of the last attempt
	inDoubt bool  // an earlier attempt may have stored it
}

func (p *replayer) run(ctx context.Context, m *Meter) error {
	running, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	drain, stop := p.o.draining(running, m.Window)
	defer stop()
	context.AfterFunc(drain, p.disconnect)
	p.m, p.drain, p.fail = m, drain, fail
	if p.Transaction > 0 {
		p.transactions(running)
	} else {
		id := <-p.idle
		p.schedule(running, func(batches []batch) { p.send(id, batches) })
		p.flush(id)
	}
	if ctx.Err() != nil {
		return nil
	}
	return context.Cause(running)
}

// send repeats the batches that have failed. Then it completes and writes the new ones, and does not wait for their responses.
func (p *replayer) send(id *identity, batches []batch) {
	id.sending.Lock()
	defer id.sending.Unlock()
	id.mu.Lock()
	failed := len(id.failed) > 0
	id.mu.Unlock()
	if failed {
		p.settle(id)
	}
	for _, b := range batches {
		if id.id >= 0 {
			b.SetProducer(id.id, id.epoch, id.sequences[b.to])
			id.sequences[b.to] = wire.NextSequence(id.sequences[b.to], b.Count())
		}
		b.Seal()
	}
	p.write(id, batches)
}

// flush waits until all batches are counted.
func (p *replayer) flush(id *identity) {
	id.sending.Lock()
	defer id.sending.Unlock()
	p.settle(id)
}

// settle waits for all responses, and repeats the failed requests in their order until none is left. The caller holds id.sending.
func (p *replayer) settle(id *identity) {
	left := p.toRepeat(id)
	err := retry(p.drain, func() error {
		if err := p.reconnect(slices.Concat(left...)); err != nil {
			return err
		}
		for _, batches := range left {
			p.write(id, batches)
		}
		left = p.toRepeat(id)
		if len(left) > 0 {
			return left[0][0].err
		}
		return nil
	})
	p.count(slices.Concat(left...), err)
}

// toRepeat waits for all responses, and returns the failed batches that another attempt can store. It counts the others.
func (p *replayer) toRepeat(id *identity) (left [][]batch) {
	id.pending.Wait()
	slices.SortFunc(id.failed, func(a, b []batch) int { return cmp.Compare(a[0].request, b[0].request) })
	gap := map[destination]bool{}
	for _, batches := range id.failed {
		var again []batch
		for _, b := range batches {
			outOfOrder := errors.Is(b.err, kerr.OutOfOrderSequenceNumber) || errors.Is(b.err, kerr.DuplicateSequenceNumber)
			switch {
			case transient(b.err), outOfOrder && gap[b.to]:
				b.inDoubt = b.inDoubt || !outOfOrder && !errors.Is(b.err, kerr.ConcurrentTransactions)
				again, gap[b.to] = append(again, b), true
			case outOfOrder && b.inDoubt: // the broker has it, but recognizes only a producer's last five batches
				p.answered(b, nil)
			default:
				p.answered(b, b.err)
			}
		}
		if again != nil {
			left = append(left, again)
		}
	}
	id.failed = nil
	return left
}

// write sends a request to each leader of the batches. It counts those that succeed, and adds the others to id.failed.
func (p *replayer) write(id *identity, batches []batch) {
	for pipe, own := range p.route(batches) {
		req := &kmsg.ProduceRequest{TransactionID: id.name, Acks: Acks[p.Acks], TimeoutMillis: produceTimeoutMs}
		for _, b := range own {
			i := slices.IndexFunc(req.Topics, func(t kmsg.ProduceRequestTopic) bool { return t.Topic == b.to.topic })
			if i < 0 {
				i, req.Topics = len(req.Topics), append(req.Topics, kmsg.ProduceRequestTopic{Topic: b.to.topic})
			}
			t := &req.Topics[i]
			t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: b.to.partition, Records: b.Bytes()})
		}
		id.pending.Add(1)
		pipe.Send(req, func(resp kmsg.Response, err error) {
			defer id.pending.Done()
			produced, _ := resp.(*kmsg.ProduceResponse)
			if produced != nil {
				p.o.Incidents.throttled(millis(produced.ThrottleMillis))
			}
			var failed []batch
			for _, b := range own {
				b.err = cmp.Or(err, errorOf(produced, b.to))
				if b.err == nil {
					p.answered(b, nil)
				} else {
					failed = append(failed, b)
				}
			}
			if failed != nil {
				id.mu.Lock()
				defer id.mu.Unlock()
				id.failed = append(id.failed, failed)
				go p.send(id, nil) // the next request may be far off
			}
		})
	}
}

// errorOf returns the error of a partition in a response, which is nil with acks=0.
func errorOf(resp *kmsg.ProduceResponse, to destination) error {
	if resp == nil {
		return nil
	}
	for _, t := range resp.Topics {
		for _, partition := range t.Partitions {
			if partition.Partition == to.partition && t.Topic == to.topic {
				return kerr.ErrorForCode(partition.ErrorCode)
			}
		}
	}
	return errors.New("the response lacks a partition")
}

func (p *replayer) count(batches []batch, err error) {
	for _, b := range batches {
		p.answered(b, err)
	}
}

func (p *replayer) answered(b batch, err error) {
	switch {
	case err != nil && p.drain.Err() != nil:
		p.m.Fail(b.records, errUnanswered)
	case err != nil:
		p.m.Fail(b.records, err)
		p.fail(fmt.Errorf("produce to topic %s: %w", b.to.topic, err))
	default:
		b.line.Acknowledged.Add(b.records)
		p.m.Done(p.index, b.due, b.sent, pace.Now(), b.records, b.valueBytes)
		if p.m.Window.contains(b.due) {
			b.line.count(report.Replayed{Records: b.records, Batches: 1, Plain: b.plain, Packed: b.packed})
		}
	}
}
