//go:build e2e

package cluster

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// transact runs a transaction of a producer and returns the values it has sent.
func transact(t *testing.T, cl *kgo.Client, topic string, commit kgo.TransactionEndTry, values ...string) {
	t.Helper()
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	for _, v := range values {
		if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: topic, Value: []byte(v)}).FirstErr(); err != nil {
			t.Fatalf("produce %q: %v", v, err)
		}
	}
	if err := cl.EndTransaction(testContext(t), commit); err != nil {
		t.Fatalf("end of %q: %v", values, err)
	}
}

// A read_committed consumer sees committed transactions in full, and no aborted records.
func TestTransactionalProducer(t *testing.T) {
	t.Parallel()
	b := serveOn(t, vfs.NewMem(), "/data")
	defer stopBroker(t, b)
	createTopic(t, client(t, b), "t", 3, nil)
	cl := client(t, b, kgo.TransactionalID("id"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	var want []string
	for i := range 20 {
		a, b := fmt.Sprint("a", i), fmt.Sprint("b", i)
		transact(t, cl, "t", i%3 != 0, a, b)
		if i%3 != 0 {
			want = append(want, a, b)
		}
	}
	transact(t, cl, "t", kgo.TryCommit, "end")
	want = append(want, "end")
	got := committedValues(t, b, "t", len(want))
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("committed: %q, want %q", got, want)
	}
}

// committedValues reads n committed records of a topic.
func committedValues(t *testing.T, b *Broker, topic string, n int) (out []string) {
	t.Helper()
	cl := client(t, b, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for ctx := testContext(t); len(out) < n; {
		f := cl.PollFetches(ctx)
		if err := f.Err0(); err != nil {
			t.Fatalf("after %q: %v", out, err)
		}
		f.EachRecord(func(r *kgo.Record) { out = append(out, string(r.Value)) })
	}
	return out
}

// Offsets committed in a transaction take effect when it commits; until then a consumer that requires
// stable offsets waits. Each input therefore has exactly one output, whichever transactions abort.
func TestConsumeTransformProduce(t *testing.T) {
	t.Parallel()
	b := serveOn(t, vfs.NewMem(), "/data")
	defer stopBroker(t, b)
	createTopic(t, client(t, b), "in", 2, nil)
	createTopic(t, client(t, b), "out", 2, nil)
	in := client(t, b, kgo.DefaultProduceTopic("in"))
	const n = 60
	for i := range n {
		if err := in.ProduceSync(testContext(t), kgo.StringRecord(fmt.Sprint(i))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	session, err := kgo.NewGroupTransactSession(
		kgo.SeedBrokers(b.address()), kgo.TransactionalID("copier"), kgo.ConsumerGroup("copiers"), kgo.ConsumeTopics("in"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	)
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close()
	for done, round := 0, 0; done < n; round++ {
		f := session.PollRecords(testContext(t), 7)
		if err := f.Err0(); err != nil {
			t.Fatal(err)
		}
		if err := session.Begin(); err != nil {
			t.Fatal(err)
		}
		f.EachRecord(func(r *kgo.Record) {
			session.Produce(testContext(t), &kgo.Record{Topic: "out", Value: r.Value}, nil)
		})
		committed, err := session.End(testContext(t), round%3 != 1)
		if err != nil {
			t.Fatal(err)
		}
		if committed {
			done += f.NumRecords()
		}
	}
	got := committedValues(t, b, "out", n)
	slices.Sort(got)
	if got = slices.Compact(got); len(got) != n {
		t.Errorf("%d different records of %d", len(got), n)
	}
}

// A hanging transaction, which is open on a partition but unknown to every coordinator, is aborted so
// that read_committed consumers can continue. A transaction that its coordinator knows stays open
// until it times out.
func TestHangingTransactionEnds(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir(), "transaction.abort.timed.out.transaction.cleanup.interval.ms", "100")
	defer stopBroker(t, b)
	createTopic(t, client(t, b), "t", 1, nil)
	createTopic(t, client(t, b), "u", 1, nil)
	cl := client(t, b, kgo.TransactionalID("id"))
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: "u", Value: []byte("known")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	appendTxn(t, b, "t", 7, 0, false, "hangs")
	if err := client(t, b).ProduceSync(testContext(t), &kgo.Record{Topic: "t", Value: []byte("behind")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if got := committedValues(t, b, "t", 1); !slices.Equal(got, []string{"behind"}) {
		t.Errorf("committed: %q", got)
	}
	if err := cl.EndTransaction(testContext(t), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	if got := committedValues(t, b, "u", 1); !slices.Equal(got, []string{"known"}) {
		t.Errorf("committed: %q", got)
	}
}

// A partition refuses a marker with an old epoch. The coordinator is told that it is done with the partition, unless
// records of the marker's transaction may be open there.
func TestLateMarkerIsDoneUnlessTransactionIsOpen(t *testing.T) {
	t.Parallel()
	b := serveOn(t, vfs.NewMem(), "/data")
	defer stopBroker(t, b)
	createTopic(t, client(t, b), "t", 1, nil)
	p, perr := b.replicas.Partition("t", 0)
	if perr != nil {
		t.Fatal(perr)
	}
	for i, c := range []struct {
		why     string
		records []int16 // the epochs of the producer's batches
		ended   bool    // a marker with the last epoch ended the transaction
		marker  int16
		version int8
		want    protocol.ErrorCode
	}{
		{"nothing is open", []int16{2}, true, 1, 1, protocol.None},
		{"a later transaction is open", []int16{5}, false, 1, 1, protocol.None},
		{"the next transaction is open", []int16{1}, false, 1, 2, protocol.None},
		{"a later epoch has continued the transaction", []int16{1, 5}, false, 1, 1, protocol.InvalidProducerEpoch},
		{"the next epoch has continued the transaction", []int16{0, 1}, false, 1, 2, protocol.InvalidProducerEpoch},
		{"the epoch of the marker has overflowed", []int16{math.MaxInt16}, false, math.MinInt16, 2, protocol.InvalidProducerEpoch},
	} {
		id := int64(i)
		commit := func(epoch int16) protocol.ErrorCode {
			req := kmsg.NewPtrWriteTxnMarkersRequest()
			req.Markers = []kmsg.WriteTxnMarkersRequestMarker{{
				ProducerID: id, ProducerEpoch: epoch, Committed: true, TransactionVersion: c.version,
				Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0}}},
			}}
			code := make(chan int16, 1)
			b.txnRouter.WriteMarkers(b.cfg.Broker.NodeID, req, func(resp *kmsg.WriteTxnMarkersResponse, _ error) {
				code <- resp.Markers[0].Topics[0].Partitions[0].ErrorCode
			})
			return protocol.ErrorCode(<-code)
		}
		for _, epoch := range c.records {
			build := recordbatch.NewBuilder(recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: id, Epoch: epoch}, Transactional: true})
			build.Append(time.Now().UnixMilli(), nil, []byte("open"))
			batch, err := build.Build()
			if err == nil {
				_, err = p.Append(batch, replica.AnyEpoch, false, engine.AppendOptions{})
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if c.ended {
			commit(slices.Max(c.records))
		}
		end := p.Log().LogEndOffset()
		if got := commit(c.marker); got != c.want || p.Log().LogEndOffset() != end {
			t.Errorf("%s: the marker gets %v, want %v; %d records are written", c.why, got, c.want, p.Log().LogEndOffset()-end)
		}
	}
}
