package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/group/streams"
)

// endpoints tells the members of a streams group which instance has the state of which partitions, for those of them that
// answer queries (KIP-1071's PartitionsByUserEndpoint). It is made once for each epoch.
type endpoints struct {
	// epoch rises whenever something may have changed. Members name the last one they heard of.
	epoch int32
	list  []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint // nil until somebody asks
}

func (e *endpoints) changed() {
	e.epoch++
	e.list = nil
}

// userEndpoints lists the endpoints of the members, in their order. The list must not be changed.
func (s *shard) userEndpoints(g *streamsGroup) []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint {
	if g.endpoints.list != nil {
		return g.endpoints.list
	}
	list := []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{}
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		if m.endpoint == nil {
			continue
		}
		e := kmsg.NewStreamsGroupHeartbeatResponsePartitionsByUserEndpoint()
		e.UserEndpoint.Host, e.UserEndpoint.Port = m.endpoint.host, m.endpoint.port
		for topic, partitions := range s.sourcePartitions(g, m.assigned.Active) {
			e.ActivePartitions = append(e.ActivePartitions, kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition{Topic: topic, Partitions: partitions})
		}
		for topic, partitions := range s.sourcePartitions(g, m.assigned.Standby) {
			e.StandbyPartitions = append(e.StandbyPartitions, kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition{Topic: topic, Partitions: partitions})
		}
		list = append(list, e)
	}
	g.endpoints.list = list
	return list
}

// sourcePartitions gives the partitions that tasks read, topic by topic.
func (s *shard) sourcePartitions(g *streamsGroup, tasks streams.Tasks) func(yield func(string, []int32) bool) {
	return func(yield func(string, []int32) bool) {
		for id, tasks := range tasks.BySubtopology() {
			sub, ok := g.plan.Subtopology(id)
			if !ok {
				continue
			}
			for _, topic := range sub.Sources() {
				var partitions []int32
				count := s.topicPartitions(topic)
				for _, t := range tasks {
					if t.Partition >= count { // sources need not have equally many, and tasks are in order
						break
					}
					partitions = append(partitions, t.Partition)
				}
				if !yield(topic, partitions) {
					return
				}
			}
		}
	}
}
