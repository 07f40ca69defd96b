package streams

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"kserver/protocol"
)

func repartition(name string, partitions int32) InternalTopic {
	return InternalTopic{Name: name, Partitions: partitions}
}

// render shows a plan in one line.
func render(p *Plan) string {
	var out []string
	for _, s := range p.Subtopologies {
		out = append(out, fmt.Sprintf("%s:%d", s.ID, s.Tasks))
	}
	for _, m := range p.Missing {
		out = append(out, fmt.Sprintf("+%s(%d)", m.Name, m.Partitions))
	}
	if p.Problem != nil {
		out = append(out, fmt.Sprintf("%d %s", p.Problem.Code, p.Problem.Detail))
	}
	return strings.Join(out, " ")
}

func TestPlan(t *testing.T) {
	store := []InternalTopic{{Name: "store"}}
	count := []Subtopology{ // groupBy and count: a repartition topic between two parts
		{ID: "0", SourceTopics: []string{"in"}, RepartitionSinks: []string{"rep"}},
		{ID: "1", RepartitionSources: []InternalTopic{repartition("rep", 0)}, Changelogs: store},
	}
	join := func(left, right InternalTopic) []Subtopology {
		return []Subtopology{
			{ID: "0", SourceTopics: []string{"in"}, RepartitionSinks: []string{"left"}},
			{ID: "1", SourceTopics: []string{"in8"}, RepartitionSinks: []string{"right"}},
			{ID: "2", RepartitionSources: []InternalTopic{left, right}, Changelogs: store,
				Copartitioned: []CopartitionGroup{{RepartitionSources: []int16{0, 1}}}},
		}
	}
	for _, c := range []struct {
		name   string
		topics map[string]int32
		subs   []Subtopology
		want   string
	}{
		{"all there", map[string]int32{"in": 4, "rep": 4, "store": 4}, count, "0:4 1:4"},
		{"to create", map[string]int32{"in": 4}, count,
			"0:4 1:4 +rep(4) +store(4) 3 Internal topics are missing: rep, store"},
		{"no source", nil, count, "1 Source topics in are missing."},
		{"source has grown", map[string]int32{"in": 6, "rep": 4, "store": 4}, count,
			"2 Existing topic rep has different number of partitions: expected 6, found 4"},
		{"changelog is too small", map[string]int32{"in": 4, "rep": 4, "store": 3}, count,
			"2 Existing topic store has different number of partitions: expected 4, found 3"},
		{"two sources of different size", map[string]int32{"in": 4, "in8": 8, "store": 8},
			[]Subtopology{{ID: "0", SourceTopics: []string{"in", "in8"}, Changelogs: store}}, "0:8"},
		{"copartitioned sources", map[string]int32{"in": 4, "in8": 8},
			[]Subtopology{{ID: "0", SourceTopics: []string{"in", "in8"}, Copartitioned: []CopartitionGroup{{SourceTopics: []int16{0, 1}}}}},
			"2 Following topics do not have the same number of partitions: [{in=4, in8=8}]"},
		{"a copartitioned repartition topic follows the source", map[string]int32{"in": 4, "in8": 8},
			[]Subtopology{
				{ID: "0", SourceTopics: []string{"in"}, RepartitionSinks: []string{"rep"}},
				{ID: "1", SourceTopics: []string{"in8"}, RepartitionSources: []InternalTopic{repartition("rep", 0)},
					Copartitioned: []CopartitionGroup{{SourceTopics: []int16{0}, RepartitionSources: []int16{0}}}},
			}, "0:4 1:8 +rep(8) 3 Internal topics are missing: rep"},
		{"copartitioned repartition topics take the larger", map[string]int32{"in": 4, "in8": 8, "store": 8},
			join(repartition("left", 0), repartition("right", 0)),
			"0:4 1:8 2:8 +left(8) +right(8) 3 Internal topics are missing: left, right"},
		{"copartitioned repartition topics take the number of one", map[string]int32{"in": 4, "in8": 8, "store": 3},
			join(repartition("left", 3), repartition("right", 0)),
			"0:4 1:8 2:3 +left(3) +right(3) 3 Internal topics are missing: left, right"},
		{"copartitioned repartition topics with different numbers", map[string]int32{"in": 4, "in8": 8},
			join(repartition("left", 3), repartition("right", 5)),
			"2 Following topics do not have the same number of partitions: [{left=3, right=5}]"},
		{"a chain written backwards", map[string]int32{"in": 4, "in8": 8},
			[]Subtopology{
				{ID: "0", RepartitionSources: []InternalTopic{repartition("b", 0)}},
				{ID: "1", SourceTopics: []string{"in"}, RepartitionSources: []InternalTopic{repartition("a", 0)}, RepartitionSinks: []string{"b"}},
				{ID: "2", SourceTopics: []string{"in8"}, RepartitionSinks: []string{"a"}},
			}, "0:8 1:8 2:8 +a(8) +b(8) 3 Internal topics are missing: a, b"},
		{"five are missing", map[string]int32{"in": 1},
			[]Subtopology{{ID: "0", SourceTopics: []string{"in"}, Changelogs: []InternalTopic{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "d"}, {Name: "e"}}}},
			"0:1 +a(1) +b(1) +c(1) +d(1) +e(1) 3 Internal topics are missing: a, b, c and 2 additional topics"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p, err := (&Topology{Subtopologies: c.subs}).Plan(func(topic string) int32 { return c.topics[topic] })
			if err != nil {
				t.Fatal(err)
			}
			if got := render(p); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

// TestPlanBounds checks short topologies that require more than a coordinator can hold.
func TestPlanBounds(t *testing.T) {
	var wide Topology
	for i := range 101 {
		wide.Subtopologies = append(wide.Subtopologies, Subtopology{ID: fmt.Sprintf("%03d", i), SourceTopics: []string{"in"}})
	}
	if _, err := wide.Plan(func(string) int32 { return 1000 }); protocol.CodeOf(err) != protocol.StreamsInvalidTopology {
		t.Errorf("101,000 tasks: %v", err)
	}
	wide.Subtopologies = wide.Subtopologies[:100]
	if _, err := wide.Plan(func(string) int32 { return 1000 }); err != nil {
		t.Errorf("100,000 tasks: %v", err)
	}
}

// TestPlanRefuses checks topologies that are invalid with any set of topics.
func TestPlanRefuses(t *testing.T) {
	for name, subs := range map[string][]Subtopology{
		"a loop without a source": {
			{ID: "0", RepartitionSources: []InternalTopic{repartition("a", 0)}, RepartitionSinks: []string{"b"}},
			{ID: "1", RepartitionSources: []InternalTopic{repartition("b", 0)}, RepartitionSinks: []string{"a"}},
		},
		"a repartition topic that nothing writes": {
			{ID: "0", SourceTopics: []string{"in"}, RepartitionSources: []InternalTopic{repartition("a", 0)}},
		},
	} {
		_, err := (&Topology{Subtopologies: subs}).Plan(func(string) int32 { return 4 })
		if code := protocol.CodeOf(err); code != protocol.StreamsInvalidTopology {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestValidate(t *testing.T) {
	source := []string{"in"}
	for name, topology := range map[string]Topology{
		"negative epoch":         {Epoch: -1},
		"two of one name":        {Subtopologies: []Subtopology{{ID: "0", SourceTopics: source}, {ID: "0", SourceTopics: source}}},
		"no source":              {Subtopologies: []Subtopology{{ID: "0"}}},
		"changelog with a size":  {Subtopologies: []Subtopology{{ID: "0", SourceTopics: source, Changelogs: []InternalTopic{{Name: "a", Partitions: 1}}}}},
		"negative size":          {Subtopologies: []Subtopology{{ID: "0", RepartitionSources: []InternalTopic{{Name: "a", Partitions: -1}}}}},
		"copartitioned with air": {Subtopologies: []Subtopology{{ID: "0", SourceTopics: source, Copartitioned: []CopartitionGroup{{SourceTopics: []int16{1}}}}}},
	} {
		var perr *protocol.Error
		if err := topology.validate(); !errors.As(err, &perr) || perr.Code != protocol.StreamsInvalidTopology {
			t.Errorf("%s: %v", name, err)
		}
	}
	good := Topology{Subtopologies: []Subtopology{{ID: "0", SourceTopics: source, Changelogs: []InternalTopic{{Name: "store"}}}}}
	if err := good.validate(); err != nil {
		t.Error(err)
	}
	if got := good.Topics(); !slices.Equal(got, []string{"in", "store"}) {
		t.Errorf("topics %v", got)
	}
	if s, ok := good.Reader("in"); !ok || s.ID != "0" {
		t.Errorf("reader %v %t", s, ok)
	}
	if _, ok := good.Reader("store"); ok {
		t.Error("a changelog has a reader")
	}
}

func TestPlanBoundsThePartitionsThatTasksRead(t *testing.T) {
	topology := &Topology{Subtopologies: []Subtopology{{ID: "0", SourceTopics: slices.Repeat([]string{"t"}, 10_000)}}}
	if _, err := topology.Plan(func(string) int32 { return 1000 }); protocol.CodeOf(err) != protocol.StreamsInvalidTopology {
		t.Errorf("a topology that reads 10 million partitions: %v", err)
	}
}
