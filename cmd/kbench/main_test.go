package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"kserver/cmd/kbench/internal/report"
)

// execute runs kbench in this process.
func execute(t *testing.T, args ...string) (string, error) {
	t.Helper()
	return executeOn(t, newRootCommand(), args)
}

func executeOn(t *testing.T, root *cobra.Command, args []string) (string, error) {
	var out bytes.Buffer
	root.SetOut(&out)
	root.SetErr(&out)
	err := run(t.Context(), root, args)
	return out.String(), err
}

func TestRepeatedFlagIsReported(t *testing.T) {
	for _, flags := range []string{"--rate 1 -r 2", "--label a=1 --label b=1 --label a=2"} {
		out, err := execute(t, strings.Fields("produce "+flags+" --timeout 0")...)
		if exitCode(err) != exitUsage || strings.Count(out, "more than once") != 1 {
			t.Errorf("%s: %v\n%s", flags, err, out)
		}
	}
}

func TestWrongUsage(t *testing.T) {
	tests := []struct {
		args []string
		want string
	}{
		{[]string{"produce", "--no-such-flag"}, "unknown flag"},
		{[]string{"produce", "extra"}, "unknown command"},
		{[]string{"produce", "--acks", "2"}, "--acks must be"},
		{[]string{"produce", "--codec", "brotli"}, "brotli"},
		{[]string{"produce", "--driver", "java"}, "--driver must be"},
		{[]string{"produce", "--verify", "--acks", "0", "--idempotence", "false"}, "--verify needs acknowledgements"},
		{[]string{"produce", "--verify", "--record-size", "20"}, "need --record-size"},
		{[]string{"produce", "--driver", "raw", "--idempotence", "true", "--pipeline", "9"}, "5 requests in flight"},
		{[]string{"produce", "--idempotence", "true", "--acks", "1"}, "--idempotence needs --acks all"},
		{[]string{"produce", "--driver", "raw", "--verify", "--codec", "zstd"}, "only with --codec none"},
		{[]string{"produce", "--duration", "0s", "--rate", "-1"}, "--duration must be positive; --rate must not"},
		{[]string{"produce", "--record-size", "lots"}, "record-size"},
		{[]string{"produce", "--events", "--record-size", "100"}, "cannot be combined with --events"},
		{[]string{"produce", "--events", "--payload-file", "x"}, "cannot be combined with --payload-file"},
		{[]string{"produce", "--payload-file", "missing.json"}, "missing.json"},
		{[]string{"e2e", "--payload-file", os.DevNull}, "no line to send"},
		{[]string{"e2e", "--groups", "2", "--driver", "raw"}, "--groups needs --driver real"},
		{[]string{"e2e", "--groups", "-1"}, "--groups may have"},
		{[]string{"produce", "--temporary-topic", "-p", "0"}, "--temporary-topic cannot be combined"},
		{[]string{"compact", "--records", "10", "--keys", "6"}, "--keys must be"},
		{[]string{"compact", "--records", "100000000"}, "must fit into 1 GiB"},
		{[]string{"commit", "--in-flight", "0"}, "--in-flight must be"},
		{[]string{"consume", "--share", "--driver", "raw"}, "--share needs --driver real"},
		{[]string{"consume", "--share", "--fan-out"}, "--fan-out does not apply"},
		{[]string{"consume", "--at-end", "never"}, "--at-end must be"},
		{[]string{"consume", "--manifest", "x"}, "--manifest needs --verify"},
		{[]string{"e2e", "--consumers", "0"}, "--consumers must be"},
		{[]string{"limits", "--limits-time", "0s"}, "--limits-time"},
		{[]string{"produce", "--batch-records", "2"}, "--batch-records needs --driver raw"},
		{[]string{"produce", "--driver", "raw", "--batch-records", "100000"}, "a batch of --batch-records"},
		{[]string{"produce", "--driver", "raw", "--transaction-records", "10"}, "--transaction-records needs --driver real"},
		{[]string{"produce", "--idempotence", "false", "--transaction-records", "10"}, "and idempotent producers"},
		{[]string{"produce", "--in-flight", "1", "--transaction-records", "10"}, "combined with --in-flight"},
		{[]string{"rebalance", "--protocol", "share"}, "--protocol must be classic or consumer"},
		{[]string{"rebalance", "--assignor", "sticky"}, "--assignor must be"},
		{[]string{"rebalance", "-p", "10", "--members", "10"}, "--partitions must be more than --members"},
		{[]string{"rebalance", "-p", "0", "--verify"}, "sends no records"},
		{[]string{"consume", "--broker-cpus", "0"}, "--broker-cpus needs --broker-pid"},
		{[]string{"consume", "--cpus", "0,-1"}, "--cpus and --broker-cpus must be"},
		{[]string{"produce", "-r", "10Mb/s"}, "such as 10MB/s"},
		{[]string{"produce", "-r", "NaN"}, "such as 10MB/s"},
		{[]string{"produce", "--sasl", "md5", "--user", "u"}, "--sasl md5"},
		{[]string{"produce", "--key-distribution", "zipf"}, "needs --keys"},
		{[]string{"produce", "--keys", "9", "--driver", "raw"}, "--keys needs --driver real"},
		{[]string{"produce", "--topics", "2", "--verify"}, "single topic"},
		{[]string{"produce", "--start-at", "1"}, "has passed"},
		{[]string{"produce", "--report", "missing/r.html"}, "does not exist"},
		{[]string{"e2e", "--backlog", "1GB"}, "--backlog needs --rate"},
		{[]string{"capacity", "--verify"}, "--verify does not apply"},
		{[]string{"run", os.DevNull}, "no workload"},
		{[]string{"compare"}, "give the addresses"},
		{[]string{"compare", "a:1", "b:1", "latenzy"}, "no built-in scenario latenzy"},
		{[]string{"compare", "a.test", "b.test"}, "needs its port"},
		{[]string{"compare", "a:1", "b:1", "--command-config", "c=f"}, "no system is named c"},
		{[]string{"compare", "a:1", "b:1", "c:1", "--command-config", "f", "--command-config", "g"}, "once for each system"},
		{[]string{"compare", "--system", "a", "latency"}, "no address and no program"},
		{[]string{"compare", "--system", "a=h:1", "--rounds", "0", "x.scenario"}, "--rounds must be"},
		{[]string{"compare", "--system", "a=h:1", "missing.scenario"}, "missing.scenario"},
		{[]string{"report"}, "arg"},
	}
	for _, tt := range tests {
		_, err := execute(t, tt.args...)
		if exitCode(err) != exitUsage || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%q: exit code %d, %v; want %q", tt.args, exitCode(err), err, tt.want)
		}
	}
}

func TestExitCodes(t *testing.T) {
	for err, want := range map[error]int{
		nil: 0, errors.New("x"): exitFailed, fmt.Errorf("a: %w", errUsage): exitUsage, errIntegrity: exitIntegrity,
		errInterrupted: exitInterrupted, context.Canceled: exitInterrupted,
	} {
		if got := exitCode(err); got != want {
			t.Errorf("exitCode(%v) = %d, want %d", err, got, want)
		}
	}
}

func TestBytesFlag(t *testing.T) {
	for text, want := range map[string]bytesFlag{"100": 100, "16KiB": 16384, "1MB": 1e6} {
		var b bytesFlag
		if err := b.Set(text); err != nil || b != want {
			t.Errorf("%s: %d, %v", text, b, err)
		}
	}
	var b bytesFlag
	if err := b.Set("3GiB"); err == nil {
		t.Error("3GiB was accepted")
	}
}

func TestRateFlag(t *testing.T) {
	for text, want := range map[string]float64{"5000": 5000, "0.5": 0.5, "1e3": 1000, "20/s": 20, "10MB/s": 1e5, "1 KiB/s": 10.24, "2kB": 20} {
		var r rateFlag
		if err := r.Set(text); err != nil || r.Records(100) != want {
			t.Errorf("%s: %v, %v", text, r.Records(100), err)
		}
	}
}

func TestCommasAreRefused(t *testing.T) {
	for _, flag := range []string{"--rate=0,5MB/s", "--rate=1,500", "--record-size=100,2000", "--backlog=1,5GB"} {
		if _, err := execute(t, "e2e", flag); exitCode(err) != exitUsage || !strings.Contains(err.Error(), "ambiguous") {
			t.Errorf("%s: %v", flag, err)
		}
	}
}

func TestHelpBeginsWithTheQuestions(t *testing.T) {
	out, err := execute(t, "--help")
	_, commands, _ := strings.Cut(out, "Usage:")
	at := func(name string) int { return strings.Index(commands, "\n  "+name+" ") }
	if err != nil || at("compare") < 0 || at("compare") > at("produce") || at("produce") > at("compact") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestLimitsCommand(t *testing.T) {
	file := filepath.Join(t.TempDir(), "limits.json")
	out, err := execute(t, "limits", "--limits-dir", t.TempDir(), "--limits-time", "2ms", "--json", file)
	if err != nil || !strings.Contains(out, "sendfile over loopback") {
		t.Fatalf("%v\n%s", err, out)
	}
	if _, err := os.Stat(file); err != nil {
		t.Error(err)
	}
}

// TestEndpoint runs the commands against a real broker: KBENCH_ENDPOINT=host:port go test ./cmd/kbench
func TestEndpoint(t *testing.T) {
	endpoint := os.Getenv("KBENCH_ENDPOINT")
	if endpoint == "" {
		t.Skip("KBENCH_ENDPOINT names no broker to test against")
	}
	dir := t.TempDir()
	topic := fmt.Sprintf("kbench-test-%x", newRun())
	manifest, result := filepath.Join(dir, "manifest.json"), filepath.Join(dir, "result.json")
	base := []string{"-b", endpoint, "-t", topic, "--warm-up", "100ms", "-d", "500ms", "-p", "3"}
	for _, args := range [][]string{
		{"produce", "--verify", "--rate", "2000", "--manifest", manifest, "--json", result, "--label", "system=x,scenario=y"},
		{"consume", "--verify", "--manifest", manifest, "--driver", "raw", "--consumers", "2"},
		{"produce", "--driver", "raw", "--idempotence", "true", "--verify"},
		{"produce", "--driver", "raw", "--acks", "0"},
		{"produce", "--codec", "zstd", "--in-flight", "10", "--round-robin"},
		{"consume", "--consumers", "2"},
		{"consume", "--driver", "raw", "--fan-out", "--consumers", "2", "--pipeline", "3"},
		{"consume", "--driver", "raw", "--cpus", "0"},
		{"e2e", "--driver", "raw", "--rate", "200", "--verify"},
		{"e2e", "--rate", "200", "--verify"},
	} {
		out, err := execute(t, append(args, base...)...)
		if err != nil {
			t.Errorf("%q: %v\n%s", args, err, out)
		}
	}
	b, err := os.ReadFile(result)
	if err != nil {
		t.Fatal(err)
	}
	r := new(report.Result)
	if err := json.Unmarshal(b, r); err != nil {
		t.Fatal(err)
	}
	if r.Produce.Records == 0 || r.Integrity == nil || !r.Integrity.OK() || r.Labels["system"] != "x" || r.Endpoint.Partitions != 3 {
		t.Errorf("result %+v", r)
	}
	_, err = execute(t, append([]string{"produce", "--topic-config", "flush.messages=1"}, base...)...)
	if err == nil || !strings.Contains(err.Error(), "not 1") {
		t.Errorf("another configuration: %v", err)
	}
	_, err = execute(t, append([]string{"produce"}, "-b", endpoint, "-t", topic, "-p", "4")...)
	if err == nil || !strings.Contains(err.Error(), "exists with 3 partitions") {
		t.Errorf("wrong number of partitions: %v", err)
	}
}

func TestHelpShowsPlainSwitches(t *testing.T) {
	for _, cmd := range newRootCommand().Commands() {
		if help := cmd.UsageString(); strings.Contains(help, "true|false") || strings.Contains(help, "(default false)") {
			t.Errorf("%s: %s", cmd.Name(), help)
		}
	}
}
