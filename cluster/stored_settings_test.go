package cluster

import (
	"testing"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
)

// TestControllerReadsTopicsAsBrokersDo: a topic's settings decide elections by the value that its brokers take them for.
func TestControllerReadsTopicsAsBrokersDo(t *testing.T) {
	t.Parallel()
	cfg, err := configs.ParseBroker()
	if err != nil {
		t.Fatal(err)
	}
	b, image := &Node{cfg: Config{Broker: cfg}}, metadata.NewImage("")
	topic := &metadata.Topic{Configs: map[string]string{"min.insync.replicas": " 2 ", "unclean.leader.election.enable": "TRUE"}}
	if resolved, ignored := configs.ResolveStored(cfg, topic.Configs); len(ignored) > 0 || b.minISR(image, topic) != resolved.MinInsyncReplicas {
		t.Errorf("min.insync.replicas is %d, for brokers %d, %v", b.minISR(image, topic), resolved.MinInsyncReplicas, ignored)
	}
	if !b.uncleanElection(image, topic) {
		t.Error("unclean.leader.election.enable is off")
	}
	if topic.Configs = nil; b.minISR(image, topic) != 1 || b.uncleanElection(image, topic) {
		t.Error("not the defaults of the cluster")
	}
}
