package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group/streams"
)

// taskOffsets holds what a member last reported about the state stores on its disk. It is not
// persisted.
type taskOffsets struct {
	offsets    streams.Offsets // how far each task's state has been restored
	endOffsets streams.Offsets // where each task's changelogs end
}

// after returns the offsets with a heartbeat applied. A null list means that nothing has changed.
func (t taskOffsets) after(topology *streams.Topology, req *kmsg.StreamsGroupHeartbeatRequest) (next taskOffsets, err error) {
	if req.TaskOffsets != nil {
		if t.offsets, err = topology.NewOffsets(req.TaskOffsets); err != nil {
			return next, err
		}
	}
	if req.TaskEndOffsets != nil {
		t.endOffsets, err = topology.NewOffsets(req.TaskEndOffsets)
	}
	return t, err
}

// describeOffsets converts offsets to the response format.
func describeOffsets(offsets streams.Offsets) []kmsg.TaskOffset {
	var out []kmsg.TaskOffset
	for _, o := range offsets {
		out = append(out, kmsg.TaskOffset{SubtopologyID: o.Subtopology, Partition: o.Partition, Offset: o.Sum})
	}
	return out
}
