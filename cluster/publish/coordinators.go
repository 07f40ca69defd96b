package publish

import "kserver/cluster/metadata"

// shards are the state machines on the partitions of an internal topic.
type shards interface {
	SetPartitions(n int32)
	Load(partition, leaderEpoch int32)
	Unload(partition, leaderEpoch int32)
}

// load tells a coordinator to load the partitions of its internal topic that this broker now leads,
// and to unload the others.
func (p *Publisher) load(c shards, before, t *metadata.Topic) {
	c.SetPartitions(int32(len(t.Partitions)))
	for i, part := range t.Partitions {
		if before != nil && i < len(before.Partitions) && before.Partitions[i].LeaderEpoch == part.LeaderEpoch {
			continue
		}
		if part.Leader == p.cfg.NodeID {
			c.Load(int32(i), part.LeaderEpoch)
		} else {
			c.Unload(int32(i), part.LeaderEpoch)
		}
	}
}

// unload tells a coordinator to unload all partitions of its deleted internal topic.
func (p *Publisher) unload(t *metadata.Topic) {
	if c := p.coordinators[t.Name]; c != nil {
		for i := range t.Partitions {
			c.Unload(int32(i), -1)
		}
	}
}
