//go:build e2e

package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/cmd/kbench/internal/comparison"
	"kserver/cmd/kbench/internal/report"
)

// asProcess returns a command that runs a script, in which kbench is this test binary.
func asProcess(t *testing.T, script string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `kbench() { exec "$0" "$@"; }; `+script, os.Args[0])
	cmd.Env, cmd.Stderr = append(os.Environ(), asKbench+"=1"), t.Output()
	return cmd
}

func TestAPauseIsReported(t *testing.T) {
	address := startKserver(t)
	admin := adminOf(t, address)
	var out bytes.Buffer
	cmd := asProcess(t, "kbench e2e -r 100 --warm-up 0s -d 1h --json - -b "+address)
	cmd.Stdout = &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var records int64
	awaitRecords := func(more int64) {
		want := records + more
		eventually(t, "records arrive", func() bool {
			ends, _ := admin.ListEndOffsets(t.Context())
			ends.Each(func(o kadm.ListedOffset) { records = o.Offset })
			return records >= want
		})
	}
	awaitRecords(1)
	stopped := cmd.Process.Signal(syscall.SIGSTOP)
	time.Sleep(time.Second) // the fault
	if err := cmp.Or(stopped, cmd.Process.Signal(syscall.SIGCONT)); err != nil {
		t.Fatal(err)
	}
	awaitRecords(100)
	if err := cmd.Process.Signal(syscall.SIGINT); err != nil || cmd.Wait() == nil {
		t.Fatalf("the run was not interrupted: %v", err)
	}
	var r report.Result
	if err := json.Unmarshal(out.Bytes(), &r); err != nil {
		t.Fatal(err)
	}
	if r.Lateness.Max < time.Second/2 || !strings.Contains(strings.Join(r.Warnings, "\n"), report.KbenchLate) {
		t.Errorf("lateness %v, warnings %q", r.Lateness, r.Warnings)
	}
}

// The command that a search prints runs the same workload.
func TestConfirmation(t *testing.T) {
	address := startKserver(t)
	for _, flags := range [][]string{
		{"-s", "1100", "--keys", "7", "--topic-config", "retention.ms=60000,segment.ms=60000", "--client-id", "it's $HOME"},
		{"--driver", "raw", "--events", "--consumers", "0", "--batch-size", "1100", "-t", "x", "--temporary-topic"},
	} {
		search := searched(t, append([]string{"-b", address, "--p99", "1m", "-r", "40", "--max-rate", "40", "--step", "500ms",
			"-d", "1s", "--warm-up", "1s", "-p", "1", "--producers", "2"}, flags...)...)
		out, err := asProcess(t, search.Capacity.Confirm+" --json -").Output()
		var again report.Result
		if err = cmp.Or(err, json.Unmarshal(out, &again)); err != nil {
			t.Fatalf("%s: %v", search.Capacity.Confirm, err)
		}
		if again.Workload == "" || again.Workload != search.Workload || *again.Producer != *search.Producer ||
			again.Settings["client-id"] != search.Settings["client-id"] || again.MeasuredSeconds != 1 {
			t.Errorf("%s runs\n%s, %v, and not\n%s, %v", search.Capacity.Confirm, again.Workload, again.Producer, search.Workload, search.Producer)
		}
		wantNoTopics(t, address)
	}
}

func TestIgnoredFlagsAreNamed(t *testing.T) {
	address := startKserver(t)
	r := measured(t, "produce", "-b", address, "--driver", "raw", "--linger", "1s", "--round-robin", "--batch-records", "1",
		"--batch-size", "1MiB", "-r", "50", "-d", "200ms", "--warm-up", "0s")
	for _, flag := range []string{"--linger", "--round-robin", "--batch-size"} {
		if !strings.Contains(strings.Join(r.Warnings, "\n"), flag+" not applied") {
			t.Errorf("%s is not among %q", flag, r.Warnings)
		}
	}
}

// A consumer group takes three seconds to form, which is longer than these runs.
func TestConcurrentRunsStartTogether(t *testing.T) {
	address, dir := startKserver(t, "group.initial.rebalance.delay.ms", "3000"), t.TempDir()
	file := filepath.Join(dir, "two.scenario")
	text := "title two\nrun main produce --temporary-topic --rate 100\n" +
		"beside grouped e2e --driver real --temporary-topic --groups 1 --rate 100\nshow produce.p50@main\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv(asKbench, "1")
	out, err := execute(t, "compare", address, file, "--rounds", "1", "-d", "2s", "--prime", "200ms", "--warm-up", "0s", "--max-warm-up", "0",
		"--limits=false", "--out", dir)
	results, readErr := comparison.ReadResults(filepath.Join(dir, comparison.ResultsFile))
	if err = cmp.Or(err, readErr); err != nil || strings.Contains(out, "no overlap") {
		t.Fatalf("%v\n%s", err, out)
	}
	var grouped report.Result
	if err := json.Unmarshal(results.Outcomes[0].Runs[1].Result, &grouped); err != nil || grouped.Produce.Records == 0 {
		t.Errorf("the concurrent run has measured nothing: %v\n%s", err, out)
	}
}
