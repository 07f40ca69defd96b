package group

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// describeNotFound is the first DescribeGroups version that returns GROUP_ID_NOT_FOUND instead of a
// Dead group (KIP-1043).
const describeNotFound = 6

// groupOperations is the authorized_operations bit field with every ACL operation on a group: Read,
// Delete, Describe, DescribeConfigs and AlterConfigs. Without an authorizer all are allowed.
const groupOperations = 1<<3 | 1<<6 | 1<<8 | 1<<10 | 1<<11

// describe builds the DescribeGroups result for one group.
func (s *shard) describe(id string, version int16) kmsg.DescribeGroupsResponseGroup {
	out := kmsg.NewDescribeGroupsResponseGroup()
	out.Group = id
	g := s.classic(id)
	if g == nil {
		out.State = stateDead.String()
		if version >= describeNotFound {
			message := "Group " + id + " not found."
			if s.groups[id] != nil {
				message = "Group " + id + " is not a classic group."
			}
			out.ErrorCode = int16(protocol.GroupIDNotFound)
			out.ErrorMessage = &message
		}
		return out
	}
	out.State = g.state.String()
	out.ProtocolType = g.protocolType
	if g.state == stateStable {
		out.Protocol = g.protocol
	}
	out.Members = make([]kmsg.DescribeGroupsResponseGroupMember, 0, len(g.order))
	for _, m := range g.order {
		rm := kmsg.DescribeGroupsResponseGroupMember{
			MemberID:         m.id,
			InstanceID:       m.instanceID,
			ClientID:         m.clientID,
			ClientHost:       m.clientHost,
			MemberAssignment: m.assignment,
		}
		if g.state == stateStable {
			rm.ProtocolMetadata = m.metadata(g.protocol)
		}
		out.Members = append(out.Members, rm)
	}
	return out
}

// listFilter holds the filters of a ListGroups request. Matching is case-insensitive.
type listFilter struct {
	states, types []string
}

func (f listFilter) matches(g kmsg.ListGroupsResponseGroup) bool {
	has := func(list []string, name string) bool {
		return len(list) == 0 || slices.ContainsFunc(list, func(s string) bool {
			return strings.EqualFold(strings.TrimSpace(s), name)
		})
	}
	return has(f.states, g.GroupState) && has(f.types, g.GroupType)
}

// list returns this shard's groups that match f, sorted by id.
func (s *shard) list(f listFilter) []kmsg.ListGroupsResponseGroup {
	var out []kmsg.ListGroupsResponseGroup
	for _, id := range slices.Sorted(maps.Keys(s.groups)) {
		if g := s.groups[id].listed(); f.matches(g) {
			out = append(out, g)
		}
	}
	return out
}

// describer serves the describe request of one group type. G is the response's entry for one group.
type describer[G any] struct {
	describe func(s *shard, id string) (G, error)
	// newEntry returns an entry with default values. fields returns the fields that all entries have.
	newEntry func() G
	fields   func(*G) entryFields
	// allowEmptyID is set for classic groups. Other types reject an empty id with INVALID_GROUP_ID.
	allowEmptyID bool
}

// entryFields points to the fields that the entries of all describe responses have.
type entryFields struct {
	id           *string
	errorCode    *int16
	errorMessage **string
	operations   *int32
}

// run describes each group on its shard, and calls done with the entries in the order of ids.
func (d describer[G]) run(c *Coordinator, ids []string, includeOperations bool, done func([]G)) {
	groups := make([]G, len(ids))
	all := newGather(len(ids), func() { done(groups) })
	for i, id := range ids {
		entry := d.fields(&groups[i])
		fail := func(err error) {
			groups[i] = d.newEntry()
			*entry.id = id
			*entry.errorCode, *entry.errorMessage = responseError(err)
			all.done()
		}
		if id == "" && !d.allowEmptyID {
			fail(&protocol.Error{Code: protocol.InvalidGroupID})
			continue
		}
		c.do(c.PartitionFor(id), func(ev *coordinator.Event, s *shard) {
			described, err := d.describe(s, id)
			respondWhenDurable(ev, err, fail, func() {
				groups[i] = described
				if includeOperations && *entry.errorCode == 0 {
					*entry.operations = groupOperations
				}
				all.done()
			})
		}, func(code protocol.ErrorCode) { fail(&protocol.Error{Code: code}) })
	}
}
