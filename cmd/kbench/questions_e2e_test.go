//go:build e2e

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/process"
	"kserver/security/certificates/certificatestest"
)

func wantNoTopics(t *testing.T, address string) {
	t.Helper()
	if topics, err := adminOf(t, address).ListTopics(t.Context()); err != nil || len(topics) > 0 {
		t.Errorf("topics %q are left, %v", topics.Names(), err)
	}
}

func wantFile(t *testing.T, file string, texts ...string) {
	t.Helper()
	b, err := os.ReadFile(file)
	for _, text := range texts {
		if !strings.Contains(string(b), text) {
			t.Errorf("%s lacks %q: %v\n%.3000s", file, text, err, b)
		}
	}
}

func TestCapacity(t *testing.T) {
	address, page := startKserver(t), filepath.Join(t.TempDir(), "page.html")
	r := searched(t, "-b", address, "--p99", "1m", "-r", "20", "--max-rate", "40", "--step", "500ms", "-d", "1s", "--warm-up", "1s",
		"--precision", "100", "-p", "2", "--report", page, "--label", "by=<b>")
	c := r.Capacity
	if c.RecordsPerSecond != 40 || r.Produce.TargetRate != 40 || r.MeasuredSeconds != 1 || r.EndToEnd.Count == 0 {
		t.Errorf("%+v, %+v", c, r.Produce)
	}
	wantFile(t, page, "The cluster sustained", `alt="Latency against rate"`, "by=&lt;b&gt;")
	wantNoTopics(t, address)

	out, err := execute(t, "capacity", "-b", address, "--p99", "1ns", "-r", "100", "--max-rate", "100", "--step", "100ms", "--warm-up", "0s", "-p", "1")
	if exitCode(err) != exitFailed || !strings.Contains(out, "No rate was sustained") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestCompareTwoAddresses(t *testing.T) {
	settings, file := certificatestest.Listener(t)
	secured, cached, dir := startKserver(t, settings...), startKserver(t, "log.write.caching", "true"), t.TempDir()
	t.Setenv(asKbench, "1")
	out, err := execute(t, "compare", "secured="+secured, cached, "--command-config", "secured="+file, "latency", "--rounds", "2",
		"--max-warm-up", "0", "-d", "200ms", "--prime", "200ms", "--warm-up", "0s", "--out", dir)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, want := range []string{
		"secured against " + cached, "secured: an acknowledged record is on stable storage; 1 replica(s), min.insync.replicas=1; acks=all",
		cached + ": an acknowledged record is in the page cache", "linger 0s", "Verdicts", "The durability differs", "few samples",
		"workload of load: 2 producer(s)",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
	if visible := process.ReadAll() != nil; strings.Contains(out, "whole machine's CPU") != visible {
		t.Errorf("the kernel's threads are visible: %t\n%s", visible, out)
	}
	wantFile(t, filepath.Join(dir, "summary.md"), "end-to-end p99")
	wantNoTopics(t, cached)
}

func TestInterruptedComparisonLeavesNoTopic(t *testing.T) {
	address := startKserver(t)
	admin := adminOf(t, address)
	t.Setenv(asKbench, "1")
	for _, name := range []string{"latency", "consume"} {
		ctx, interrupt := context.WithCancel(t.Context())
		go func() {
			defer interrupt()
			eventually(t, "a topic exists", func() bool { topics, _ := admin.ListTopics(ctx); return len(topics) > 0 })
		}()
		root := newRootCommand()
		root.SetErr(io.Discard)
		root.SetArgs([]string{"compare", "a=" + address, "b=" + address, name, "--prime", "1h"})
		if err := root.ExecuteContext(ctx); exitCode(err) != exitInterrupted {
			t.Errorf("%s: %v", name, err)
		}
		wantNoTopics(t, address)
		admin = adminOf(t, address) // without cached metadata
	}
}

func TestWorkloadFile(t *testing.T) {
	address, file := startKserver(t, "offsets.topic.num.partitions", "1"), filepath.Join(t.TempDir(), "w.yaml")
	text := "topics: 3\npartitionsPerTopic: 2\nmessageSize: 100\nkeyDistributor: RANDOM_NANO\npayloadFile: p.data\nsubscriptionsPerTopic: 2\n" +
		"consumerPerSubscription: 2\nproducersPerTopic: 2\nproducerRate: 600\ntestDurationMinutes: 5\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	r := measured(t, "run", file, "-b", address, "-d", "500ms", "--warm-up", "0s")
	if r.Endpoint.Topics != 3 || r.Produce.Latency.Count != 300 || r.EndToEnd.Count != 600 || !strings.Contains(r.Warnings[0], "payloadFile") {
		t.Errorf("%+v, %+v, %+v, %q", r.Endpoint, r.Produce.Latency, r.EndToEnd, r.Warnings)
	}
	wantNoTopics(t, address)
	if groups, err := adminOf(t, address).ListGroups(t.Context()); err != nil || len(groups) > 0 {
		t.Errorf("groups %v are left, %v", groups, err)
	}
}

// The file exceeds the limits of one process until the flags override it.
func TestWorkloadFileAtMaximumRate(t *testing.T) {
	address, file := startKserver(t, "offsets.topic.num.partitions", "1"), filepath.Join(t.TempDir(), "w.yaml")
	text := "topics: 5000\npartitionsPerTopic: 16\nmessageSize: 100\nsubscriptionsPerTopic: 1\n" +
		"consumerPerSubscription: 16\nproducersPerTopic: 1\nproducerRate: 10000000\ntestDurationMinutes: 5\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for flag, rate := range map[string]float64{"--partitions=2": 0, "--consumers=0": 0, "--rate=100": 100} {
		r := measured(t, "run", file, "-b", address, "-d", "500ms", "--warm-up", "0s", "--topics", "1", flag)
		if r.Produce.TargetRate != rate || r.Capacity != nil {
			t.Errorf("%s: %+v", flag, r.Produce)
		}
	}
}

// Keys go where Kafka's partitioner sends them, and consume needs no partition count.
func TestKeys(t *testing.T) {
	address := startKserver(t)
	t.Setenv("KSERVER_BOOTSTRAP", address)
	for distribution, share := range map[string][2]float64{"round-robin": {0.01, 0.01}, "uniform": {0.01, 0.05}, "zipf": {0.15, 0.35}} {
		const records = 2000
		measured(t, "produce", "-t", distribution, "-p", "5", "-s", "100", "-r", "1MB/s", "-d", "200ms", "--warm-up", "0s", "--verify",
			"--keys", "100", "--key-distribution", distribution)
		if got := measured(t, "consume", "-t", distribution, "--at-end", "stop", "--verify", "--consumers", "2").Consume.Records; got != records {
			t.Fatalf("%s: %d records", distribution, got)
		}
		cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics(distribution))
		if err != nil {
			t.Fatal(err)
		}
		counts, most := make(map[string]int), 0
		for read := 0; read < records; {
			for r := range cl.PollFetches(t.Context()).RecordsAll() {
				if want := kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(r, 5); int(r.Partition) != want {
					t.Fatalf("key %s is in partition %d, not %d", r.Key, r.Partition, want)
				}
				counts[string(r.Key)]++
				read, most = read+1, max(most, counts[string(r.Key)])
			}
		}
		if cl.Close(); len(counts) > 100 || float64(most) < share[0]*records || float64(most) > share[1]*records {
			t.Errorf("%s: %d keys, the most frequent %d times", distribution, len(counts), most)
		}
	}
	wantNoFigure(t, "does not exist", "consume", "-t", "misspelt")
}

func TestBacklog(t *testing.T) {
	address := startKserver(t)
	for _, driver := range []string{"real", "raw"} {
		// A slow machine needs a longer pause for the first acknowledgement, and a longer window to drain.
		var r *report.Result
		for n := 1; r == nil || (r.Backlog.Bytes < int64(n/4)*25_000 || !r.Backlog.Drained) && n < 100; n *= 4 {
			r = measured(t, "e2e", "-b", address, "--temporary-topic", "--driver", driver, "-r", "100kB/s", "--backlog", fmt.Sprint(50*n, "kB"),
				"--warm-up", "0s", "-d", fmt.Sprint(500*n, "ms"), "--verify")
		}
		if b := r.Backlog; !b.Drained || b.Bytes < 25_000 || b.BytesPerSecond == 0 || r.WarmUpSeconds < 0.49 || !r.Integrity.OK() {
			t.Errorf("%s: %+v after %v s", driver, b, r.WarmUpSeconds)
		}
	}
}

func TestMergedProcesses(t *testing.T) {
	address, dir := startKserver(t), t.TempDir()
	files := []string{filepath.Join(dir, "a.json"), filepath.Join(dir, "b.json"), filepath.Join(dir, "short.json")}
	late := true
	for wait := time.Second; late && wait < time.Minute; wait *= 4 { // a slow machine needs longer to get ready
		start := time.Now().Add(wait).Format(time.RFC3339Nano)
		errs := make([]error, len(files))
		var wg sync.WaitGroup
		for i, flags := range []string{"-r 1000 -d 200ms", "-r 3000 -d 200ms", "-r 1000 -d 100ms"} {
			wg.Go(func() {
				_, errs[i] = execute(t, append(strings.Fields(flags), "produce", "-b", address, "--warm-up", "0s", "--start-at", start, "--json", files[i])...)
			})
		}
		wg.Wait()
		late = slices.ContainsFunc(errs, func(err error) bool { return err != nil })
	}
	a, b, sum := measured(t, "report", files[0]), measured(t, "report", files[1]), measured(t, "report", files[0], files[1])
	if l := sum.Produce.Latency; l.Count != 800 || l.Max != max(a.Produce.Latency.Max, b.Produce.Latency.Max) || sum.Produce.TargetRate != 4000 ||
		sum.Produce.Records != a.Produce.Records+b.Produce.Records {
		t.Errorf("%+v", sum.Produce)
	}
	for other, want := range map[string]string{files[0]: "given before", files[2]: "another time", os.DevNull: "not the --json output"} {
		if out, err := execute(t, "report", files[0], other); err == nil || !strings.Contains(err.Error(), want) || out != "" {
			t.Errorf("%s: %v\n%s", other, err, out)
		}
	}
}
