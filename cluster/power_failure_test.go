//go:build e2e

package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/engine/vfs"
	"kserver/internal/testkit"
)

// afterPowerFailure runs before on a new cluster, cuts the power of all its nodes, and returns them when the topic t has leaders again.
func afterPowerFailure(t *testing.T, size int, before func(nodes []*Broker)) []*Broker {
	voters := newLayout(t, testkit.AllCombined(size)...).Voters()
	disks := make([]vfs.FS, size)
	for i := range disks {
		disks[i] = vfs.NewMem()
	}
	settings := onDisk("/data", "controller.quorum.voters", voters, "controlled.shutdown.enable", "false")
	nodes := startNodesOn(t, disks, settings...)
	before(nodes)
	for i := range disks {
		disks[i] = disks[i].(*vfs.Mem).Crash(0)
	}
	for i, b := range nodes {
		stopBroker(t, b)
		nodes[i] = nil
	}
	nodes = startNodesOn(t, disks, settings...)
	inSync(t, nodes[0], "t")
	return nodes
}

func TestLossOfCachedRecordsIsReported(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		for _, cached := range []bool{false, true} {
			t.Run(fmt.Sprint(size, " nodes, cached: ", cached), func(t *testing.T) {
				t.Parallel()
				nodes := afterPowerFailure(t, size, func(nodes []*Broker) {
					cl := client(t, nodes[0], kgo.DefaultProduceTopic("t"))
					createOnNodes(t, nodes, cl, "t", 1, -1, map[string]*string{"write.caching": new(fmt.Sprint(cached))})
					if err := cl.ProduceSync(testContext(t), &kgo.Record{}).FirstErr(); err != nil {
						t.Fatal(err)
					}
				})
				awaitWarning(t, nodes[0], "t-0 may have lost records", cached)
				for _, b := range nodes {
					if warnings := strings.Join(b.healthReport().Warnings, "; "); !cached && strings.Contains(warnings, "lost") {
						t.Error(warnings)
					}
				}
			})
		}
	}
}

func TestUnusedPartitionsAreNoUncleanElection(t *testing.T) {
	t.Parallel()
	nodes := afterPowerFailure(t, 3, func(nodes []*Broker) { createOnNodes(t, nodes, client(t, nodes[0]), "t", 3, -1, nil) })
	for i, b := range nodes {
		if n := b.control.Controller().Metrics().UncleanElections.Load(); n > 0 {
			t.Errorf("node %d counts %d unclean elections", i+1, n)
		}
	}
}
