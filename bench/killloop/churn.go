package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cmd/kbench/integrity"
)

const (
	// churnNames is the number of topic names of each worker. A deleted topic is then sometimes created
	// again at once, and sometimes still absent at the next fault.
	churnNames      = 3
	churnPartitions = 2
	// largeRecord is too large for the commit journal, which takes the small records around it.
	largeRecord = 200_000
	// stepTimeout limits each step in the life of a topic.
	stepTimeout = 2 * settleTimeout
)

// churn runs workers that create a topic, write to it, reassign it, read it back and delete it, again and again.
type churn struct {
	o        *options
	addrs    []string
	promises *promises
	stopping chan struct{} // closed when the workers shall finish their topics
	cancel   context.CancelFunc
	workers  sync.WaitGroup
	errs     []error // by worker

	topics, records, reassigned, acrossFault atomic.Int64
}

// churned counts the work of a churn.
type churned struct {
	Topics      int64 `json:"topics"`       // created, verified and deleted
	AcrossFault int64 `json:"across_fault"` // topics with a fault between a write and the verification
	Records     int64 `json:"records"`
	Reassigned  int64 `json:"reassigned"` // accepted requests
}

func startChurn(ctx context.Context, o *options, p *promises, addrs ...string) *churn {
	c := &churn{o: o, addrs: addrs, promises: p, stopping: make(chan struct{}), errs: make([]error, o.churn)}
	ctx, c.cancel = context.WithCancel(ctx)
	for i := range o.churn {
		c.workers.Go(func() { c.errs[i] = c.work(ctx, i) })
	}
	return c
}

// check lets the workers finish their topics, and returns what they found.
func (c *churn) check(r *result) error {
	close(c.stopping)
	c.workers.Wait()
	if c.o.churn > 0 {
		r.Churn = &churned{c.topics.Load(), c.acrossFault.Load(), c.records.Load(), c.reassigned.Load()}
	}
	return errors.Join(c.errs...)
}

func (c *churn) close() {
	c.cancel()
	c.workers.Wait()
}

func (c *churn) work(ctx context.Context, worker int) error {
	rng := rand.New(rand.NewPCG(c.o.seed, uint64(worker)+1))
	deleted := map[[16]byte]bool{}
	for {
		t := &churnTopic{
			churn: c, rng: rng, name: fmt.Sprintf("churn-%d-%d", worker, rng.IntN(churnNames)), deleted: deleted,
			run: rng.Uint64() | 1, ledger: integrity.NewLedger(), synced: !c.o.unsynced || rng.IntN(3) == 0,
		}
		if err := t.live(ctx, worker%2 == 1); err != nil {
			return fmt.Errorf("topic %s: %w", t.name, err)
		}
		select {
		case <-c.stopping:
			return nil
		default:
		}
	}
}

// churnTopic is one topic, from its creation to its deletion. Its records have a run id of their own, so
// those of an earlier topic with the same name are foreign.
type churnTopic struct {
	*churn
	rng     *rand.Rand
	name    string
	id      [16]byte
	deleted map[[16]byte]bool // the ids of the worker's earlier topics
	synced  bool              // the broker syncs each record before it acknowledges it
	client  *kgo.Client
	run     uint64
	ledger  *integrity.Ledger
	ends    [churnPartitions]atomic.Int64 // the offset after the last promised record
}

// live runs the steps of the topic's life. With awaitFault, a fault happens between the writes and the verification.
func (t *churnTopic) live(ctx context.Context, awaitFault bool) (err error) {
	// One idempotent producer for each partition: see options.lossy.
	var producers [churnPartitions]*kgo.Client
	for p := range producers {
		if producers[p], err = newProducer(t.o, t.addrs, t.name); err != nil {
			return err
		}
		defer producers[p].Close()
	}
	t.client = producers[0]
	write := func(ctx context.Context) error { return t.write(ctx, producers[:]) }
	if err := steps(ctx, t.create, write); err != nil {
		return err
	}
	written := t.promises.current()
	if err := steps(ctx, t.reassign, write); err != nil {
		return err
	}
	if awaitFault {
		select {
		case <-t.promises.current().Done():
		case <-t.stopping:
		case <-ctx.Done():
		}
	}
	if written.Err() != nil {
		t.acrossFault.Add(1)
	}
	return steps(ctx, t.verify, t.delete)
}

func steps(ctx context.Context, all ...func(context.Context) error) error {
	for _, step := range all {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		err := step(ctx)
		if cancel(); err != nil {
			return err
		}
	}
	return nil
}

// create creates the topic, and waits until every node has it, so that no client learns the id of a deleted topic.
func (t *churnTopic) create(ctx context.Context) error {
	var settings map[string]*string
	if t.synced && t.o.unsynced {
		settings = map[string]*string{"flush.messages": new("1")}
	}
	err := until(ctx, func() error {
		_, err := kadm.NewClient(t.client).CreateTopic(ctx, churnPartitions, int16(min(len(t.addrs), 3)), settings, t.name)
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) { // an attempt without a response may have succeeded
			return err
		}
		for _, node := range t.client.SeedBrokers() {
			resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &t.name}}}).RequestWith(ctx, node)
			if err != nil {
				return err
			}
			if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
				return err
			}
			if t.id = resp.Topics[0].TopicID; t.deleted[t.id] {
				return errors.New("a node has the deleted topic")
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("create: %w", err)
	}
	return nil
}

// write sends a few batches of one record each, small and large, one after the other.
func (t *churnTopic) write(ctx context.Context, producers []*kgo.Client) error {
	for range 2 + t.rng.IntN(6) {
		p, value := t.rng.Int32N(churnPartitions), make([]byte, t.o.recordSize)
		if t.rng.IntN(4) == 0 {
			value = make([]byte, largeRecord)
		}
		stream := integrity.Stream{Partition: p}
		seq, sent := t.ledger.Next(stream, 1), t.promises.current()
		integrity.Stamp{Run: t.run, Partition: p, Sequence: seq}.Put(value)
		// ProduceSync would outlast ctx: an idempotent producer does not give up a record that it has sent.
		record, done := &kgo.Record{Partition: p, Value: value}, make(chan error, 1)
		producers[p].Produce(ctx, record, func(_ *kgo.Record, err error) { done <- err })
		select {
		case err := <-done:
			if err != nil {
				return fmt.Errorf("produce to partition %d: %w", p, err)
			}
		case <-ctx.Done():
			return fmt.Errorf("produce to partition %d: %w", p, ctx.Err())
		}
		promise := func() {
			t.ledger.Ack(stream, seq, 1)
			t.ends[p].Store(record.Offset + 1)
		}
		if t.synced {
			promise()
		} else {
			t.promises.acked(sent, promise)
		}
	}
	return nil
}

// reassign moves each partition to two or three random nodes, three times. It waits for each move but the last.
func (t *churnTopic) reassign(ctx context.Context) error {
	if len(t.addrs) == 1 {
		return nil
	}
	admin := kadm.NewClient(t.client)
	for range 3 {
		var move kadm.AlterPartitionAssignmentsReq
		all := kadm.TopicsSet{}
		for p := range int32(churnPartitions) {
			var replicas []int32
			for _, i := range t.rng.Perm(len(t.addrs))[:2+t.rng.IntN(2)] {
				replicas = append(replicas, int32(i+1))
			}
			move.Assign(t.name, p, replicas)
			all.Add(t.name, p)
		}
		err := until(ctx, func() error {
			if moving, err := admin.ListPartitionReassignments(ctx, all); err != nil || len(moving[t.name]) > 0 {
				return errors.Join(errors.New("the previous move does not end"), err)
			}
			moved, err := admin.AlterPartitionAssignments(ctx, move)
			return errors.Join(err, moved.Error())
		})
		if err != nil {
			return fmt.Errorf("reassign: %w", err)
		}
		t.reassigned.Add(1)
	}
	return nil
}

func (t *churnTopic) verify(ctx context.Context) error {
	manifest, err := t.ledger.Manifest(t.name, t.run)
	if err != nil {
		return err
	}
	ends := make([]int64, churnPartitions)
	for p := range ends {
		ends[p] = t.ends[p].Load()
	}
	for {
		// A power loss may take unsynced records from under the consumer. It then starts again.
		reading, cancel := context.WithCancel(ctx)
		period, stop := t.promises.current(), func() bool { return false }
		if t.promises.lossy {
			stop = context.AfterFunc(period, cancel)
		}
		records, err := consume(reading, t.o, t.addrs, manifest, ends)
		stop()
		if cancel(); err == nil || !t.promises.lossy || period.Err() == nil {
			t.records.Add(records)
			return err
		}
	}
}

// delete deletes the topic by its id, so that a late request cannot delete the next topic of that name.
func (t *churnTopic) delete(ctx context.Context) error {
	req := &kmsg.DeleteTopicsRequest{
		TimeoutMillis: int32(time.Second.Milliseconds()), Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: t.id}},
	}
	err := until(ctx, func() error {
		resp, err := req.RequestWith(ctx, t.client)
		if err == nil && resp.Topics[0].ErrorCode != kerr.UnknownTopicID.Code {
			err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("delete: %w", err)
	}
	t.deleted[t.id] = true
	t.topics.Add(1)
	return nil
}
