//go:build e2e

package client

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/internal/lag"
	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
)

// startBroker runs a broker in this process until the test ends and returns its address.
func startBroker(t *testing.T) string {
	t.Helper()
	slowtest.SkipIfShort(t)
	cfg, err := configs.ParseBroker(testkit.Pairs(configs.FlagSetting, testkit.Alone(t, "log.flush.interval.messages", "1000"))...)
	if err != nil {
		t.Fatal(err)
	}
	b, err := cluster.New(cluster.Config{Broker: cfg, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	address, _ := testkit.Serve(t, b)
	return address
}

func connect(t *testing.T, address string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(address), kgo.RecordPartitioner(kgo.ManualPartitioner())}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// A client computes group lag over small, large and compressed batches, and over transactions.
func TestSource(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	address := startBroker(t)
	cl := connect(t, address)
	admin := kadm.NewClient(cl)
	if _, err := admin.CreateTopics(ctx, 6, 1, nil, "t", "gone"); err != nil {
		t.Fatal(err)
	}
	start := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	// records makes n records a minute apart, which one call of ProduceSync sends as one batch.
	records := func(partition int32, n, size int) (list []*kgo.Record) {
		for i := range n {
			value := make([]byte, size)
			rand.Read(value)
			list = append(list, &kgo.Record{Topic: "t", Partition: partition, Timestamp: start.Add(time.Duration(i) * time.Minute), Value: value})
		}
		return list
	}
	produce := func(cl *kgo.Client, list []*kgo.Record) {
		t.Helper()
		if err := cl.ProduceSync(ctx, list...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	produce(cl, records(0, 10, 10))
	produce(cl, records(1, 10, 50_000)) // more than a first fetch asks for
	produce(connect(t, address, kgo.ProducerBatchCompression(kgo.ZstdCompression())), records(2, 10, 10))
	txn := connect(t, address, kgo.TransactionalID("x"))
	for _, partition := range []int32{3, 4} { // 3: committed, 4: open
		if err := txn.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		produce(txn, records(partition, 10, 10))
		if partition == 3 {
			if err := txn.EndTransaction(ctx, kgo.TryCommit); err != nil {
				t.Fatal(err)
			}
		}
	}

	offsets := make(kadm.Offsets)
	for partition, offset := range []int64{4, 5, 6, 10, 7, 0} {
		offsets.Add(kadm.Offset{Topic: "t", Partition: int32(partition), At: offset, LeaderEpoch: -1})
	}
	offsets.Add(kadm.Offset{Topic: "gone", Partition: 0, At: 1, LeaderEpoch: -1})
	if err := admin.CommitAllOffsets(ctx, "g", offsets); err != nil {
		t.Fatal(err)
	}
	// A second group, at another offset of the same partition.
	if err := admin.CommitAllOffsets(ctx, "h", kadm.OffsetsFromRecords(kgo.Record{Topic: "t", Offset: 7, LeaderEpoch: -1})); err != nil {
		t.Fatal(err)
	}

	tracker := lag.NewTracker(NewLagSource(cl), lag.Config{Now: func() time.Time { return start.Add(time.Hour) }})
	report, err := tracker.Read(ctx, []lag.Group{{Name: "g"}, {Name: "h"}, {Name: "unheard of"}})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, name := range []string{"g", "h", "unheard of"} {
		for _, l := range report.Groups[name] {
			got = append(got, fmt.Sprintf("%s %s-%d %d of %d: %d, %s", name, l.Topic, l.Partition, l.Committed, l.End, l.Records, l.Behind))
		}
	}
	want := []string{
		"g gone-0 1 of 0: 0, 0s",
		"g t-0 4 of 10: 6, 56m0s",
		"g t-1 5 of 10: 5, 55m0s",
		"g t-2 6 of 10: 4, 54m0s",
		"g t-3 10 of 11: 1, 0s", // the transaction marker counts as lag, as in Kafka's tools; no record waits
		"g t-4 7 of 10: 3, 53m0s",
		"g t-5 0 of 0: 0, 0s",
		"h t-0 8 of 10: 2, 52m0s",
	}
	if !slices.Equal(got, want) {
		t.Errorf("lags\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}

	// A deleted topic has no lag, and does not hide the lag of other topics.
	if _, err := admin.DeleteTopics(ctx, "gone"); err != nil {
		t.Fatal(err)
	}
	if report, err = tracker.Read(ctx, []lag.Group{{Name: "h"}}); err != nil || len(report.Groups["h"]) != 1 {
		t.Errorf("%+v, %v", report, err)
	}
}

// The lag of a share group is the value that the broker reports.
func TestShareGroup(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	address := startBroker(t)
	cl := connect(t, address)
	admin := kadm.NewClient(cl)
	if _, err := admin.CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	set := kmsg.NewPtrIncrementalAlterConfigsRequest()
	set.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "s",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")}},
	}}
	if resp, err := set.RequestWith(ctx, cl); err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatal(resp, err)
	}
	at := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	for range 3 {
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Timestamp: at}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	member := connect(t, address, kgo.ShareGroup("s"), kgo.ConsumeTopics("t"))
	if f := member.PollFetches(ctx); f.Err() != nil || f.NumRecords() == 0 {
		t.Fatalf("%d records, %v", f.NumRecords(), f.Err())
	}
	tracker := lag.NewTracker(NewLagSource(cl), lag.Config{Now: func() time.Time { return at.Add(time.Hour) }})
	report, err := tracker.Read(ctx, []lag.Group{{Name: "s", Type: "share"}})
	if err != nil || len(report.Groups["s"]) != 1 {
		t.Fatalf("%+v, %v", report, err)
	}
	if l := report.Groups["s"][0]; l.Records != 3 || l.Behind != time.Hour {
		t.Errorf("%+v", l)
	}
}
