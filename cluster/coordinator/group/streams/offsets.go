package streams

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// Offset is a position in the changelogs of a task.
type Offset struct {
	TaskID
	Sum int64 // of the offsets in all changelogs of the task
}

// Offsets is an immutable list with at most one Offset per task, ordered by task.
type Offsets []Offset

// NewOffsets converts the offsets of a heartbeat. It drops those of unknown subtopologies, whose
// state an earlier version of the application left on the member's disk. A task that occurs twice,
// or more tasks than a group may have, is INVALID_REQUEST.
func (t *Topology) NewOffsets(reported []kmsg.TaskOffset) (Offsets, error) {
	if len(reported) > MaxTasks {
		return nil, protocol.Errorf(protocol.InvalidRequest, "Task offsets contain more than %d entries.", MaxTasks)
	}
	all := make(Offsets, len(reported))
	for i, o := range reported {
		all[i] = Offset{TaskID{o.SubtopologyID, o.Partition}, o.Offset}
	}
	slices.SortFunc(all, func(a, b Offset) int { return a.compare(b.TaskID) })
	var known Offsets
	for i, o := range all {
		if i > 0 && o.TaskID == all[i-1].TaskID {
			return nil, protocol.Errorf(protocol.InvalidRequest,
				"Task offsets contain a duplicate entry for subtopology %s and partition %d.", o.Subtopology, o.Partition)
		}
		at, ok := slices.BinarySearchFunc(t.Subtopologies, o.Subtopology, func(s Subtopology, id string) int { return strings.Compare(s.ID, id) })
		if ok {
			o.Subtopology = t.Subtopologies[at].ID // shares no memory with the request
			known = append(known, o)
		}
	}
	return known, nil
}
