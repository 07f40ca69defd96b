//go:build e2e

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/internal/testkit"
	"kserver/internal/testkit/testport"
)

// testCluster is a cluster in this process. Node 1 forms it, and is the one that the commands connect to.
type testCluster struct {
	user
	adm        *kadm.Client
	controller string
	stop       map[int]func()
	running    map[int]*cluster.Broker
}

func startCluster(t *testing.T, settings ...configs.Setting) *testCluster {
	c := &testCluster{user: user{t: t}, controller: testport.Address(t), stop: map[int]func(){}, running: map[int]*cluster.Broker{}}
	address := c.start(1, "broker,controller", settings...)
	c.environ = []string{cli.EnvBootstrap + "=" + address}
	cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	c.adm = kadm.NewClient(cl)
	return c
}

// start starts a node, and returns its first address once node 1 lists it.
func (c *testCluster) start(id int, roles string, settings ...configs.Setting) (address string) {
	c.t.Helper()
	var listeners []string
	if strings.Contains(roles, "broker") {
		listeners = append(listeners, "PLAINTEXT://127.0.0.1:0")
	}
	set := configs.FlagSetting
	all := []configs.Setting{
		set("process.roles", roles), set("node.id", fmt.Sprint(id)), set("controller.listener.names", "CONTROLLER"),
	}
	if id == 1 {
		listeners = append(listeners, "CONTROLLER://"+c.controller)
	} else {
		all = append(all, set("controller.quorum.bootstrap.servers", c.controller))
		if roles != "broker" {
			listeners = append(listeners, "CONTROLLER://"+testport.Address(c.t))
		}
	}
	c.running[id] = newNode(c.t, slices.Concat(all, []configs.Setting{set("listeners", strings.Join(listeners, ","))}, settings)...)
	address, stop := testkit.Serve(c.t, c.running[id])
	c.stop[id] = func() {
		delete(c.running, id)
		stop()
	}
	if id > 1 && roles != "controller" {
		c.eventually("the broker is listed", func(m kadm.Metadata) bool { return slices.Contains(m.Brokers.NodeIDs(), int32(id)) })
	}
	return address
}

func (c *testCluster) run(code int, args ...string) (stdout, stderr string) {
	c.t.Helper()
	defer c.settle()
	return c.user.run(code, args...)
}

func (c *testCluster) prints(want string, args ...string) {
	c.t.Helper()
	defer c.settle()
	c.user.prints(want, args...)
}

func (c *testCluster) says(want string, args ...string) {
	c.t.Helper()
	defer c.settle()
	c.user.says(want, args...)
}

// settle follows a command. As in Kafka, brokers learn of a change one by one, and the next command may ask any of them.
func (c *testCluster) settle() {
	c.t.Helper()
	newest := int64(0)
	for _, n := range c.running {
		newest = max(newest, n.Requests().Image().Version)
	}
	for _, n := range c.running {
		testkit.Slow.WaitFor(c.t, "every node has the change", func() bool { return n.Requests().Image().Version >= newest })
	}
}

// kill stops a broker, and returns once node 1 no longer lists it.
func (c *testCluster) kill(id int) {
	c.t.Helper()
	c.stop[id]()
	c.eventually("the broker is down", func(m kadm.Metadata) bool { return !slices.Contains(m.Brokers.NodeIDs(), int32(id)) })
}

func (c *testCluster) eventually(what string, holds func(kadm.Metadata) bool) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	testkit.Slow.WaitFor(c.t, what, func() bool { m, err := c.adm.Metadata(ctx); return err == nil && holds(m) })
}

// has waits until the first partition of a topic has this leader and these replicas.
func (c *testCluster) has(topic string, leader int32, replicas ...int32) {
	c.t.Helper()
	c.eventually(fmt.Sprint(topic, " has leader ", leader, " and replicas ", replicas), func(m kadm.Metadata) bool {
		p := m.Topics[topic].Partitions[0]
		return p.Leader == leader && slices.Equal(p.Replicas, replicas)
	})
}

// says runs a command line that must succeed and print want, on either stream.
func (u user) says(want string, args ...string) {
	u.t.Helper()
	if stdout, stderr := u.run(exitOK, args...); !strings.Contains(stdout+stderr, want) {
		u.t.Errorf("kserver %s: %q, want %q", strings.Join(args, " "), stdout+stderr, want)
	}
}

func TestReassignAndElect(t *testing.T) {
	t.Parallel()
	set := configs.FlagSetting
	c := startCluster(t, set("auto.leader.rebalance.enable", "false"))
	c.run(exitOK, words("topic create t -p 2")...)
	c.run(exitOK, "produce", "t", "-p", "0", "--file", c.file("1\n2\n3\n"))
	first, second := t.TempDir(), t.TempDir()
	c.start(2, "broker", set("log.dirs", first+","+second))
	c.start(3, "broker")

	c.fails(client.ExitFailed, "the cluster has no broker 7", words("partition reassign t --to 1,7 --force")...)
	c.fails(client.ExitNotFound, "topic t has no partition 2", words("partition reassign t -p 2 --to 2")...)
	c.fails(client.ExitNotFound, "there is no topic x", words("partition elect x")...)
	c.says("1 partition could be reassigned\n  replicas of t/0  1 -> 3,1\n", words("partition reassign t -p 0 --to 3,1 --dry-run")...)
	c.says("to roll back: kserver partition reassign t --partition 0 --to 1\n", words("partition reassign t -p 0 --to 3,1")...)
	c.has("t", 1, 3, 1)
	c.prints("every partition has these replicas already\n", words("partition reassign t -p 0 --to 3,1")...)

	c.plans("1 partition could get a new leader\n  leader of t/0  1 -> 3\n", words("partition elect --all")...)
	c.prints("1 partition got a new leader\n", "partition", "elect", "--file", c.file(`{"partitions": [{"topic": "t", "partition": 0}]}`))
	c.prints("no election is needed\n", words("partition elect t")...)
	c.has("t", 3, 3, 1)

	plan := func(dir string) string {
		return c.file(fmt.Sprintf(`{"version": 1, "partitions": [{"topic": "t", "partition": 0, "replicas": [2, 1], "log_dirs": [%q, "any"]},
			{"topic": "t", "partition": 1, "replicas": [3]}]}`, dir))
	}
	c.fails(client.ExitFailed, `broker 2 has no usable log directory "/nowhere"`, "partition", "reassign", "-f", plan("/nowhere"))
	_, stderr := c.run(exitOK, "partition", "reassign", "-f", plan(second), "--throttle", "50MiB")
	c.has("t", 2, 2, 1)
	c.prints("1\n2\n3\n", words("consume t -e")...)
	if settings, _ := c.run(exitOK, words("config get broker default")...); strings.Contains(settings, "throttled") {
		t.Errorf("the throttle was not removed: %s", settings)
	}
	for _, dir := range []string{second, first} {
		c.run(exitOK, "partition", "reassign", "-f", plan(dir))
		if _, err := os.Stat(filepath.Join(dir, "t-0")); err != nil {
			t.Error(err)
		}
	}
	rollback := stderr[strings.Index(stderr, "{"):]
	rollback, _, _ = strings.Cut(rollback, "\n")
	c.prints("2 partitions reassigned\n", "partition", "reassign", "-f", c.file(rollback))
	c.has("t", 3, 3, 1)

	// A move to a broker that is down stays in progress.
	c.kill(2)
	c.fails(client.ExitFailed, "broker 2 is down", words("partition reassign t -p 0 --to 2,1")...)
	for _, rate := range []string{"2MiB", "3MiB"} {
		_, notes := c.run(exitOK, words("partition reassign t -p 0 --to 2,1 --force --no-wait --throttle "+rate)...)
		if strings.Contains(notes, "stays in effect") {
			t.Errorf("the rate does not end with the move: %s", notes)
		}
	}
	if settings, _ := c.run(exitOK, words("config get broker default")...); strings.Contains(settings, "throttled") {
		t.Errorf("the rate of one move limits the whole cluster: %s", settings)
	}
	c.fails(client.ExitFailed, "t/0 is already being reassigned, to 2,1", words("partition reassign t -p 0 --to 1")...)
	var list []struct {
		To      []int32
		Size    int64
		Waiting []string
	}
	text, _ := c.run(exitOK, words("partition reassign --list -o json")...)
	if err := json.Unmarshal([]byte(text), &list); err != nil || len(list) != 1 || list[0].Size == 0 || len(list[0].Waiting) != 1 {
		t.Errorf("%s: %v", text, err)
	}
	c.fails(client.ExitFailed, "t/0: the preferred leader, broker 2, is down", words("partition elect t")...)
	c.prints("1 partition no longer being reassigned\n", words("partition reassign --cancel t")...)
	c.prints("no reassignment is in progress\n", words("partition reassign --list")...)
	c.has("t", 3, 1, 3)

	// Partition 1 loses its only replica, and continues on broker 1 without its records.
	c.run(exitOK, words("partition reassign t -p 1 --to 3")...)
	c.kill(3)
	c.fails(client.ExitFailed, "t/1: no broker with a replica (3) is running", words("partition elect t --unclean")...)
	c.fails(client.ExitFailed, "t/1 has no leader to copy from", words("partition reassign t -p 1 --to 1")...)
	c.run(exitOK, words("partition reassign t -p 1 --to 1 --force --no-wait")...)
	c.prints("1 partition got a new leader\n", words("partition elect --all --unclean")...)
	c.says("give them up: kserver cluster decommission 3 --force", words("partition reassign --list")...)
	c.run(exitOK, words("cluster decommission 3 --force --fewer-replicas")...)
	c.prints("no reassignment is in progress\n", words("partition reassign --list")...)
	c.prints("1\n2\n3\n", words("consume t -e")...)
}
