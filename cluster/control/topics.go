package control

import (
	"strconv"

	"kserver/cluster/configs"
	"kserver/cluster/control/membership"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// EnsureTopic creates a topic unless it exists. An internal topic gets its settings from the broker
// configuration, and so does _schemas if a broker serves the registry. Any other topic gets what DeclareTopic has
// said, or else the defaults. done may be nil.
func (p *Plane) EnsureTopic(name string, done func(error)) {
	if done == nil {
		done = func(error) {}
	}
	if _, ok := p.Image().Topic(name); ok {
		done(nil)
		return
	}
	defaults := &p.cfg.Broker.Topics
	t := membership.Topic{Name: name, Partitions: defaults.AutoPartitions, ReplicationFactor: defaults.AutoReplicationFactor}
	if declared, ok := p.declared.Load(name); ok {
		t = declared.(membership.Topic)
	}
	if protocol.IsInternalTopic(name) || name == protocol.SchemasTopic && p.Image().ServesSchemaRegistry() {
		var err error
		if t, err = p.internalTopic(name); err != nil {
			done(err)
			return
		}
	}
	p.CreateTopic(t, done)
}

// DeclareTopic makes EnsureTopic create a topic with the given parameters.
func (p *Plane) DeclareTopic(t membership.Topic) { p.declared.Store(t.Name, t) }

// CreateTopic creates a topic with the given parameters, unless it exists.
func (p *Plane) CreateTopic(t membership.Topic, done func(error)) {
	p.member.Load().EnsureTopic(t, done)
}

// CreateSchemasTopic creates the topic of the schema registry, unless it exists.
func (p *Plane) CreateSchemasTopic(done func(error)) {
	t, err := p.internalTopic(protocol.SchemasTopic)
	if err != nil {
		done(err)
		return
	}
	p.CreateTopic(t, done)
}

// The size limits of _schemas. A change is one batch, and the segments are small so that compaction begins early.
const (
	schemasBatchBytes   = 8 << 20
	schemasSegmentBytes = 64 << 20
)

// internalTopic returns the parameters for creating an internal topic. If the replication factor is
// set explicitly, it fails while the cluster has too few brokers. A default factor is lowered instead,
// and the controller raises it later.
func (p *Plane) internalTopic(name string) (membership.Topic, error) {
	cfg, brokers := p.cfg.Broker, p.Image().ReplicaHosts()
	r := cfg.Topics.Internal[name]
	if name == protocol.SchemasTopic {
		r = cfg.Topics.Internal[protocol.ConsumerOffsetsTopic]
	}
	t := membership.Topic{Name: name, ReplicationFactor: r.InitialFactor(brokers)}
	if r.FactorSet && int(r.Factor) > brokers {
		if p.tooFewBrokers.Allow(name, p.cfg.Clock.Now()) {
			p.cfg.Logger.Warn("too few brokers for an internal topic: its coordinator is not available until more brokers join or "+
				r.FactorKey+" is lowered", "topic", name, r.FactorKey, r.Factor, "brokers", brokers)
		}
		return t, protocol.Errorf(protocol.InvalidReplicationFactor, "%s is %d, but only %d broker(s) are registered.",
			r.FactorKey, r.Factor, brokers)
	}
	switch name {
	case protocol.ConsumerOffsetsTopic:
		t.Partitions = cfg.Offsets.Partitions
		t.Configs = map[string]string{
			"cleanup.policy": "compact", "compression.type": "producer", "segment.bytes": strconv.Itoa(cfg.Offsets.SegmentBytes),
		}
	case protocol.TransactionStateTopic:
		t.Partitions = cfg.Txns.Partitions
		t.Configs = map[string]string{
			"cleanup.policy": "compact", "compression.type": "uncompressed", "unclean.leader.election.enable": "false",
			"segment.bytes": strconv.Itoa(cfg.Txns.SegmentBytes),
		}
	case protocol.SchemasTopic:
		t.Partitions, t.Configs = 1, configs.SchemasDurability()
		t.Configs["max.message.bytes"], t.Configs["segment.bytes"] = strconv.Itoa(schemasBatchBytes), strconv.Itoa(schemasSegmentBytes)
	case protocol.ShareGroupStateTopic: // its coordinator deletes the records that it no longer needs
		t.Partitions = cfg.Shares.StatePartitions
		t.Configs = map[string]string{
			"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1", "compression.type": "producer",
			"segment.bytes": strconv.Itoa(cfg.Shares.StateSegmentBytes),
		}
	}
	if r.MinISRKey != "" {
		t.Configs["min.insync.replicas"] = strconv.Itoa(min(r.MinISR, int(t.ReplicationFactor)))
	}
	return t, nil
}

// declaredReplication returns the settings that the controller uses to raise the replication of
// internal topics.
func declaredReplication(cfg *configs.Broker) []metadata.FeatureRange {
	declared := []metadata.FeatureRange{metadata.Declare("min.insync.replicas", cfg.Topics.MinInsyncReplicas)}
	for _, t := range configs.InternalTopics {
		r := cfg.Topics.Internal[t.Name]
		declared = append(declared, metadata.Declare(t.FactorKey, int(r.Factor)))
		if t.MinISRKey != "" {
			declared = append(declared, metadata.Declare(t.MinISRKey, r.MinISR))
		}
	}
	return declared
}
