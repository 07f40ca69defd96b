//go:build e2e

package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/engine/vfs"
)

// The wait for a follower counts as remote time, and the follower is named.
func TestProduceTimeNamesTheFollower(t *testing.T) {
	t.Parallel()
	const delay = 100 * time.Millisecond
	disks := []vfs.FS{&freezable{FS: vfs.NewMem()}, &freezable{FS: vfs.NewMem()}}
	nodes := startNodesOn(t, disks, slices.Concat(longSessions, []string{"log.dirs", "/b"})...)
	cl := client(t, nodes[0], plainProducer()...)
	createOnNodes(t, nodes, cl, "t", 1, 2, minInSync(2))
	done := make(chan error, 1)
	produce := func() {
		cl.Produce(testContext(t), &kgo.Record{Topic: "t"}, func(_ *kgo.Record, err error) { done <- err })
	}
	produce()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	id := nodes[0].topic(t, "t").Partitions[0].Leader
	leader, follower := nodes[id-1], 3-id
	before := leader.sources.Counters().Waits
	func() {
		frozen := &disks[follower-1].(*freezable).frozen
		frozen.Lock()
		defer frozen.Unlock()
		produce()
		p, _ := leader.replicas.Partition("t", 0)
		waitFor(t, "the leader's sync", func() bool { return p.Log().DurableEndOffset() == 2 })
		time.Sleep(10 * delay)
	}()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	after := leader.sources.Counters().Waits
	if after.Produce.Remote-before.Produce.Remote < delay || after.Followers[follower].Total-before.Followers[follower].Total < delay {
		t.Errorf("before %+v, after %+v", before, after)
	}
}
