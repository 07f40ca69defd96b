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

// maxOutstanding limits the requests of a connection that await their responses. A client's limit of five is for its retries.
const maxOutstanding = 1024

// replayer is one producer of recorded traffic. Its first error ends the run.
type replayer struct {
	*traffic.Producers // of its first line
	o                  *ProduceOptions
	index              int
	lanes              []*replayLane
	owed               float64               // batches; see request
	pipes              map[string]*wire.Pipe // by leader

	v2           bool        // the cluster has transaction.version 2 (KIP-890)
	coordinators *kgo.Client // nil without a producer id
	idle         chan *identity
	identities   int

	// run sets these.
	m     *Meter
	drain context.Context
	fail  context.CancelCauseFunc
}

type destination struct {
	topic     string
	partition int32
	leader    string
}

type batch struct {
	*wire.Batch
	tally
}

// tally is what is kept of a batch until its response.
type tally struct {
	line                               *ReplayLine
	to                                 destination
	due, sent                          int64
	records, valueBytes, plain, packed int64
}

// connect opens the connections, and gets the first producer id.
func (p *replayer) connect(ctx context.Context) error {
	highest := int16(11)
	if p.v2 {
		highest = 12 // it adds its partitions to the transaction
	}
	for _, l := range p.lanes {
		for _, leaders := range l.Leaders {
			for _, leader := range leaders {
				if p.pipes[leader] != nil {
					continue
				}
				conn, err := p.o.Via.Dial(ctx, leader, p.o.ClientID, dialTimeout)
				if err == nil {
					conn.SetReadBuffer(smallReadBuffer)
					p.pipes[leader], err = conn.Pipe(maxOutstanding, highest)
				}
				if err != nil {
					return err
				}
			}
		}
	}
	p.idle = make(chan *identity, maxIdentities)
	id := p.newIdentity()
	p.idle <- id
	if !p.Idempotent && p.Transaction == 0 {
		return nil
	}
	return cmp.Or(p.connectToCoordinators(), p.initialize(ctx, id))
}

func (p *replayer) disconnect() {
	for _, pipe := range p.pipes {
		pipe.Close()
	}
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
		var pending sync.WaitGroup
		id := <-p.idle
		p.schedule(running, func(batches []batch) { p.send(id, id.stamp(batches), &pending, p.answered) })
		pending.Wait()
	}
	if ctx.Err() != nil {
		return nil
	}
	return context.Cause(running)
}

// send writes a request to each leader of the batches, and passes the outcome of each batch to answered.
func (p *replayer) send(id *identity, batches []batch, pending *sync.WaitGroup, answered func(tally, error)) {
	requests, tallies := map[string]*kmsg.ProduceRequest{}, map[string][]tally{}
	acks := map[string]int16{"all": -1, "1": 1, "0": 0}[p.Acks]
	for _, b := range batches {
		req := cmp.Or(requests[b.to.leader], &kmsg.ProduceRequest{TransactionID: id.name, Acks: acks, TimeoutMillis: produceTimeoutMs})
		i := slices.IndexFunc(req.Topics, func(t kmsg.ProduceRequestTopic) bool { return t.Topic == b.to.topic })
		if i < 0 {
			i, req.Topics = len(req.Topics), append(req.Topics, kmsg.ProduceRequestTopic{Topic: b.to.topic})
		}
		t := &req.Topics[i]
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: b.to.partition, Records: b.Bytes()})
		requests[b.to.leader], tallies[b.to.leader] = req, append(tallies[b.to.leader], b.tally)
	}
	for leader, own := range tallies {
		pending.Add(1)
		p.pipes[leader].Send(requests[leader], func(resp kmsg.Response, err error) {
			defer pending.Done()
			produced, _ := resp.(*kmsg.ProduceResponse)
			for _, t := range own {
				answered(t, cmp.Or(err, errorOf(produced, t.to)))
			}
			if produced != nil {
				p.o.Incidents.throttled(millis(produced.ThrottleMillis))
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

func (p *replayer) answered(t tally, err error) {
	switch {
	case err != nil && p.drain.Err() != nil:
		p.m.Fail(t.records, errUnanswered)
	case err != nil:
		p.m.Fail(t.records, err)
		p.fail(fmt.Errorf("produce to topic %s: %w", t.to.topic, err))
	default:
		t.line.Acknowledged.Add(t.records)
		p.m.Done(p.index, t.due, t.sent, pace.Now(), t.records, t.valueBytes)
		if p.m.Window.contains(t.due) {
			t.line.count(report.Replayed{Records: t.records, Batches: 1, Plain: t.plain, Packed: t.packed})
		}
	}
}
