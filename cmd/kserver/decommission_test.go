//go:build e2e

package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/adopt/mixedtest"
	"kserver/cluster/configs"
	"kserver/protocol/operations"
)

// isEmpty waits until a broker has no replica.
func (c *testCluster) isEmpty(id int32) {
	c.t.Helper()
	c.eventually("the broker is empty", func(m kadm.Metadata) bool {
		empty := true
		m.Topics.EachPartition(func(p kadm.PartitionDetail) { empty = empty && !slices.Contains(p.Replicas, id) })
		return empty
	})
}

func TestMaintenance(t *testing.T) {
	t.Parallel()
	disk := configs.FlagSetting("log.dirs", t.TempDir())
	c := startCluster(t)
	c.start(2, "broker", disk)
	c.start(3, "broker")
	c.run(exitOK, words("topic create t single -r 1")...)
	c.run(exitOK, words("partition reassign t single --to 2")...)
	c.run(exitOK, words("partition reassign t --to 2,3")...)

	c.fails(client.ExitNotFound, "the cluster has no node 9", words("cluster maintenance 9")...)
	c.plans("node 2 could be changed\n  state  in-service -> maintenance\n", words("cluster maintenance 2")...)
	c.says("node 2 still leads 1 partition", words("cluster maintenance 2")...)
	c.has("t", 3, 2, 3)
	c.fails(client.ExitFailed, "Node 2 is already in maintenance", words("cluster maintenance 3 on")...)

	c.kill(2)
	c.start(2, "broker", disk)
	c.eventually("t is in sync", func(m kadm.Metadata) bool { return len(m.Topics["t"].Partitions[0].ISR) == 2 })
	c.fails(client.ExitFailed, "maintenance", words("partition elect t")...)
	c.prints("node 2 is in service\n", words("cluster maintenance 2 off")...)
	c.has("t", 2, 2, 3)
}

func TestDecommission(t *testing.T) {
	t.Parallel()
	set := configs.FlagSetting
	join, disk := set("controller.quorum.auto.join.enable", "true"), set("log.dirs", t.TempDir())
	c := startCluster(t)
	c.start(2, "broker,controller", join, disk)
	c.start(3, "broker")
	c.start(4, "controller")
	c.run(exitOK, words("cluster add 4")...)
	c.run(exitOK, words("topic create t -p 3 -r 2")...)
	c.run(exitOK, words("topic create wide -r 3 -c min.insync.replicas=3")...)
	c.run(exitOK, "produce", "t", "-p", "1", "--file", c.file("1\n2\n3\n"))

	c.fails(client.ExitNotFound, "the cluster has no node 9", words("cluster decommission 9")...)
	c.prints("node 9 is not part of the cluster\n", words("cluster decommission 9 --cancel --if-exists")...)
	c.fails(client.ExitFailed, "1 replica on node 2 cannot move", words("cluster decommission 2")...)
	c.fails(client.ExitFailed, "fewer than min.insync.replicas=3", words("cluster decommission 2 --fewer-replicas")...)
	c.run(exitOK, words("topic alter wide -c min.insync.replicas=1")...)
	c.says("state", words("cluster decommission 2 --fewer-replicas --dry-run")...)

	// The running node gets neither partitions nor its vote back.
	const ready = "node 2 has no work left: stop it, then run kserver cluster decommission 2 again\n"
	c.prints(ready, words("cluster decommission 2 --fewer-replicas")...)
	c.kill(2)
	c.start(2, "broker,controller", join, disk)
	c.run(exitOK, words("topic create later -p 6 -r 2")...)
	c.isEmpty(2)
	c.fails(client.ExitFailed, "broker 2 is draining", words("partition reassign t --to 1,2 --force")...)
	c.prints("node 2 could be decommissioned\n", words("cluster decommission 2 --dry-run")...)
	c.kill(2)
	c.prints("node 2 is no longer part of the cluster\n", words("cluster decommission 2 --wait-for-stop")...)

	// The same ID joins again as a new node, and takes over from a dead one.
	c.start(2, "broker")
	c.kill(3)
	c.prints("node 3 is no longer part of the cluster\n", words("cluster decommission 3 --wait-for-stop")...)
	c.isEmpty(3)
	c.prints("1\n2\n3\n", words("consume t -e")...)

	c.says("node 4 has no work left", words("cluster decommission 4")...)
	c.fails(client.ExitFailed, "node 1 is the only voter", words("cluster decommission 1")...)
	c.says("kserver cluster add 4", words("cluster decommission 4 --cancel")...)
}

// startBesideKafka is startCluster for a cluster that has a Kafka broker, which is down, and so lacks kserver's own features.
func startBesideKafka(t *testing.T) *testCluster {
	dir := t.TempDir()
	startCluster(t, configs.FlagSetting("log.dirs", dir)).stop[1]()
	if err := mixedtest.AddKafka(dir); err != nil {
		t.Fatal(err)
	}
	return startCluster(t, configs.FlagSetting("log.dirs", dir))
}

func TestDrain(t *testing.T) {
	t.Parallel()
	for hasStates, c := range map[bool]*testCluster{true: startCluster(t), false: startBesideKafka(t)} {
		c.start(2, "broker")
		c.run(exitOK, words("topic create t -p 4 -r 1")...)
		c.prints("node 2 has no partitions left\n", words("cluster drain 2 --throttle 10MiB")...)
		c.isEmpty(2)
		if hasStates {
			c.fails(client.ExitFailed, "a broker is draining", words("topic create wide -r 2")...)
		} else {
			c.says("node 2 can get new partitions until it is stopped", words("cluster drain 2")...)
			c.fails(client.ExitUnsupported, "Apache Kafka", words("cluster maintenance 2")...)
		}
		c.prints("node 2 is not draining\n", words("cluster drain 2 --cancel")...)
		c.run(exitOK, words("topic create wide -r 2")...)
		c.kill(2)
		c.prints("node 2 is no longer part of the cluster\n", words("cluster decommission 2 --fewer-replicas --wait-for-stop")...)
	}
}

// A cluster that still has Kafka's feature levels cannot compare the settings of all its brokers.
func TestMoveToAShorterRetentionIsRefused(t *testing.T) {
	t.Parallel()
	c := startBesideKafka(t)
	c.start(2, "broker", configs.FlagSetting("log.retention.hours", "2000"))
	c.run(exitOK, words("topic create t -r 1")...)
	c.run(exitOK, words("partition reassign t --to 2")...)
	for _, command := range []string{"cluster decommission 2", "cluster drain 2", "partition reassign t --to 1"} {
		c.fails(client.ExitFailed, "topic t: broker 1 would delete records older than 7 days, which broker 2 keeps", words(command)...)
	}
	c.run(exitOK, words("topic alter t -c retention.ms=-1")...)
	c.run(exitOK, words("cluster decommission 2")...)
}

// TestRepeatedDecommissionIsChecked: the first run did not check the replicas that the second one would drop.
func TestRepeatedDecommissionIsChecked(t *testing.T) {
	t.Parallel()
	c := startCluster(t, configs.FlagSetting("balancer.enable", "false"))
	c.start(2, "broker")
	c.run(exitOK, words("topic create t -r 2 -c min.insync.replicas=2")...)
	cl, err := kgo.NewClient(append(client.PrivateAPIs(), kgo.SeedBrokers(strings.TrimPrefix(c.environ[0], cli.EnvBootstrap+"=")))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := client.AlterNodeState(t.Context(), cl, operations.AlterNodeState{Node: 2, State: operations.Draining, Force: true}); err != nil {
		t.Fatal(err)
	}
	c.fails(client.ExitFailed, "fewer than min.insync.replicas=2", words("cluster decommission 2 --fewer-replicas")...)
}
