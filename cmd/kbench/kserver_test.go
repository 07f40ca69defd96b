package main

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/cmd/kbench/internal/report"
	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
)

// startKserver starts a broker in this process, with extra settings as alternating names and values.
func startKserver(t *testing.T, settings ...string) (address string) {
	t.Helper()
	address, _ = startStoppable(t, settings...)
	return address
}

func startStoppable(t *testing.T, settings ...string) (address string, stop func()) {
	t.Helper()
	slowtest.SkipIfShort(t)
	cfg, err := configs.ParseBroker(testkit.Pairs(configs.FlagSetting, testkit.Alone(t, settings...))...)
	if err != nil {
		t.Fatal(err)
	}
	b, err := cluster.New(cluster.Config{Broker: cfg, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return testkit.Serve(t, b)
}

// measured runs a command of kbench and returns the result it wrote.
func measured(t *testing.T, args ...string) *report.Result {
	t.Helper()
	return measuredBy(t, newRootCommand(), args)
}

func measuredBy(t *testing.T, root *cobra.Command, args []string) *report.Result {
	t.Helper()
	file := filepath.Join(t.TempDir(), "result.json")
	if out, err := executeOn(t, root, append(args, "--json", file)); err != nil {
		t.Fatalf("%q: %v\n%s", args, err, out)
	}
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	r := new(report.Result)
	if err := json.Unmarshal(b, r); err != nil {
		t.Fatal(err)
	}
	return r
}

// TestTransactions produces transactions and reads their records back, each within one partition and over all of them.
func TestTransactions(t *testing.T) {
	address := startKserver(t)
	for _, args := range [][]string{{"--rate", "500"}, {"--round-robin"}} {
		// Only commits within the measured window count. A slow machine needs a longer window for the first one.
		var r *report.Result
		for window := 300 * time.Millisecond; r == nil || r.Transactions.Committed == 0 && window < time.Minute; window *= 4 {
			r = measured(t, append([]string{"produce", "-b", address, "-t", "t", "-p", "3", "--producers", "2", "--transaction-records", "5",
				"--verify", "--warm-up", "0s", "-d", window.String()}, args...)...)
		}
		got := r.Transactions
		if got.Committed == 0 || got.Failed != 0 || got.PerSecond == 0 || got.Latency.P99 < got.Commit.P50 || got.Commit.Count != got.Latency.Count {
			t.Errorf("%q: transactions %+v", args, got)
		}
		if i := r.Integrity; !i.OK() || i.Records != i.Acked || i.Acked%5 != 0 || len(i.Examples) > 0 {
			t.Errorf("%q: integrity %+v", args, i)
		}
	}
}

// TestGroups checks that every group receives every record, and that the temporary topic is deleted afterwards.
func TestGroups(t *testing.T) {
	common := []string{"e2e", "-b", startKserver(t, "offsets.topic.num.partitions", "1"), "--warm-up", "0s", "-d", "200ms"}
	r := measured(t, append(common, "--temporary-topic", "-p", "5", "--groups", "3", "--consumers", "2", "--events", "--codec", "lz4",
		"--rate", "1000", "--verify")...)
	if i := r.Integrity; !i.OK() || i.Acked == 0 || r.EndToEnd.Count != 3*i.Acked {
		t.Errorf("%d arrivals, integrity %+v", r.EndToEnd.Count, i)
	}
	_, err := execute(t, append(common, "-t", r.Endpoint.Topic, "-p", "0")...)
	if err == nil || !strings.Contains(err.Error(), "the topic does not exist") {
		t.Errorf("topic %s after the run: %v", r.Endpoint.Topic, err)
	}
}
