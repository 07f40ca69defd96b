//go:build e2e

package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
	"kserver/cluster/configs"
	"kserver/protocol/operations"
)

func TestBalance(t *testing.T) {
	t.Parallel()
	set := configs.FlagSetting
	c := startCluster(t, set("balancer.enable", "false"), set("auto.leader.rebalance.enable", "false"), set("balancer.delay.ms", "1000"),
		set("balancer.heal.delay.ms", "0"), set("balancer.max.moves.per.broker", "1"), set("balancer.max.disk.percent", "100"))
	c.run(exitOK, words("topic create t -p 2 -r 1")...)
	c.run(exitOK, words("topic create pinned -p 2")...)
	c.run(exitOK, "produce", "t", "--file", c.file("1\n2\n3\n"))
	var pin kadm.AlterPartitionAssignmentsReq
	pin.Assign("pinned", 0, []int32{1})
	pin.Assign("pinned", 1, []int32{1})
	if r, err := c.adm.AlterPartitionAssignments(t.Context(), pin); err != nil || r.Error() != nil {
		t.Fatal(r, err)
	}
	c.start(2, "broker")
	c.says("balancer: off. balancer.enable is false, so the balancer only reports its plan.\n1 move planned\n  replicas of t/",
		words("cluster balance --dry-run")...)
	c.says("until you unpin them\n  pinned: 2 partitions\n", words("cluster balance --dry-run")...)
	c.says("the balancer has nothing left to move\n", words("cluster balance")...)
	moved := 0
	c.eventually("each broker leads one partition", func(m kadm.Metadata) bool {
		p := m.Topics["t"].Partitions
		moved = int(p[1].Leader - 1)
		return p[0].Leader > 0 && p[1].Leader > 0 && p[0].Leader != p[1].Leader
	})
	c.has("pinned", 1, 1)
	if records, _ := c.run(exitOK, words("consume t --exit-at-end")...); len(strings.Fields(records)) != 3 {
		t.Errorf("after the move, the topic has %q", records)
	}

	c.fails(client.ExitUsage, "give only one of", words("cluster balance --cancel --unpin t")...)
	c.fails(client.ExitNotFound, "x", words("cluster balance --unpin x")...)
	c.says("the balancer has no order to cancel\n", words("cluster balance --cancel")...)
	c.plans("topic pinned could be unpinned\n", words("cluster balance --unpin pinned")...)
	c.prints("the balancer may move all partitions of pinned\n", words("cluster balance --unpin pinned")...)
	var b operations.Balancer
	if text, _ := c.run(exitOK, words("cluster balance --dry-run -o json")...); json.Unmarshal([]byte(text), &b) != nil || b.State != "off" {
		t.Errorf("JSON: %s", text)
	}

	c.fails(client.ExitFailed, "only at default cluster level", words("config set broker 1 balancer.enable=true")...)
	c.fails(client.ExitFailed, "wildcard", words("config set broker default balancer.exclude.topics=a[")...)
	c.run(exitOK, words("config set broker default balancer.enable=true balancer.exclude.topics=t")...)
	c.start(3, "broker")
	c.eventually("the new broker gets a replica of the topic that is not excluded", func(m kadm.Metadata) bool {
		p := m.Topics["pinned"].Partitions
		return p[0].Leader == 3 || p[1].Leader == 3
	})

	c.kill(2)
	stdout, stderr := c.run(client.ExitFailed, words("cluster balance")...)
	stuck := fmt.Sprintf("t/%d: broker 2 is gone, but the partition has no leader", moved)
	if !strings.Contains(stdout, stuck) || !strings.Contains(stderr, "1 partition cannot move") {
		t.Errorf("%q %q", stdout, stderr)
	}
}

// TestReassignPinsTheWholePlan: the balancer would otherwise move the partitions that were in place already.
func TestReassignPinsTheWholePlan(t *testing.T) {
	t.Parallel()
	c := startCluster(t, configs.FlagSetting("balancer.enable", "false"))
	c.run(exitOK, words("topic create t -p 2 -r 1")...)
	c.start(2, "broker")
	c.run(exitOK, words("partition reassign t --to 1")...)
	c.says("t: 2 partitions\n", words("cluster balance --dry-run")...)
	c.says("nothing left to move", words("cluster balance")...)
	c.isEmpty(2)
}
