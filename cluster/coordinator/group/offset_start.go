package group

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
)

// A group that was reading a topic gets the offset 0 in each partition that is added to it. Otherwise a consumer with
// auto.offset.reset=latest would skip what is produced before it discovers the partition.
//
// The coordinator stores these offsets when it learns of the new partitions. It misses that moment while it loads, so it
// also looks for evidence: each offset notes how many partitions the group has accounted for, and the members' assignments
// show how many there were. Until the offsets are stored, OffsetFetch answers as if they were.
//
// They are not stored for a group without an offset in the topic. It may never commit one, and would then repeat the partition at each
// start. It gets that answer until it commits, or has had time to take the partition.

// timeToTake is how long a member may need to ask for the offset in a partition that it is assigned.
const timeToTake = time.Minute

// PartitionsAdded gives the groups that read a topic their offsets in its new partitions, which begin at the index from.
func (c *Coordinator) PartitionsAdded(topic TopicInfo, from int32) {
	for _, p := range c.runtime.Partitions() {
		c.resume(p, func(ev *coordinator.Event, s *shard) { s.partitionsAdded(ev, topic, from) }, ignoreRefusal)
	}
}

func (s *shard) partitionsAdded(ev *coordinator.Event, topic TopicInfo, from int32) {
	mirroring := s.cfg.Mirroring(topic.Name)
	var readers []string
	for id, g := range s.groups {
		if len(s.ownOffsets(id, topic, mirroring)) > 0 || s.membersRead(g, topic) {
			readers = append(readers, id)
		}
	}
	slices.Sort(readers)
	for _, id := range readers {
		s.noteUnstarted(id, topic.Name, from)
		s.storeStarts(ev, id, topic)
	}
}

// membersRead is reads for the groups that are known to commit offsets in the topics to which they subscribe.
func (s *shard) membersRead(g group, topic TopicInfo) bool {
	_, share := g.(*shareGroup)
	classic, _ := g.(*classicGroup)
	return !share && (classic == nil || classic.subscribedKnown) && s.reads(g, topic)
}

// ownOffsets returns those offsets of a group that show it to be a reader of a topic. While the topic is a mirror, copies do
// not: the link brings the offsets of new partitions too, and would not replace one of the group's own.
func (s *shard) ownOffsets(id string, topic TopicInfo, m Mirroring) map[int32]*committedOffset {
	own := maps.Clone(s.offsets[id][topic.Name])
	maps.DeleteFunc(own, func(_ int32, o *committedOffset) bool {
		return o.predates(topic, m) || (o.copied && m.UntilMs == math.MaxInt64)
	})
	return own
}

// noteUnstarted remembers that a group was reading a topic before it got the partitions from the index from on.
func (s *shard) noteUnstarted(id, topic string, from int32) {
	if s.unstarted[id] == nil {
		s.unstarted[id] = map[string]int32{}
	}
	s.unstarted[id][topic] = cmp.Or(s.unstarted[id][topic], from)
}

// accounted returns how many partitions of a topic are not new to a group. A group that is new to the topic accounts for all.
func (s *shard) accounted(id string, topic TopicInfo) (n int32) {
	for _, o := range s.offsets[id][topic.Name] {
		if o.isOfOther(topic.ID) {
			continue
		}
		if n = max(n, o.accounted); n >= topic.Partitions {
			return n
		}
	}
	return cmp.Or(n, s.unstarted[id][topic.Name], topic.Partitions)
}

// startAfterLoad stores the offsets in the partitions that were added to a group's topics while it had no coordinator.
func (s *shard) startAfterLoad(ev *coordinator.Event, id string) {
	for topicID, end := range s.assignedEnds(s.groups[id]) {
		topic, _ := s.cfg.Topics.TopicByID(topicID)
		// The leader of a classic group need not assign all partitions, so any offset is better evidence.
		if end < topic.Partitions && (s.classic(id) == nil || len(s.offsets[id][topic.Name]) == 0) {
			s.noteUnstarted(id, topic.Name, end)
		}
	}
	s.storeAllStarts(ev, id)
}

// assignedEnds returns, by topic, the index after the last partition that is meant for a member of g, which may be nil.
func (s *shard) assignedEnds(g group) map[[16]byte]int32 {
	ends := map[[16]byte]int32{}
	add := func(set assign.Partitions) {
		for _, p := range set {
			ends[p.Topic] = max(ends[p.Topic], p.Index+1)
		}
	}
	switch g := g.(type) {
	case *classicGroup:
		for _, m := range g.order {
			if set, _, err := readEmbeddedAssignment(s.cfg.Topics, m.assignment); err == nil && g.subscribedKnown {
				add(set)
			}
		}
	case *consumerGroup:
		for _, m := range g.members {
			add(m.target)
		}
	}
	return ends
}

// storeAllStarts calls storeStarts for the topics of a group that have new partitions.
func (s *shard) storeAllStarts(ev *coordinator.Event, id string) {
	names := slices.Collect(maps.Keys(s.unstarted[id]))
	for name := range s.offsets[id] {
		if topic, ok := s.cfg.Topics.TopicByName(name); ok && s.accounted(id, topic) < topic.Partitions {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		topic, _ := s.cfg.Topics.TopicByName(name)
		topic.Name = name // a deleted topic has no partitions, so it is forgotten
		s.storeStarts(ev, id, topic)
	}
}

// storeStarts stores a group's offsets in the new partitions of a topic. If that fails, the next expiry check tries again.
func (s *shard) storeStarts(ev *coordinator.Event, id string, topic TopicInfo) {
	own := s.ownOffsets(id, topic, s.cfg.Mirroring(topic.Name))
	if len(own) == 0 && topic.Partitions > 0 {
		return
	}
	if records := s.startRecords(id, topic, own); len(records) > 0 {
		if s.admit(id, s.cfg.MaxGrowthBytes, "offsets for further partitions") != nil {
			return
		}
		if err := ev.WriteInParts(records); err != nil {
			s.log.Warn("cannot store a group's offsets in new partitions: will retry", "group", id, "topic", topic.Name, "err", err)
			return
		}
	}
	s.forgetUnstarted(id, topic.Name)
}

func (s *shard) forgetUnstarted(id, topic string) {
	if delete(s.unstarted[id], topic); len(s.unstarted[id]) == 0 {
		delete(s.unstarted, id)
	}
}

// reviewStarts is the part of the expiry check that concerns the new partitions of a group.
func (s *shard) reviewStarts(ev *coordinator.Event, id string) {
	if s.storeAllStarts(ev, id); s.unstarted[id] != nil {
		ends := s.assignedEnds(s.groups[id])
		ev.After(timeToTake, func(*coordinator.Event) { s.forgetTaken(id, ends) })
	}
}

// memberLeaves must be called before a member is removed from a group that has the given number.
func (s *shard) memberLeaves(id string, members int) {
	if members == 1 && s.unstarted[id] != nil {
		s.forgetTaken(id, s.assignedEnds(s.groups[id]))
	}
}

// forgetTaken ends the starts of a group in the topics in which it has no offset, and was assigned the last partition.
func (s *shard) forgetTaken(id string, assignedEnds map[[16]byte]int32) {
	for topicID, end := range assignedEnds {
		if topic, _ := s.cfg.Topics.TopicByID(topicID); end >= topic.Partitions && len(s.offsets[id][topic.Name]) == 0 {
			s.forgetUnstarted(id, topic.Name)
		}
	}
}

// startRecords returns the records of storeStarts. They also renew the group's other offsets in the topic, so that these account
// for the new partitions, and an offset that is deleted later stays deleted.
func (s *shard) startRecords(id string, topic TopicInfo, own map[int32]*committedOffset) (records []coordinator.Record) {
	from := s.accounted(id, topic)
	if from >= topic.Partitions {
		return nil
	}
	add := func(p int32, o committedOffset) {
		o.accounted = topic.Partitions
		if !s.pending.hasOffset(id, topic.Name, p) { // this record would win over a pending one
			records = append(records, offsetRecord(id, topic.Name, p, &o))
		}
	}
	var lastCommitMs int64 // a new partition must not make an abandoned group look active
	for _, o := range own {
		lastCommitMs = max(lastCommitMs, o.commitMs)
	}
	start := committedOffset{leaderEpoch: -1, commitMs: lastCommitMs, expireMs: noTimestamp, topicID: topic.ID}
	for p := from; p < topic.Partitions; p++ {
		if o := s.offsets[id].get(topic.Name, p); o == nil || o.isOfOther(topic.ID) {
			add(p, start)
		}
	}
	for _, p := range slices.Sorted(maps.Keys(own)) {
		add(p, *own[p])
	}
	return records
}

// newPartitions tells one request which partitions are new to its group.
type newPartitions struct {
	s  *shard
	id string

	topic    TopicInfo // the last argument of first
	from     int32     // and its result
	assigned map[[16]byte]int32
}

// first is shard.accounted, which it calls once for consecutive partitions of a topic.
func (n *newPartitions) first(topic TopicInfo) int32 {
	if topic != n.topic {
		n.topic, n.from = topic, n.s.accounted(n.id, topic)
	}
	return n.from
}

// toNote returns committedOffset.accounted for a commit with the given expiry time. It avoids shard.accounted where it can, which
// visits all offsets in the topic if few of them have the note, as after an upgrade.
func (n *newPartitions) toNote(it commitItem, expireMs int64) int32 {
	old := n.s.offsets[n.id].get(it.topic, it.from.Partition)
	switch {
	case expireMs != noTimestamp: // such a record has no tagged fields
		return 0
	case old != nil && !old.isOfOther(it.topicID) && old.accounted >= it.count:
		return old.accounted
	}
	return n.first(it.topicInfo())
}

// has reports whether a partition is new. That includes one that is too new for this broker's metadata, if the leader of a classic
// group has assigned it.
func (n *newPartitions) has(topic TopicInfo, p int32) bool {
	if p < topic.Partitions {
		return p >= n.first(topic)
	}
	if n.assigned == nil {
		n.assigned = n.s.assignedEnds(n.s.groups[n.id])
	}
	return p < n.assigned[topic.ID]
}
