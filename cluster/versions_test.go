//go:build e2e

package cluster

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/internal/version"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// A cluster at the level of Kafka 3.9 works, and is raised to the newest level once every controller confirms it.
func TestClusterAtOldestLevel(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", []string{"controller", "controller", "controller", "broker"},
		"cluster.initial.release.version", "3.9")
	c.start(1, 2, 3, 4)
	broker := c.nodes[3]
	cl := client(t, broker)
	createOnNodes(t, c.nodes[3:], cl, "t", 1, 1, nil)
	if level := broker.image().MetadataVersion(); level != metadata.MinMetadataVersion {
		t.Fatalf("metadata.version is %d", level)
	}
	waitFor(t, "the controller's API versions", func() bool { return broker.control.ControllerAPIs() != nil })

	raise := func() (refusal string) {
		req := kmsg.NewPtrUpdateFeaturesRequest()
		req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{
			{Feature: metadata.MetadataVersionFeature, MaxVersionLevel: metadata.MetadataVersion, UpgradeType: 1},
		}
		if resp := exchange[*kmsg.UpdateFeaturesResponse](dialRaw(t, broker), 2, req); resp.ErrorCode != 0 {
			return protocol.ErrorCode(resp.ErrorCode).String() + ": " + *resp.ErrorMessage
		}
		return ""
	}
	follower := int(broker.control.Quorum.Status().Leader)%3 + 1
	c.stop(follower)
	if refusal := raise(); !strings.Contains(refusal, "does not respond") {
		t.Errorf("with a controller down: %q", refusal)
	}
	c.start(follower)
	waitFor(t, "the new level", func() bool { return raise() == "" })
	if level := broker.image().MetadataVersion(); level != metadata.MetadataVersion {
		t.Errorf("metadata.version is %d", level)
	}
}

// A Kafka broker uses the metadata after its first fetch, and fails if that has no metadata.version.
func TestFirstMetadataFetchHasTheLevel(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir())
	defer stopBroker(t, b)
	req := kmsg.NewPtrFetchRequest()
	p := kmsg.NewFetchRequestTopicPartition()
	p.LastFetchedEpoch = 0
	req.Topics = []kmsg.FetchRequestTopic{{Topic: protocol.ClusterMetadataTopic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	responses := make(chan *kmsg.FetchResponse, 1)
	b.control.FetchMetadata(req, func(resp *kmsg.FetchResponse) { responses <- resp })
	draft := metadata.NewDraft("")
	for data := (<-responses).Topics[0].Partitions[0].RecordBatches; len(data) > 0; {
		batch, rest, err := recordbatch.Next(data)
		if err == nil {
			err = draft.Apply(batch)
		}
		if err != nil {
			t.Fatal(err)
		}
		data = rest
	}
	if image := draft.Image(); image.MetadataVersion() != metadata.MetadataVersion {
		t.Errorf("metadata.version is %d at offset %d", image.MetadataVersion(), image.Version)
	}
}

// Only nodes are refused. An old command or link is a client like any other.
func TestNodeOfAnOldReleaseIsRefused(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir())
	defer stopBroker(t, b)
	for release, old := range map[string]bool{"0.4.0": true, "0.8.0": true, "0.9.0": false, "0.10.0": false, "1.2.3": false, "0.0.0": false} {
		for _, isNode := range []bool{false, true} {
			req := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: protocol.PrivateSoftwareName, ClientSoftwareVersion: release}
			if isNode {
				protocol.NodeIdentity{NodeID: 3}.AddTo(&req.UnknownTags)
			}
			c, resp := dialRaw(t, b), &kmsg.ApiVersionsResponse{Version: req.Version}
			c.send(1, req)
			c.receive(1, resp)
			if refused := resp.ErrorCode != 0; refused != (old && isNode) {
				t.Errorf("%s, a node: %t: error %d", release, isNode, resp.ErrorCode)
			}
		}
	}
}

func TestNodeStatesItsRelease(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir())
	defer stopBroker(t, b)
	for software, want := range map[string]string{protocol.PrivateSoftwareName: version.Number, "other": ""} {
		c, resp := dialRaw(t, b), &kmsg.ApiVersionsResponse{Version: 3}
		c.send(1, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: software, ClientSoftwareVersion: "1"})
		c.receive(1, resp)
		if got := protocol.ReleaseIn(resp); got != want {
			t.Errorf("%s is told %q, want %q", software, got, want)
		}
	}
	registered := b.image().Brokers()[0]
	if registered.Release() != version.Number || registered.RunsOldRelease() || registered.RunsKafka() {
		t.Errorf("the registration has %v", registered.Features)
	}
	if _, ok := registered.Declared("link.forwards"); !ok {
		t.Error("a controller of 0.9.0 would refuse this broker while a link forwards")
	}
}
