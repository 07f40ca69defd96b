package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/internal/testkit/history"
)

const (
	inputTopic    = "killloop-input"
	outputTopic   = "killloop-output"
	accountsTopic = "killloop-accounts"
	copyGroup     = "killloop-copies"

	// inputRate is the number of input records per second for the transactions.
	inputRate = 300
	// readsAtMost is the maximum number of records that one transaction copies.
	readsAtMost = 100
	// abortShare is the fraction of transactions that their client aborts.
	abortShare = 0.1
	// transactionTimeout is the time after which the coordinator aborts an abandoned transaction.
	transactionTimeout = 10 * time.Second
)

// transact runs transactions during the faults. In each transaction, a client reads records, copies
// them to another topic, transfers money between two accounts, and then commits together with the
// consumed offsets, or aborts. Occasionally a client is replaced by a new one with the same
// transactional id; the old client either loses its connections, or continues and must be fenced.
// All observations are recorded, and checked at the end.
type transact struct {
	o      *options
	addrs  []string
	began  time.Time
	ctx    context.Context // of the clients
	cancel context.CancelFunc
	wg     sync.WaitGroup
	// fed stops the input and waits for its last responses.
	fed    func()
	serial atomic.Int64 // makes values and names unique
	rng    *rand.Rand
	ids    []*copier // the latest client of each transactional id

	mu      sync.Mutex
	history history.History
	refused map[string]int64 // failed commits and aborts, by reason
}

// copier is one client with its transactional id.
type copier struct {
	t      *transact
	id     string
	name   string // unique
	cancel context.CancelFunc
	// lives is the dialer's context; cancelling it closes the connections.
	lives context.Context
	// assigned counts the assignments; each counts as a separate reader.
	assigned atomic.Int64
}

func startTransactions(ctx context.Context, o *options, addrs ...string) (*transact, error) {
	t := &transact{o: o, addrs: addrs, began: time.Now(), rng: rand.New(rand.NewPCG(o.seed, 1)), refused: map[string]int64{}}
	client, err := kgo.NewClient(append(clientOptions(o, addrs), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))...)
	if err != nil {
		return nil, err
	}
	replicas := int16(o.nodes)
	for _, topic := range []string{inputTopic, outputTopic, accountsTopic} {
		if err := until(ctx, func() error {
			resp, err := kadm.NewClient(client).CreateTopic(ctx, int32(o.partitions), replicas, nil, topic)
			return errors.Join(err, resp.Err)
		}); err != nil {
			client.Close()
			return nil, fmt.Errorf("create topic %s: %w", topic, err)
		}
	}
	t.ctx, t.cancel = context.WithCancel(ctx)
	feeding, stop := context.WithCancel(ctx)
	done := make(chan struct{})
	t.fed = func() {
		stop()
		<-done
	}
	go func() {
		defer close(done)
		defer client.Close()
		t.feed(feeding, client)
	}()
	t.wg.Go(func() { t.watch(t.ctx) })
	for i := range o.transactions {
		t.ids = append(t.ids, t.start(fmt.Sprint("killloop-", i)))
	}
	return t, nil
}

func (t *transact) now() int64 { return int64(time.Since(t.began)) }

func (t *transact) note(x history.Txn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.history.Txns = append(t.history.Txns, x)
}

// feed writes the records that the transactions read, until ctx ends, and waits for the responses.
func (t *transact) feed(ctx context.Context, client *kgo.Client) {
	tick := time.NewTicker(time.Second / inputRate)
	defer tick.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		r := &kgo.Record{Topic: inputTopic, Partition: int32(i % t.o.partitions), Value: strconv.AppendInt([]byte("i"), int64(i), 10)}
		client.Produce(context.WithoutCancel(ctx), r, func(r *kgo.Record, err error) {
			x := history.Txn{Producer: "input", Writes: []history.Record{seen(r)}, Outcome: history.Committed}
			if err != nil {
				x.Outcome, x.Writes[0].Offset = history.Unknown, -1
			}
			t.note(x)
		})
		<-tick.C
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
	defer cancel()
	if err := client.Flush(ctx); err != nil {
		t.refuse(fmt.Errorf("input: %w", err))
	}
}

func seen(r *kgo.Record) history.Record {
	return history.Record{Partition: history.Partition{Topic: r.Topic, Index: r.Partition}, Offset: r.Offset, Value: string(r.Value)}
}

// watch consumes the committed records as they arrive.
func (t *transact) watch(ctx context.Context) {
	client, err := kgo.NewClient(append(clientOptions(t.o, t.addrs), kgo.ConsumeTopics(outputTopic, accountsTopic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		t.refuse(err)
		return
	}
	defer client.Close()
	for ctx.Err() == nil {
		t.polled("watcher", client.PollFetches(ctx))
	}
}

// polled notes the records of one response.
func (t *transact) polled(reader string, fetches kgo.Fetches) []history.Record {
	p := history.Poll{Reader: reader, At: t.now()}
	fetches.EachRecord(func(r *kgo.Record) { p.Records = append(p.Records, seen(r)) })
	if len(p.Records) > 0 {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.history.Polls = append(t.history.Polls, p)
	}
	return p.Records
}

// start starts a client for a transactional id, which fences the previous client.
func (t *transact) start(id string) *copier {
	c := &copier{t: t, id: id, name: fmt.Sprint(id, "/", t.serial.Add(1))}
	c.lives, c.cancel = context.WithCancel(t.ctx)
	t.wg.Go(func() {
		for c.lives.Err() == nil {
			if err := c.run(); err != nil {
				t.refuse(err)
				return // fenced, or cut off
			}
		}
	})
	return c
}

// replace starts a new client for one of the transactional ids, and may disconnect the old client first.
func (t *transact) replace() {
	i := t.rng.IntN(len(t.ids))
	old := t.ids[i]
	if t.rng.IntN(2) == 0 {
		old.cancel()
	}
	t.ids[i] = t.start(old.id)
}

func (t *transact) refuse(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := err.Error()
	if _, known := t.refused[text]; !known && len(t.refused) >= maxErrorKinds {
		text = "other errors"
	}
	t.refused[text]++
}

// dial opens a connection that closes when the copier's lives context ends.
func (c *copier) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if err := c.lives.Err(); err != nil {
		return nil, err
	}
	conn, err := dialWithUserTimeout(ctx, network, addr)
	if err == nil {
		context.AfterFunc(c.lives, func() { _ = conn.Close() })
	}
	return conn, err
}

// run copies until a transaction cannot be ended.
func (c *copier) run() error {
	s, err := kgo.NewGroupTransactSession(append(clientOptions(c.t.o, c.t.addrs),
		kgo.Dialer(c.dial),
		kgo.TransactionalID(c.id), kgo.TransactionTimeout(transactionTimeout),
		kgo.ConsumerGroup(copyGroup), kgo.ConsumeTopics(inputTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.SessionTimeout(memberTimeout), kgo.HeartbeatInterval(memberTimeout/6),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { c.assigned.Add(1) }),
	)...)
	if err != nil {
		return err
	}
	defer func() {
		_ = s.Client().LeaveGroupContext(c.lives) // a disconnected client cannot leave; its session expires
		s.Close()
	}()
	for c.lives.Err() == nil {
		reads := c.t.polled(fmt.Sprint(c.name, "#", c.assigned.Load()), s.PollRecords(c.lives, readsAtMost))
		if len(reads) == 0 {
			continue
		}
		if err := c.transaction(s, reads); err != nil {
			return fmt.Errorf("end a transaction: %w", err)
		}
	}
	return nil
}

// transaction copies what was read and moves money, in one transaction.
func (c *copier) transaction(s *kgo.GroupTransactSession, reads []history.Record) error {
	if err := s.Begin(); err != nil {
		return err
	}
	n := c.t.serial.Add(1)
	records := make([]*kgo.Record, 0, len(reads)+2)
	for _, r := range reads {
		records = append(records, &kgo.Record{Topic: outputTopic, Partition: r.Partition.Index, Value: fmt.Appendf(nil, "%s#%d", r.Value, n)})
	}
	from, to := rand.IntN(c.t.o.partitions), rand.IntN(c.t.o.partitions)
	records = append(records,
		&kgo.Record{Topic: accountsTopic, Partition: int32(from), Value: fmt.Appendf(nil, "%d:-%d", n, n%100)},
		&kgo.Record{Topic: accountsTopic, Partition: int32(to), Value: fmt.Appendf(nil, "%d:+%d", n, n%100)})
	x := history.Txn{Producer: c.id, Group: copyGroup, Reads: reads}
	for _, r := range records {
		r.Offset = -1
		x.Writes = append(x.Writes, seen(r))
		s.Produce(c.lives, r, nil)
	}
	try := kgo.TransactionEndTry(rand.Float64() >= abortShare)
	if err := s.Client().Flush(c.lives); err != nil {
		try = kgo.TryAbort
	}
	if try == kgo.TryCommit {
		x.CommitAsked = c.t.now()
	}
	committed, err := s.End(c.lives, try)
	if err != nil { // the outcome is unknown, and the client may still be using the records
		c.t.note(x)
		return err
	}
	for i, r := range records {
		x.Writes[i] = seen(r)
	}
	x.Outcome = history.Committed
	if !committed {
		x.Outcome = history.Aborted
		c.assigned.Add(1) // the session reads the same records again
	}
	c.t.note(x)
	return nil
}
