package load

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cmd/kbench/integrity"
	"kserver/cmd/kbench/internal/pace"
)

// recordOverheadBytes is the size of a batch with one record, without the value.
const recordOverheadBytes = 1024

// transactionBackoff is the retry backoff while a producer's previous transaction is still completing, as in Kafka's producer. franz-go
// refreshes its metadata before it retries, by default at most every 5 seconds.
const transactionBackoff = 100 * time.Millisecond

type kgoProducer struct {
	o      *ProduceOptions
	m      *Meter
	index  int
	client *kgo.Client
	slots  chan struct{} // closed loop: one token per unanswered record; nil in an open loop
	free   chan []byte   // values to use again
	failed atomic.Bool   // a record has failed since the transaction began

	pending sync.WaitGroup          // records whose outcome the client has not reported
	abort   context.CancelCauseFunc // ends the run after a denial
}

func newKgoProducer(o *ProduceOptions, m *Meter, index int) (*kgoProducer, error) {
	acks := map[int16]kgo.Acks{-1: kgo.AllISRAcks(), 0: kgo.NoAck(), 1: kgo.LeaderAck()}[o.Acks]
	batchBytes := max(o.BatchBytes, o.Payload.Largest+recordOverheadBytes)
	opts := []kgo.Opt{
		kgo.DefaultProduceTopic(o.Topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RequiredAcks(acks),
		kgo.ProducerBatchCompression(kgoCodec(int8(o.Codec))),
		kgo.ProducerBatchMaxBytes(int32(batchBytes)),
		kgo.ProducerLinger(o.Linger),
		kgo.MaxBufferedRecords(o.Buffered),
		kgo.WithHooks(o.Incidents),
	}
	if !o.Idempotent {
		// An idempotent client sets its own limit of in-flight requests.
		opts = append(opts, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(o.Pipeline))
	}
	if o.TransactionRecords > 0 {
		opts = append(opts, kgo.TransactionalID(fmt.Sprintf("%s-%d", o.TransactionalID, o.TopicIndex*o.Producers+index)),
			kgo.MetadataMinAge(transactionBackoff))
	}
	client, err := o.Via.NewClient(o.Brokers, o.ClientID, opts...)
	if err != nil {
		return nil, fmt.Errorf("producer: %w", err)
	}
	p := &kgoProducer{o: o, m: m, index: index, client: client, free: make(chan []byte, o.Buffered)}
	if o.InFlight > 0 {
		p.slots = make(chan struct{}, o.InFlight)
	}
	return p, nil
}

func kgoCodec(codec int8) kgo.CompressionCodec {
	return [...]kgo.CompressionCodec{
		kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression(),
	}[codec]
}

// run sends until the window ends, waits for the outstanding responses, and closes the client.
func (p *kgoProducer) run(ctx context.Context) (err error) {
	ctx, p.abort = context.WithCancelCause(ctx)
	defer p.abort(nil)
	drain, stop := p.o.draining(ctx, p.m.Window)
	defer stop()

	clock := pace.LockThread()
	defer clock.Release()
	if p.o.TransactionRecords > 0 {
		err = p.transact(ctx, drain, clock)
	} else {
		p.send(ctx, drain, clock)
		_ = p.client.Flush(drain) // Close fails what is left
	}
	p.client.Close()
	p.pending.Wait()
	if cause := context.Cause(ctx); denied(cause) {
		return fmt.Errorf("produce to topic %s: %w", p.o.Topic, cause)
	}
	return err
}

// draining returns the context of the wait for responses. It lasts until the drain time is over, or for interruptGrace after ctx.
func (o *ProduceOptions) draining(ctx context.Context, w Window) (context.Context, context.CancelFunc) {
	drain, stop := context.WithDeadline(context.WithoutCancel(ctx), pace.Wall(w.End+int64(o.Drain)))
	context.AfterFunc(ctx, func() { time.AfterFunc(interruptGrace, stop) })
	return drain, stop
}

// interruptGrace is how long an interrupted run still waits for outstanding responses.
const interruptGrace = time.Second

func (p *kgoProducer) send(ctx, drain context.Context, clock pace.Clock) {
	pacer := pace.New(p.o.schedule(p.m.Window, p.index, 1), clock)
	places := p.places(p.o.recordsPerBatch())
	for {
		due, ok := pacer.Wait(ctx, p.m.Window.End)
		if !ok {
			return
		}
		if p.slots != nil {
			select {
			case p.slots <- struct{}{}:
			case <-drain.Done():
			}
			if p.o.Rate == 0 { // without a rate, a record is due as soon as the client can accept it
				due = pace.Now()
			}
		}
		if drain.Err() != nil {
			if ctx.Err() == nil { // too far behind the schedule
				p.m.Unsent(1 + pacer.Left(p.m.Window.End))
			}
			return
		}
		p.produce(drain, places.next(), due)
	}
}

// place is a record's partition, and its sequence number among this producer's records there.
type place struct {
	partition int32
	seq       int64
	key       []byte
}

// places assigns a producer's records to partitions: by their keys, or else switching to the next
// partition after a fixed number of records.
type places struct {
	each, left int // records per partition before switching to the next
	partition  int32
	sequences  []int64
	keys       *keys // nil without keys
}

// places returns an assigner that switches partitions after that many records, or after each record with o.RoundRobin.
func (p *kgoProducer) places(each int) *places {
	if p.o.RoundRobin {
		each = 1
	}
	n := len(p.o.Leaders)
	s := &places{each: each, left: each, partition: int32(p.index % n), sequences: make([]int64, n)}
	if p.o.Keys > 0 {
		s.keys = newKeys(p.o.Keys, p.o.KeyDistribution, p.o.TopicIndex*p.o.Producers+p.index)
	}
	return s
}

func (s *places) next() place {
	var key []byte
	if s.keys != nil {
		key, s.partition = s.keys.next(len(s.sequences))
	} else if s.left == 0 {
		s.left = s.each
		s.partition = (s.partition + 1) % int32(len(s.sequences))
	}
	s.left--
	s.sequences[s.partition]++
	return place{s.partition, s.sequences[s.partition] - 1, key}
}

// buffer returns memory for a value.
func (p *kgoProducer) buffer() []byte {
	select {
	case value := <-p.free:
		return value
	default:
		return make([]byte, 0, p.o.RecordSize)
	}
}

// produce passes one record of the payload to the client, and returns the size of its value.
func (p *kgoProducer) produce(ctx context.Context, to place, due int64) int {
	value := p.o.Payload.Value(p.buffer(), integrity.Stamp{Producer: uint32(p.index), Partition: to.partition, Sequence: to.seq, Time: due})
	if p.o.Ledger != nil {
		if first := p.o.Ledger.Next(ledgerStream(p.index, to.partition), 1); first != to.seq {
			panic(fmt.Sprintf("load: sequence is %d, but the ledger expects %d", to.seq, first))
		}
	}
	sent := pace.Now()
	p.pending.Add(1)
	p.client.Produce(ctx, &kgo.Record{Partition: to.partition, Key: to.key, Value: value}, func(r *kgo.Record, err error) {
		defer p.pending.Done()
		p.answered(to, due, sent, r.Value, err)
	})
	return len(value)
}

func (p *kgoProducer) answered(to place, due, sent int64, value []byte, err error) {
	now := pace.Now()
	if p.slots != nil {
		<-p.slots
	}
	if err != nil {
		if cutOff(err) {
			err = errUnanswered
		} else if denied(err) {
			p.abort(err)
		}
		p.m.Fail(1, err)
		p.failed.Store(true)
		return
	}
	if p.o.TransactionRecords == 0 { // else the commit acknowledges it
		p.ack(to)
	}
	p.m.Done(p.index, due, sent, now, 1, int64(len(value)))
	select {
	case p.free <- value:
	default:
	}
}

// ack notes that the record at this place is acknowledged.
func (p *kgoProducer) ack(at place) {
	if p.o.Ledger != nil && p.o.Acks != 0 {
		p.o.Ledger.Ack(ledgerStream(p.index, at.partition), at.seq, 1)
	}
}
