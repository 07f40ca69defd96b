package configs

import "kserver/protocol"

// InternalTopic names the keys that say how an internal topic is replicated.
type InternalTopic struct {
	Name      string
	FactorKey string
	// MinISRKey gives the topic its own min.insync.replicas. It is "" if the topic uses the brokers' default.
	MinISRKey string
}

// InternalTopics lists the topics that brokers create for their coordinators.
var InternalTopics = []InternalTopic{
	{protocol.ConsumerOffsetsTopic, "offsets.topic.replication.factor", ""},
	{protocol.TransactionStateTopic, "transaction.state.log.replication.factor", "transaction.state.log.min.isr"},
	{protocol.ShareGroupStateTopic, "share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.min.isr"},
}

// InternalReplication holds this broker's replication settings for an internal topic.
type InternalReplication struct {
	InternalTopic
	Factor int16
	// FactorSet is true if Factor was set explicitly. The topic must then not be created with fewer
	// replicas.
	FactorSet bool
	MinISR    int // 0 without a MinISRKey
}

// InitialFactor returns the replication factor for creating the topic in a cluster with the given
// number of brokers. The default is capped at that number, so that a single node works without
// settings.
func (r InternalReplication) InitialFactor(brokers int) int16 {
	if r.FactorSet {
		return r.Factor
	}
	return int16(max(1, min(int(r.Factor), brokers)))
}

func (p *parser) internalReplication() map[string]InternalReplication {
	byName := map[string]InternalReplication{}
	for _, t := range InternalTopics {
		r := InternalReplication{InternalTopic: t, Factor: int16(p.long(t.FactorKey)), FactorSet: p.isSet(t.FactorKey)}
		if t.MinISRKey != "" {
			r.MinISR = p.integer(t.MinISRKey)
		}
		byName[t.Name] = r
	}
	return byName
}
