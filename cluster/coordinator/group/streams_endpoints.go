package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group/streams"
)

// endpoints caches which instance of a Streams application hosts the state of which partitions, for
// interactive queries (KIP-1071's PartitionsByUserEndpoint). The list is built once per epoch.
type endpoints struct {
	// epoch is bumped whenever the list may have changed. Members send the last epoch they received.
	epoch int32
	list  []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint // nil until first requested
}

func (e *endpoints) changed() {
	e.epoch++
	e.list = nil
}

// userEndpoints returns the members' endpoints, ordered by member id. The caller must not modify the list.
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

// sourcePartitions iterates over the topics and partitions that the tasks read.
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
					if t.Partition >= count { // source topics may differ in partition count; tasks are sorted
						break
					}
					partitions = append(partitions, t.Partition)
				}
				if len(partitions) > 0 && !yield(topic, partitions) {
					return
				}
			}
		}
	}
}
