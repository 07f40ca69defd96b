package publish

import (
	"slices"

	"kserver/cluster/disks"
	"kserver/cluster/metadata"
	"kserver/engine"
)

// releaseReplicas handles a broker registration that remains from an earlier start of this dedicated
// controller. If the registration has no listeners, an earlier release made it by mistake. In that
// case the node reports as lost the replicas that never held a record. The active controller can then
// move them even if no other replica is in sync. Replicas with records stay on disk untouched.
func (p *Publisher) releaseReplicas(image *metadata.MetadataImage) {
	own, registered := image.Broker(p.cfg.NodeID)
	if !registered {
		return
	}
	mistaken := len(own.Endpoints) == 0
	var kept []engine.TopicPartition
	for t := range image.Topics() {
		for i, state := range t.Partitions {
			tp := engine.TopicPartition{Topic: t.Name, Partition: int32(i)}
			log, found := p.cfg.Logs.Log(tp)
			switch {
			case !found || !slices.Contains(state.Replicas, p.cfg.NodeID):
			case mistaken && neverWritten(log, t.ID):
				p.cfg.AssignDir(t.ID, tp.Partition, metadata.DirectoryLost)
			default:
				kept = append(kept, tp)
			}
		}
	}
	switch {
	case len(kept) > 0:
		p.cfg.Logger.Warn("this dedicated controller still has replicas from when it was a broker, and does not serve them: "+
			"if a partition has no leader, start this node with process.roles=broker,controller and run kserver cluster drain",
			"partitions", disks.Names(kept))
	case !mistaken:
		p.cfg.Logger.Warn("this dedicated controller is still registered as a broker: run kserver cluster remove --keep-voter",
			"node", p.cfg.NodeID)
	}
}

// neverWritten reports whether log provably belongs to topic and has never held a record.
func neverWritten(log *engine.Log, topic metadata.UUID) bool {
	if log.Load() != nil {
		return false
	}
	id, _ := log.TopicID()
	return id == topic && log.LogEndOffset() == 0
}
