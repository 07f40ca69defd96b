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
			loss := metadata.Loss{TopicID: t.ID, Index: int32(i)}
			others := slices.ContainsFunc(candidates, func(id int32) bool { return id != p.cfg.NodeID })
			switch {
			case p.onLostDisk[tp] || p.cfg.Logs.GivenUp(tp):
				loss.Extent = metadata.LostAll
			case p.cfg.Logs.LostWithJournal(tp):
				loss.Extent = metadata.LostNewest
			case !others || !p.cfg.Logs.MayHaveLostRecords(tp): // the only candidate stays one anyway, so its log recovery can wait
				continue
			}
			losses = append(losses, loss)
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
