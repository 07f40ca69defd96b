package publish

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/engine"
)

// findLosses lists the replicas of this broker that may have lost records. The image contains the broker's new
// registration, so the broker is fenced. findLosses runs before any log is created.
//
// A torn tail is normal after a crash, and no loss if the controller compares the logs anyway. Other controllers elect
// a candidate at once, so its log is recovered here, unless it is the only one.
func (p *Publisher) findLosses(image *metadata.MetadataImage) (losses []metadata.Loss) {
	own, registered := image.Broker(p.cfg.NodeID)
	compared := registered && own.InDoubt() && image.Features()[metadata.EligibleReplicasFeature] > 0
	belowNote := p.belowNotes(image)
	for t := range image.Topics() {
		for i, state := range t.Partitions {
			if len(state.Replicas) == 1 || !slices.Contains(state.Replicas, p.cfg.NodeID) {
				continue
			}
			tp := engine.TopicPartition{Topic: t.Name, Partition: int32(i)}
			loss := metadata.Loss{TopicID: t.ID, Index: int32(i)}
			candidates := slices.Concat(state.ISR, state.ELR, state.LastKnownELR)
			others := slices.ContainsFunc(candidates, func(id int32) bool { return id != p.cfg.NodeID })
			short := p.cfg.Logs.MissingOrUnsynced
			if !compared && others && slices.Contains(candidates, p.cfg.NodeID) {
				short = p.cfg.Logs.MayHaveLostRecords
			}
			switch {
			case p.onLostDisk[tp] || p.cfg.Logs.GivenUp(tp):
				loss.Extent = metadata.LostAll
			case p.cfg.Logs.LostWithJournal(tp) || belowNote[tp]:
				loss.Extent = metadata.LostNewest
			case !short(tp):
				continue
			}
			losses = append(losses, loss)
		}
	}
	return losses
}

// belowNotes finds the replicas that the controller trusts because of a metadata.SoleLeader note, and whose logs have
// lost records that they had then. It recovers those logs.
func (p *Publisher) belowNotes(image *metadata.MetadataImage) map[engine.TopicPartition]bool {
	below := map[engine.TopicPartition]bool{}
	for _, note := range p.cfg.Logs.SoleLeaders() {
		t, state := image.Partition(metadata.PartitionID{TopicID: metadata.UUID(note.TopicID), Index: note.Partition})
		if state == nil || !image.TrustsNote(state, p.cfg.NodeID) {
			continue
		}
		tp := engine.TopicPartition{Topic: t.Name, Partition: note.Partition}
		if log, found := p.cfg.Logs.Log(tp); !found || log.Load() != nil || log.LogEndOffset() < note.End {
			below[tp] = true
		}
	}
	return below
}

// Losses returns the result of findLosses once the first image is published. Any goroutine may call it.
func (p *Publisher) Losses() []metadata.Loss {
	if losses := p.losses.Load(); losses != nil {
		return *losses
	}
	return nil
}
