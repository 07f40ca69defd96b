package group

import (
	"slices"

	"kserver/protocol"
)

// The memory that an idle group, a topic of a group, and an offset take besides their strings, in bytes. Members are not counted:
// they end with their sessions.
const groupBytes, topicBytes, offsetBytes = 1200, 250, 125

// charge adds to the memory of the shard, which counts towards the limit only between Loaded and Unloaded.
func (s *shard) charge(bytes int) {
	if s.bytes += int64(bytes); s.loaded && bytes != 0 {
		s.metrics.Bytes.Add(int64(bytes))
	}
}

// groupCost counts the id three times, because several maps may have their own copy.
func groupCost(id string) int { return groupBytes + 3*len(id) }

func (o *committedOffset) cost() int {
	if o == nil {
		return 0
	}
	return offsetBytes + len(o.metadata)
}

func (s *shard) setGroup(id string, g group) {
	if s.groups[id] == nil {
		s.charge(groupCost(id))
	}
	s.groups[id] = g
}

func (s *shard) removeGroup(id string) {
	if s.groups[id] != nil {
		s.charge(-groupCost(id))
	}
	delete(s.groups, id)
	delete(s.unstarted, id)
	delete(s.recalls, id)
}

// admitGroup fails if there is no memory for a new group. Groups that are loaded from the log are never refused.
func (s *shard) admitGroup(id string) error { return s.admit(id, s.cfg.MaxBytes, "new groups") }

// admitCommit fails if there is no memory for a commit. An existing group can always move its offsets, with metadata of about
// the same size.
func (s *shard) admitCommit(id string, items []commitItem) error {
	if s.groups[id] == nil {
		return s.admitGroup(id)
	}
	grows := func(it commitItem) bool {
		old := s.offsets[id].get(it.topic, it.from.Partition)
		return old == nil || len(deref(it.from.Metadata)) > max(len(old.metadata), offsetBytes)
	}
	if s.metrics.Bytes.Load() < s.cfg.MaxGrowthBytes || !slices.ContainsFunc(items, grows) {
		return nil
	}
	return s.admit(id, s.cfg.MaxGrowthBytes, "offsets for further partitions")
}

func (s *shard) admit(id string, limit int64, what string) error {
	used := s.metrics.Bytes.Load()
	if used < limit {
		return nil
	}
	const advice = "delete unused groups, lower offsets.retention.minutes, or raise group.coordinator.max.bytes"
	if s.metrics.Refused.Add(1); s.metrics.refusals.Allow(what, s.cfg.Clock.Now()) {
		s.log.Warn("the groups and offsets have used up their memory, so "+what+" are refused: "+advice, "group", id, "bytes", used)
	}
	return protocol.Errorf(protocol.PolicyViolation, "The coordinator has no memory for %s: %s.", what, advice)
}
