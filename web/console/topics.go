package console

import (
	"cmp"
	"errors"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol/operations"
)

// topicRow is a topic in the list.
type topicRow struct {
	Name            string
	Internal        bool
	Partitions      int
	Replicas        int
	UnderReplicated int
	Leaderless      int
	Moving          int
	Size            int64 // of all replicas, in bytes; -1 if unknown
	volume
	Traffic operations.Traffic
	Groups  int // that have offsets in the topic or subscribe to it; -1 if unknown
}

func newTopicRow(t kmsg.MetadataResponseTopic, moves moving) topicRow {
	row := topicRow{Name: *t.Topic, Internal: t.IsInternal, Partitions: len(t.Partitions), Size: -1, volume: unknownVolume, Groups: -1}
	for _, p := range t.Partitions {
		factor, moving := moves.factor(row.Name, p.Partition, p.Replicas)
		row.Replicas = max(row.Replicas, factor)
		if moving {
			row.Moving++
		}
		if len(p.ISR) < factor {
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
	{"records", column{Name: "Records", Number: true}, func(a, b topicRow) int { return cmp.Compare(a.Records, b.Records) }},
	{"rate", column{Name: "Produce rate", Number: true}, func(a, b topicRow) int { return cmp.Compare(a.Rate, b.Rate) }},
	numberColumn("in", "In", func(r topicRow) float64 { return r.Traffic.BytesIn }),
	numberColumn("out", "Out", func(r topicRow) float64 { return r.Traffic.BytesOut }),
	{"groups", column{Name: "Groups", Number: true}, func(a, b topicRow) int { return cmp.Compare(a.Groups, b.Groups) }},
	{"size", column{Name: "Size on disk", Number: true}, func(a, b topicRow) int { return cmp.Compare(a.Size, b.Size) }},
	{"state", column{Name: "State"}, func(a, b topicRow) int { return cmp.Compare(b.severity(), a.severity()) }},
}

func showTopics(v *visit) (any, error) {
	v.Title = "Topics"
	m, err := v.cluster.Metadata(v.ctx)
	if err != nil {
		return nil, err
	}
	var (
		disks                                 *storage
		volumes                               map[string]volume
		rates                                 traffic[string]
		moves                                 moving
		consumed                              consumption
		noDisks, noVolumes, noGroups, noRates error // the list is shown without these columns
		requests                              sync.WaitGroup
	)
	requests.Go(func() { disks, noDisks = v.cluster.Storage(v.ctx) })
	requests.Go(func() { volumes, noVolumes = v.cluster.Volumes(v.ctx, m) })
	requests.Go(func() { consumed, noGroups = v.consumption(m) })
	requests.Go(func() { moves = v.moving(m) })
	requests.Go(func() { rates, noRates = v.cluster.TopicTraffic(v.ctx, m) })
	requests.Wait()
	if err := errors.Join(noDisks, noVolumes, noGroups, noRates); err != nil {
		v.handler.logger.Debug("console cannot fill all columns of the topic list", "err", err)
	}
	var sizes map[string]int64
	if noDisks == nil {
		sizes = disks.Topics
	}
	internal := v.form.Get("internal") != ""
	rows := make([]topicRow, 0, len(m.Topics))
	for _, t := range m.Topics {
		if internal || !t.IsInternal {
			row := newTopicRow(t, moves)
			row.Traffic = rates.of(row.Name)
			if size, ok := sizes[row.Name]; ok {
				row.Size = size
			}
			if volume, ok := volumes[row.Name]; ok {
				row.volume = volume
			}
			if noGroups == nil {
				row.Groups = len(consumed.byTopic[row.Name])
			}
			rows = append(rows, row)
		}
	}
	return newList(v.URL, rows, func(t topicRow) string { return t.Name }, topicColumns), nil
}
