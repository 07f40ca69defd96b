package console

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// metadata holds the brokers, topics and partitions of the cluster.
type metadata struct {
	Cluster    string
	Brokers    []kmsg.MetadataResponseBroker
	Topics     []kmsg.MetadataResponseTopic // sorted by name, which is never nil
	Partitions int
}

// fetchMetadata requests metadata from the console's own broker. It bypasses the client library's
// cache, which allocates maps for every topic: the garbage would add latency for the broker's
// producers.
func fetchMetadata(ctx context.Context, client *kgo.Client) (*metadata, error) {
	response, err := client.SeedBrokers()[0].RetriableRequest(ctx, kmsg.NewPtrMetadataRequest())
	if err != nil {
		return nil, err
	}
	resp := response.(*kmsg.MetadataResponse)
	m := &metadata{Brokers: resp.Brokers}
	if resp.ClusterID != nil {
		m.Cluster = *resp.ClusterID
	}
	slices.SortFunc(m.Brokers, func(a, b kmsg.MetadataResponseBroker) int { return cmp.Compare(a.NodeID, b.NodeID) })
	m.Topics = slices.DeleteFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.Topic == nil })
	slices.SortFunc(m.Topics, func(a, b kmsg.MetadataResponseTopic) int { return compareName(a, *b.Topic) })
	for _, t := range m.Topics {
		m.Partitions += len(t.Partitions)
	}
	return m, nil
}

// partitionsOf returns the partitions of a topic, none if it does not exist.
func (m *metadata) partitionsOf(topic string) []kmsg.MetadataResponseTopicPartition {
	if i, ok := slices.BinarySearchFunc(m.Topics, topic, compareName); ok {
		return m.Topics[i].Partitions
	}
	return nil
}

func compareName(t kmsg.MetadataResponseTopic, name string) int {
	return strings.Compare(*t.Topic, name)
}
