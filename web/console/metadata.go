package console

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// metadata are the brokers, topics and partitions of the cluster.
type metadata struct {
	Cluster    string
	Controller int32
	Brokers    []kmsg.MetadataResponseBroker
	Topics     []kmsg.MetadataResponseTopic // sorted by name; each has one
	Partitions int
}

// askMetadata asks the console's own broker. That goes past the cache of the client library, which
// makes maps for each topic: work for the broker's garbage collector that its producers feel.
func askMetadata(ctx context.Context, client *kgo.Client) (*metadata, error) {
	answer, err := client.SeedBrokers()[0].RetriableRequest(ctx, kmsg.NewPtrMetadataRequest())
	if err != nil {
		return nil, err
	}
	resp := answer.(*kmsg.MetadataResponse)
	m := &metadata{Controller: resp.ControllerID, Brokers: resp.Brokers}
	if resp.ClusterID != nil {
		m.Cluster = *resp.ClusterID
	}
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
