package replica

import (
	"slices"

	"kserver/cluster/metadata"
)

// LogEnds answers the controller's questions before an unclean election. It may block on the disk.
func (m *Manager) LogEnds(questions []metadata.LogEnd) []metadata.LogEnd {
	answers := slices.Clone(questions)
	for i := range answers {
		answers[i].Offset, answers[i].LastEpoch = m.logEnd(answers[i].PartitionID)
	}
	return answers
}

// logEnd returns what a replica would have as the leader, or -1 twice if it is unusable.
func (m *Manager) logEnd(id metadata.PartitionID) (offset int64, lastEpoch int32) {
	t, absent := m.TopicByID(id.TopicID)
	if absent != nil {
		return -1, -1
	}
	p, absent := t.Partition(id.Index)
	if absent != nil {
		return -1, -1
	}
	offset, lastEpoch, err := p.log.TailAsLeader()
	if err != nil {
		return -1, -1
	}
	return offset, lastEpoch
}

// OutOfSpace lists the in-sync followers whose last append found their disk full.
func (m *Manager) OutOfSpace() (followers []metadata.LogEnd) {
	m.outOfSpace.Range(func(key, _ any) bool {
		part := key.(*fetcherPartition)
		if state, l := part.p.assigned(); l.LeaderEpoch == part.epoch && slices.Contains(state.ISR, m.cfg.NodeID) {
			id := metadata.PartitionID{TopicID: part.topic, Index: part.index}
			followers = append(followers, metadata.LogEnd{PartitionID: id, LeaderEpoch: part.epoch})
		}
		return true
	})
	slices.SortFunc(followers, func(a, b metadata.LogEnd) int { return a.Compare(b.PartitionID) })
	return followers
}
