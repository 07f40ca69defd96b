package console

import (
	"cmp"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// topicRow is a topic in the list.
type topicRow struct {
	Name            string
	Internal        bool
	Partitions      int
	Replicas        int
	UnderReplicated int
	Leaderless      int
	Size            int64 // of all replicas, in bytes; -1 if unknown
}

func newTopicRow(t kmsg.MetadataResponseTopic) topicRow {
	row := topicRow{Name: *t.Topic, Internal: t.IsInternal, Partitions: len(t.Partitions), Size: -1}
	for _, p := range t.Partitions {
		row.Replicas = max(row.Replicas, len(p.Replicas))
		if len(p.ISR) < len(p.Replicas) {
			row.UnderReplicated++
		}
		if p.Leader < 0 {
			row.Leaderless++
		}
	}
	return row
}

func (t topicRow) severity() int { return t.Leaderless*1000 + t.UnderReplicated }

var topicColumns = []sorting[topicRow]{
	{"name", column{Name: "Topic"}, func(a, b topicRow) int { return strings.Compare(a.Name, b.Name) }},
	{"partitions", column{Name: "Partitions", Number: true}, func(a, b topicRow) int { return cmp.Compare(a.Partitions, b.Partitions) }},
	{"replicas", column{Name: "Replicas", Number: true}, func(a, b topicRow) int { return cmp.Compare(a.Replicas, b.Replicas) }},
	{"size", column{Name: "Size on disk", Number: true}, func(a, b topicRow) int { return cmp.Compare(a.Size, b.Size) }},
	{"state", column{Name: "State"}, func(a, b topicRow) int { return cmp.Compare(b.severity(), a.severity()) }},
}

func showTopics(v *visit) (any, error) {
	v.Title = "Topics"
	m, err := v.cluster.Metadata(v.ctx)
	if err != nil {
		return nil, err
	}
	var sizes map[string]int64 // nil if the user may not describe log directories
	if s, err := v.cluster.Storage(v.ctx); err == nil {
		sizes = s.Topics
	}
	internal := v.form.Get("internal") != ""
	rows := make([]topicRow, 0, len(m.Topics))
	for _, t := range m.Topics {
		if internal || !t.IsInternal {
			row := newTopicRow(t)
			if size, ok := sizes[row.Name]; ok {
				row.Size = size
			}
			rows = append(rows, row)
		}
	}
	return newList(v.URL, rows, func(t topicRow) string { return t.Name }, topicColumns), nil
}
