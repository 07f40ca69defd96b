package publish

import (
	"slices"

	"kserver/cluster/disks"
	"kserver/cluster/metadata"
	"kserver/engine"
)

// warnOfBrokerRole warns if this dedicated controller is still registered from when it was a broker. Its replicas stay untouched.
func (p *Publisher) warnOfBrokerRole(image *metadata.MetadataImage) {
	if _, registered := image.Broker(p.cfg.NodeID); !registered {
		return
	}
	var kept []engine.TopicPartition
	for t := range image.Topics() {
		for i, state := range t.Partitions {
			tp := engine.TopicPartition{Topic: t.Name, Partition: int32(i)}
			if _, found := p.cfg.Logs.Log(tp); found && slices.Contains(state.Replicas, p.cfg.NodeID) {
				kept = append(kept, tp)
			}
		}
	}
	if len(kept) > 0 {
		p.cfg.Logger.Warn("this dedicated controller still has replicas from when it was a broker, and does not serve them: "+
			"if a partition has no leader, start this node with process.roles=broker,controller and run kserver cluster drain",
			"partitions", disks.Names(kept))
	} else {
		p.cfg.Logger.Warn("this dedicated controller is still registered as a broker: run kserver cluster remove --keep-voter",
			"node", p.cfg.NodeID)
	}
}
