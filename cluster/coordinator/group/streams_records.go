package group

import (
	"encoding/binary"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/streams"
	"kserver/protocol/flexible"
)

// typeStreamsTopology is the type of the record with the topology of a streams group.
const typeStreamsTopology = 23

// streamsEpoch holds the fields of the group epoch record.
type streamsEpoch struct {
	epoch      int32
	topicsHash int64
	validated  int32
	settings   []streams.Config
}

// epochRecord returns the record of the group epoch, with its topics hash, validated topology epoch
// and settings.
func (g *streamsGroup) epochRecord(e streamsEpoch) coordinator.Record {
	value := flexible.AppendInt32(newValue(), e.epoch)
	value = flexible.AppendInt64(value, e.topicsHash)
	var tags flexible.TagWriter
	if e.validated != -1 {
		tags.Add(0, flexible.AppendInt32(nil, e.validated))
	}
	tags.Add(1, streams.AppendConfigs(nil, e.settings))
	return newRecord(tags.AppendTo(value), streamsTypes.group, g.id)
}

// memberRecord returns the record of a member's metadata.
func (g *streamsGroup) memberRecord(m *modernMember, said *streamsMetadata) coordinator.Record {
	v := flexible.AppendNullableString(newValue(), said.instanceID)
	v = flexible.AppendNullableString(v, m.rackID)
	v = flexible.AppendString(v, m.clientID)
	v = flexible.AppendString(v, m.clientHost)
	v = flexible.AppendInt32(v, said.rebalanceTimeoutMs)
	v = flexible.AppendInt32(v, said.topologyEpoch)
	v = flexible.AppendString(v, said.processID)
	if e := said.endpoint; e != nil {
		v = flexible.AppendString(append(v, 1), e.host)
		v = flexible.NoTags(binary.BigEndian.AppendUint16(v, e.port))
	} else {
		v = append(v, 0xff) // null
	}
	v = streams.AppendConfigs(v, said.tags)
	return newRecord(flexible.NoTags(v), streamsTypes.member, g.id, m.id)
}

// targetMemberRecord returns the record of a member's target assignment.
func (g *streamsGroup) targetMemberRecord(member string, target streams.Assignment) coordinator.Record {
	return newRecord(target.Append(newValue()), streamsTypes.targetMember, g.id, member)
}

// currentRecord returns the record of a member's epochs, state and current assignment.
func (g *streamsGroup) currentRecord(member string, c streams.Current) coordinator.Record {
	return newRecord(c.Append(newValue()), streamsTypes.current, g.id, member)
}

// topologyRecord returns the record of the group's topology.
func (g *streamsGroup) topologyRecord(t *streams.Topology) coordinator.Record {
	return newRecord(t.Append(newValue()), typeStreamsTopology, g.id)
}

// replayStreams applies a record of a streams group. Tombstones for missing entries are ignored.
func (s *shard) replayStreams(kind int16, key, value []byte) error {
	id, err := streamsTypes.readKey(kind, key)
	if err != nil {
		return err
	}
	g, ok := s.groups[id[0]].(*streamsGroup)
	if !ok {
		if value == nil {
			return nil
		}
		// An existing group of another type is older than this record, so it was deleted or holds
		// only offsets.
		g = newStreamsGroup(id[0])
		s.setGroup(g.id, g)
	}
	switch kind {
	case streamsTypes.group:
		return s.replayStreamsEpoch(g, value)
	case streamsTypes.target:
		return g.replayTarget(value)
	case typeStreamsTopology:
		return g.replayTopology(value)
	}
	if value == nil && g.members[id[1]] == nil {
		return nil
	}
	m := g.memberOrNew(id[1])
	switch kind {
	case streamsTypes.member:
		return g.replayMember(m, value)
	case streamsTypes.targetMember:
		return g.replayTargetMember(m, value)
	default:
		return g.replayCurrent(m, value)
	}
}

func (s *shard) replayStreamsEpoch(g *streamsGroup, value []byte) error {
	if value == nil {
		s.removeGroup(g.id)
		return nil
	}
	r, err := openValue(value)
	if err != nil {
		return err
	}
	e := streamsEpoch{epoch: r.Int32(), topicsHash: r.Int64(), validated: -1}
	r.Tags(func(tag uint64, f *flexible.Reader) bool {
		switch tag {
		case 0:
			e.validated = f.Int32()
		case 1:
			e.settings = streams.ReadConfigs(f)
		}
		return tag <= 1
	})
	if r.Err() == nil {
		g.epoch, g.topicsHash, g.validated, g.settings = e.epoch, e.topicsHash, e.validated, e.settings
	}
	return r.Err()
}

func (g *streamsGroup) replayTopology(value []byte) error {
	if value == nil {
		g.topology, g.plan = nil, nil
		return nil
	}
	r, err := openValue(value)
	if err != nil {
		return err
	}
	topology := streams.ReadTopology(r)
	if r.Err() == nil {
		g.topology, g.plan = topology, nil
	}
	return r.Err()
}

func (g *streamsGroup) replayMember(m *streamsMember, value []byte) error {
	if value == nil {
		g.drop(m)
		return nil
	}
	r, err := openValue(value)
	if err != nil {
		return err
	}
	said := streamsMetadata{instanceID: r.NullableString()}
	rackID, clientID, clientHost := r.NullableString(), r.String(), r.String()
	said.rebalanceTimeoutMs, said.topologyEpoch, said.processID = r.Int32(), r.Int32(), r.String()
	if r.Int8() >= 0 {
		said.endpoint = &streamsEndpoint{host: r.String(), port: uint16(r.Int16())}
		r.Tags(nil)
	}
	said.tags = streams.ReadConfigs(r)
	r.Tags(nil)
	if r.Err() != nil {
		return r.Err()
	}
	if m.endpoint != nil || said.endpoint != nil {
		g.endpoints.changed()
	}
	g.dropInstance(m)
	g.change(m, func() {
		m.rackID, m.clientID, m.clientHost, m.streamsMetadata = rackID, clientID, clientHost, said
	})
	if m.instanceID != nil {
		g.static[*m.instanceID] = m
	}
	return nil
}

func (g *streamsGroup) replayTargetMember(m *streamsMember, value []byte) error {
	if value == nil {
		m.target = streams.Assignment{}
		return nil
	}
	r, err := openValue(value)
	if err != nil {
		return err
	}
	target := streams.ReadAssignment(r)
	if r.Err() == nil {
		m.target = target
	}
	return r.Err()
}

func (g *streamsGroup) replayCurrent(m *streamsMember, value []byte) error {
	next := streams.Current{Epoch: epochLeave, PreviousEpoch: epochLeave, State: streams.Stable}
	if value != nil {
		r, err := openValue(value)
		if err != nil {
			return err
		}
		if next = streams.ReadCurrent(r); r.Err() != nil {
			return r.Err()
		}
	}
	if m.endpoint != nil && !m.assigned.SameTasks(next.Assigned) {
		g.endpoints.changed()
	}
	g.change(m, func() { m.assigned, m.revoking = next.Assigned, next.Revoking })
	g.advance(m, progress{next.Epoch, next.PreviousEpoch, memberState(next.State - streams.Stable)})
	return nil
}
