package cluster

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine/vfs"
	"kserver/protocol"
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

// A consumer of committed records sees whole transactions, and nothing of aborted ones.
func TestTransactionalProducer(t *testing.T) {
	b := startOn(t, vfs.NewMem())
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

// Offsets that are committed within a transaction count when it is committed, and until then a consumer that wants stable
// offsets waits. Together with the records they give each input exactly one output, whatever is aborted in between.
func TestConsumeTransformProduce(t *testing.T) {
	b := startOn(t, vfs.NewMem())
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

// A transaction that is open on a partition, and that no coordinator knows, is ended, so that consumers of committed records
// go on. One that its coordinator knows stays open until its time is up.
func TestHangingTransactionEnds(t *testing.T) {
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

// A partition refuses a marker with an old epoch. If the producer has no transaction open there, the coordinator is told that
// it is done with the partition.
func TestLateMarkerIsDoneUnlessTransactionIsOpen(t *testing.T) {
	b := startOn(t, vfs.NewMem())
	defer stopBroker(t, b)
	createTopic(t, client(t, b), "t", 1, nil)
	mark := func(epoch int16) protocol.ErrorCode {
		req := kmsg.NewPtrWriteTxnMarkersRequest()
		req.Markers = []kmsg.WriteTxnMarkersRequestMarker{{
			ProducerID: 7, ProducerEpoch: epoch, Committed: true,
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0}}},
		}}
		code := make(chan int16, 1)
		b.txnLink.WriteMarkers(b.cfg.Broker.NodeID, req, func(resp *kmsg.WriteTxnMarkersResponse, _ error) {
			code <- resp.Markers[0].Topics[0].Partitions[0].ErrorCode
		})
		return protocol.ErrorCode(<-code)
	}
	appendTxn(t, b, "t", 7, 0, false, "open")
	got := []protocol.ErrorCode{mark(math.MinInt16), mark(2), mark(1)}
	if want := []protocol.ErrorCode{protocol.InvalidProducerEpoch, protocol.None, protocol.None}; !slices.Equal(got, want) {
		t.Errorf("markers get %v, want %v", got, want)
	}
}
