package cluster

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/group/assign"
	"kserver/cluster/coordinator/share"
	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/replica"
	"kserver/protocol"
)

// shareGroups creates the share coordinator, and the manager that serves share group members on the
// partitions that this broker leads.
func (b *Node) shareGroups() error {
	s := &b.cfg.Broker.Shares
	var err error
	b.shareStates, err = state.New(state.Config{
		UpdatesPerSnapshot: s.UpdatesPerSnapshot, PruneInterval: s.PruneInterval, ColdSnapshotInterval: s.ColdInterval,
		WriteTimeout: s.WriteTimeout, Loaders: s.Loaders, TopicPartitions: s.StatePartitions, MaxWaiting: b.env.Limits.CoordinatorQueue,
		Storage: &topicStorage{replicas: b.replicas, topic: state.TopicName}, Prune: b.pruneShareState, Exists: b.hasPartition,
		Timer: b.wheel, Clock: b.env.Clock, Background: b.env.Disks, Logger: b.logger,
	})
	if err != nil {
		return err
	}
	b.shareClient = &state.Client{
		Local: b.shareStates, Leader: b.shareCoordinator, Peers: b.peers, Clock: b.env.Clock,
		EnsureTopic: func(done func(error)) { b.ensureTopic(state.TopicName, done) },
	}
	b.shares = share.NewManager(share.Config{
		Replicas: b.replicas, States: b.shareClient, Settings: b.shareSettings,
		MaxSessions: func() int { return b.live.Current().Shares.Sessions },
		Do:          func(f func()) { b.env.Do(0, f) },
		Clock:       b.env.Clock, Logger: b.logger,
	})
	return nil
}

// groupStates lets the group coordinator initialize, delete and read share group state. It
// implements group.ShareStates.
type groupStates struct{ b *Node }

// stateKey returns the key of a share group's state for a partition.
func stateKey(id string, p assign.Partition) state.Key {
	return state.Key{Group: id, Topic: p.Topic, Partition: p.Index}
}

// Initialize implements group.ShareStates.
func (s groupStates) Initialize(id string, p assign.Partition, epoch int32, start int64, done func(*protocol.Error)) {
	s.b.shareClient.Initialize(stateKey(id, p), epoch, start, done)
}

// Delete implements group.ShareStates.
func (s groupStates) Delete(id string, p assign.Partition, done func(*protocol.Error)) {
	s.b.shareClient.Delete(stateKey(id, p), done)
}

// Read implements group.ShareStates.
func (s groupStates) Read(id string, p assign.Partition, done func(group.ShareProgress, *protocol.Error)) {
	s.b.shareClient.ReadSummary(stateKey(id, p), func(now state.Summary, err *protocol.Error) {
		progress := group.ShareProgress{Start: now.Start, Done: now.Done, LeaderEpoch: now.LeaderEpoch, End: -1}
		if err != nil || now.Start < 0 {
			done(progress, err)
			return
		}
		s.b.endOffset(p, func(end int64) {
			progress.End = end
			done(progress, nil)
		})
	})
}

// endOffset gets the high watermark of a partition from its leader. done receives -1 on failure.
func (b *Node) endOffset(p assign.Partition, done func(int64)) {
	t, ok := b.image().TopicByID(p.Topic)
	if !ok || int(p.Index) >= len(t.Partitions) {
		done(-1)
		return
	}
	leader := t.Partitions[p.Index].Leader
	if leader == b.cfg.Broker.NodeID {
		if here, err := b.replicas.Partition(t.Name, p.Index); err == nil && here.Loaded() {
			done(here.HighWatermark())
			return
		}
	}
	node, ok := b.brokerNode(leader)
	if !ok {
		done(-1)
		return
	}
	one := kmsg.NewListOffsetsRequestTopicPartition()
	one.Partition, one.Timestamp = p.Index, replica.LatestTimestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = 7, -1
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: t.Name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{one}}}
	b.peers.Send(node, "share-end", req, b.cfg.Broker.Network.AnswerTimeout/2, func(resp kmsg.Response, err error) {
		end := int64(-1)
		if err == nil {
			for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
				for _, p := range t.Partitions {
					if p.ErrorCode == 0 {
						end = p.Offset
					}
				}
			}
		}
		done(end)
	})
}

// pruneShareState deletes records that the share coordinator does not need.
func (b *Node) pruneShareState(partition int32, before int64) {
	b.env.Do(0, func() {
		p, perr := b.replicas.Partition(state.TopicName, partition)
		if perr != nil {
			return // this broker is no longer the leader
		}
		if err := p.Prune(before); err != nil {
			b.logger.Warn("old state of share groups not deleted", "partition", partition, "before", before, "err", err)
		}
	})
}

// hasPartition reports whether the cluster has a partition, including one that this broker has not published yet.
func (b *Node) hasPartition(topic [16]byte, partition int32) bool {
	in := func(image *metadata.MetadataImage) bool {
		t, ok := image.TopicByID(topic)
		return ok && partition >= 0 && int(partition) < len(t.Partitions)
	}
	return in(b.image()) || in(b.latestImage())
}

// shareCoordinator finds the broker that leads a partition of __share_group_state.
func (b *Node) shareCoordinator(partition int32) (node peer.Node, here, ok bool) {
	t, ok := b.image().Topic(state.TopicName)
	if !ok || int(partition) >= len(t.Partitions) {
		return node, false, false
	}
	leader := t.Partitions[partition].Leader
	if leader == b.cfg.Broker.NodeID {
		return node, true, true
	}
	node, ok = b.brokerNode(leader)
	return node, false, ok
}

// shareSettings returns the effective settings of a share group.
func (b *Node) shareSettings(group string) share.Settings {
	own := b.image().Configs(metadata.ConfigResource{Type: metadata.ResourceGroup, Name: group})
	g := b.live.Current().ShareGroup(own)
	return share.Settings{
		Deliveries: g.DeliveryCountLimit, Locks: g.MaxRecordLocks, Lock: g.RecordLockDuration, Renew: g.RenewAcknowledge,
		ReadCommitted: g.ReadCommitted, Begin: func(now time.Time) int64 { return shareBegin(&g, now) },
	}
}

// shareBegin returns the initial position of a share group, as a ListOffsets timestamp.
func shareBegin(g *configs.ShareGroup, now time.Time) int64 {
	switch {
	case g.Earliest:
		return replica.EarliestTimestamp
	case g.Since > 0:
		return max(0, now.Add(-g.Since).UnixMilli())
	}
	return replica.LatestTimestamp
}
