//go:build e2e

package cluster

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/adopt"
	"kserver/cluster/adopt/adopttest"
)

// kafkaDirectory unpacks the log directory of an Apache Kafka 4.3.1 broker that was stopped cleanly.
// It also returns what that broker last served, as lines of text. interop/adopt_test.go produces the
// lines, with the records as Kafka's Java consumer saw them.
func kafkaDirectory(t *testing.T) (dir string, served []string) {
	t.Helper()
	root := t.TempDir()
	if err := adopttest.Unpack("adopt/testdata/kafka-4.3.1.tar.gz", root); err != nil {
		t.Fatal(err)
	}
	text, err := os.Open(filepath.Join(root, "served.txt"))
	if err != nil {
		t.Fatal(err)
	}
	defer text.Close()
	for s := bufio.NewScanner(text); s.Scan(); {
		served = append(served, s.Text())
	}
	return filepath.Join(root, "data"), served
}

// After adopting a directory that Kafka wrote, the broker serves the same data as Kafka did: every
// record, at both isolation levels, with its offset, leader epoch, timestamp and headers; the offsets
// of partitions and groups; and producer states.
func TestAdoptedDirectoryServesWhatKafkaServed(t *testing.T) {
	t.Parallel()
	dir, served := kafkaDirectory(t)
	if p, err := adopt.Adopt(adopt.Options{Dirs: []string{dir}}); err != nil || !p.Done {
		t.Fatalf("%v: %+v", err, p)
	}
	b := startBroker(t, "epoll", dir, "node.id", "1")
	defer stopBroker(t, b)
	ctx := testContext(t)
	admin := kadm.NewClient(client(t, b))
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, name := range topics.Names() {
		got = append(got, fmt.Sprintf("topic %s %s: %d partitions", name, topics[name].ID, len(topics[name].Partitions)))
		got = append(got, settingLines(t, ctx, admin, name)...)
	}
	got = append(got, listedOffsets(t, ctx, admin, topics.Names())...)
	producers, err := admin.DescribeProducers(ctx, topics.TopicsSet())
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range producers.SortedProducers() {
		got = append(got, fmt.Sprintf("producer %d of %s-%d: epoch %d, sequence %d, at %d, coordinator %d, transaction from %d", p.ProducerID, p.Topic, p.Partition,
			p.ProducerEpoch, p.LastSequence, p.LastTimestamp, p.CoordinatorEpoch, p.CurrentTxnStartOffset))
	}
	for _, group := range []string{"readers", "txn-readers"} {
		offsets, err := admin.FetchOffsets(ctx, group)
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range offsets.Sorted() {
			got = append(got, fmt.Sprintf("group %s at %d of %s-%d, epoch %d, %q", group, o.At, o.Topic, o.Partition, o.LeaderEpoch, o.Metadata))
		}
	}
	all, committed := slices.Index(served, "read_uncommitted"), slices.Index(served, "read_committed")
	got = append(got, epochLines(t, ctx, admin, served[:all])...)
	compareServed(t, "metadata", got, served[:all])

	for i, isolation := range []kgo.IsolationLevel{kgo.ReadUncommitted(), kgo.ReadCommitted()} {
		want := served[all+1 : committed]
		if i == 1 {
			want = served[committed+1:]
		}
		want = slices.DeleteFunc(slices.Clone(want), func(line string) bool { return strings.Contains(line, " ends at ") })
		compareServed(t, fmt.Sprint("isolation ", i), recordLines(t, b.address(), topics.Names(), isolation, len(want)), want)
	}
}

// settingLines lists the topic's configuration overrides.
func settingLines(t *testing.T, ctx context.Context, admin *kadm.Client, topic string) (lines []string) {
	t.Helper()
	all, err := admin.DescribeTopicConfigs(ctx, topic)
	if err != nil || all[0].Err != nil {
		t.Fatal(err, all[0].Err)
	}
	for _, c := range all[0].Configs {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			lines = append(lines, fmt.Sprintf("  %s=%s", c.Key, c.MaybeValue()))
		}
	}
	return lines
}

// epochLines requests the end offset of each leader epoch that appears in served.
func epochLines(t *testing.T, ctx context.Context, admin *kadm.Client, served []string) (lines []string) {
	t.Helper()
	for _, line := range served {
		var epoch int32
		var partition string
		if _, err := fmt.Sscanf(line, "epoch %d of %s ends at ", &epoch, &partition); err != nil {
			continue
		}
		at := strings.LastIndexByte(partition, '-')
		index, err := strconv.ParseInt(partition[at+1:], 10, 32)
		if err != nil {
			t.Fatal(err)
		}
		var req kadm.OffsetForLeaderEpochRequest
		req.Add(partition[:at], int32(index), epoch)
		ends, err := admin.OffsetForLeaderEpoch(ctx, req)
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, fmt.Sprintf("epoch %d of %s ends at %d", epoch, partition, ends[partition[:at]][int32(index)].EndOffset))
	}
	return lines
}

func listedOffsets(t *testing.T, ctx context.Context, admin *kadm.Client, names []string) (lines []string) {
	t.Helper()
	for _, list := range []struct {
		what string
		ask  func(context.Context, ...string) (kadm.ListedOffsets, error)
	}{{"start", admin.ListStartOffsets}, {"end", admin.ListEndOffsets}, {"stable", admin.ListCommittedOffsets}} {
		offsets, err := list.ask(ctx, names...)
		if err != nil || offsets.Error() != nil {
			t.Fatal(err, offsets.Error())
		}
		offsets.Each(func(o kadm.ListedOffset) {
			lines = append(lines, fmt.Sprintf("%s of %s-%d: %d", list.what, o.Topic, o.Partition, o.Offset))
		})
	}
	return lines
}

// recordLines reads n records and formats each as TopicDump does.
func recordLines(t *testing.T, address string, topics []string, isolation kgo.IsolationLevel, n int) (lines []string) {
	t.Helper()
	cl := clientOf(t, address, kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(isolation))
	hex := func(p []byte) string {
		if p == nil {
			return "-"
		}
		return fmt.Sprintf("'%x'", p)
	}
	for ctx := testContext(t); len(lines) < n; {
		f := cl.PollFetches(ctx)
		if err := f.Err0(); err != nil {
			t.Fatalf("after %d of %d records: %v", len(lines), n, err)
		}
		f.EachRecord(func(r *kgo.Record) {
			kind := "CreateTime"
			if r.Attrs.TimestampType() == 1 {
				kind = "LogAppendTime"
			}
			line := fmt.Sprintf("%s-%d %d epoch %d %s %d %s %s", r.Topic, r.Partition, r.Offset, r.LeaderEpoch, kind, r.Timestamp.UnixMilli(), hex(r.Key), hex(r.Value))
			for _, h := range r.Headers {
				line += fmt.Sprintf(" %s=%s", h.Key, hex(h.Value))
			}
			lines = append(lines, line)
		})
	}
	return lines
}

// compareServed compares lines in any order.
func compareServed(t *testing.T, what string, got, want []string) {
	t.Helper()
	got, want = slices.Clone(got), slices.Clone(want)
	sort.Strings(got)
	sort.Strings(want)
	if slices.Equal(got, want) {
		return
	}
	shown := 0
	for _, line := range got {
		if _, found := slices.BinarySearch(want, line); !found && shown < 10 {
			t.Errorf("%s: kserver serves %.200s", what, line)
			shown++
		}
	}
	for _, line := range want {
		if _, found := slices.BinarySearch(got, line); !found && shown < 20 {
			t.Errorf("%s: Kafka served   %.200s", what, line)
			shown++
		}
	}
	if shown == 0 {
		t.Errorf("%s: %d lines, want %d", what, len(got), len(want))
	}
}
