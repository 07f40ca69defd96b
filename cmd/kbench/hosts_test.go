//go:build e2e

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client/command"
	"kserver/client/connflags"
	"kserver/security/certificates/certificatestest"
)

// fakeSSH stands in for ssh. As sshd does, it passes its arguments to a shell, which runs on this machine.
type fakeSSH struct {
	t   *testing.T
	dir string // the working directory of the shell; it has the script, the commands, and a file with the process ids of each host
}

func newFakeSSH(t *testing.T) *fakeSSH {
	s := &fakeSSH{t, t.TempDir()}
	script := `cd "${0%/*}"; echo $$ >>"$1.pids"; shift; echo "$*" >>commands; ` + asKbench + `=1 exec sh -c "exec $*"`
	if err := os.WriteFile(filepath.Join(s.dir, "ssh"), []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	return s
}

func executable(t *testing.T) string {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return self
}

func (s *fakeSSH) flags(hosts string) []string {
	return []string{"--hosts=" + hosts, "--ssh=sh " + filepath.Join(s.dir, "ssh"), "--remote-kbench=" + executable(s.t)}
}

// pids returns the workers that a host has had.
func (s *fakeSSH) pids(host string) (pids []int) {
	text, _ := os.ReadFile(filepath.Join(s.dir, host+".pids"))
	for _, word := range strings.Fields(string(text)) {
		pid, _ := strconv.Atoi(word)
		pids = append(pids, pid)
	}
	if len(pids) == 0 || slices.Min(pids) <= 1 {
		s.t.Fatalf("the workers of host %s are %q", host, text)
	}
	return pids
}

func (s *fakeSSH) wantNoProcess(hosts ...string) {
	s.t.Helper()
	for _, host := range hosts {
		for _, pid := range s.pids(host) {
			if _, err := os.Stat(fmt.Sprint("/proc/", pid)); err == nil {
				s.t.Errorf("process %d is left on host %s", pid, host)
			}
		}
	}
}

// TestHostsAddUp compares the merged counts with what the broker has stored.
func TestHostsAddUp(t *testing.T) {
	t.Parallel()
	address, ssh := startForReplay(t), newFakeSSH(t)
	common := append(ssh.flags("one,two"), "-b", address, "--warm-up", "0s", "-d", "1s")
	r := measured(t, append([]string{"e2e", "-t", "t", "-p", "5", "--producers", "3", "-r", "300", "--verify", "--label", "a=b c",
		"--topic-config", "cleanup.policy=delete", "--remote-broker", fmt.Sprint(os.Getpid(), "@broker")}, common...)...)
	ends, err := adminOf(t, address).ListEndOffsets(t.Context())
	var stored, partitions int64
	ends.Each(func(o kadm.ListedOffset) { stored, partitions = stored+o.Offset, partitions+1 })
	if err != nil || len(ends) != 2 || partitions != 5 || r.Endpoint.Partitions != 5 || stored < 298 || stored > 302 {
		t.Errorf("%d records in %v, %v; the result has %+v", stored, ends, err, r.Endpoint)
	}
	if r.Produce.TargetRate != 300 || r.Produce.Latency.Count != stored || r.EndToEnd.Count != stored {
		t.Errorf("%d records are stored, and %d have arrived: %+v", stored, r.EndToEnd.Count, r.Produce)
	}
	if i := r.Integrity; i == nil || !i.OK() || i.Acked != stored {
		t.Errorf("integrity %+v", i)
	}
	if r.Broker == nil || r.Broker.RSSBytes == 0 || r.Labels["a"] != "b c" {
		t.Errorf("broker %+v, labels %v", r.Broker, r.Labels)
	}
	r = measured(t, append([]string{"consume", "-t", "t", "--at-end", "stop", "-d", "1m"}, common[:len(common)-2]...)...)
	if r.Consume.Records != stored {
		t.Errorf("%d of %d records were consumed", r.Consume.Records, stored)
	}
	ssh.wantNoProcess("one", "two", "broker")
}

func TestCapacityOnHosts(t *testing.T) {
	t.Parallel()
	address, ssh, page := startForReplay(t), newFakeSSH(t), filepath.Join(t.TempDir(), "page.html")
	common := append(ssh.flags("one,two"), "-b", address, "--report", page)
	wantSearchOfShop(t, measured(t, slices.Concat([]string{"capacity", writeScenario(t, "shop", shop)}, common, searchOfShop)...), page)

	r := measured(t, slices.Concat([]string{"capacity", "-r", "200", "-p", "2"}, common, searchOfShop[2:])...)
	c := r.Capacity
	if c.Steps[0].Rate != 200 || c.RecordsPerSecond != r.Produce.TargetRate || !strings.Contains(c.Confirm, "--hosts one,two") {
		t.Errorf("%+v, %+v", c, r.Produce)
	}
	wantNoTopics(t, address)
	ssh.wantNoProcess("one", "two")
}

func TestScenarioReachesNoShell(t *testing.T) {
	t.Parallel()
	const special = "$(>ran)`>ran`'\"&>ran|*\\"
	address, ssh := startForReplay(t), newFakeSSH(t)
	file := writeScenario(t, special+"; >ran", strings.Replace(shop, "idle", special, 1))
	r := measured(t, append(ssh.flags("one,two"), "run", file, "-b", address, "--warm-up", "0s", "-d", "1s", "--client-id", special)...)
	wantShop(t, r, 1)
	commands, err := os.ReadFile(filepath.Join(ssh.dir, "commands"))
	if want := strings.Repeat(command.Quote(executable(t))+" worker\n", 2); string(commands) != want {
		t.Errorf("the shell has got %q, %v", commands, err)
	}
	if _, err := os.Stat(filepath.Join(ssh.dir, "ran")); err == nil {
		t.Error("a shell has run a part of the scenario")
	}
	wantNoTopics(t, address)
}

// The runs would last an hour if they did not notice.
func TestKilledWorker(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"run FILE", "capacity FILE --step 1h", "produce -r 100 -p 2 --temporary-topic",
		"e2e -r 100 -p 2 --groups 1 --temporary-topic"} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			address, ssh, done := startForReplay(t), newFakeSSH(t), make(chan struct{})
			args := strings.Fields(strings.Replace(line, "FILE", writeScenario(t, "shop", shop), 1))
			go func() {
				defer close(done)
				wantNoFigure(t, "the worker on two is lost", slices.Concat(args, ssh.flags("one,two"), []string{"-b", address, "-d", "1h"})...)
			}()
			admin := adminOf(t, address)
			eventually(t, "the second host has sent records", func() (sent bool) {
				ends, _ := admin.ListEndOffsets(t.Context())
				ends.Each(func(o kadm.ListedOffset) { sent = sent || (o.Offset > 0 && strings.Contains(o.Topic, "-h1")) })
				return sent
			})
			if err := syscall.Kill(ssh.pids("two")[0], syscall.SIGKILL); err != nil {
				t.Error(err)
			}
			<-done
			wantNoTopics(t, address)
			wantNoGroups(t, address)
			ssh.wantNoProcess("one", "two")
		})
	}
}

func TestHostsKeepOtherGroups(t *testing.T) {
	t.Parallel()
	const other = "kbench-of-another-run"
	address, ssh := startForReplay(t), newFakeSSH(t)
	admin, offsets := adminOf(t, address), kadm.Offsets{"t": {0: {Topic: "t"}}}
	_, err := admin.CreateTopic(t.Context(), 1, 1, nil, "t")
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the group has committed", func() bool { return admin.CommitAllOffsets(t.Context(), other, offsets) == nil })
	measured(t, append(ssh.flags("one"), "e2e", "-b", address, "-r", "100", "--groups", "1", "--warm-up", "0s", "-d", "500ms")...)
	if groups, err := admin.ListGroups(t.Context()); err != nil || !slices.Equal(groups.Groups(), []string{other}) {
		t.Errorf("the groups are %q, %v", groups.Groups(), err)
	}
}

func TestHostWithoutKbench(t *testing.T) {
	t.Parallel()
	address, ssh := startForReplay(t), newFakeSSH(t)
	args := append(ssh.flags("one")[:2], "e2e", "-b", address, "--temporary-topic", "--remote-kbench", filepath.Join(ssh.dir, "no kbench"))
	wantNoFigure(t, "the worker on one is lost: exit status 127: .*no kbench", args...)
}

func TestWorkersGetTheConnectionVariables(t *testing.T) {
	settings, file := certificatestest.Listener(t)
	address, ssh := startForReplay(t, settings...), newFakeSSH(t)
	t.Setenv(connflags.EnvUser, "alice")
	t.Setenv(connflags.EnvPassword, certificatestest.Password)
	flags := ssh.flags("one")
	flags[1] = strings.Replace(flags[1], "=", "=env -u "+connflags.EnvUser+" "+connflags.EnvPassword+"=of-that-host ", 1)
	measured(t, append(flags, "produce", "-b", address, "--sasl", "plain", "--tls-ca", filepath.Join(filepath.Dir(file), "ca.pem"),
		"-r", "100", "--warm-up", "0s", "-d", "500ms")...)
}

func TestWorkerOnAnotherClusterIsRefused(t *testing.T) {
	other, ssh, here := startForReplay(t), newFakeSSH(t), t.TempDir()
	certificatestest.File(t, here, "client.properties", "bootstrap.servers="+startForReplay(t))
	certificatestest.File(t, ssh.dir, "client.properties", "bootstrap.servers="+other)
	t.Chdir(here)
	wantNoFigure(t, "on one: .*the same address leads to the cluster",
		append(ssh.flags("one"), "produce", "--command-config", "client.properties", "-r", "100", "--warm-up", "0s", "-d", "500ms")...)
	wantNoTopics(t, other)
}

func TestInterruptedOnHosts(t *testing.T) {
	t.Parallel()
	address, ssh := startForReplay(t), newFakeSSH(t)
	ctx, interrupt := context.WithCancel(t.Context())
	admin, done := adminOf(t, address), make(chan error)
	go func() {
		done <- run(ctx, newRootCommand(), append(ssh.flags("one"), "produce", "-b", address, "-r", "100", "-d", "1h"))
	}()
	eventually(t, "the worker has a topic", func() bool {
		topics, _ := admin.ListTopics(t.Context())
		return len(topics) > 0
	})
	interrupt()
	if err := <-done; exitCode(err) != exitInterrupted || !strings.Contains(err.Error(), "interrupted") {
		t.Error(err)
	}
}

func TestKbenchInTheHomeDirectory(t *testing.T) {
	t.Parallel()
	ssh := newFakeSSH(t)
	if err := os.Symlink(executable(t), filepath.Join(ssh.dir, "my kbench")); err != nil {
		t.Fatal(err)
	}
	flags := ssh.flags("one")
	flags[1], flags[2] = strings.Replace(flags[1], "=", "=env HOME="+ssh.dir+" ", 1), "--remote-kbench=~/my kbench"
	measured(t, append(flags, "produce", "-b", startForReplay(t), "-r", "100", "--warm-up", "0s", "-d", "500ms")...)
}

func TestErrorsOfWorkersKeepTheirKind(t *testing.T) {
	t.Parallel()
	args := append(newFakeSSH(t).flags("one"), "e2e", "-b", startForReplay(t), "-r", "100", "--consumers", "3")
	if _, err := execute(t, args...); exitCode(err) != exitUsage || !strings.Contains(err.Error(), "on one: ") {
		t.Errorf("exit code %d, %v", exitCode(err), err)
	}
}
