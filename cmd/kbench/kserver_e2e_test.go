//go:build e2e

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kserver/cmd/kbench/internal/latency"
	"kserver/cmd/kbench/internal/report"
	"kserver/security/certificates/certificatestest"
)

// searched is measured for kbench capacity. Its steps run their real load, but each counts as on time, however slow the machine is.
func searched(t *testing.T, args ...string) *report.Result {
	t.Helper()
	root, o := newRootCommand(), &capacityOptions{held: func(int64, latency.Summary) bool { return true }}
	usual, _, _ := root.Find([]string{"capacity"})
	root.RemoveCommand(usual)
	root.AddCommand(o.command())
	return measuredBy(t, root, append([]string{"capacity"}, args...))
}

// TestCommandConfig checks that both drivers and group members connect to a listener with TLS and SASL.
func TestCommandConfig(t *testing.T) {
	settings, file := certificatestest.Listener(t)
	common := []string{"-b", startKserver(t, settings...), "--command-config", file, "--warm-up", "0s", "-d", "100ms", "-t", "t", "-p", "3"}
	for _, command := range [][]string{{"produce", "--driver=real", "--verify"}, {"produce", "--driver=raw", "--verify"}} {
		if r := measured(t, append(command, common...)...); !r.Integrity.OK() || r.Integrity.Records == 0 {
			t.Errorf("%q: %+v", command, r.Integrity)
		}
	}
	if r := measured(t, append([]string{"rebalance", "--members=2", "--heartbeat=20ms"}, common...)...); r.Rebalances.Formed <= 0 {
		t.Errorf("%+v", r.Rebalances)
	}
}

// TestRebalance adds and removes a member in groups of every type, and waits for the new assignments.
func TestRebalance(t *testing.T) {
	address := startKserver(t, "group.consumer.min.heartbeat.interval.ms", "20", "group.consumer.heartbeat.interval.ms", "20",
		"group.consumer.assignment.interval.ms", "0")
	for _, kind := range []string{"--protocol=classic", "--assignor=cooperative-sticky", "--protocol=consumer"} {
		r := measured(t, "rebalance", kind, "-b", address, "-t", "t", "-p", "20", "--members", "7", "--heartbeat", "20ms", "--warm-up", "0s", "-d", "50ms")
		got := r.Rebalances
		if got.Members != 7 || got.Formed <= 0 || got.Latency.Count < 2 || got.Latency.Count%2 != 0 || got.Latency.Mean <= 0 {
			t.Errorf("%s: %+v", kind, got)
		}
	}
}

// TestOffsetCommits commits synchronously and with a pipeline. The command itself checks that the last offset is stored.
func TestOffsetCommits(t *testing.T) {
	address := startKserver(t, "offsets.topic.num.partitions", "1")
	for _, inFlight := range []int64{1, 50} {
		r := measured(t, "commit", "-b", address, "--temporary-topic", "-p", "3", "--in-flight", fmt.Sprint(inFlight),
			"--warm-up", "0s", "-d", "300ms")
		// The commits that are in flight at the end have a latency, but do not count.
		if got := r.OffsetCommits; got.Latency.Count < inFlight || got.Latency.Count > got.Committed+inFlight {
			t.Errorf("--in-flight %d: %+v", inFlight, got)
		}
	}
}

// TestPayloads sends the lines of a file with both drivers and every codec, and reads them back; also events.
func TestPayloads(t *testing.T) {
	address := startKserver(t)
	const line = `{"a":"the only line"}`
	file := filepath.Join(t.TempDir(), "lines.json")
	if err := os.WriteFile(file, []byte(line+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, driver := range []string{"raw", "real"} {
		for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
			common := []string{"-b", address, "-t", driver + codec, "-p", "2", "--warm-up", "0s"}
			produce := append([]string{"produce", "--driver", driver, "--codec", codec, "--idempotence=true", "-r", "5000", "-d", "40ms"}, common...)
			measured(t, append(produce, "--payload-file", file)...)
			if got := measured(t, append([]string{"consume", "--at-end", "stop"}, common...)...).Consume; got.Records == 0 ||
				got.Bytes != got.Records*int64(len(line)) {
				t.Errorf("%s, %s: read %d records with %d bytes", driver, codec, got.Records, got.Bytes)
			}
			if codec == "none" {
				measured(t, append(produce, "--events", "--verify")...)
			}
		}
	}
}

// TestShareGroup checks that more members than partitions read the existing records once in all, and stop at the end.
func TestShareGroup(t *testing.T) {
	common := []string{"-t", "t", "-p", "2", "--warm-up", "0s", "-b", startKserver(t, "offsets.topic.num.partitions", "1",
		"group.share.min.heartbeat.interval.ms", "50", "group.share.heartbeat.interval.ms", "50")}
	produced := measured(t, append([]string{"produce", "--rate", "20000", "-d", "300ms"}, common...)...).Produce.Latency.Count
	r := measured(t, append([]string{"consume", "--share", "--consumers", "3", "-d", "20s"}, common...)...)
	if r.Consume.Records != produced || r.MeasuredSeconds >= 20 {
		t.Errorf("%d of %d records in %.1f s", r.Consume.Records, produced, r.MeasuredSeconds)
	}
}

func TestShareGroupFindsTheEndAfterMarkers(t *testing.T) {
	common := []string{"-t", "t", "-p", "2", "--warm-up", "0s", "-b", startKserver(t, "offsets.topic.num.partitions", "1",
		"transaction.state.log.num.partitions", "1", "group.share.min.heartbeat.interval.ms", "50", "group.share.heartbeat.interval.ms", "50")}
	measured(t, append([]string{"produce", "--rate", "1000", "--transaction-records", "10", "-d", "300ms"}, common...)...)
	if r := measured(t, append([]string{"consume", "--share", "-d", "1h"}, common...)...); r.Consume.Records == 0 {
		t.Error("no records")
	}
}

func TestCompact(t *testing.T) {
	args := []string{"compact", "-b", startKserver(t, "log.cleaner.backoff.ms", "10"), "--records", "5000", "--keys", "100", "--warm-up", "0s"}
	if got := measured(t, append(args, "-d", "1m")...).Compaction; got.Records != 5000 || got.Keys != 100 || got.BytesPerSecond <= 0 {
		t.Errorf("%+v", got)
	}
	_, err := execute(t, append(args, "-d", "100ms", "--topic-config", "min.compaction.lag.ms=86400000")...)
	if err == nil || !strings.Contains(err.Error(), "not compacted within") {
		t.Errorf("a log that the broker does not compact: %v", err)
	}
}
