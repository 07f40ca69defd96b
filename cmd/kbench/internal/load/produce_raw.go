package load

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kserver/cmd/kbench/integrity"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/wire"
)

const (
	dialTimeout      = 10 * time.Second
	produceTimeoutMs = 30_000
)

// RawProducers are producers of the raw driver that are connected and have encoded their requests.
type RawProducers []*rawProducer

// PrepareRaw connects producers of the raw driver, o.Connections per producer to each broker that leads a partition,
// and encodes their requests. Run or Close must follow.
func PrepareRaw(ctx context.Context, o *ProduceOptions) (RawProducers, error) {
	lanes := rawLanes(o.Producers, o.Leaders)
	ps := make(RawProducers, len(lanes))
	err := RunAll(ctx, len(lanes), func(ctx context.Context, i int) (err error) {
		ps[i], err = newRawProducer(ctx, o, i, lanes)
		return err
	})
	if err != nil {
		ps.Close()
		return nil, err
	}
	return ps, nil
}

// Close disconnects producers that have not run. After Run, it does nothing.
func (ps RawProducers) Close() {
	for _, p := range ps {
		if p != nil {
			_ = p.close() // nothing is in flight
		}
	}
}

// Run produces until the meter's window or ctx ends, waits for the outstanding responses, and
// closes the connections. The meter needs a worker for each element of ps.
func (ps RawProducers) Run(ctx context.Context, m *Meter) error {
	return RunAll(ctx, len(ps), func(ctx context.Context, i int) error { return ps[i].run(ctx, m) })
}

// rawProducer is one lane. Without a rate and with one link, a single goroutine writes and reads (saturate). Otherwise one goroutine writes
// to the links round-robin, and each link has a goroutine that reads responses.
type rawProducer struct {
	o      *ProduceOptions
	m      *Meter // set by run
	worker int    // index among the lanes, for the meter
	lanes  int    // of all producers of the topic
	lane   lane
	links  []*rawConn
	frames []*rawFrame
	count  int // records per batch
	id     int64
	epoch  int16
}

// rawConn is one connection.
type rawConn struct {
	conn   *wire.Conn
	reader *wire.ProduceReader
	slots  chan struct{} // one token per unanswered request; its capacity is the pipeline
	// flying holds the in-flight requests, in order. It never overflows: the writer takes a token
	// before it adds a request, and the reader returns the token after it removes one.
	flying chan flight
}

// rawFrame is a reusable request for one partition.
type rawFrame struct {
	*wire.ProduceFrame
	*sequences       // shared by the frames of a partition
	valueBytes int64 // before compression
}

// sequences holds a producer's position in one partition.
type sequences struct {
	stampSeq int64 // next sequence number of the stamps
	baseSeq  int32 // next base sequence of the idempotent producer
}

type flight struct {
	corr      int32
	partition int32
	firstSeq  int64
	bytes     int64 // of the values
	due, sent int64
}

// manyConnections is the number of connections per producer at which small read buffers are used.
// Produce responses are short, and buffers of the usual size would need gigabytes.
const manyConnections, smallReadBuffer = 16, 4 << 10

// variedFrames is the minimum number of different batches that a lane compresses. A CPU learns the
// branches of decompressing a single batch, which would flatter the broker.
const variedFrames = 16

func newRawProducer(ctx context.Context, o *ProduceOptions, index int, lanes []lane) (*rawProducer, error) {
	p := &rawProducer{o: o, worker: index, lanes: len(lanes), lane: lanes[index], count: o.recordsPerBatch(), id: -1, epoch: -1}
	for range max(1, o.Connections) {
		link, err := newRawLink(ctx, o, p.lane.addr)
		if err != nil {
			return nil, errors.Join(err, p.close())
		}
		p.links = append(p.links, link)
	}
	if err := p.prepare(); err != nil {
		return nil, errors.Join(err, p.close())
	}
	return p, nil
}

func newRawLink(ctx context.Context, o *ProduceOptions, addr string) (*rawConn, error) {
	conn, err := o.Via.Dial(ctx, addr, o.ClientID, dialTimeout)
	if err != nil {
		return nil, err
	}
	if o.Connections >= manyConnections {
		conn.SetReadBuffer(smallReadBuffer)
	}
	reader, err := conn.NewProduceReader()
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	inFlight := o.Pipeline
	if o.InFlight > 0 {
		inFlight = o.InFlight
	}
	return &rawConn{conn: conn, reader: reader, slots: make(chan struct{}, inFlight), flying: make(chan flight, inFlight)}, nil
}

// prepare encodes the frames. They are valid on every link, because all links go to the same broker.
func (p *rawProducer) prepare() (err error) {
	conn := p.links[0].conn
	if p.o.Idempotent {
		if p.id, p.epoch, err = conn.InitProducerID(); err != nil {
			return err
		}
	}
	positions := make([]sequences, len(p.lane.partitions))
	for pass := 0; pass == 0 || p.o.Codec != wire.CodecNone && len(p.frames) < variedFrames; pass++ {
		for i, partition := range p.lane.partitions {
			f, err := p.encode(conn, partition, int64(pass*p.count))
			if err != nil {
				return err
			}
			f.sequences = &positions[i]
			p.frames = append(p.frames, f)
		}
	}
	return nil
}

// encode returns a frame with the payload's values for a partition, starting at sequence number first.
func (p *rawProducer) encode(conn *wire.Conn, partition int32, first int64) (*rawFrame, error) {
	f, values := new(rawFrame), make([][]byte, p.count)
	for i := range values {
		values[i] = p.o.Payload.Value(nil, integrity.Stamp{Producer: uint32(p.lane.worker), Partition: partition, Sequence: first + int64(i)})
		f.valueBytes += int64(len(values[i]))
	}
	batch, err := wire.EncodeValues(values, p.o.Codec, time.Now().UnixMilli())
	if err != nil {
		return nil, err
	}
	f.ProduceFrame, err = conn.NewProduceFrame(p.o.Topic, partition, p.o.Acks, produceTimeoutMs, batch)
	return f, err
}

// run writes until the window ends, then waits for the outstanding responses.
func (p *rawProducer) run(ctx context.Context, m *Meter) error {
	p.m = m
	if err := p.setDeadline(pace.Wall(m.Window.End + int64(p.o.Drain))); err != nil {
		return errors.Join(err, p.close())
	}
	// An interrupted run stops waiting for responses after interruptGrace. If the deadline cannot be set, Close reports the cause.
	stop := context.AfterFunc(ctx, func() { _ = p.setDeadline(time.Now().Add(interruptGrace)) })
	defer stop()
	var err error
	if p.o.Rate == 0 && p.o.Acks != 0 && len(p.links) == 1 {
		err = p.saturate(ctx, p.links[0])
	} else {
		err = p.exchange(ctx)
	}
	for _, l := range p.links {
		for range l.flying { // the channel is closed; drain what a failed reader left
			p.m.Fail(int64(p.count), errUnanswered)
		}
	}
	if cutOff(err) { // the meter has counted what is unanswered or unsent
		err = nil
	}
	return errors.Join(err, p.close())
}

// saturate keeps the pipeline of a link full until the window ends. It reads all available responses, and sends as many new requests in one
// write. The client shares the machine with the broker, and this way needs few system calls and no second goroutine.
func (p *rawProducer) saturate(ctx context.Context, l *rawConn) error {
	defer close(l.flying)
	for corr := int32(0); ; {
		for len(l.flying) < cap(l.flying) && ctx.Err() == nil {
			due := pace.Now() // a batch is due as soon as the pipeline has space
			if due >= p.m.Window.End {
				break
			}
			f, fl := p.next(corr, due)
			l.flying <- fl
			if err := l.conn.QueueFrame(f.Bytes(), corr); err != nil {
				return fmt.Errorf("send to %s: %w", p.lane.addr, err)
			}
			corr++
		}
		if err := l.conn.Flush(); err != nil {
			return fmt.Errorf("send to %s: %w", p.lane.addr, err)
		}
		if len(l.flying) == 0 {
			return nil
		}
		for more := true; more; more = len(l.flying) > 0 && l.reader.Ready() {
			if err := p.answered(l, <-l.flying); err != nil {
				return err
			}
		}
	}
}

// exchange sends requests on schedule until the window ends, and reads the responses concurrently.
func (p *rawProducer) exchange(ctx context.Context) error {
	return RunAll(ctx, len(p.links)+1, func(failed context.Context, i int) error {
		if i < len(p.links) {
			return p.receive(p.links[i])
		}
		// A failed reader must not leave the writer blocked in a write.
		defer context.AfterFunc(failed, func() { _ = p.setDeadline(time.Now().Add(interruptGrace)) })()
		unsent, err := p.send(failed)
		if ctx.Err() == nil {
			p.m.Unsent(unsent * int64(p.count))
		}
		for _, l := range p.links {
			close(l.flying)
		}
		return err
	})
}

func (p *rawProducer) setDeadline(t time.Time) (err error) {
	for _, l := range p.links {
		err = errors.Join(err, l.conn.SetDeadline(t))
	}
	return err
}

func (p *rawProducer) close() (err error) {
	for _, l := range p.links {
		err = errors.Join(err, l.conn.Close())
	}
	return err
}

// send returns the number of batches of its schedule that it has not sent.
func (p *rawProducer) send(ctx context.Context) (unsent int64, _ error) {
	topics := float64(max(1, p.o.Topics))
	rate := p.o.Rate / topics * p.lane.share / float64(p.count) // batches per second of this lane
	start, end := p.m.Window.Start, p.m.Window.End
	if rate > 0 {
		start += int64(1e9 / rate * (float64(p.worker) + float64(p.o.TopicIndex)/topics) / float64(p.lanes)) // lanes take turns
	}
	clock := pace.LockThread()
	defer clock.Release()
	pacer := pace.New(pace.Split(start, rate, 0, 1), clock)
	for corr := int32(0); ; corr++ {
		due, ok := pacer.Wait(ctx, end)
		if !ok {
			return pacer.Left(end), nil
		}
		link := p.links[int(corr)%len(p.links)]
		if p.o.Acks != 0 {
			select {
			case link.slots <- struct{}{}:
			case <-ctx.Done():
				return 1 + pacer.Left(end), nil
			}
			if rate == 0 { // without a rate, a batch is due as soon as the pipeline has space
				due = pace.Now()
			}
		}
		f, fl := p.next(corr, due)
		if p.o.Acks != 0 {
			link.flying <- fl // never blocks: see its declaration
		}
		if err := link.conn.WriteFrame(f.Bytes(), corr); err != nil {
			return pacer.Left(end), fmt.Errorf("send to %s: %w", p.lane.addr, err)
		}
		if p.o.Acks == 0 {
			p.m.Done(p.worker, due, fl.sent, pace.Now(), int64(p.count), fl.bytes)
		}
	}
}

// next brings the frame of the next request up to date.
func (p *rawProducer) next(corr int32, due int64) (*rawFrame, flight) {
	f := p.frames[int(corr)%len(p.frames)]
	fl := flight{corr: corr, partition: f.Partition, firstSeq: f.stampSeq, bytes: f.valueBytes, due: due}
	p.patch(f, due)
	fl.sent = pace.Now()
	return f, fl
}

// patch updates a frame: its stamps and base sequence, if enabled, and then its checksum.
func (p *rawProducer) patch(f *rawFrame, due int64) {
	stream := ledgerStream(p.lane.worker, f.Partition)
	if p.o.Payload.Stamped {
		for i := range p.count {
			p.o.Payload.Restamp(f.Batch.Value(i), integrity.Stamp{
				Producer: stream.Producer, Partition: f.Partition, Sequence: f.stampSeq + int64(i), Time: due,
			})
		}
	}
	if p.o.Idempotent {
		f.Batch.SetProducer(p.id, p.epoch, f.baseSeq)
	}
	if p.o.Payload.Stamped || p.o.Idempotent {
		f.Batch.Seal()
	}
	if p.o.Ledger != nil {
		p.o.Ledger.Next(stream, int64(p.count))
	}
	f.stampSeq += int64(p.count)
	f.baseSeq = wire.NextSequence(f.baseSeq, p.count)
}

// receive reads a link's responses until the writer has closed flying and no request is outstanding.
func (p *rawProducer) receive(l *rawConn) error {
	for f := range l.flying {
		if err := p.answered(l, f); err != nil {
			return err
		}
		<-l.slots
	}
	return nil
}

// answered reads the response to f, the oldest in-flight request of a link.
func (p *rawProducer) answered(l *rawConn, f flight) error {
	res, err := l.reader.Next()
	now := pace.Now()
	if err == nil && (res.Correlation != f.corr || res.Partition != f.partition) {
		err = fmt.Errorf("got response %d for partition %d, expected response %d for partition %d",
			res.Correlation, res.Partition, f.corr, f.partition)
	}
	if err != nil {
		p.m.Fail(int64(p.count), errUnanswered)
		return fmt.Errorf("response from %s: %w", p.lane.addr, err)
	}
	p.o.Incidents.throttled(millis(res.ThrottleMs))
	if res.Err != nil {
		p.m.Fail(int64(p.count), res.Err)
		if denied(res.Err) {
			return fmt.Errorf("produce to topic %s: %w", p.o.Topic, res.Err)
		}
		return nil
	}
	if p.o.Ledger != nil {
		p.o.Ledger.Ack(ledgerStream(p.lane.worker, f.partition), f.firstSeq, int64(p.count))
	}
	p.m.Done(p.worker, f.due, f.sent, now, int64(p.count), f.bytes)
	return nil
}
