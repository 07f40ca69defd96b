package group

import (
	"slices"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol/flexible"
)

// typeShareStates is the type of the record that lists the partitions for which a share group has state.
const typeShareStates = 15

// epochRecord returns the record of the group epoch and its topics hash.
func (g *shareGroup) epochRecord(epoch int32, topicsHash int64) coordinator.Record {
	value := flexible.AppendInt64(flexible.AppendInt32(newValue(), epoch), topicsHash)
	return newRecord(flexible.NoTags(value), shareTypes.group, g.id)
}

// memberRecord returns the record of a member's metadata.
func (g *shareGroup) memberRecord(m *modernMember, sub *subscription) coordinator.Record {
	v := flexible.AppendNullableString(newValue(), m.rackID)
	v = flexible.AppendString(v, m.clientID)
	v = flexible.AppendString(v, m.clientHost)
	v = flexible.AppendStrings(v, sub.topics)
	return newRecord(flexible.NoTags(v), shareTypes.member, g.id, m.id)
}

// targetMemberRecord returns the record of a member's target assignment.
func (g *shareGroup) targetMemberRecord(member string, target assign.Partitions) coordinator.Record {
	return newRecord(flexible.NoTags(appendPartitions(newValue(), target)), shareTypes.targetMember, g.id, member)
}

// currentRecord returns the record of a member's epochs and current assignment.
func (g *shareGroup) currentRecord(member string, p progress, assigned assign.Partitions) coordinator.Record {
	v := flexible.AppendInt32(newValue(), p.epoch)
	v = flexible.AppendInt32(v, p.previousEpoch)
	v = appendPartitions(append(v, byte(p.state)), assigned)
	return newRecord(flexible.NoTags(v), shareTypes.current, g.id, member)
}

// statesRecord returns the record of the initializing and initialized partitions, and of the topics
// being deleted.
func (g *shareGroup) statesRecord(topics Topics, states shareStates) coordinator.Record {
	name := func(id assign.TopicID) string {
		if t, ok := topics.TopicByID(id); ok {
			return t.Name
		}
		return "<UNKNOWN>" // Kafka's placeholder
	}
	v := newValue()
	for _, set := range []assign.Partitions{states.initializing, states.initialized} {
		list := byTopic(set)
		v = flexible.AppendLength(v, len(list))
		for _, t := range list {
			v = flexible.AppendString(append(v, t[0].Topic[:]...), name(t[0].Topic))
			v = flexible.AppendLength(v, len(t))
			for _, p := range t {
				v = flexible.AppendInt32(v, p.Index)
			}
			v = flexible.NoTags(v)
		}
	}
	v = flexible.AppendLength(v, len(states.deleting))
	for _, id := range states.deleting {
		v = flexible.NoTags(flexible.AppendString(append(v, id[:]...), name(id)))
	}
	return newRecord(flexible.NoTags(v), typeShareStates, g.id)
}

// readStates reads what statesRecord wrote.
func readStates(r *flexible.Reader) (out shareStates) {
	for _, set := range []*assign.Partitions{&out.initializing, &out.initialized} {
		var list []assign.Partition
		for range r.Length(19) {
			topic := r.UUID()
			_ = r.String()
			for _, p := range r.Int32s() {
				list = append(list, assign.Partition{Topic: topic, Index: p})
			}
			r.Tags(nil)
		}
		*set = assign.SetOf(list)
	}
	for range r.Length(18) {
		out.deleting = append(out.deleting, r.UUID())
		_ = r.String()
		r.Tags(nil)
	}
	return out
}

// replayShare applies a record of a share group. Tombstones for missing entries are ignored.
func (s *shard) replayShare(kind int16, key, value []byte) error {
	id, err := shareTypes.readKey(kind, key)
	if err != nil {
		return err
	}
	g, ok := s.groups[id[0]].(*shareGroup)
	if !ok {
		if value == nil {
			return nil
		}
		g = newShareGroup(id[0])
		s.setGroup(g.id, g)
	}
	switch kind {
	case shareTypes.group:
		return s.replayShareEpoch(g, value)
	case shareTypes.target:
		return g.replayTarget(value)
	case typeShareStates:
		return g.replayStates(value)
	}
	if value == nil && g.members[id[1]] == nil {
		return nil
	}
	return g.replayMember(g.memberOrNew(id[1]), kind, value)
}

func (s *shard) replayShareEpoch(g *shareGroup, value []byte) error {
	if value == nil {
		s.removeGroup(g.id)
		return nil
	}
	r, err := openValue(value)
	if err != nil {
		return err
	}
	epoch, hash := r.Int32(), r.Int64()
	if r.Err() == nil {
		g.epoch, g.topicsHash = epoch, hash
	}
	return r.Err()
}

func (g *shareGroup) replayStates(value []byte) error {
	if value == nil {
		g.states = shareStates{}
		return nil
	}
	r, err := openValue(value)
	if err != nil {
		return err
	}
	states := readStates(r)
	if r.Err() == nil {
		g.states = states
	}
	return r.Err()
}

// replayMember applies a record of one member.
func (g *shareGroup) replayMember(m *shareMember, kind int16, value []byte) error {
	switch {
	case value == nil && kind == shareTypes.member:
		g.drop(m)
		return nil
	case value == nil && kind == shareTypes.targetMember:
		m.target = nil
		return nil
	case value == nil:
		m.assigned = nil
		g.advance(m, progress{epoch: epochLeave, previousEpoch: epochLeave})
		return nil
	}
	r, err := openValue(value)
	if err != nil {
		return err
	}
	switch kind {
	case shareTypes.member:
		rackID, clientID, clientHost, topics := r.NullableString(), r.String(), r.String(), r.Strings()
		if r.Err() == nil {
			g.subscriptions.leave(m.subscription)
			m.rackID, m.clientID, m.clientHost = rackID, clientID, clientHost
			m.subscription = g.subscriptions.join(newSubscription(topics, ""))
		}
	case shareTypes.targetMember:
		if target := readPartitions(r); r.Err() == nil {
			m.target = target
		}
	default:
		p := progress{epoch: r.Int32(), previousEpoch: r.Int32(), state: memberState(r.Int8())}
		if assigned := readPartitions(r); r.Err() == nil {
			m.assigned = assigned
			g.advance(m, p)
		}
	}
	return r.Err()
}

// without returns the partitions of set that are not in o.
func without(set, o assign.Partitions) assign.Partitions {
	return slices.DeleteFunc(slices.Clone(set), o.Has)
}

// union returns the partitions that are in a or b.
func union(a, b assign.Partitions) assign.Partitions { return assign.SetOf(slices.Concat(a, b)) }
