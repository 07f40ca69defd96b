package streams

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kserver/protocol"
)

// Status codes of a group in heartbeat responses (StreamsGroupHeartbeatResponse.Status).
const (
	StaleTopology int8 = iota
	MissingSourceTopics
	IncorrectlyPartitionedTopics
	MissingInternalTopics
	ShutdownApplication
	AssignmentDelayed
	MissingClientTags
)

// Status tells the members why their group is not fully operational.
type Status struct {
	Code   int8
	Detail string
}

// Plan is a topology resolved against the topics that currently exist.
type Plan struct {
	// Subtopologies is in the topology's order. It is empty while source topics are missing or
	// topics have the wrong partition counts.
	Subtopologies []ReadySubtopology
	Missing       []InternalTopic // internal topics to create, with their partition counts
	Problem       *Status         // nil when tasks can be assigned
}

// ReadySubtopology is a subtopology with its partition counts resolved.
type ReadySubtopology struct {
	Subtopology
	Tasks int32 // at least 1
}

// Partitions returns the partition count of a topic, or 0 if the topic does not exist.
type Partitions func(topic string) int32

// Plan computes the task count of each subtopology and the partition count of each internal topic.
// It returns STREAMS_INVALID_TOPOLOGY if the topology is malformed or too large.
func (t *Topology) Plan(existing Partitions) (*Plan, error) {
	if err := t.validate(); err != nil {
		return nil, err
	}
	if missing := t.missingSources(existing); len(missing) > 0 {
		return &Plan{Problem: &Status{MissingSourceTopics, "Source topics " + summary(missing) + " are missing."}}, nil
	}
	p := &planner{topology: t, existing: existing, decided: make(map[string]int32)}
	if err := p.repartition(); err != nil {
		return nil, err
	}
	for i := range t.Subtopologies {
		for _, g := range t.Subtopologies[i].Copartitioned {
			if problem := p.copartition(&t.Subtopologies[i], g); problem != nil {
				return &Plan{Problem: problem}, nil
			}
		}
	}
	plan, tasks, inputs := p.plan(), 0, 0
	for i := range plan.Subtopologies {
		tasks += int(plan.Subtopologies[i].Tasks)
		for _, topic := range plan.Subtopologies[i].Sources() {
			inputs += int(p.partitions(topic))
		}
	}
	if tasks > MaxTasks {
		return nil, invalid("The topology has %d tasks, but a group can have at most %d.", tasks, MaxTasks)
	}
	if inputs > maxInputs {
		return nil, invalid("The topology reads %d partitions, but a group can read at most %d.", inputs, maxInputs)
	}
	return plan, nil
}

// MaxTasks limits the tasks of one group. More tasks would not fit in the records of a group with
// few members.
const MaxTasks = 100_000

// maxInputs limits the partitions that the tasks of one group read, because heartbeat responses
// list them by endpoint. A topic counts once for each time the topology names it.
const maxInputs = 1_000_000

func (t *Topology) missingSources(existing Partitions) []string {
	var missing []string
	for i := range t.Subtopologies {
		for _, topic := range t.Subtopologies[i].SourceTopics {
			if existing(topic) == 0 {
				missing = append(missing, topic)
			}
		}
	}
	slices.Sort(missing)
	return slices.Compact(missing)
}

// summary formats the first few topic names for a status message.
func summary(topics []string) string {
	const shown = 3
	if len(topics) <= shown {
		return strings.Join(topics, ", ")
	}
	return fmt.Sprintf("%s and %d additional topics", strings.Join(topics[:shown], ", "), len(topics)-shown)
}

// planner computes the partition counts of repartition topics.
type planner struct {
	topology *Topology
	existing Partitions
	decided  map[string]int32
}

// partitions returns a topic's actual partition count, or its planned count if it does not exist yet.
func (p *planner) partitions(topic string) int32 {
	return cmp.Or(p.existing(topic), p.decided[topic])
}

// repartition gives every repartition topic without a fixed count as many partitions as its largest
// direct or indirect upstream source. The largest counts propagate first, so each topic is set only
// once.
func (p *planner) repartition() error {
	subs := p.topology.Subtopologies
	readers := make(map[string][]int) // the subtopologies that read each repartition topic
	type seed struct {
		sub        int
		partitions int32
	}
	seeds := make([]seed, len(subs))
	for i := range subs {
		seeds[i].sub = i
		for _, topic := range subs[i].SourceTopics {
			seeds[i].partitions = max(seeds[i].partitions, p.existing(topic))
		}
		for _, topic := range subs[i].RepartitionSources {
			readers[topic.Name] = append(readers[topic.Name], i)
			if topic.Partitions > 0 {
				p.decided[topic.Name] = topic.Partitions
				seeds[i].partitions = max(seeds[i].partitions, topic.Partitions)
			}
		}
	}
	slices.SortStableFunc(seeds, func(a, b seed) int { return cmp.Compare(b.partitions, a.partitions) })
	reached := make([]bool, len(subs))
	for _, s := range seeds {
		for queue := []int{s.sub}; len(queue) > 0 && s.partitions > 0; queue = queue[1:] {
			if reached[queue[0]] {
				continue
			}
			reached[queue[0]] = true
			for _, sink := range subs[queue[0]].RepartitionSinks {
				if p.decided[sink] == 0 {
					p.decided[sink] = s.partitions
					queue = append(queue, readers[sink]...)
				}
			}
		}
	}
	for i := range subs {
		if !reached[i] {
			return invalid("Failed to compute number of partitions for all repartition topics. " +
				"There may be loops in the topology that cannot be resolved.")
		}
		for _, topic := range subs[i].RepartitionSources {
			if p.decided[topic.Name] == 0 {
				return invalid("Failed to compute number of partitions for all repartition topics, because " +
					"a repartition source topic is never used as a sink topic.")
			}
		}
	}
	return nil
}

// copartition gives the repartition topics of a copartition group the partition count of its other topics.
func (p *planner) copartition(s *Subtopology, g CopartitionGroup) *Status {
	counts := make(map[string]int32)
	var partitions int32 // the required count; 0 until a topic sets it
	demand := func(topic string, n int32) bool {
		counts[topic] = n
		partitions = cmp.Or(partitions, n)
		return n == partitions
	}
	equal := true
	for _, i := range g.SourceTopics {
		equal = demand(s.SourceTopics[i], p.existing(s.SourceTopics[i])) && equal
	}
	for _, i := range g.RepartitionSources {
		if topic := s.RepartitionSources[i]; topic.Partitions > 0 {
			equal = demand(topic.Name, topic.Partitions) && equal
		}
	}
	if !equal {
		return &Status{IncorrectlyPartitionedTopics,
			"Following topics do not have the same number of partitions: " + describe(counts)}
	}
	if partitions == 0 { // only repartition topics, none with a fixed count
		for _, i := range g.RepartitionSources {
			partitions = max(partitions, p.partitions(s.RepartitionSources[i].Name))
		}
	}
	for _, i := range g.RepartitionSources {
		p.decided[s.RepartitionSources[i].Name] = partitions
	}
	return nil
}

func describe(counts map[string]int32) string {
	var out []string
	for _, topic := range slices.Sorted(maps.Keys(counts)) {
		out = append(out, fmt.Sprintf("%s=%d", topic, counts[topic]))
	}
	return "[{" + strings.Join(out, ", ") + "}]"
}

// plan fills in the computed partition counts and checks them against the existing internal topics.
func (p *planner) plan() *Plan {
	out := &Plan{Subtopologies: make([]ReadySubtopology, len(p.topology.Subtopologies))}
	var wrong *Status
	ready := func(topic InternalTopic, partitions int32) InternalTopic {
		topic.Partitions = partitions
		switch has := p.existing(topic.Name); {
		case has == 0:
			out.Missing = append(out.Missing, topic)
		case has != partitions && wrong == nil:
			wrong = &Status{IncorrectlyPartitionedTopics, fmt.Sprintf(
				"Existing topic %s has different number of partitions: expected %d, found %d", topic.Name, partitions, has)}
		}
		return topic
	}
	for i, s := range p.topology.Subtopologies {
		r := ReadySubtopology{Subtopology: s}
		r.RepartitionSources, r.Changelogs = slices.Clone(s.RepartitionSources), slices.Clone(s.Changelogs)
		for _, topic := range s.Sources() {
			r.Tasks = max(r.Tasks, p.partitions(topic))
		}
		for i, topic := range r.RepartitionSources {
			r.RepartitionSources[i] = ready(topic, p.decided[topic.Name])
		}
		for i, topic := range r.Changelogs {
			r.Changelogs[i] = ready(topic, r.Tasks)
		}
		out.Subtopologies[i] = r
	}
	if wrong != nil {
		return &Plan{Problem: wrong}
	}
	if len(out.Missing) > 0 {
		byName := func(a, b InternalTopic) int { return strings.Compare(a.Name, b.Name) }
		slices.SortStableFunc(out.Missing, byName)
		out.Missing = slices.CompactFunc(out.Missing, func(a, b InternalTopic) bool { return a.Name == b.Name })
		names := make([]string, len(out.Missing))
		for i := range out.Missing {
			names[i] = out.Missing[i].Name
		}
		out.Problem = &Status{MissingInternalTopics, "Internal topics are missing: " + summary(names)}
	}
	return out
}

// Subtopology returns the subtopology with the given id.
func (p *Plan) Subtopology(id string) (*ReadySubtopology, bool) {
	i, ok := slices.BinarySearchFunc(p.Subtopologies, id, func(s ReadySubtopology, id string) int {
		return strings.Compare(s.ID, id)
	})
	if !ok {
		return nil, false
	}
	return &p.Subtopologies[i], true
}

// CheckTasks returns INVALID_REQUEST if a reported task is not in the plan. A nil report is valid.
func (p *Plan) CheckTasks(reported *Assignment) error {
	if reported == nil {
		return nil
	}
	for t := range reported.All() {
		s, ok := p.Subtopology(t.Subtopology)
		if !ok {
			return protocol.Errorf(protocol.InvalidRequest, "Subtopology %s does not exist in the topology.", t.Subtopology)
		}
		if t.Partition < 0 || t.Partition >= s.Tasks {
			return protocol.Errorf(protocol.InvalidRequest, "Task %d for subtopology %s is invalid. Number of tasks for this subtopology: %d",
				t.Partition, s.ID, s.Tasks)
		}
	}
	return nil
}
