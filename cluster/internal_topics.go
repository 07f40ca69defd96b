package cluster

import (
	"strconv"
	"sync"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/control/membership"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// internalTopic returns the parameters for creating an internal topic. It fails while the cluster
// has fewer brokers than an explicitly set replication factor. A default factor is lowered instead,
// and the controller raises it later.
func (b *Node) internalTopic(name string) (membership.Topic, error) {
	brokers := 0
	for _, other := range b.image().Brokers() {
		// A broker without endpoints is a dedicated controller that an earlier release registered.
		if len(other.Endpoints) > 0 && other.TakesReplicas() {
			brokers++
		}
	}
	cfg := b.cfg.Broker
	r := cfg.Topics.Internal[name]
	t := membership.Topic{Name: name, ReplicationFactor: r.InitialFactor(brokers)}
	if r.FactorSet && int(r.Factor) > brokers {
		if b.tooFewBrokers.due(name, b.env.Clock.Now()) {
			b.logger.Warn("too few brokers for an internal topic: its coordinator is not available until more join or "+r.FactorKey+" is lowered",
				"topic", name, r.FactorKey, r.Factor, "brokers", brokers)
		}
		return t, protocol.Errorf(protocol.InvalidReplicationFactor, "%s is %d, but only %d broker(s) are registered.", r.FactorKey, r.Factor, brokers)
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

// topicWarningInterval is the minimum time between two warnings about one topic.
const topicWarningInterval = time.Minute

// topicWarnings remembers when each internal topic was last warned about.
type topicWarnings struct {
	mu   sync.Mutex
	last map[string]time.Time
}

func (w *topicWarnings) due(topic string, now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if last, ok := w.last[topic]; ok && now.Sub(last) < topicWarningInterval {
		return false
	}
	if w.last == nil {
		w.last = map[string]time.Time{}
	}
	w.last[topic] = now
	return true
}
