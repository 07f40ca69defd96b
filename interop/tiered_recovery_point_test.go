package interop

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/interop/broker"
)

var (
	recoveryLosses = flag.Int("recovery.losses", 2, "how often TestTieredRecoveryPoint loses all disks")
	recoverySeed   = flag.Uint64("recovery.seed", 0, "seed for the moments of the losses in TestTieredRecoveryPoint; 0 picks one")
)

const (
	recoveryUploadDelay = 9 * time.Second
	// recoveryLastLines is the number of lines written after a restore and before its check. They pass through all
	// partitions, so nothing older can arrive after them.
	recoveryLastLines = 200
)

// recoverySettings has a hundredth of the default intervals.
var recoverySettings = map[string]string{
	"remote.log.upload.max.delay.ms":      fmt.Sprint(recoveryUploadDelay.Milliseconds()),
	"remote.log.backup.interval.ms":       "3000",
	"remote.log.manager.task.interval.ms": "300",
	"log.retention.check.interval.ms":     "3000",
	"log.cleaner.backoff.ms":              "150",
}

// TestTieredRecoveryPoint copies a growing file to the topic "lines" with Connect, and counts its words into "counts"
// with Streams, both exactly once. At random moments all processes are killed and all disks are lost. Each new cluster
// is restored from the bucket of the previous one, and must then get every line once and every count exact.
func TestTieredRecoveryPoint(t *testing.T) {
	owner := newRestoreUser(t)
	javaTools(t) // skips the test without a JDK
	maps.Copy(owner.settings, recoverySettings)
	seed := *recoverySeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("-recovery.seed=%d", seed)
	random, source := rand.New(rand.NewPCG(seed, 0)), newGrowingFile(t)
	checked := 0 // the number of lines at the last check
	for losses := 0; losses <= *recoveryLosses && !t.Failed(); losses++ {
		// The end of a subtest removes the disks of its cluster and the state directory of Streams.
		t.Run(fmt.Sprintf("after-%d-losses", losses), func(t *testing.T) {
			r := &recoveryRound{restoreUser: *owner, source: source}
			r.t, r.nodes = t, startCluster(t, 3, owner.settings)
			if losses == 0 {
				r.run("", "topic create lines -p 3")
				r.run("", "topic create counts -p 1")
			} else {
				r.restore(checked)
			}
			source.write(t, recoveryLastLines)
			r.startApplications()
			if losses == 0 {
				r.createConnector()
			}
			r.checkLines()
			r.checkCounts()
			checked = len(source.lines)
			if losses < *recoveryLosses && !t.Failed() {
				r.killUnderLoad(time.Duration(random.Int64N(int64(recoveryUploadDelay))))
			}
		})
	}
}

// growingFile is the input of Connect. Each line has a unique word, and one of twenty words that repeat.
type growingFile struct {
	file  *os.File
	lines []string
}

func newGrowingFile(t *testing.T) *growingFile {
	file, err := os.Create(filepath.Join(t.TempDir(), "lines"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return &growingFile{file: file}
}

func (f *growingFile) write(t *testing.T, n int) {
	for range n {
		line := fmt.Sprintf("line%d word%d", len(f.lines), len(f.lines)%20)
		if _, err := fmt.Fprintln(f.file, line); err != nil {
			t.Error(err)
			return
		}
		f.lines = append(f.lines, line)
	}
}

// grow appends a hundred lines a second. The caller must not use f until stop has returned.
func (f *growingFile) grow(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
			f.write(t, 1)
		}
	})
	return func() {
		cancel()
		writer.Wait()
	}
}

// recoveryRound is one cluster of TestTieredRecoveryPoint with its applications.
type recoveryRound struct {
	restoreUser
	source  *growingFile
	connect *connectWorker
	streams *wordCount
}

// restore restores the cluster, which must then have more than the lines that were checked before the last load.
func (r *recoveryRound) restore(checked int) {
	r.skipWatch()
	report := parseRestoreReport(r.t, r.run("", "restore cluster -o json"))
	if report.RecoveryPoint.IsZero() {
		r.t.Fatal("the restore has used no recovery point")
	}
	lines := strings.Count(r.run("", "consume lines --exit-at-end"), "\n")
	r.t.Logf("restored %d of %d lines from the point of %s, without %d newer records",
		lines, len(r.source.lines), report.RecoveryPoint.Format(time.StampMilli), report.NewerRecords)
	if lines <= checked {
		r.t.Fatalf("the lost cluster had more than %d lines before its recovery point", checked)
	}
}

func (r *recoveryRound) startApplications() {
	r.connect = startConnect(r.t, "org.apache.kafka.connect.cli.ConnectDistributed", map[string]string{
		"bootstrap.servers":                addresses(r.nodes),
		"group.id":                         "connect",
		"config.storage.topic":             "connect-configs",
		"offset.storage.topic":             "connect-offsets",
		"status.storage.topic":             "connect-status",
		"offset.storage.partitions":        "1", // the partitioner below also applies to the positions, which must stay in order
		"status.storage.partitions":        "1",
		"scheduled.rebalance.max.delay.ms": "0",
		"exactly.once.source.support":      "enabled",
		"producer.partitioner.class":       "org.apache.kafka.clients.producer.RoundRobinPartitioner",
	})
	// The compaction lag rolls the segments of the changelog. With segment.ms, the repartition topic would be uploaded early.
	r.streams = startWordCount(r.t, addresses(r.nodes), "app", "lines", "counts", "processing.guarantee=exactly_once_v2",
		"repartition.purge.interval.ms=300", "topic.max.compaction.lag.ms=1000", "topic.min.cleanable.dirty.ratio=0.01")
	r.t.Cleanup(func() {
		_ = r.streams.cmd.Wait() // the end of the test's context has killed it
		if r.t.Failed() {
			r.t.Logf("WordCount said:\n%s", r.streams.stderr)
		}
	})
}

// createConnector is for the first cluster. The others get the connector from the bucket.
func (r *recoveryRound) createConnector() {
	eventually(r.t, "the connector", func() error {
		return r.connect.put("/connectors/source/config", map[string]string{
			"connector.class": "FileStreamSource", "file": r.source.file.Name(), "topic": "lines", "exactly.once.support": "required",
			"batch.size": "1000000", // after a full batch, the task may keep lines in its buffer until the file grows
		})
	})
}

// readUntil passes the committed records of a topic to visit, until arrived is true for each of the last lines.
func (r *recoveryRound) readUntil(topic string, visit func(*kgo.Record), arrived func(line string) bool) {
	client := newKgoAt(r.t, addresses(r.nodes), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.PurgeTopicsFromClient(topic)
	ctx := testContext(r.t)
	for _, line := range r.source.lines[len(r.source.lines)-recoveryLastLines:] {
		for !arrived(line) {
			fetches := client.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				r.t.Fatalf("waiting for %q in %s: %v", line, topic, err)
			}
			fetches.EachRecord(visit)
		}
	}
}

func (r *recoveryRound) checkLines() {
	got, want := map[string]int{}, map[string]int{}
	for _, line := range r.source.lines {
		want[line]++
	}
	r.readUntil("lines", func(record *kgo.Record) { got[string(record.Value)]++ }, func(line string) bool { return got[line] > 0 })
	wantTallies(r.t, "copies of a line", got, want)
}

// checkCounts checks the last count of each word, and its number of updates: WordCount has no cache, and emits them all.
func (r *recoveryRound) checkCounts() {
	last, updates, want := map[string]int{}, map[string]int{}, map[string]int{}
	for word := range strings.FieldsSeq(strings.Join(r.source.lines, " ")) {
		want[word]++
	}
	// The two words of a line may be counted by different tasks, so the repeated word can arrive later.
	r.readUntil("counts", func(record *kgo.Record) {
		last[string(record.Key)] = int(binary.BigEndian.Uint64(record.Value))
		updates[string(record.Key)]++
	}, func(line string) bool {
		unique, repeated, _ := strings.Cut(line, " ")
		return updates[unique] > 0 && (r.t.Failed() || max(last[repeated], updates[repeated]) >= want[repeated])
	})
	wantTallies(r.t, "count of a word", last, want)
	wantTallies(r.t, "updates of a word", updates, want)
}

// wantTallies reports how many keys have a wrong number, with a few examples.
func wantTallies(t *testing.T, what string, got, want map[string]int) {
	t.Helper()
	all := maps.Clone(want)
	maps.Copy(all, got)
	var wrong []string
	for key := range all {
		if got[key] != want[key] {
			wrong = append(wrong, fmt.Sprintf("%q has %d, want %d", key, got[key], want[key]))
		}
	}
	if len(wrong) > 0 {
		t.Errorf("%s: %d of %d are wrong: %s", what, len(wrong), len(all), strings.Join(wrong[:min(len(wrong), 5)], "; "))
	}
}

// killUnderLoad starts the load, waits for a recovery point that has some of it, and kills all processes after delay.
func (r *recoveryRound) killUnderLoad(delay time.Duration) {
	checked := len(r.source.lines)
	stop := r.source.grow(r.t)
	defer stop()
	r.awaitPurge()
	r.awaitCompaction(checked)
	awaitRecoveryPoint(r.t, r.run)
	time.Sleep(delay)
	r.t.Logf("losing all disks at %s", time.Now().Format(time.StampMilli))
	if err := broker.KillAll(r.nodes); err != nil {
		r.t.Fatal(err)
	}
	for _, process := range []*os.Process{r.connect.cmd.Process, r.streams.cmd.Process} {
		if err := process.Kill(); err != nil {
			r.t.Fatal(err)
		}
	}
}

// awaitPurge waits until each partition of the repartition topic starts after its current end.
func (r *recoveryRound) awaitPurge() {
	const topic = "app-words-repartition"
	ctx, admin := testContext(r.t), kadm.NewClient(newKgoAt(r.t, addresses(r.nodes)))
	ends, err := admin.ListEndOffsets(ctx, topic)
	if err != nil || ends.Error() != nil {
		r.t.Fatal(err, ends.Error())
	}
	eventually(r.t, "the purge of "+topic, func() error {
		starts, err := admin.ListStartOffsets(ctx, topic)
		if err != nil {
			return err
		}
		for p, end := range ends[topic] {
			if start := starts[topic][p].Offset; start <= end.Offset {
				return fmt.Errorf("partition %d starts at %d, want more than %d", p, start, end.Offset)
			}
		}
		return nil
	})
}

// awaitCompaction waits until the changelog has fewer updates of repeated words than lines after the checked ones.
// The cleaner has then removed updates that the current load has caused.
func (r *recoveryRound) awaitCompaction(checked int) {
	eventually(r.t, "the compaction of the changelog", func() error {
		time.Sleep(commandPollInterval)
		keys := r.run("", "consume app-counts-changelog --exit-at-end --columns key")
		if updates, lines := strings.Count(keys, "word"), strings.Count(keys, "line")-checked; updates >= lines {
			return fmt.Errorf("%d updates for %d new lines", updates, lines)
		}
		return nil
	})
}
