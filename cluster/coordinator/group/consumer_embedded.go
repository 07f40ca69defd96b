package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// This file encodes and decodes the subscriptions and assignments that consumers embed in the
// opaque fields of the classic protocol (Kafka's ConsumerProtocol). The coordinator needs them to
// serve classic members in a consumer group.

var (
	embeddedSubscription = protocol.NewRecordSchema("ConsumerProtocolSubscription", 3, 4, `[s] y [{s [i]}]@1+ i@2+ s@3+`)
	embeddedAssignment   = protocol.NewRecordSchema("ConsumerProtocolAssignment", 3, 4, `[{s [i]}] y`)
)

// embedded is the decoded subscription of a classic consumer.
type embedded struct {
	version int16
	topics  []string
	owned   assign.Partitions // of topics that exist
	rack    *string
}

func readEmbedded(topics Topics, metadata []byte) (*embedded, error) {
	var m kmsg.ConsumerMemberMetadata
	if err := readValue(embeddedSubscription, &m, metadata); err != nil {
		return nil, err
	}
	e := &embedded{version: m.Version, topics: m.Topics, rack: m.Rack}
	if e.rack != nil && *e.rack == "" {
		e.rack = nil
	}
	var owned []assign.Partition
	for _, t := range m.OwnedPartitions {
		owned = appendByName(owned, topics, t.Topic, t.Partitions)
	}
	e.owned = assign.SetOf(owned)
	return e, nil
}

func appendByName(dst []assign.Partition, topics Topics, name string, partitions []int32) []assign.Partition {
	if t, ok := topics.TopicByName(name); ok {
		for _, p := range partitions {
			dst = append(dst, assign.Partition{Topic: t.ID, Index: p})
		}
	}
	return dst
}

// readEmbeddedAssignment decodes an assignment computed by a classic leader. custom is true if it
// has user data, which only the client's assignor can produce. A member that has never synced has
// an empty assignment.
func readEmbeddedAssignment(topics Topics, assignment []byte) (set assign.Partitions, custom bool, err error) {
	if len(assignment) == 0 {
		return nil, false, nil
	}
	var a kmsg.ConsumerMemberAssignment
	if err := readValue(embeddedAssignment, &a, assignment); err != nil {
		return nil, false, err
	}
	var list []assign.Partition
	for _, t := range a.Topics {
		list = appendByName(list, topics, t.Topic, t.Partitions)
	}
	return assign.SetOf(list), len(a.UserData) > 0, nil
}

// embeddedAssignmentOf encodes set for a classic consumer. version is the version of the consumer's
// subscription.
func embeddedAssignmentOf(topics Topics, version int16, set assign.Partitions) []byte {
	a := kmsg.ConsumerMemberAssignment{Version: version}
	for _, t := range byTopic(set) {
		info, ok := topics.TopicByID(t[0].Topic)
		if !ok {
			continue
		}
		topic := kmsg.ConsumerMemberAssignmentTopic{Topic: info.Name}
		for _, p := range t {
			topic.Partitions = append(topic.Partitions, p.Index)
		}
		a.Topics = append(a.Topics, topic)
	}
	return a.AppendTo(nil)
}
