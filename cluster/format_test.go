//go:build e2e

package cluster

import (
	"context"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/adopt/adopttest"
	"kserver/internal/testkit"
	"kserver/protocol/recordbatch"
)

// formats names the archived directories of all releases, and of some commits between the first ones. Each broker was killed
// after its last acknowledgement and lost all unsynced bytes of its segments, so only the journal has those records.
// TestMakeFormat creates the archives. From 593aa49 on, they also have the batches of sendIdempotent and the journal of writeAndDelete.
func formats(t *testing.T) []string {
	commits := []string{"9a4c061", "2b077cd", "558ad5c"}
	for _, line := range readLines(t, "../release/releases.txt") {
		if commit, _, _ := strings.Cut(line, " "); commit != "#" {
			commits = append(commits, commit)
		}
	}
	return commits
}

// TestEarlierFormats: everything that a broker of an earlier release acknowledged is served, first by
// that broker, and then by each node after the cluster grows to three.
func TestEarlierFormats(t *testing.T) {
	t.Parallel()
	for _, commit := range formats(t) {
		t.Run(commit, func(t *testing.T) {
			root := t.TempDir()
			if err := adopttest.Unpack(formatArchive(commit), root); err != nil {
				t.Fatal(err)
			}
			want := readLines(t, filepath.Join(root, "served.txt"))
			var state []string // only in the archives of releases that have such state
			if _, err := os.Stat(filepath.Join(root, "state.txt")); err == nil {
				state = readLines(t, filepath.Join(root, "state.txt"))
			}
			compare := func(when string, b *Broker) {
				if _, ok := b.image().Topic(retriedTopic); ok {
					sendIdempotent(t, b.address(), 0, retriedBatches)
				}
				compareServed(t, when, servedLines(t, b.address()), want)
				if state != nil {
					compareServed(t, when, stateLines(t, b.address()), state)
				}
			}
			dirs := filepath.Join(root, "a") + "," + filepath.Join(root, "b")
			for _, start := range []string{"after the crash", "after a clean stop"} {
				b := startBroker(t, "epoll", dirs, slices.Concat(formatAuthorizer, formatListeners)...)
				compare(start, b)
				if state != nil {
					checkFormatAccess(t, b)
				}
				stopBroker(t, b)
			}
			nodes := joinNodes(t, startBroker(t, "auto", dirs, slices.Concat(growable, formatAuthorizer)...), 3, formatAuthorizer...)
			for i, b := range nodes {
				replicateAll(t, nodes, i)
				compare(fmt.Sprintf("by node %d, as one of three", i+1), b)
			}
			if state != nil {
				continueFormatClients(t, nodes[0])
			}
			for _, b := range nodes {
				stopBroker(t, b)
			}
		})
	}
}

func readLines(t *testing.T, file string) []string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

func formatArchive(commit string) string {
	return filepath.Join("testdata", "format-"+commit+".tar.gz")
}

// servedLines describes all that the broker at an address serves: topics with their settings, offsets,
// quotas, committed offsets and records. The topics of stateLines are left out.
func servedLines(t *testing.T, address string) (lines []string) {
	t.Helper()
	ctx := testContext(t)
	admin := kadm.NewClient(clientOf(t, address))
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		t.Fatal(err)
	}
	delete(topics, ledgerTopic)
	delete(topics, jobsTopic)
	for _, name := range topics.Names() {
		lines = append(lines, fmt.Sprintf("topic %s %s: %d partitions", name, topics[name].ID, len(topics[name].Partitions)))
		lines = append(lines, settingLines(t, ctx, admin, name)...)
	}
	lines = append(lines, listedOffsets(t, ctx, admin, topics.Names())...)
	quotas, err := admin.DescribeClientQuotas(ctx, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, q := range quotas {
		for _, v := range q.Values {
			lines = append(lines, fmt.Sprintf("quota %s: %s=%g", q.Entity, v.Key, v.Value))
		}
	}
	offsets, err := admin.FetchOffsets(ctx, "readers")
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range offsets.Sorted() {
		lines = append(lines, fmt.Sprintf("group at %d of %s-%d, %q", o.At, o.Topic, o.Partition, o.Metadata))
	}
	ends, err := admin.ListEndOffsets(ctx, topics.Names()...)
	if err != nil {
		t.Fatal(err)
	}
	records := 0 // compaction and deletion leave no gaps
	ends.Each(func(o kadm.ListedOffset) { records += int(o.Offset) })
	return append(lines, recordLines(t, address, topics.Names(), kgo.ReadUncommitted(), records)...)
}

// TestMakeFormat makes the archive of a release: MAKE_FORMAT=COMMIT=BINARY names it. Use an idle
// machine: a broker that syncs the last records in their segments, not in the journal, gives an
// archive that lacks them, and TestEarlierFormats fails.
func TestMakeFormat(t *testing.T) {
	commit, binary, ok := strings.Cut(os.Getenv("MAKE_FORMAT"), "=")
	if !ok {
		t.Skip("MAKE_FORMAT=COMMIT=BINARY makes testdata/format-COMMIT.tar.gz")
	}
	root := t.TempDir()
	stop := startFormat(t, binary, root, func(address string) { fillFormat(t, address, 0) })
	stop(syscall.SIGINT)
	var synced map[string]int64
	var served, state []string
	stop = startFormat(t, binary, root, func(address string) {
		fillFormat(t, address, 1)
		fillFormatState(t, address)
		waitFor(t, "the journals", func() bool { // a broker starts them when they save syncs
			produceFormat(t, address)
			journals, err := filepath.Glob(filepath.Join(root, "?", "commit-journal", "journal-0")) // every format has this file
			return err == nil && len(journals) == 2
		})
		// The producer's timestamps lie far ahead, so that it does not expire as the archive ages.
		ahead := map[string]*string{"message.timestamp.after.max.ms": new(fmt.Sprint(math.MaxInt64))}
		createTopic(t, clientOf(t, address), retriedTopic, 1, ahead)
		sendIdempotent(t, address, 0, 2)
		for range 8 {
			produceFormat(t, address)
		}
		synced = segmentSizes(t, root)
		for range 3 {
			produceFormat(t, address)
		}
		sendIdempotent(t, address, 2, retriedBatches)
		writeAndDelete(t, address)
		served, state = servedLines(t, address), stateLines(t, address)
	})
	stop(syscall.SIGKILL)
	for file, size := range synced {
		if err := os.Truncate(file, size); err != nil {
			t.Fatal(err)
		}
	}
	for file, lines := range map[string][]string{"served.txt": served, "state.txt": state} {
		if err := os.WriteFile(filepath.Join(root, file), []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	tar := exec.Command("tar", "-C", root, "--exclude=.lock", "-czf", formatArchive(commit), "a", "b", "served.txt", "state.txt")
	if out, err := tar.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// startFormat runs an executable with two log directories below root while use runs.
func startFormat(t *testing.T, binary, root string, use func(address string)) (stop func(syscall.Signal)) {
	t.Helper()
	address := freeAddresses(t, 1)[0]
	cmd := exec.Command(binary, "--listeners", "PLAINTEXT://"+address, "--log.dirs", filepath.Join(root, "a")+","+filepath.Join(root, "b"),
		"--override", "log.journal.max.bytes=1048576", "--override", "group.initial.rebalance.delay.ms=0")
	for pair := range slices.Chunk(formatAuthorizer, 2) {
		cmd.Args = append(cmd.Args, "--override", pair[0]+"="+pair[1])
	}
	for _, topic := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
		cmd.Args = append(cmd.Args, "--override", topic+".num.partitions=3")
	}
	cmd.Stderr = t.Output()
	node := testkit.Run(t, cmd)
	admin := kadm.NewClient(clientOf(t, address))
	waitFor(t, "the broker", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := admin.ListTopics(ctx)
		return err == nil
	})
	use(address)
	return func(signal syscall.Signal) {
		if err := node.Signal(signal); err != nil {
			t.Fatal(err)
		}
		if (node.Wait() == 0) != (signal == syscall.SIGINT) {
			t.Fatalf("it ended with %v", node.Err())
		}
	}
}

// formatPartitions is large enough that one request dirties so many files that the broker uses the journal.
const formatPartitions int32 = 24

// fillFormat writes a sample of every kind of data that a broker stores.
func fillFormat(t *testing.T, address string, run int) {
	t.Helper()
	ctx := testContext(t)
	admin := kadm.NewClient(clientOf(t, address))
	own := map[string]*string{"retention.ms": kadm.StringPtr("-1"), "message.timestamp.type": kadm.StringPtr("LogAppendTime")}
	for _, topic := range []string{fmt.Sprint("orders-", run), fmt.Sprint("gone-", run)} {
		if _, err := admin.CreateTopic(ctx, formatPartitions, 1, own, topic); err != nil {
			t.Fatal(err)
		}
		own = map[string]*string{"compression.type": kadm.StringPtr("zstd")}
	}
	if _, err := admin.DeleteTopic(ctx, fmt.Sprint("gone-", run)); err != nil {
		t.Fatal(err)
	}
	client := fmt.Sprint("shop-", run)
	if _, err := admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &client}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e9}},
	}}); err != nil {
		t.Fatal(err)
	}
	produceFormat(t, address)
	var offsets kadm.Offsets
	for p := range formatPartitions {
		offsets.AddOffset("orders-0", p, int64(run)+int64(p%2), -1)
	}
	if err := admin.CommitAllOffsets(ctx, "readers", offsets); err != nil {
		t.Fatal(err)
	}
}

// produceFormat writes a record to each partition of orders-0, in one request.
func produceFormat(t *testing.T, address string) {
	t.Helper()
	var records []*kgo.Record
	for i := range formatPartitions {
		records = append(records, &kgo.Record{
			Topic: "orders-0", Partition: i, Key: fmt.Append(nil, i), Value: []byte("paid"),
			Timestamp: time.UnixMilli(1_700_000_000_000 + int64(i)), Headers: []kgo.RecordHeader{{Key: "source", Value: []byte("shop")}},
		})
	}
	if err := clientOf(t, address, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(testContext(t), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

const (
	retriedTopic = "orders-retried"
	// retriedBatches is how many batches an idempotent producer may have in flight.
	retriedBatches = 5
)

// sendIdempotent sends the batches of one producer with the sequence numbers from first up to end. Each
// must get its sequence number as its offset, also when it is a retry.
func sendIdempotent(t *testing.T, address string, first, end int32) {
	t.Helper()
	cl := clientOf(t, address)
	topics, err := kadm.NewClient(cl).ListTopics(testContext(t), retriedTopic)
	if err != nil {
		t.Fatal(err)
	}
	for sequence := first; sequence < end; sequence++ {
		b := recordbatch.NewBuilder(recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: 1 << 40, BaseSequence: sequence}})
		b.Append(time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli(), nil, fmt.Append(nil, sequence))
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		req := rawProduce(retriedTopic, nil, recordbatch.CodecNone)
		req.Topics[0].Partitions[0].Records = batch
		req.Topics[0].TopicID = topics[retriedTopic].ID
		resp, err := req.RequestWith(testContext(t), cl.SeedBrokers()[0])
		if err != nil {
			t.Fatal(err)
		}
		if p := resp.Topics[0].Partitions[0]; p.ErrorCode != 0 || p.BaseOffset != int64(sequence) {
			t.Fatalf("the batch with sequence number %d gets offset %d and error %d", sequence, p.BaseOffset, p.ErrorCode)
		}
	}
}

// writeAndDelete leaves journal entries of a deleted topic, with a gap between them: the large batch
// bypasses the journal.
func writeAndDelete(t *testing.T, address string) {
	t.Helper()
	cl := clientOf(t, address, kgo.DefaultProduceTopic("deleted"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	createTopic(t, cl, "deleted", 1, nil)
	for _, size := range []int{100, 200_000, 100} {
		if err := cl.ProduceSync(testContext(t), kgo.SliceRecord(make([]byte, size))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := kadm.NewClient(cl).DeleteTopic(testContext(t), "deleted"); err != nil {
		t.Fatal(err)
	}
}

// segmentSizes returns the sizes of the segments of the orders topics under root.
func segmentSizes(t *testing.T, root string) map[string]int64 {
	t.Helper()
	sizes := map[string]int64{}
	files, err := filepath.Glob(filepath.Join(root, "?", "orders-*", "*.log"))
	if err != nil || len(files) == 0 {
		t.Fatal("no segments", err)
	}
	for _, file := range slices.Sorted(slices.Values(files)) {
		info, err := os.Stat(file)
		if err != nil {
			t.Fatal(err)
		}
		sizes[file] = info.Size()
	}
	return sizes
}
