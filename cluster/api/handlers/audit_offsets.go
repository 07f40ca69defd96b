package handlers

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/protocol"
	"kserver/security/acl"
	"kserver/security/audit"
)

// Auditing of the requests that reset or delete a group's offsets. Each event has the old offsets, from which the change can be undone.

// groupUse is what a connection has done with groups, as a non-member.
type groupUse struct {
	mu        sync.Mutex
	describes bool // it has described a group
	// rewinds has the groups to which it has committed since then, by the hash of their id, and counts its rewinds there.
	rewinds map[uint64]int
}

const (
	maxGroupsInUse = 256
	// maxAuditedRewinds keeps a consumer whose commits overtake each other from flooding the log.
	maxAuditedRewinds = 16
)

var groupSeed = maphash.MakeSeed()

func (u *groupUse) described() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.describes, u.rewinds = true, nil
}

// isReset takes the effect of a commit, and reports whether it counts as a reset.
//
// A tool sends the same request as a consumer that assigns its partitions itself. But a tool sends one for each group, and most tools
// describe the groups first, to see that they are empty. Such a consumer keeps moving forward, in a group that has seldom had members.
func (u *groupUse) isReset(id uint64, replaced *group.Replaced, code protocol.ErrorCode) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	rewound, again := u.rewinds[id]
	rewinds := slices.ContainsFunc(replaced.Changes, func(c group.OffsetChange) bool { return c.New < c.Old })
	if rewinds {
		rewound++
	}
	if code == protocol.None || again {
		if u.rewinds == nil || len(u.rewinds) > maxGroupsInUse {
			u.rewinds = map[uint64]int{}
		}
		u.rewinds[id] = rewound
	}
	byTool := !again && (u.describes || !replaced.Simple)
	return byTool || (rewinds && rewound <= maxAuditedRewinds)
}

// commitObserver returns the function that audits a commit if it is a reset, or nil if it cannot be one.
func (b *Broker) commitObserver(r *Request, req *kmsg.OffsetCommitRequest) func(*group.Replaced, protocol.ErrorCode) {
	if b.Audit == nil || req.Generation >= 0 {
		return nil
	}
	return func(replaced *group.Replaced, code protocol.ErrorCode) {
		if len(replaced.Changes) > 0 && r.Client.groups.isReset(maphash.String(groupSeed, req.Group), replaced, code) {
			b.auditOffsets(r, req.Group, replaced.Changes, code)
		}
	}
}

// withOldOffsets calls change with the current offsets of the groups, possibly on another goroutine. Without an audit log,
// it reads none.
func (b *Broker) withOldOffsets(groups []string, change func(old map[string][]group.OffsetChange)) {
	if b.Audit == nil || len(groups) == 0 {
		change(nil)
		return
	}
	groups = slices.Compact(slices.Sorted(slices.Values(groups)))
	found := make([][]group.OffsetChange, len(groups))
	var read atomic.Int64
	for i, id := range groups {
		b.Groups.CurrentOffsets(id, func(offsets []group.OffsetChange) {
			if found[i] = offsets; read.Add(1) < int64(len(groups)) {
				return
			}
			old := make(map[string][]group.OffsetChange, len(groups))
			for i, id := range groups {
				old[id] = found[i]
			}
			change(old)
		})
	}
}

// offsetsIn returns the offsets in the partitions that a request names. asked holds the new offset of each.
func offsetsIn(old, asked []group.OffsetChange) []group.OffsetChange {
	type partition struct {
		topic string
		index int32
	}
	known := make(map[partition]int64, len(old))
	for _, c := range old {
		known[partition{c.Topic, c.Partition}] = c.Old
	}
	for i, c := range asked {
		if offset, ok := known[partition{c.Topic, c.Partition}]; ok {
			asked[i].Old = offset
		}
	}
	return asked
}

// auditOffsets records a change of a group's offsets. No offset is cut off: a large change takes several events.
func (b *Broker) auditOffsets(r *Request, id string, changes []group.OffsetChange, result protocol.ErrorCode) {
	if b.Audit == nil {
		return
	}
	e := r.event(audit.Change)
	e.Resource, e.Result = acl.Group.String()+" "+clipped(id), result.String()
	for first := true; first || len(changes) > 0; first = false {
		var values valueList
		var old []string
		for topic, size := "", 0; len(changes) > 0 && size+values.Len() < maxOffsetsBytes; changes = changes[1:] {
			c := changes[0]
			if c.Topic != topic {
				topic = c.Topic
				values.begin("topic", topic)
			}
			if c.New < 0 {
				values.add(fmt.Sprint(c.Partition), unsetValue)
			} else {
				values.add(fmt.Sprint(c.Partition), c.New)
			}
			if c.Old >= 0 {
				old = append(old, fmt.Sprintf("%s,%d,%d", c.Topic, c.Partition, c.Old))
				size += len(old[len(old)-1])
			}
		}
		e.Values, e.OldOffsets = strings.TrimLeft(values.String(), "; "), strings.Join(old, "\n")
		b.Audit.Record(e)
	}
}

// maxOffsetsBytes is the size of the old and new offsets from which another event begins.
const maxOffsetsBytes = 4000
