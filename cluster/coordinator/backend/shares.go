package backend

import (
	"log/slog"

	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/group/assign"
	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/protocol"
)

// Shares connects the group coordinator to the share coordinator, and both to the partitions of the
// cluster. It implements group.ShareStates.
type Shares struct {
	*Leaders
	// Latest is Image with the changes that are not published yet.
	Latest func() *metadata.MetadataImage
	States *state.Client
	// Do schedules a function that may block. bytes is the memory that it is expected to use.
	Do     func(bytes int64, run func())
	Logger *slog.Logger
}

// stateKey returns the key of a share group's state for a partition.
func stateKey(id string, p assign.Partition) state.Key {
	return state.Key{Group: id, Topic: p.Topic, Partition: p.Index}
}

// Initialize implements group.ShareStates.
func (s *Shares) Initialize(id string, p assign.Partition, epoch int32, start int64, done func(*protocol.Error)) {
	s.States.Initialize(stateKey(id, p), epoch, start, done)
}

// Delete implements group.ShareStates.
func (s *Shares) Delete(id string, p assign.Partition, done func(*protocol.Error)) {
	s.States.Delete(stateKey(id, p), done)
}

// Read implements group.ShareStates.
func (s *Shares) Read(id string, p assign.Partition, done func(group.ShareProgress, *protocol.Error)) {
	s.States.ReadSummary(stateKey(id, p), func(now state.Summary, err *protocol.Error) {
		progress := group.ShareProgress{Start: now.Start, Done: now.Done, LeaderEpoch: now.LeaderEpoch, End: -1}
		if err != nil || now.Start < 0 {
			done(progress, err)
			return
		}
		s.listOffsets(protocol.LatestTimestamp, assign.Partitions{p}, func(ends map[assign.Partition]int64) {
			if end, ok := ends[p]; ok {
				progress.End = end
			}
			done(progress, nil)
		})
	})
}

// Prune deletes records that the share coordinator does not need.
func (s *Shares) Prune(partition int32, before int64) {
	s.Do(0, func() {
		p, perr := s.Replicas.Partition(state.TopicName, partition)
		if perr != nil {
			return // this broker is no longer the leader
		}
		if err := p.Prune(before); err != nil {
			s.Logger.Warn("cannot delete old share group state", "partition", partition, "before", before, "err", err)
		}
	})
}

// HasPartition reports whether the cluster has a partition, including one that this broker has not published yet.
func (s *Shares) HasPartition(topic [16]byte, partition int32) bool {
	in := func(image *metadata.MetadataImage) bool {
		t, ok := image.TopicByID(topic)
		return ok && partition >= 0 && int(partition) < len(t.Partitions)
	}
	return in(s.Image()) || in(s.Latest())
}

// Coordinator finds the broker that leads a partition of __share_group_state.
func (s *Shares) Coordinator(partition int32) (node peer.Node, here, ok bool) {
	t, ok := s.Image().Topic(state.TopicName)
	if !ok || int(partition) >= len(t.Partitions) {
		return node, false, false
	}
	leader := t.Partitions[partition].Leader
	if leader == s.NodeID {
		return node, true, true
	}
	node, ok = s.Nodes(leader)
	return node, false, ok
}
