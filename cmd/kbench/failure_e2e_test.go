//go:build e2e

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	ossignal "os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cmd/kbench/internal/report"
)

func adminOf(t *testing.T, address string) *kadm.Client {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.MetadataMinAge(leaderPoll))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return kadm.NewClient(cl)
}

// eventually polls until done returns true.
func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); !done(); time.Sleep(leaderPoll) {
		if time.Now().After(end) {
			t.Errorf("still waiting until %s", what)
			return
		}
	}
}

var figure = regexp.MustCompile(`records/s|B/s|p99 |"(p99_ns|bytes_per_second)": \d`)

// wantNoFigure runs a command that must fail with this text, and show no rate and no latency anywhere.
func wantNoFigure(t *testing.T, want string, args ...string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "result.json")
	out, err := execute(t, append(args, "--json", file)...)
	if exitCode(err) != exitFailed || !regexp.MustCompile(want).MatchString(err.Error()) {
		t.Errorf("%q: %v, want %q", args, err, want)
	}
	stored, _ := os.ReadFile(file) // a run that did nothing has no result
	if text := out + string(stored); args[0] != "capacity" && figure.MatchString(text) || strings.Contains(text, "The cluster sustained") {
		t.Errorf("%q has a figure:\n%s", args, text)
	}
}

func TestUnreachableBroker(t *testing.T) {
	address, stop := startStoppable(t)
	stop()
	for _, command := range []string{"produce", "consume", "e2e", "capacity"} {
		wantNoFigure(t, "no broker at "+address, command, "-b", address)
	}
	if _, err := execute(t, "compare", address, "other="+address); exitCode(err) != exitFailed || !strings.Contains(err.Error(), "no broker at") {
		t.Errorf("compare: %v", err)
	}
}

// The runs would last an hour if they did not notice.
func TestDyingBroker(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"produce -r 500", "produce -r 500 --driver raw", "e2e -r 500", "consume --at-end wait", "capacity --step 1h"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			address, stop := startStoppable(t)
			admin, done := adminOf(t, address), make(chan struct{})
			go func() {
				defer close(done)
				defer stop()
				eventually(t, "the run has begun", func() bool {
					if strings.HasPrefix(command, "consume") {
						topics, _ := admin.ListTopics(t.Context())
						return topics.Has("t")
					}
					ends, _ := admin.ListEndOffsets(t.Context(), "t")
					return ends["t"][0].Offset > 0
				})
			}()
			wantNoFigure(t, "stopped serving|"+address+"|topic t", append(strings.Fields(command), "-b", address, "-t", "t", "--warm-up", "0s", "-d", "1h",
				"--timeout", "5s")...)
			<-done
		})
	}
}

// The members of a group would try to leave it for minutes.
func TestPausedBrokerWithGroups(t *testing.T) {
	t.Parallel()
	f := startFront(t)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second) // the timeouts add up to about 17 s
	defer cancel()
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, executable(t), "e2e", "-b", f.address, "-t", "t", "-p", "2", "--groups", "2", "--consumers", "2",
		"-r", "100", "--warm-up", "0s", "-d", "1h", "--timeout", "5s")
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), asKbench+"=1"), &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	admin := adminOf(t, f.address)
	eventually(t, "the run has begun", func() bool {
		ends, _ := admin.ListEndOffsets(t.Context(), "t")
		return ends["t"][0].Offset+ends["t"][1].Offset > 0
	})
	f.paused.Store(true)
	err := cmd.Wait()
	if cmd.ProcessState.ExitCode() != exitFailed || strings.Count(out.String(), "cannot delete group kbench-") != 2 {
		t.Errorf("%v\n%s", err, &out)
	}
}

// A group counts as not empty until its first rebalance ends, although its members have left.
func TestInterruptedWhileGroupsForm(t *testing.T) {
	t.Parallel()
	address := startForReplay(t, "group.initial.rebalance.delay.ms", "5000")
	var out bytes.Buffer
	cmd := exec.CommandContext(t.Context(), executable(t), "e2e", "-b", address, "--temporary-topic", "--groups", "1", "-r", "100", "-d", "1h")
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), asKbench+"=1"), &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	admin := adminOf(t, address)
	eventually(t, "the group is forming", func() bool {
		groups, _ := admin.DescribeGroups(t.Context())
		return slices.ContainsFunc(groups.Sorted(), func(g kadm.DescribedGroup) bool { return len(g.Members) > 0 })
	})
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait() // an interrupted run may fail
	if groups, err := admin.ListGroups(t.Context()); err != nil || len(groups) > 0 {
		t.Errorf("the groups %q are left, %v\n%s", groups.Groups(), err, &out)
	}
}

func TestDeniedTopic(t *testing.T) {
	address := startKserver(t, "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found", "true", "offsets.topic.num.partitions", "1")
	admin, common := adminOf(t, address), []string{"-b", address, "--warm-up", "0s", "-d", "1h", "-t"}
	if _, err := admin.CreateTopics(t.Context(), 1, 1, nil, "visible", "hidden", "open"); err != nil {
		t.Fatal(err)
	}
	for _, acls := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:ANONYMOUS").Topics("visible"), kadm.NewACLs().Allow("User:other").Topics("hidden").Groups("*"),
	} {
		if _, err := admin.CreateACLs(t.Context(), acls.Operations(kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternLiteral)); err != nil {
			t.Fatal(err)
		}
	}
	for _, command := range []string{"produce", "produce --driver raw", "e2e -r 100", "capacity", "consume --at-end wait"} {
		for _, topic := range []string{"visible", "hidden"} {
			wantNoFigure(t, topic+".*TOPIC_AUTHORIZATION_FAILED", append(append(strings.Fields(command), common...), topic)...)
		}
	}
	wantNoFigure(t, "GROUP_AUTHORIZATION_FAILED", append(append([]string{"e2e", "--groups", "1"}, common...), "open")...)
}

func TestRejectedWithoutAcknowledgements(t *testing.T) {
	common := []string{"produce", "-b", startKserver(t), "--acks", "0", "-r", "50", "-d", "100ms", "--warm-up", "0s", "--timeout", "3s"}
	if r := measured(t, common...); !strings.Contains(strings.Join(r.Warnings, "\n"), "other producers") {
		t.Errorf("warnings: %q", r.Warnings)
	}
	wantNoFigure(t, "sent with acks=0", append(common, "-t", "small", "--topic-config", "max.message.bytes=100")...)
}

func TestSettingsThatDoNotApply(t *testing.T) {
	address, file := startKserver(t), filepath.Join(t.TempDir(), "client.properties")
	if _, err := adminOf(t, address).CreateTopic(t.Context(), 1, 1, nil, "kbench"); err != nil || os.WriteFile(file, []byte("acks=1"), 0o600) != nil {
		t.Fatal(err)
	}
	r := measured(t, "produce", "-b", address, "--command-config", file, "--replication-factor", "3", "-r", "50", "-d", "100ms", "--warm-up", "0s")
	if text := strings.Join(r.Warnings, "\n"); !strings.Contains(text, "use --acks") || !strings.Contains(text, "exists with 1 replica") {
		t.Error(text)
	}
}

// A hang-up, or a Ctrl-C that also ends the reader of the output, must not keep kbench from deleting its topic.
func TestLostTerminal(t *testing.T) {
	address := startKserver(t)
	for _, signal := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		cmd, admin := exec.Command(os.Args[0], "produce", "-b", address, "--temporary-topic", "-r", "100", "--warm-up", "0s", "-d", "1h"), adminOf(t, address)
		cmd.Env = append(os.Environ(), asKbench+"=1")
		out, err := cmd.StdoutPipe()
		if err = cmp.Or(err, cmd.Start()); err != nil {
			t.Fatal(err)
		}
		eventually(t, "records arrive", func() (some bool) {
			ends, _ := admin.ListEndOffsets(t.Context())
			ends.Each(func(o kadm.ListedOffset) { some = some || o.Offset > 0 })
			return some
		})
		if signal == syscall.SIGHUP && ossignal.Ignored(signal) { // as under nohup
			signal = syscall.SIGINT
		}
		if err := cmp.Or(out.Close(), cmd.Process.Signal(signal)); err != nil || cmd.Wait() == nil {
			t.Errorf("%v: %v", signal, err)
		}
		wantNoTopics(t, address)
	}
}

func TestQuota(t *testing.T) {
	address := startKserver(t, "quota.window.num", "2")
	name := "kbench"
	if _, err := adminOf(t, address).AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &name}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 100_000}},
	}}); err != nil {
		t.Fatal(err)
	}
	for _, driver := range []string{"real", "raw"} {
		file := filepath.Join(t.TempDir(), "result.json")
		out, err := execute(t, "produce", "-b", address, "--driver", driver, "-r", "2MB/s", "--warm-up", "0s", "-d", "2s", "--drain", "1s", "--json", file)
		if exitCode(err) != exitFailed || !strings.Contains(err.Error(), "a quota throttled it") || !strings.Contains(out, "throttled: a quota") {
			t.Errorf("%s: %v\n%s", driver, err, out)
		}
		var r struct {
			Throttled report.Throttled
			Produce   struct{ Latency map[string]*float64 }
		}
		stored, _ := os.ReadFile(file)
		if err := json.Unmarshal(stored, &r); err != nil || r.Throttled.Responses == 0 || r.Produce.Latency["p99_ns"] != nil {
			t.Errorf("%s: %v\n%s", driver, err, stored)
		}
	}
}
