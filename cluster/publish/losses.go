package publish

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/engine"
)

// findLosses lists the replicas of this broker that could be elected although they may lack committed
// records. The image contains the broker's new registration, so the broker is fenced, and its other
// replicas must catch up with a leader before they can be elected. findLosses runs before any log is
// created.
func (p *Publisher) findLosses(image *metadata.MetadataImage) (losses []metadata.Loss) {
	for t := range image.Topics() {
		for i, state := range t.Partitions {
			candidates := slices.Concat(state.ISR, state.ELR, state.LastKnownELR)
			if len(state.Replicas) == 1 || !slices.Contains(candidates, p.cfg.NodeID) {
				continue
			}
			tp := engine.TopicPartition{Topic: t.Name, Partition: int32(i)}
			empty := p.onLostDisk[tp] || p.cfg.Logs.GivenUp(tp) || p.cfg.Logs.LostWithJournal(tp)
			// The only leader candidate remains a candidate unless its log is empty, so its log recovery can
			// wait.
			others := slices.ContainsFunc(candidates, func(id int32) bool { return id != p.cfg.NodeID })
			if empty || others && p.cfg.Logs.MayHaveLostRecords(tp) {
				losses = append(losses, metadata.Loss{TopicID: t.ID, Index: int32(i), Empty: empty})
			}
		}
	}
	return losses
}

// Losses returns the result of findLosses once the first image is published. Any goroutine may call it.
func (p *Publisher) Losses() []metadata.Loss {
	if losses := p.losses.Load(); losses != nil {
		return *losses
	}
	return nil
}
