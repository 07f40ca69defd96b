package interop

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/interop/broker"
)

// startCluster starts a cluster of nodes 1 to size that stops when the test ends. settings are added to
// replicated.
func startCluster(t *testing.T, size int, settings map[string]string) []*broker.Broker {
	t.Helper()
	return startClusterWith(t, size, func(spec *broker.Spec) { maps.Copy(spec.Settings, settings) })
}

// startClusterWith is like startCluster, but applies change to the nodes' spec.
func startClusterWith(t *testing.T, size int, change func(*broker.Spec)) []*broker.Broker {
	t.Helper()
	if suite.spec.Kind == "" {
		t.Skip("the broker under test was not started here")
	}
	spec := suite.spec
	spec.Dir, spec.Settings = filepath.Join(suite.work, uniqueName(t)), maps.Clone(replicated)
	change(&spec)
	nodes, err := broker.StartCluster(testContext(t), spec, size)
	if err != nil {
		t.Fatal(err)
	}
	killWithTest(t, nodes, spec.Dir)
	return nodes
}

// killWithTest kills the nodes when the test ends, and removes their directory unless the test failed.
func killWithTest(t *testing.T, nodes []*broker.Broker, dir string) {
	t.Cleanup(func() {
		if err := broker.KillAll(nodes); err != nil {
			t.Error(err)
		}
		if !t.Failed() {
			os.RemoveAll(dir)
		}
	})
}

// TestRollingRestart stops each node of a cluster with SIGTERM and restarts it, one at a time, while an
// idempotent producer writes with acks=all and groups of both libraries and protocols read. No write
// may fail, every record must be stored once and in order, and no partition may have two owners in a group.
// The broker session timeout is one hour here, so a node that exits without handing over leadership
// would block the test.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3, map[string]string{"broker.session.timeout.ms": "3600000"})
	retryEOF(nodes...)
	restartUnderLoad(t, nodes, (*broker.Broker).Terminate)
}

// restartUnderLoad stops each node with stop and starts it again, under the load of TestRollingRestart.
func restartUnderLoad(t *testing.T, nodes []*broker.Broker, stop func(*broker.Broker) error) {
	ctx := testContext(t)
	everywhere := addresses(nodes)
	admin := kadm.NewClient(newKgoAt(t, everywhere))
	topic := uniqueName(t)
	if _, err := admin.CreateTopic(ctx, groupPartitions, 3, nil, topic); err != nil {
		t.Fatal(err)
	}
	w := newWriter(t, ctx, everywhere, topic)
	books := readers(t, everywhere, topic)
	for i, b := range nodes {
		before := w.acked()
		eventually(t, "records before the stop", func() error {
			if n := w.acked() - before; n < 300 {
				return fmt.Errorf("%d records", n)
			}
			return nil
		})
		w.longestPause()
		if err := stop(b); err != nil {
			t.Fatal(err)
		}
		if err := b.Run(ctx); err != nil {
			t.Fatal(err)
		}
		eventually(t, "all replicas in sync", func() error { return inSync(admin, t, topic, len(nodes)) })
		t.Logf("node %d: a partition took no records for %v at most", i+1, w.longestPause().Round(time.Millisecond))
	}
	total := w.stop(t)
	for _, book := range books {
		book.awaitDelivered(t, total)
		book.checkOwners(t)
	}
	for p := range int32(groupPartitions) {
		want := w.ackedOf(p)
		got := franz.consume(t, consumeOptions{addr: everywhere, topic: topic, partition: p, from: startOffset, count: len(want)})
		for i, r := range got {
			if want[i] != string(r.Value) || r.Offset != int64(i) {
				t.Fatalf("partition %d: offset %d holds %q, want %q", p, r.Offset, r.Value, want[i])
			}
		}
	}
}

// inSync returns an error if a partition of the topic is under-replicated.
func inSync(admin *kadm.Client, t *testing.T, topic string, replicas int) error {
	m, err := admin.Metadata(testContext(t), topic)
	if err != nil {
		return err
	}
	for _, p := range m.Topics[topic].Partitions {
		if len(p.ISR) != replicas {
			return fmt.Errorf("partition %d: %v of %v are in sync", p.Partition, p.ISR, p.Replicas)
		}
	}
	return m.Topics[topic].Err
}
