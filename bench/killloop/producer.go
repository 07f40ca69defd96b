package main

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cmd/kbench/integrity"
)

const (
	// bufferedRecords is the number of records that a producer buffers while the broker is down;
	// then it blocks.
	bufferedRecords = 2000
	// sendInterval is the time between two bursts of one producer.
	sendInterval = 5 * time.Millisecond
	// maxErrorKinds limits the number of distinct error messages that are counted separately.
	maxErrorKinds = 16
)

// load runs the producers. drain stops them and waits for the responses.
type load struct {
	run      uint64
	ledger   *integrity.Ledger
	promises *promises
	clients  []*kgo.Client
	cancel   context.CancelFunc
	wg       sync.WaitGroup

	attempted, failed atomic.Int64

	mu     sync.Mutex
	waits  *waits    // nil unless a measurement is in progress
	first  time.Time // the first acknowledgement since the last call of firstAckSince; zero when none came
	errors map[string]int64
}

func newProducer(o *options, addrs []string, topic string) (*kgo.Client, error) {
	return kgo.NewClient(append(clientOptions(o, addrs),
		kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), // the check reads batches itself
		kgo.ProducerLinger(0),
		kgo.MaxBufferedRecords(bufferedRecords),
		kgo.RecordRetries(math.MaxInt),
		kgo.UnknownTopicRetries(-1),
	)...)
}

func startProducers(ctx context.Context, o *options, p *promises, addrs ...string) (*load, error) {
	ctx, cancel := context.WithCancel(ctx)
	l := &load{run: rand.Uint64() | 1, ledger: integrity.NewLedger(), promises: p, cancel: cancel, errors: make(map[string]int64)}
	for range o.producers {
		client, err := newProducer(o, addrs, topic)
		if err != nil {
			l.close()
			return nil, fmt.Errorf("producer: %w", err)
		}
		l.clients = append(l.clients, client)
	}
	perBurst := max(1, int(o.rate*sendInterval.Seconds())/o.producers)
	for i, client := range l.clients {
		l.wg.Go(func() { l.produce(ctx, client, uint32(i), o, perBurst) })
	}
	return l, nil
}

// produce sends bursts until ctx ends. Unacknowledged records stay in the client.
func (l *load) produce(ctx context.Context, client *kgo.Client, producer uint32, o *options, perBurst int) {
	tick := time.NewTicker(sendInterval)
	defer tick.Stop()
	partition := int32(producer) % int32(o.partitions)
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if !o.lossy() {
			partition = (partition + 1) % int32(o.partitions)
		}
		stream := integrity.Stream{Producer: producer, Partition: partition}
		for range perBurst {
			if ctx.Err() != nil {
				return
			}
			seq := l.ledger.Next(stream, 1)
			value := make([]byte, o.recordSize)
			integrity.Stamp{Run: l.run, Producer: producer, Partition: partition, Sequence: seq}.Put(value)
			l.attempted.Add(1)
			sent, period := time.Now(), l.promises.current()
			// Not ctx: an attempted record must complete, so that its outcome is known.
			client.Produce(context.WithoutCancel(ctx), &kgo.Record{Partition: partition, Value: value}, func(_ *kgo.Record, err error) {
				if err == nil {
					l.promises.acked(period, func() { l.ledger.Ack(stream, seq, 1) })
				}
				l.answered(stream, sent, err)
			})
		}
	}
}

func (l *load) answered(stream integrity.Stream, sent time.Time, err error) {
	if err == nil {
		now := time.Now()
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.first.IsZero() {
			l.first = now
		}
		if l.waits != nil {
			l.waits.acked(stream.Partition, sent, now)
		}
		return
	}
	l.failed.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	text := err.Error()
	if _, known := l.errors[text]; !known && len(l.errors) >= maxErrorKinds {
		text = "other errors"
	}
	l.errors[text]++
}

// firstAckSince returns the time from t to the first acknowledgement, and resets the first
// acknowledgement for the next call.
func (l *load) firstAckSince(t time.Time) (time.Duration, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := l.first
	l.first = time.Time{}
	return first.Sub(t), first.After(t)
}

// drain stops the load and waits for all outstanding responses.
func (l *load) drain(ctx context.Context, timeout time.Duration) error {
	l.cancel()
	l.wg.Wait()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for i, client := range l.clients {
		if err := client.Flush(ctx); err != nil {
			return fmt.Errorf("producer %d: %d records unacknowledged %v after the last restart: %w",
				i, client.BufferedProduceRecords(), timeout, err)
		}
	}
	return nil
}

// check ends the load, and reads everything back at each of the nodes.
func (l *load) check(ctx context.Context, o *options, nodes []string, r *result) error {
	if err := l.drain(ctx, drainTimeout); err != nil {
		return err
	}
	if err := l.promises.sync(func() error { return nil }); err != nil { // no fault follows
		return err
	}
	manifest, err := l.ledger.Manifest(topic, l.run)
	if err != nil {
		return err
	}
	l.counts(r)
	if err := readBack(ctx, nodes, o.partitions, manifest, r); err != nil || !r.Integrity.OK() {
		return err // the verdict reports the integrity
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	_, err = consume(ctx, o, nodes, manifest, make([]int64, o.partitions))
	return err
}

func (l *load) counts(r *result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.Attempted, r.Failed, r.Errors = l.attempted.Load(), l.failed.Load(), l.errors
}

// close closes the clients; unacknowledged records fail.
func (l *load) close() {
	l.cancel()
	for _, client := range l.clients {
		client.Close()
	}
	l.wg.Wait()
}
