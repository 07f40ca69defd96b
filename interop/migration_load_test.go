package interop

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The topics of the clients that run during a migration. Their groups have the same prefix.
const (
	loadPrefix  = "load-"
	loadWritten = loadPrefix + "written"
	loadCopied  = loadPrefix + "copied"
)

// loadInterval paces the clients, so that they leave most of the CPU to the nodes.
const loadInterval = 100 * time.Millisecond

// repeat calls step once per loadInterval on its own goroutine, until step fails or the returned function
// is called. That function waits for the goroutine.
func (m *migration) repeat(what string, step func(ctx context.Context) error) (stop func()) {
	t := m.t
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(loadInterval); ctx.Err() == nil; <-tick {
			if err := step(ctx); err != nil && ctx.Err() == nil {
				t.Errorf("%s %s: %v", time.Now().Format(time.TimeOnly), what, err)
				m.clientFailed.Store(true)
				return
			}
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// awaitCount waits until count returns at least want. It gives up if a client has failed.
func (m *migration) awaitCount(what string, count func() int, want int) {
	m.t.Helper()
	eventually(m.t, what, func() error {
		if m.clientFailed.Load() {
			m.t.FailNow()
		}
		if n := count(); n < want {
			return fmt.Errorf("%d of %d", n, want)
		}
		return nil
	})
}

// startWriter starts an idempotent producer on a new topic.
func (m *migration) startWriter() *writer {
	m.t.Helper()
	m.createTopic(loadWritten, nil)
	return newWriter(m.t, m.ctx, m.addr, loadWritten, kgo.ProducerLinger(loadInterval), kgo.WithHooks(slowProducer{}))
}

// slowProducer limits a producer to some 300 records a second.
type slowProducer struct{}

func (slowProducer) OnProduceRecordBuffered(*kgo.Record) { time.Sleep(3 * time.Millisecond) }

// wantWritten checks that the committed records of a topic are those acknowledged to a stopped writer, once
// and in order.
func (m *migration) wantWritten(topic string, w *writer) {
	m.t.Helper()
	const end = "end" // shows that nothing follows the expected records
	client := newKgoAt(m.t, m.addr, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for p := range int32(groupPartitions) {
		m.must(client.ProduceSync(m.ctx, &kgo.Record{Topic: topic, Partition: p, Value: []byte(end)}).FirstErr())
	}
	var got [groupPartitions][]string
	for ends := 0; ends < groupPartitions; {
		fetches := client.PollFetches(m.ctx)
		m.must(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			if string(r.Value) == end {
				ends++
			} else {
				got[r.Partition] = append(got[r.Partition], string(r.Value))
			}
		})
	}
	for p, values := range got {
		if want := w.ackedOf(int32(p)); !slices.Equal(values, want) {
			agree := 0
			for agree < min(len(values), len(want)) && values[agree] == want[agree] {
				agree++
			}
			m.t.Errorf("%s-%d has %d records, want %d; only the first %d agree", topic, p, len(values), len(want), agree)
		}
	}
}

// reader is a group that consumes the written topic.
type reader struct {
	name string
	// done counts the distinct records of a partition that the group has processed.
	done func(partition int32) int
	// finish stops the members after they have processed all records, and checks the group.
	finish func(w *writer)
}

// awaitRead waits until a group has processed as many records of each partition as are acknowledged now. A
// total would hide a stalled partition for as long as the writer runs, because the others make up for it.
func (m *migration) awaitRead(r reader, w *writer) {
	m.t.Helper()
	var want [groupPartitions]int
	for p := range int32(groupPartitions) {
		want[p] = len(w.ackedOf(p))
	}
	for p := range int32(groupPartitions) {
		m.awaitCount(fmt.Sprintf("records of the %s in partition %d", r.name, p), func() int { return r.done(p) }, want[p])
	}
}

// startReaders starts the transactional copier, and a group for each protocol that the release has.
func (m *migration) startReaders() []reader {
	readers := []reader{m.startCopier(), m.startGroup("classic", "range")}
	if m.newGroups() {
		readers = append(readers, m.startGroup("consumer", byBroker), m.startShareGroup())
	}
	return readers
}

// startGroup starts a group with one member of each library.
func (m *migration) startGroup(protocol, strategy string) reader {
	book, group := newLedger(), loadPrefix+protocol
	var members []member
	for _, l := range libraries {
		members = append(members, l.join(m.t, memberOptions{
			addr: m.addr, group: group, topic: loadWritten, strategy: strategy, ledger: book, name: l.name,
		}))
	}
	book.awaitReading(m.t, groupPartitions, franz.name, librdkafka.name)
	return reader{name: protocol + " group", done: book.distinctOf, finish: func(w *writer) {
		for _, member := range members {
			member.close() // commits
		}
		book.check(m.t)
		if n := book.repeats(); n > 0 {
			m.t.Errorf("the %s group got %d records again", protocol, n)
		}
		m.wantAtEnd(group, w)
	}}
}

// wantAtEnd checks that a group has committed the end offsets of the written topic.
func (m *migration) wantAtEnd(group string, w *writer) {
	m.t.Helper()
	var offsets kadm.OffsetResponses
	eventually(m.t, "the offsets of "+group, func() (err error) { // the client may still hold connections to Kafka
		offsets, err = m.admin.FetchOffsets(m.ctx, group)
		return err
	})
	for p := range int32(groupPartitions) {
		if o, _ := offsets.Lookup(loadWritten, p); o.Err != nil || o.At != int64(len(w.ackedOf(p))) {
			m.t.Errorf("%s has committed offset %d of partition %d (%v), want %d", group, o.At, p, o.Err, len(w.ackedOf(p)))
		}
	}
}

// startCopier copies the written topic in transactions that include the consumed offsets. It aborts every
// fifth transaction, and then copies those records again.
func (m *migration) startCopier() reader {
	const group = loadPrefix + "copier"
	m.createTopic(loadCopied, nil)
	var session *kgo.GroupTransactSession
	connect := func(ctx context.Context) (err error) {
		session, err = kgo.NewGroupTransactSession(append(franzConnection(m.addr),
			kgo.TransactionalID(group), kgo.DefaultProduceTopic(loadCopied), kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.ConsumerGroup(group), kgo.ConsumeTopics(loadWritten), kgo.RequireStableFetchOffsets(),
			kgo.FetchMaxWait(250*time.Millisecond), kgo.MetadataMinAge(50*time.Millisecond),
		)...)
		if err == nil {
			m.t.Cleanup(session.Close)
			_, _, err = session.Client().ProducerID(ctx) // aborts the transaction of an earlier session
		}
		return err
	}
	m.must(connect(m.ctx))
	var copied [groupPartitions]atomic.Int64
	transactions, restarts := 0, 0
	stop := m.repeat("the copier", func(ctx context.Context) error {
		fetches := session.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		if err := session.Begin(); err != nil {
			return err
		}
		var copies []*kgo.Record
		fetches.EachRecord(func(r *kgo.Record) { copies = append(copies, &kgo.Record{Partition: r.Partition, Value: r.Value}) })
		if err := session.ProduceSync(ctx, copies...).FirstErr(); err != nil {
			return err
		}
		transactions++
		committed, err := session.End(ctx, transactions%5 != 0)
		if committed {
			for _, r := range copies {
				copied[r.Partition].Add(1)
			}
		}
		if errors.Is(err, kerr.InvalidTxnState) && restarts < m.endsRefusedByKafka() {
			restarts++
			session.Close()
			return connect(ctx)
		}
		return err
	})
	return reader{name: "copier", done: func(p int32) int { return int(copied[p].Load()) }, finish: func(w *writer) {
		stop()
		m.wantAtEnd(group, w)
		m.wantWritten(loadCopied, w)
	}}
}

// endsRefusedByKafka counts the EndTxn requests that nodes of Apache Kafka have refused because of the transaction's state. One
// that has not yet learnt that it is no longer the coordinator answers from its old state, which is fatal for the producer.
func (m *migration) endsRefusedByKafka() (n int) {
	for _, b := range m.brokers {
		log, _ := os.ReadFile(b.LogFile()) // without it, the producer's error stands
		n += bytes.Count(log, []byte("but received transaction marker result to send"))
	}
	return n
}

// startShareGroup starts a member that accepts every record. A share group delivers a record again if its
// acknowledgement failed, as it does when the leader changes, but never after the broker has confirmed it.
func (m *migration) startShareGroup() reader {
	const group = loadPrefix + "share"
	m.setConfig(kmsg.ConfigResourceTypeGroupConfig, group, "share.auto.offset.reset", "earliest")
	var failed [groupPartitions]atomic.Bool // an acknowledgement of the current poll has failed
	client := newKgoAt(m.t, m.addr, kgo.ShareGroup(group), kgo.ConsumeTopics(loadWritten),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			for _, r := range results {
				if r.Err != nil {
					failed[r.Partition].Store(true)
				}
			}
		}))
	type position struct {
		partition int32
		offset    int64
	}
	confirmed := make(map[position]bool) // has an entry for every delivered record
	var distinct [groupPartitions]atomic.Int64
	stop := m.repeat("the share group", func(ctx context.Context) error {
		records := client.PollFetches(ctx).Records() // the client retries failed fetches
		for p := range failed {
			failed[p].Store(false)
		}
		for _, r := range records {
			r.Ack(kgo.AckAccept)
		}
		if err := client.FlushAcks(ctx); err != nil {
			return err
		}
		for _, r := range records {
			at := position{r.Partition, r.Offset}
			accepted, delivered := confirmed[at]
			if accepted {
				return fmt.Errorf("offset %d of partition %d was accepted, and is delivered again", r.Offset, r.Partition)
			}
			if !delivered {
				distinct[r.Partition].Add(1)
			}
			confirmed[at] = !failed[r.Partition].Load()
		}
		return nil
	})
	return reader{name: "share group", done: func(p int32) int { return int(distinct[p].Load()) }, finish: func(*writer) {
		eventually(m.t, "the share group's lag", func() error {
			groups, err := m.admin.DescribeShareGroupOffsets(m.ctx, group)
			for p := range int32(groupPartitions) {
				if at, found := groups[group].Offsets.Lookup(loadWritten, p); !found || at.Err != nil || at.Lag != 0 {
					return errors.Join(err, fmt.Errorf("partition %d is at %+v, want no lag", p, at))
				}
			}
			return nil
		})
		stop()
	}}
}

// metadataWriter changes the cluster's metadata continuously. Change number n sets a quota for the client
// id loadPrefix+n, so that each acknowledged change can be found later.
type metadataWriter struct {
	stop func()

	mu    sync.Mutex
	count int // of acknowledged changes
	last  time.Time
	pause time.Duration // the longest time between two acknowledgements
}

// changeTimeout is how long the metadataWriter waits for a response before it sends the change to the next
// broker. A broker that is starting or stopping may not respond, and then causes a pause of this length.
const changeTimeout = 3 * time.Second

func (m *migration) startMetadataWriter() *metadataWriter {
	w := &metadataWriter{last: time.Now()}
	brokers, failures := m.clientOf(m.operator).SeedBrokers(), 0
	w.stop = m.repeat("the metadata writer", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, changeTimeout)
		defer cancel()
		if setQuota(ctx, brokers[failures%len(brokers)], "client-id", loadPrefix+strconv.Itoa(w.acked())) != nil {
			failures++ // the broker may be down, or there may be no active controller
			return nil
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.count, w.pause, w.last = w.count+1, max(w.pause, time.Since(w.last)), time.Now()
		return nil
	})
	return w
}

func (w *metadataWriter) acked() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.count
}

// longestPause returns the longest time without an acknowledged change, and resets the measurement.
func (w *metadataWriter) longestPause() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	pause := w.pause
	w.pause = 0
	return pause
}

// wantChanges checks that the cluster has every change that was acknowledged so far.
func (m *migration) wantChanges(w *metadataWriter) {
	m.t.Helper()
	acked := w.acked()
	eventually(m.t, "the acknowledged metadata changes", func() error { // a broker's metadata may lag
		quotas, err := m.admin.DescribeClientQuotas(m.ctx, false, nil)
		found := make(map[string]bool)
		for _, q := range quotas {
			found[q.Entity[0].String()] = true
		}
		for n := range acked {
			if !found["client-id="+loadPrefix+strconv.Itoa(n)] {
				return errors.Join(err, fmt.Errorf("change %d of %d is missing", n, acked))
			}
		}
		return nil
	})
}
