package link

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/internal/serial"
)

// sourceMembers describes the members of a group at the source. Two applications may share the id of a group, so it matters what
// they read.
type sourceMembers struct {
	// active means that there are, or may be, any.
	active bool
	// topics has all that they read, if known is set. Members that rebalance, and those of share and streams groups, do not show that.
	topics []string
	known  bool
}

// mayRead reports whether a member may read one of the wanted topics.
func (m sourceMembers) mayRead(wanted func(topic string) bool) bool {
	return m.active && (!m.known || slices.ContainsFunc(m.topics, wanted))
}

func (s *source) members(t *serial.Task, g *sourceGroup) sourceMembers {
	m := sourceMembers{active: s.hasMembers(t, g)}
	if !m.active || g.share {
		return m
	}
	m.topics, m.known = s.classicTopics(t, g)
	if !m.known {
		m.topics, m.known = s.consumerTopics(t, g)
	}
	m.topics = slices.Compact(slices.Sorted(slices.Values(m.topics)))
	return m
}

func (s *source) classicTopics(t *serial.Task, g *sourceGroup) (all []string, known bool) {
	described, err := s.describeGroup(t, g.broker, g.name)
	if err != nil || described.State != "Stable" || described.ProtocolType != "consumer" {
		return nil, false
	}
	for _, m := range described.Members {
		topics, err := group.SubscribedTopics(m.ProtocolMetadata)
		if err != nil {
			return nil, false
		}
		all = append(all, topics...)
	}
	return all, true
}

// consumerTopics is classicTopics for the consumer protocol. The topics of a pattern show only in the assignments.
func (s *source) consumerTopics(t *serial.Task, g *sourceGroup) (all []string, known bool) {
	req := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{g.name}}
	resp, err := ask[*kmsg.ConsumerGroupDescribeResponse](t, s, channel{g.broker, groupsClass}, req)
	if err != nil || len(resp.Groups) != 1 || resp.Groups[0].ErrorCode != 0 || resp.Groups[0].State != "Stable" {
		return nil, false
	}
	for _, m := range resp.Groups[0].Members {
		if m.SubscribedTopicRegex != nil && *m.SubscribedTopicRegex != "" && len(m.Assignment.TopicPartitions) == 0 {
			return nil, false // Kafka resolves a new pattern later
		}
		all = append(all, m.SubscribedTopics...)
		for _, assigned := range m.Assignment.TopicPartitions {
			all = append(all, assigned.Topic)
		}
	}
	return all, true
}

// hasMembers reports whether a group is, or may be, in use.
func (s *source) hasMembers(t *serial.Task, g *sourceGroup) bool {
	if g.state == "" {
		if described, err := s.describeGroup(t, g.broker, g.name); err == nil {
			g.state = described.State
		}
	}
	return !strings.EqualFold(g.state, "Empty")
}
