//go:build e2e

package cluster

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// value finds the value of a series in a scrape. ok is false when there is none.
func value(t *testing.T, text, series string) (v float64, ok bool) {
	t.Helper()
	_, rest, ok := strings.Cut("\n"+text, "\n"+series+" ")
	if !ok {
		return 0, false
	}
	number, _, _ := strings.Cut(rest, "\n")
	v, err := strconv.ParseFloat(number, 64)
	if err != nil {
		t.Fatal(err)
	}
	return v, true
}

// The group coordinator reports a group's lag, both for partitions that it leads and for those on other brokers.
func TestGroupLag(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 2, "metrics.listeners", "http://127.0.0.1:0", "metrics.partitions", "true")
	ctx := testContext(t)
	cl := client(t, nodes[0], kgo.RecordPartitioner(kgo.ManualPartitioner()))
	admin := kadm.NewClient(cl)
	createOnNodes(t, nodes, cl, "t", 2, 1, nil)
	start := time.Now().Add(-time.Hour)
	for i := range 10 {
		r := &kgo.Record{Topic: "t", Partition: int32(i % 2), Timestamp: start.Add(time.Duration(i) * time.Minute)}
		if err := cl.ProduceSync(ctx, r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	offsets := make(kadm.Offsets)
	offsets.Add(kadm.Offset{Topic: "t", Partition: 0, At: 1, LeaderEpoch: -1}) // 4 records left, the first from minute 2
	offsets.Add(kadm.Offset{Topic: "t", Partition: 1, At: 3, LeaderEpoch: -1}) // 2 records left, the first from minute 7
	if err := admin.CommitAllOffsets(ctx, "g", offsets); err != nil {
		t.Fatal(err)
	}
	leaders := make(map[int32]bool)
	topic, _ := nodes[0].image().Topic("t")
	for _, p := range topic.Partitions {
		leaders[p.Leader] = true
	}
	if len(leaders) != 2 {
		t.Fatalf("one broker leads both partitions: %v", leaders)
	}

	// A share group has acquired records and acknowledged none.
	set := kmsg.NewPtrIncrementalAlterConfigsRequest()
	set.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "s",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")}},
	}}
	if resp, err := set.RequestWith(ctx, cl); err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatal(resp, err)
	}
	member := client(t, nodes[0], kgo.ShareGroup("s"), kgo.ConsumeTopics("t"))
	if f := member.PollFetches(ctx); f.Err() != nil {
		t.Fatal(f.Err())
	}
	waitFor(t, "the lag of a share group", func() bool {
		sum := 0.0
		for _, b := range nodes {
			v, _ := value(t, scrape(t, b, "text/plain"), `kserver_group_lag_records{group="s",topic="t"}`)
			sum += v
		}
		return sum == 10
	})

	shown := 0
	for _, b := range nodes {
		text := scrape(t, b, "text/plain")
		records, ok := value(t, text, `kserver_group_lag_records{group="g",topic="t"}`)
		if !ok {
			continue
		}
		shown++
		if records != 6 {
			t.Errorf("%v records", records)
		}
		for series, want := range map[string]float64{
			`kserver_group_lag_max_records{group="g",topic="t"}`:               4,
			`kserver_partition_lag_records{group="g",partition="0",topic="t"}`: 4,
			`kserver_partition_lag_records{group="g",partition="1",topic="t"}`: 2,
			`kserver_group_lag_unknown_partitions`:                             0,
			`kserver_group_lag_pending_times`:                                  0,
			`kserver_group_lag_folded_topics`:                                  0,
		} {
			if got, ok := value(t, text, series); got != want || !ok {
				t.Errorf("%s is %v", series, got)
			}
		}
		for series, minute := range map[string]time.Duration{
			`kserver_group_lag_seconds{group="g",topic="t"}`:                   2,
			`kserver_partition_lag_seconds{group="g",partition="0",topic="t"}`: 2,
			`kserver_partition_lag_seconds{group="g",partition="1",topic="t"}`: 7,
		} {
			want := time.Since(start.Add(minute * time.Minute)).Seconds()
			if got, ok := value(t, text, series); !ok || got > want || got < want-30 {
				t.Errorf("%s is %v, want %v", series, got, want)
			}
		}
	}
	if shown != 1 {
		t.Errorf("%d brokers show the lag", shown)
	}
	if t.Failed() {
		for i, b := range nodes {
			t.Log(fmt.Sprintf("node %d:\n", i+1), scrape(t, b, "text/plain"))
		}
	}
}

// The metrics report the partitions and the disk usage of a running broker. Package metrics tests those of unhealthy partitions.
func TestPartitionMetrics(t *testing.T) {
	t.Parallel()
	b := start(t, Config{}, "metrics.listeners", "http://127.0.0.1:0")
	defer stopBroker(t, b)
	cl := client(t, b, kgo.DefaultProduceTopic("t"))
	createTopic(t, cl, "t", 1, nil)
	if err := cl.ProduceSync(testContext(t), kgo.StringRecord("v")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	const batchBytes = "69"
	text := scrape(t, b, "text/plain")
	has(t, text, "kserver_controller_active 1\n", `kserver_topic_size_bytes{topic="t"} `+batchBytes+"\n",
		`kserver_controller_unhealthy_partitions{problem="under_min_isr"} 0`, "kserver_controller_single_replica_partitions 0\n")
	if free, _ := value(t, text, `kserver_log_dir_free_bytes{dir="`+b.logs.Dirs()[0].Path+`"}`); free <= 0 {
		t.Errorf("%v bytes are free", free)
	}
}

// A group is idle in a topic that its members have left, and not in the one that they read.
func TestGroupIdleSeconds(t *testing.T) {
	t.Parallel()
	b := startNodes(t, 1, "metrics.listeners", "http://127.0.0.1:0", "group.initial.rebalance.delay.ms", "0")[0]
	cl, offsets := client(t, b), make(kadm.Offsets)
	for _, topic := range []string{"old", "new"} {
		createTopic(t, cl, topic, 1, nil)
		offsets.AddOffset(topic, 0, 0, -1)
	}
	if err := kadm.NewClient(cl).CommitAllOffsets(testContext(t), "shop", offsets); err != nil {
		t.Fatal(err)
	}
	client(t, b, kgo.ConsumerGroup("shop"), kgo.ConsumeTopics("new"))
	waitFor(t, "the idle times", func() bool {
		text := scrape(t, b, "text/plain")
		left, _ := value(t, text, `kserver_group_idle_seconds{group="shop",topic="old"}`)
		read, ok := value(t, text, `kserver_group_idle_seconds{group="shop",topic="new"}`)
		return left > 0 && ok && read == 0
	})
}

// Brokers ask each other for the schemas, also before the first one exists.
func TestMissingSchemasAreNoError(t *testing.T) {
	t.Parallel()
	s := newSubject(t, "metrics.listeners", "http://127.0.0.1:0")
	resp := exchange[*protocol.SchemaLogResponse](s.conn, 0, &protocol.SchemaLogRequest{})
	counted := regexp.MustCompile(`errors_total\{[^}]*SchemaLog`).MatchString(scrape(t, s.Broker, "text/plain"))
	if resp.ErrorCode == 0 || counted {
		t.Errorf("the code is %d, and counts as an error: %t", resp.ErrorCode, counted)
	}
}
