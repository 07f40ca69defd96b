package group

import (
	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol/flexible"
)

// Types of records that only consumer groups have.
const (
	typeConsumerTopics  = 4  // read only: topics and their partitions, as Kafka 4.0 stored them
	typeConsumerPattern = 16 // a subscribed pattern and the topics it matches
)

// epochRecord returns the record of the group epoch and its topics hash.
func (g *consumerGroup) epochRecord(epoch int32, topicsHash int64) coordinator.Record {
	value := flexible.AppendInt32(newValue(), epoch)
	var tags flexible.TagWriter
	if topicsHash != 0 {
		tags.Add(0, flexible.AppendInt64(nil, topicsHash))
	}
	return newRecord(tags.AppendTo(value), consumerTypes.group, g.id)
}

// memberRecord returns the record of a member's metadata.
func (g *consumerGroup) memberRecord(m *modernMember, said *consumerMetadata) coordinator.Record {
	v := flexible.AppendNullableString(newValue(), said.instanceID)
	v = flexible.AppendNullableString(v, m.rackID)
	v = flexible.AppendString(v, m.clientID)
	v = flexible.AppendString(v, m.clientHost)
	v = flexible.AppendStrings(v, said.subscription.topics)
	v = flexible.AppendString(v, said.subscription.pattern)
	v = flexible.AppendInt32(v, said.rebalanceTimeoutMs)
	v = flexible.AppendNullableString(v, nilIfEmpty(said.assignor))
	var tags flexible.TagWriter
	if c := said.classic; c != nil {
		t := flexible.AppendInt32([]byte{1}, c.sessionTimeoutMs) // the struct is not null
		t = flexible.AppendLength(t, len(c.protocols))
		for _, p := range c.protocols {
			t = flexible.AppendString(t, p.name)
			t = flexible.NoTags(flexible.AppendBytes(t, p.metadata))
		}
		tags.Add(0, flexible.NoTags(t))
	}
	return newRecord(tags.AppendTo(v), consumerTypes.member, g.id, m.id)
}

// targetMemberRecord returns the record of a member's target assignment.
func (g *consumerGroup) targetMemberRecord(member string, target assign.Partitions) coordinator.Record {
	return newRecord(flexible.NoTags(appendPartitions(newValue(), target)), consumerTypes.targetMember, g.id, member)
}

// currentRecord returns the record of a member's epochs, state and current assignment.
func (g *consumerGroup) currentRecord(member string, h currentAssignment) coordinator.Record {
	v := flexible.AppendInt32(newValue(), h.epoch)
	v = flexible.AppendInt32(v, h.previousEpoch)
	v = append(v, byte(h.state))
	v = appendHeld(v, h.assigned)
	v = appendHeld(v, h.revoking)
	return newRecord(flexible.NoTags(v), consumerTypes.current, g.id, member)
}

// patternRecord returns the record of the topics that a pattern matches.
func (g *consumerGroup) patternRecord(pattern string, p *resolvedPattern) coordinator.Record {
	v := flexible.AppendStrings(newValue(), p.topics)
	v = flexible.AppendInt64(v, p.version)
	v = flexible.AppendInt64(v, p.atMs)
	return newRecord(flexible.NoTags(v), typeConsumerPattern, g.id, pattern)
}

// appendHeld appends partitions by topic, with their assignment epochs.
func appendHeld(dst []byte, list []heldPartition) []byte {
	set := make(assign.Partitions, len(list))
	for i := range list {
		set[i] = list[i].Partition
	}
	topics := byTopic(set)
	dst = flexible.AppendLength(dst, len(topics))
	for _, t := range topics {
		dst = append(dst, t[0].Topic[:]...)
		dst = flexible.AppendLength(dst, len(t))
		epochs := flexible.AppendLength(nil, len(t))
		for i, p := range t {
			dst = flexible.AppendInt32(dst, p.Index)
			epochs = flexible.AppendInt32(epochs, list[i].since)
		}
		list = list[len(t):]
		var tags flexible.TagWriter
		tags.Add(0, epochs)
		dst = tags.AppendTo(dst)
	}
	return dst
}

// readHeld reads what appendHeld wrote. Records from before Kafka 4.3 have no assignment epochs;
// memberEpoch is used instead.
func readHeld(r *flexible.Reader, memberEpoch int32) []heldPartition {
	var list []heldPartition
	for range r.Length(18) {
		topic := r.UUID()
		partitions := r.Int32s()
		var epochs []int32
		r.Tags(func(tag uint64, f *flexible.Reader) bool {
			if tag == 0 {
				epochs = f.NullableInt32s()
			}
			return tag == 0
		})
		for i, p := range partitions {
			h := heldPartition{assign.Partition{Topic: topic, Index: p}, memberEpoch}
			if i < len(epochs) {
				h.since = epochs[i]
			}
			list = append(list, h)
		}
	}
	return sortHeld(list)
}

// replayConsumer applies a record of a consumer group. Tombstones for missing entries are ignored.
func (s *shard) replayConsumer(key, value []byte) error {
	r := flexible.NewReader(key)
	kind, id := r.Int16(), r.ClassicString()
	if r.Err() != nil {
		return r.Err()
	}
	g, ok := s.groups[id].(*consumerGroup)
	switch {
	case !ok && value == nil:
		return nil
	case !ok:
		// An existing group of another type is older than this record, so it was deleted or holds
		// only offsets.
		g = newConsumerGroup(id)
		s.setGroup(id, g)
	case kind == consumerTypes.group && value == nil:
		s.removeGroup(id)
		return nil
	}
	return g.replay(key, value)
}

// replay applies a record to the group. The caller handles the tombstone of the group itself.
func (g *consumerGroup) replay(key, value []byte) error {
	kind, err := keyType(key)
	if err != nil {
		return err
	}
	switch kind {
	case consumerTypes.group:
		return g.replayEpoch(value)
	case consumerTypes.target:
		return g.replayTarget(value)
	case typeConsumerTopics:
		g.oldTopics = value != nil
		return nil
	}
	names, err := readRecordKey(key, 2)
	if err != nil {
		return err
	}
	if kind == typeConsumerPattern {
		return g.replayPattern(names[1], value)
	}
	if value == nil && g.members[names[1]] == nil {
		return nil
	}
	m := g.memberOrNew(names[1])
	switch kind {
	case consumerTypes.member:
		return g.replayMember(m, value)
	case consumerTypes.targetMember:
		return g.replayTargetMember(m, value)
	default:
		return g.replayCurrent(m, value)
	}
}

func (g *consumerGroup) replayEpoch(value []byte) error {
	r, err := openValue(value)
	if err != nil {
		return err
	}
	epoch, hash := r.Int32(), int64(0)
	r.Tags(func(tag uint64, f *flexible.Reader) bool {
		if tag == 0 {
			hash = f.Int64()
		}
		return tag == 0
	})
	if r.Err() == nil {
		g.epoch, g.topicsHash = epoch, hash
	}
	return r.Err()
}

func (g *consumerGroup) replayPattern(pattern string, value []byte) error {
	if value == nil {
		delete(g.patterns, pattern)
		return nil
	}
	r, err := openValue(value)
	if err != nil {
		return err
	}
	p := &resolvedPattern{topics: r.Strings(), version: r.Int64(), atMs: r.Int64()}
	if r.Err() == nil {
		g.patterns[pattern] = p.sorted()
	}
	return r.Err()
}

func (g *consumerGroup) replayMember(m *consumerMember, value []byte) error {
	if value == nil {
		g.drop(m)
		return nil
	}
	r, err := openValue(value)
	if err != nil {
		return err
	}
	said := consumerMetadata{instanceID: r.NullableString()}
	rackID, clientID, clientHost := r.NullableString(), r.String(), r.String()
	topics, pattern := r.Strings(), r.NullableString()
	said.rebalanceTimeoutMs, said.assignor = r.Int32(), deref(r.NullableString())
	r.Tags(func(tag uint64, f *flexible.Reader) bool {
		if tag == 0 {
			said.classic = readClassicMember(f)
		}
		return tag == 0
	})
	if r.Err() != nil {
		return r.Err()
	}
	said.subscription = g.subscriptions.join(newSubscription(topics, deref(pattern)))
	g.describe(m, rackID, clientID, clientHost, said)
	return nil
}

func readClassicMember(r *flexible.Reader) *classicMember {
	if r.Int8() <= 0 { // the struct is null; Kafka writes 0 for that
		return nil
	}
	c := &classicMember{sessionTimeoutMs: r.Int32()}
	for range r.Length(3) {
		c.protocols = append(c.protocols, memberProtocol{name: r.String(), metadata: r.Bytes()})
		r.Tags(nil)
	}
	r.Tags(nil)
	return c
}

func (g *consumerGroup) replayTargetMember(m *consumerMember, value []byte) error {
	if value == nil {
		m.target = nil
		return nil
	}
	r, err := openValue(value)
	if err != nil {
		return err
	}
	target := readPartitions(r)
	if r.Err() == nil {
		m.target = target
	}
	return r.Err()
}

func (g *consumerGroup) replayCurrent(m *consumerMember, value []byte) error {
	if value == nil {
		g.hold(m, nil, nil)
		g.advance(m, progress{epoch: epochLeave, previousEpoch: epochLeave})
		return nil
	}
	r, err := openValue(value)
	if err != nil {
		return err
	}
	p := progress{epoch: r.Int32(), previousEpoch: r.Int32(), state: memberState(r.Int8())}
	assigned, revoking := readHeld(r, p.epoch), readHeld(r, p.epoch)
	if r.Err() == nil {
		g.hold(m, assigned, revoking)
		g.advance(m, p)
	}
	return r.Err()
}
