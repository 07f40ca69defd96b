package streams

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// Topology describes a Streams application, as its members report it: the topics that each
// subtopology reads and the internal topics that it needs. Its exported fields are immutable.
type Topology struct {
	Epoch         int32
	Subtopologies []Subtopology // sorted by id

	readers map[string]*Subtopology // by source topic; nil until the first call of Reader
}

// Subtopology is a part of an application whose tasks share no topic with the tasks of other parts.
type Subtopology struct {
	ID           string
	SourceTopics []string
	// SourcePatterns are regular expressions for source topics. Kafka's format has them, but
	// neither Kafka 4.4 nor this coordinator accepts them in a request.
	SourcePatterns     []string
	Changelogs         []InternalTopic // changelog topics of its state stores; the broker creates them
	RepartitionSinks   []string        // the repartition topics it writes
	RepartitionSources []InternalTopic // the repartition topics it reads; the broker creates them
	Copartitioned      []CopartitionGroup
}

// InternalTopic is a topic that the broker creates for an application.
type InternalTopic struct {
	Name              string
	Partitions        int32 // 0: derived from the upstream topics
	ReplicationFactor int16 // 0: the broker's default
	Configs           []Config
}

// Config is a setting of a topic.
type Config struct{ Key, Value string }

// CopartitionGroup lists source topics that must have equal partition counts, as indexes into the
// subtopology's lists.
type CopartitionGroup struct {
	SourceTopics, SourcePatterns, RepartitionSources []int16
}

// NewTopology returns a deep copy of a request's topology, which shares no memory with the request.
func NewTopology(t *kmsg.StreamsGroupHeartbeatRequestTopology) *Topology {
	out := &Topology{Epoch: t.Epoch, Subtopologies: make([]Subtopology, len(t.Subtopologies))}
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		sub := Subtopology{
			ID:                 strings.Clone(s.SubtopologyID),
			SourceTopics:       cloneAll(s.SourceTopics),
			SourcePatterns:     cloneAll(s.SourceTopicRegex),
			Changelogs:         internalTopics(s.StateChangelogTopics),
			RepartitionSinks:   cloneAll(s.RepartitionSinkTopics),
			RepartitionSources: internalTopics(s.RepartitionSourceTopics),
		}
		for _, g := range s.CopartitionGroups {
			sub.Copartitioned = append(sub.Copartitioned, CopartitionGroup{
				slices.Clone(g.SourceTopics), slices.Clone(g.SourceTopicRegex), slices.Clone(g.RepartitionSourceTopics),
			})
		}
		out.Subtopologies[i] = sub
	}
	out.order()
	return out
}

func (t *Topology) order() {
	slices.SortStableFunc(t.Subtopologies, func(a, b Subtopology) int { return strings.Compare(a.ID, b.ID) })
}

func internalTopics(topics []kmsg.TopicInfo) []InternalTopic {
	var out []InternalTopic
	for _, t := range topics {
		topic := InternalTopic{Name: strings.Clone(t.Topic), Partitions: t.NumPartitions, ReplicationFactor: t.ReplicationFactor}
		for _, c := range t.Configs {
			topic.Configs = append(topic.Configs, Config{strings.Clone(c.Key), strings.Clone(c.Value)})
		}
		out = append(out, topic)
	}
	return out
}

func cloneAll(list []string) []string {
	var out []string
	for _, s := range list {
		out = append(out, strings.Clone(s))
	}
	return out
}

func invalid(format string, args ...any) error {
	return protocol.Errorf(protocol.StreamsInvalidTopology, format, args...)
}

// validate runs the checks that need no cluster metadata. All its errors are STREAMS_INVALID_TOPOLOGY.
func (t *Topology) validate() error {
	if t.Epoch < 0 {
		return invalid("The topology epoch is %d, but must not be negative.", t.Epoch)
	}
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		if i > 0 && t.Subtopologies[i-1].ID == s.ID {
			return invalid("Subtopology %s is defined twice.", s.ID)
		}
		if len(s.SourceTopics)+len(s.RepartitionSources) == 0 {
			return invalid("No source topics found for subtopology %s", s.ID)
		}
		for _, topic := range s.Changelogs {
			if topic.Partitions != 0 {
				return invalid("Changelog topic %s must have an undefined partition count, but it is set to %d.",
					topic.Name, topic.Partitions)
			}
		}
		for _, topic := range s.RepartitionSources {
			if topic.Partitions < 0 {
				return invalid("Repartition topic %s has %d partitions.", topic.Name, topic.Partitions)
			}
		}
		for _, g := range s.Copartitioned {
			if !within(g.SourceTopics, len(s.SourceTopics)) || !within(g.RepartitionSources, len(s.RepartitionSources)) {
				return invalid("A copartition group of subtopology %s refers to an unknown source topic.", s.ID)
			}
		}
	}
	return nil
}

func within(places []int16, n int) bool {
	return !slices.ContainsFunc(places, func(i int16) bool { return i < 0 || int(i) >= n })
}

// Equal reports whether two topologies, and their epochs, are the same.
func (t *Topology) Equal(o *Topology) bool {
	return t.Epoch == o.Epoch && slices.EqualFunc(t.Subtopologies, o.Subtopologies, func(a, b Subtopology) bool {
		return a.ID == b.ID && slices.Equal(a.SourceTopics, b.SourceTopics) &&
			slices.Equal(a.SourcePatterns, b.SourcePatterns) &&
			slices.EqualFunc(a.Changelogs, b.Changelogs, InternalTopic.equal) &&
			slices.Equal(a.RepartitionSinks, b.RepartitionSinks) &&
			slices.EqualFunc(a.RepartitionSources, b.RepartitionSources, InternalTopic.equal) &&
			slices.EqualFunc(a.Copartitioned, b.Copartitioned, CopartitionGroup.equal)
	})
}

func (t InternalTopic) equal(o InternalTopic) bool {
	return t.Name == o.Name && t.Partitions == o.Partitions && t.ReplicationFactor == o.ReplicationFactor &&
		slices.Equal(t.Configs, o.Configs)
}

func (g CopartitionGroup) equal(o CopartitionGroup) bool {
	return slices.Equal(g.SourceTopics, o.SourceTopics) && slices.Equal(g.SourcePatterns, o.SourcePatterns) &&
		slices.Equal(g.RepartitionSources, o.RepartitionSources)
}

// Sources returns the topics that the subtopology reads: user topics first, then repartition topics.
func (s *Subtopology) Sources() []string {
	out := slices.Clone(s.SourceTopics)
	for _, t := range s.RepartitionSources {
		out = append(out, t.Name)
	}
	return out
}

// Topics returns the sorted names of all topics that must exist for the application to run.
func (t *Topology) Topics() []string {
	var out []string
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		out = append(out, s.Sources()...)
		for _, c := range s.Changelogs {
			out = append(out, c.Name)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// Reader finds the subtopology that reads a topic, the first if there are several. It is not safe for
// concurrent use.
func (t *Topology) Reader(topic string) (*Subtopology, bool) {
	if t.readers == nil {
		t.readers = make(map[string]*Subtopology)
		for i := range slices.Backward(t.Subtopologies) {
			for _, source := range t.Subtopologies[i].Sources() {
				t.readers[source] = &t.Subtopologies[i]
			}
		}
	}
	s, ok := t.readers[topic]
	return s, ok
}
