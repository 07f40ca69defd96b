package replica

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/replica/fetcher"
	"kserver/cluster/replica/purgatory"
	"kserver/engine"
	"kserver/protocol"
)

// follower is a Partition as its fetcher sees it. It implements fetcher.Replica, here and in first_copy.go and moves.go.
type follower struct{ *Partition }

func (p follower) Role() fetcher.Role {
	l := p.leadership.Load()
	return fetcher.Role{LeaderEpoch: l.LeaderEpoch, Throttled: l.FollowerThrottled, Arriving: l.Arriving, Removed: p.gone.Load() != 0}
}

func (p follower) Truncated() { p.truncated() }

func (p follower) LeaderResponded(epoch int32, data *kmsg.FetchResponseTopicPartition) {
	p.mu.Lock()
	if p.state.LeaderResponded(epoch, data.HighWatermark, !protocol.UnderReplicated(data)) {
		p.served = true
	}
	p.advanceAndUnlock()
	if offset, l := protocol.ReplicatedTo(data), p.leadership.Load(); offset != 0 && l.ISR < l.Replicas {
		engine.LeaderNotesOf(p.log).SetReplicatedTo(offset)
	}
}

func (p follower) LeaderIsDamaged(epoch int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.LeaderIsDamaged(epoch)
}

func (p follower) WaitSynced(offset int64, w purgatory.Reached) (already bool, _ error) {
	if err := p.Activate(); err != nil {
		return false, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.failed != nil:
		return false, p.failed
	case offset <= p.state.Durable():
		return true, nil
	}
	p.synced.Wait(offset, w, 0)
	return false, nil
}

// OutOfSpace lists the in-sync followers whose last append found their disk full.
func (m *Manager) OutOfSpace() (followers []metadata.LogEnd) {
	for r, epoch := range m.fetchers.OutOfSpace() {
		p := r.(follower)
		if assignment, l := p.assigned(); l.LeaderEpoch == epoch && slices.Contains(assignment.ISR, m.cfg.NodeID) {
			followers = append(followers, metadata.LogEnd{PartitionID: p.ID(), LeaderEpoch: epoch})
		}
	}
	slices.SortFunc(followers, func(a, b metadata.LogEnd) int { return a.Compare(b.PartitionID) })
	return followers
}
