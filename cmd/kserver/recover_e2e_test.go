//go:build e2e

package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client/cli"
	"kserver/internal/testkit"
)

// destroy kills the node and empties its disk.
func (p *process) destroy() {
	p.t.Helper()
	p.kill()
	if err := errors.Join(os.RemoveAll(p.dir), os.Mkdir(p.dir, 0o700)); err != nil {
		p.t.Fatal(err)
	}
}

// leads reports whether the node is the active controller.
func (p *process) leads() bool {
	log := p.log.String()
	return strings.Count(log, "this node is the active controller") > strings.Count(log, "is no longer the active controller")
}

// recover runs kserver cluster recover with the node's settings, and checks its exit code and output.
func (p *process) recover(code int, want string, flags ...string) {
	p.t.Helper()
	stdout, stderr := user{t: p.t}.run(code, slices.Concat([]string{"cluster", "recover"}, p.args, flags)...)
	if !strings.Contains(stdout+stderr, want) {
		p.t.Fatalf("cluster recover %v does not say %q:\n%s%s", flags, want, stdout, stderr)
	}
}

func produceValues(t *testing.T, address, topic string, acks kgo.Acks, values ...string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.RequiredAcks(acks), kgo.DisableIdempotentWrite(),
		kgo.RecordDeliveryTimeout(time.Minute), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for _, v := range values {
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(v)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestRecoverTwoOfThreeDisks follows docs/cluster/recover.md. The survivor has committed records, and a
// record above the high watermark.
func TestRecoverTwoOfThreeDisks(t *testing.T) {
	t.Parallel()
	nodes := newProcesses(t)
	survivor := nodes[0]
	startAll(nodes...)
	u := user{t, []string{cli.EnvBootstrap + "=" + survivor.address}}
	u.awaitOutput("created", "topic", "create", "t", "-r", "3")
	u.run(exitOK, "partition", "reassign", "t", "-p", "0", "--to", "1,2,3")
	u.run(exitOK, "partition", "elect", "t")
	produceValues(t, survivor.address, "t", kgo.AllISRAcks(), "a", "b")
	u.prints("a\n", "consume", "t", "--group", "g", "-n", "1")
	if nodes[1].leads() {
		nodes[2].kill() // first, so that no majority is left to elect the survivor
	}
	nodes[1].destroy()
	nodes[2].destroy()
	produceValues(t, survivor.address, "t", kgo.NoAck(), "uncommitted") // without a lease or a follower, it acknowledges nothing

	// Only doctor suggests the recovery, and only when it knows of both losses.
	testkit.Slow.Eventually(t, "the survivor to step down", func() error { // a leader would send its log to an empty voter
		if survivor.leads() {
			return errors.New(survivor.log.String())
		}
		return nil
	})
	nodes[1].start()
	survivor.logs("has no metadata", 1)
	suggests := func() bool {
		_, stdout, _ := user{t: t}.execute(append([]string{"doctor"}, survivor.args...)...)
		return strings.Contains(stdout, "kserver cluster recover")
	}
	if suggests() || survivor.log.Has("recover") {
		t.Errorf("a voter that does not answer has led to the advice to recover:\n%s", survivor.log)
	}
	nodes[2].start()
	u.awaitOutput("2 of 3 voters have no metadata", append([]string{"doctor"}, survivor.args...)...)
	if !suggests() {
		t.Error("doctor does not suggest the recovery")
	}
	nodes[2].kill()
	survivor.recover(exitFailed, "the node is running", "--yes")
	survivor.kill()
	survivor.recover(exitOK, "Lost voters: 2, 3.")
	survivor.recover(exitUsage, "cannot be combined", "--dry-run", "--yes")
	survivor.recover(exitOK, "add --yes", "--dry-run")
	survivor.recover(exitOK, "add --yes")
	survivor.recover(exitOK, "Recovered: node 1", "--yes")
	survivor.recover(exitOK, `"recovered": true`, "--yes", "-o", "json")
	startAll(survivor, nodes[2])
	nodes[1].logs(servesClients, 1)
	u.run(exitOK, "cluster", "add", "2")
	u.run(exitOK, "cluster", "add", "3")
	u.awaitOutput("(ok)", "cluster")

	// The new nodes have everything, and are a majority.
	survivor.kill()
	u.environ = []string{cli.EnvBootstrap + "=" + nodes[1].address}
	produceValues(t, nodes[1].address, "t", kgo.AllISRAcks(), "c")
	u.prints("b\nuncommitted\nc\n", "consume", "t", "--group", "g", "-n", "3")
}

// Two new nodes that wait for the only voter are no lost majority, although the settings list three controllers.
func TestDoctorBesideNewControllers(t *testing.T) {
	t.Parallel()
	nodes := newProcesses(t)
	at := slices.Index(nodes[0].args, "--controller.quorum.voters")
	for _, p := range nodes {
		p.args[at] = "--cluster.initial.controllers"
	}
	all := nodes[0].args[at+1]
	nodes[0].args[at+1], _, _ = strings.Cut(all, ",")
	startAll(nodes[0])
	nodes[0].kill()
	nodes[0].args[at+1] = all
	for _, p := range nodes[1:] {
		p.start()
		p.logs("this node is not ready", 1)
	}
	_, stdout, _ := user{t: t}.execute(append([]string{"doctor"}, nodes[0].args...)...)
	if strings.Count(stdout, "reached") != 2 || strings.Contains(stdout, "cluster recover") {
		t.Errorf("want two controllers reached, and no advice to recover:\n%s", stdout)
	}
}

// TestRecoverOnRequest runs the command before every start, as an init container does. A request that is left in
// place neither keeps the node from starting, nor gives up voters that are merely down.
func TestRecoverOnRequest(t *testing.T) {
	t.Parallel()
	nodes, file := newProcesses(t), filepath.Join(t.TempDir(), "request")
	survivor, flags := nodes[0], []string{"--yes", "--request-file", file}
	request := func(number string) {
		if err := os.WriteFile(file, []byte(number), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	startAll(nodes...)
	survivor.kill()
	survivor.recover(exitOK, "No recovery is requested", flags...)
	request("0")
	survivor.recover(exitUsage, "must hold the number", flags...)
	request("1\n")
	survivor.recover(exitOK, "Refused: the quorum is", flags...)

	nodes[1].destroy()
	nodes[2].destroy()
	survivor.recover(exitOK, "Recovered: node 1", flags...)
	startAll(nodes...)
	u := user{t, []string{cli.EnvBootstrap + "=" + survivor.address}}
	u.run(exitOK, "cluster", "add", "2")
	u.run(exitOK, "cluster", "add", "3")

	for _, p := range nodes {
		p.kill()
	}
	survivor.recover(exitOK, "Refused: the request is for recovery 1, but the cluster's next one is number 2", flags...)
	request("2")
	survivor.recover(exitOK, "Recovered: node 1", flags...)
}

// TestRecoverFencesOldVoters: two voters return with their disks. A broker follows the recovery in its process.
func TestRecoverFencesOldVoters(t *testing.T) {
	t.Parallel()
	nodes := newProcesses(t, "broker")
	survivor, broker := nodes[0], nodes[3]
	startAll(nodes...)
	u := user{t, []string{cli.EnvBootstrap + "=" + survivor.address}}
	u.awaitOutput("created", "topic", "create", "t", "-r", "4")
	produceValues(t, survivor.address, "t", kgo.AllISRAcks(), "a")
	survivor.kill()
	survivor.recover(exitFailed, "Refused: the quorum is", "--yes")
	survivor.recover(exitFailed, "not fenced", "--rejoin", "--yes")
	survivor.recover(exitUsage, "--bootstrap-server does not apply", "-b", broker.address)
	broker.recover(exitFailed, "not a controller")
	nodes[1].kill()
	nodes[2].kill()
	user{t: t}.awaitOutput("Recovered", slices.Concat([]string{"cluster", "recover", "--yes"}, survivor.args)...)
	startAll(survivor)
	broker.logs(servesClients, 2)
	produceValues(t, survivor.address, "t", kgo.AllISRAcks(), "b")

	for range 2 { // the second time they know it from their disks
		nodes[1].start()
		nodes[2].start()
		for _, p := range nodes[1:3] {
			p.logs("is fenced", 1)
			if code := p.running.Wait(); code != exitFailed {
				t.Fatalf("exit code %d, want %d", code, exitFailed)
			}
		}
	}
	nodes[1].recover(exitOK, "add --yes", "--rejoin")
	nodes[1].recover(exitOK, "Done.", "--rejoin", "--yes")
	nodes[2].destroy()
	startAll(nodes[1], nodes[2])
	u.run(exitOK, "cluster", "add", "2")
	u.run(exitOK, "cluster", "add", "3")
	u.awaitOutput("(ok)", "cluster")
	u.prints("a\nb\n", "consume", "t", "--exit-at-end")
}
