package replica

import (
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"kserver/engine"
)

// MaxNamedTopics limits the number of topics whose traffic is reported by name. Topics created beyond
// the limit are counted together.
const MaxNamedTopics = 1000

// traffic counts what clients wrote to and read from a partition.
type traffic struct {
	bytesIn, messagesIn, bytesOut, bytesOutInRack atomic.Int64
}

// Sent counts the bytes of this partition in a response to a consumer. inRack says that the consumer reads
// in this broker's rack whichever replica leads.
func (p *Partition) Sent(bytes int, inRack bool) {
	if inRack {
		p.traffic.bytesOutInRack.Add(int64(bytes))
	}
	p.traffic.bytesOut.Add(int64(bytes))
	p.m.timings.sent.Add(int64(bytes))
}

// Traffic counts what clients wrote to and read from a topic since the topic was created or the broker
// started.
type Traffic struct {
	// Topic is "" for the total of all topics that are not reported by name, including deleted ones.
	Topic                         string
	BytesIn, MessagesIn, BytesOut int64
}

// addTopic adds the counters of a topic's partitions to t.
func (t *Traffic) addTopic(topic *Topic) {
	for _, p := range topic.Partitions {
		if p != nil {
			t.BytesIn += p.traffic.bytesIn.Load()
			t.MessagesIn += p.traffic.messagesIn.Load()
			t.BytesOut += p.traffic.bytesOut.Load()
		}
	}
}

// Counts holds the numbers of topics and partitions that this broker hosts.
type Counts struct {
	Topics, Partitions, Leaders int
	// UnderReplicated partitions have fewer replicas in sync than assigned;
	// UnderMinISR fewer than min.insync.replicas.
	UnderReplicated, UnderMinISR int
}

// Traffic returns the traffic of each topic, sorted by name, with "" first.
func (m *Manager) Traffic() []Traffic {
	topics, others := m.snapshot()
	out := make([]Traffic, 1, len(topics)+1)
	for _, t := range topics {
		if !t.named {
			others.addTopic(t)
			continue
		}
		one := Traffic{Topic: t.Name}
		one.addTopic(t)
		out = append(out, one)
	}
	out[0] = others
	return out
}

// Bytes counts the record bytes that clients wrote to and read from a replica. OutInRack is a part of Out; see Sent.
type Bytes struct{ In, Out, OutInRack int64 }

// PartitionBytes returns the counts of the replicas that clients have used.
func (m *Manager) PartitionBytes() map[engine.TopicPartition]Bytes {
	used := make(map[engine.TopicPartition]Bytes)
	for p := range m.hosted {
		if b := (Bytes{p.traffic.bytesIn.Load(), p.traffic.bytesOut.Load(), p.traffic.bytesOutInRack.Load()}); b != (Bytes{}) {
			used[p.TopicPartition()] = b
		}
	}
	return used
}

// Unnamed reports whether a topic has traffic here that Traffic does not report by name.
func (m *Manager) Unnamed(topic string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	t := m.byName[topic]
	return t != nil && !t.named
}

// Counts counts what this broker hosts.
func (m *Manager) Counts() (c Counts) {
	topics, _ := m.unsortedSnapshot()
	c.Topics = len(topics)
	for _, t := range topics {
		for _, p := range t.Partitions {
			if p == nil {
				continue
			}
			c.Partitions++
			l := p.leadership.Load()
			if !l.IsLeader {
				continue
			}
			c.Leaders++
			if l.ISR < l.Replicas-l.Replacing {
				c.UnderReplicated++
			}
			if !l.enoughReplicas() {
				c.UnderMinISR++
			}
		}
	}
	return c
}

// snapshot returns the topics sorted by name, so that the caller can iterate without holding mu.
func (m *Manager) snapshot() (topics []*Topic, deleted Traffic) {
	topics, deleted = m.unsortedSnapshot()
	slices.SortFunc(topics, func(a, b *Topic) int { return strings.Compare(a.Name, b.Name) })
	return topics, deleted
}

// unsortedSnapshot is snapshot for callers that only count.
func (m *Manager) unsortedSnapshot() (topics []*Topic, deleted Traffic) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return slices.AppendSeq(make([]*Topic, 0, len(m.byName)), maps.Values(m.byName)), m.deleted
}

// name decides whether a new topic's traffic is reported by name. Called with mu held.
func (m *Manager) name(t *Topic) {
	if m.named < MaxNamedTopics {
		m.named++
		t.named = true
	}
}

// stopCounting stops counting a deleted topic. A named topic frees its slot. The traffic of any other topic
// moves to m.deleted, so that the total does not decrease. Called with mu held.
func (m *Manager) stopCounting(t *Topic) {
	if t.named {
		m.named--
		return
	}
	m.deleted.addTopic(t)
}
