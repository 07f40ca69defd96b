//go:build e2e

package cluster

import (
	"fmt"
	"testing"

	"kserver/engine"
	"kserver/protocol"
)

// frequentSnapshots makes a node take a snapshot and trim its metadata log every few topics.
var frequentSnapshots = append([]string{
	"metadata.log.max.record.bytes.between.snapshots", "2000", "metadata.max.retention.bytes", "1",
}, growable...)

// metadataStart is the first offset of a node's metadata log.
func (b *Broker) metadataStart() int64 {
	log, ok := b.logs.Log(engine.TopicPartition{Topic: protocol.ClusterMetadataTopic})
	if !ok {
		return -1
	}
	return log.LogStartOffset()
}

// TestMetadataSnapshots: a node restarts from a metadata snapshot. Nodes that join later, a controller
// and a broker-only node, receive a snapshot too.
func TestMetadataSnapshots(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first := startBroker(t, "auto", dir, frequentSnapshots...)
	const topics = 60
	for i := range topics {
		createTopic(t, client(t, first), fmt.Sprint("t", i), 2, nil)
	}
	waitFor(t, "a log that was cut", func() bool { return first.metadataStart() > 50 })
	stopBroker(t, first)
	first = startBroker(t, "auto", dir, frequentSnapshots...)
	nodes := joinNodes(t, first, 2)
	nodes = append(nodes, startBroker(t, "auto", t.TempDir(), "node.id", "3", "process.roles", "broker", "controller.quorum.bootstrap.servers", first.controllerAddress()))
	createTopic(t, client(t, nodes[2]), "last", 1, nil)
	for i, b := range nodes {
		waitFor(t, "all topics", func() bool { return b.image().TopicCount() == topics+1 })
		if b.metadataStart() == 0 {
			t.Errorf("node %d has the whole log", i+1)
		}
		for topic := range b.image().Topics() {
			if want, ok := first.image().Topic(topic.Name); !ok || want.ID != topic.ID || len(want.Partitions) != len(topic.Partitions) {
				t.Errorf("node %d: %s is %+v", i+1, topic.Name, topic)
			}
		}
	}
	for _, b := range nodes[1:] {
		defer stopBroker(t, b)
	}
	defer stopBroker(t, first)
}

// TestBrokerTrimsMetadata checks that a broker-only node trims its metadata log, restarts from its own snapshot, and can
// then become a controller.
func TestBrokerTrimsMetadata(t *testing.T) {
	t.Parallel()
	first := startBroker(t, "auto", t.TempDir(), growable...)
	defer stopBroker(t, first)
	dir := t.TempDir()
	startAs := func(roles string) *Broker {
		settings := []string{
			"node.id", "2", "process.roles", roles, "controller.quorum.bootstrap.servers", first.controllerAddress(),
			"metadata.log.max.record.bytes.between.snapshots", "500", "metadata.max.retention.bytes", "1",
		}
		if roles != "broker" {
			settings = append(settings, growable...)
		}
		return startBroker(t, "auto", dir, settings...)
	}
	cl, topics := client(t, first), 0
	for _, roles := range []string{"broker", "broker", "broker,controller"} {
		b := startAs(roles)
		from := b.image().Version
		waitFor(t, "a trimmed log", func() bool {
			createTopic(t, cl, fmt.Sprint("t", topics), 1, nil)
			topics++
			return b.metadataStart() > from
		})
		waitFor(t, "all topics", func() bool { return b.image().TopicCount() == topics })
		stopBroker(t, b)
	}
}
