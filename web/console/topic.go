package console

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
	"kserver/internal/lag"
	"kserver/protocol/operations"
)

// topicTabs returns the tabs of a topic's pages.
func topicTabs(name string) []link {
	params := "?name=" + url.QueryEscape(name)
	return []link{
		{"/topic" + params, "Partitions"},
		{"/messages?topic=" + url.QueryEscape(name), "Messages"},
		{schemasPath + "?topic=" + url.QueryEscape(name), "Schemas"},
		{"/topic/settings" + params, "Settings"},
	}
}

// topicDescription is the JSON output of kserver topic describe.
type topicDescription struct {
	Name             string
	Partitions       int
	Leaderless       int
	Durability       string // "" if the user may not see the settings
	Tiered           bool
	ProtectedBy      string             `json:"protected_by"`
	Configs          map[string]*string // topic-level overrides
	PartitionDetails []struct {
		Partition     int32
		Leader        int32
		Replicas, ISR []int32
		StartOffset   *int64 `json:"start_offset"`
		EndOffset     *int64 `json:"end_offset"`
		RemoteBytes   *int64 `json:"remote_bytes"`
	} `json:"partition_details"`
}

// topicPage is the data of topic.html.
type topicPage struct {
	topicDescription
	Replicas                int // the replication factor
	UnderReplicated, Moving int
	volume
	Size       int64 // of all replicas
	RemoteSize int64 // of a tiered topic; -1 unless it is known for all partitions
	Own        int   // number of topic-level overrides
	Parts      list[partitionRow]
	// Groups lists at most pageSize of the GroupCount groups that consume the topic. GroupCount is -1
	// if it is unknown.
	Groups     []groupRow
	GroupCount int
	Traffic    clusterPlots
	Link       string // the cluster link that mirrors the topic, or ""
}

// partitionRow is a partition. Unknown numbers are -1.
type partitionRow struct {
	Number               int32
	Leader               int32
	Replicas, ISR        []int32
	Start, End, Records  int64
	Size                 int64 // of the leader's replica
	RemoteSize           int64
	UnderReplicated, Bad bool
	Moving               bool
	Traffic              operations.Traffic
}

var partitionColumns = []sorting[partitionRow]{
	{"number", column{Name: "Partition"}, func(a, b partitionRow) int { return cmp.Compare(a.Number, b.Number) }},
	{"state", column{Name: "State"}, func(a, b partitionRow) int { return cmp.Compare(b.severity(), a.severity()) }},
	{"leader", column{Name: "Leader"}, func(a, b partitionRow) int { return cmp.Compare(a.Leader, b.Leader) }},
	{"", column{Name: "Replicas"}, nil},
	{"", column{Name: "ISR"}, nil},
	{"", column{Name: "Start offset", Number: true}, nil},
	{"", column{Name: "End offset", Number: true}, nil},
	{"records", column{Name: "Records", Number: true}, func(a, b partitionRow) int { return cmp.Compare(a.Records, b.Records) }},
	numberColumn("in", "In", func(r partitionRow) float64 { return r.Traffic.BytesIn }),
	numberColumn("out", "Out", func(r partitionRow) float64 { return r.Traffic.BytesOut }),
	{"size", column{Name: "Size", Number: true}, func(a, b partitionRow) int { return cmp.Compare(a.Size, b.Size) }},
}

// tieredColumns are the columns of a tiered topic.
var tieredColumns = append(slices.Clip(partitionColumns), sorting[partitionRow]{
	"remote", column{Name: "Remote size", Number: true}, func(a, b partitionRow) int { return cmp.Compare(a.RemoteSize, b.RemoteSize) },
})

func (p partitionRow) severity() int {
	switch {
	case p.Bad:
		return 2
	case p.UnderReplicated:
		return 1
	}
	return 0
}

func showTopic(v *visit) (any, error) {
	name := v.form.Get("name")
	if name == "" {
		return nil, problem(http.StatusBadRequest, "The address names no topic.")
	}
	v.Title, v.Tabs = name, topicTabs(name)
	response, err := query[topicDescription](v, "topic describe", name)
	if err != nil {
		return nil, err
	}
	described := response[0]
	all := make(kadm.TopicsSet)
	all.Add(name, partitionNumbers(described)...)
	readAt := time.Now()
	dirs, err := v.cluster.Admin.DescribeAllLogDirs(v.ctx, all) // some brokers may not respond
	if err != nil && len(dirs) == 0 {
		v.handler.logger.Debug("console cannot get the size of a topic", "topic", name, "err", err)
	}
	page := topicPage{topicDescription: described, Own: len(described.Configs), Size: -1, volume: unknownVolume, GroupCount: -1}
	var sum offsetSum
	dirs.Each(func(d kadm.DescribedLogDir) { page.Size = max(page.Size, 0) + d.Size() })
	m, err := v.cluster.Metadata(v.ctx)
	if err != nil {
		return nil, err
	}
	var load client.Usage
	var requests sync.WaitGroup
	requests.Go(func() {
		load, _ = v.cluster.readUsage(v.ctx, m, operations.DescribeUsage{View: operations.ViewPartitions, Topic: name})
	})
	page.Traffic, page.Link = v.topicPlots(m, name), client.LinkOf(v.knownLinks(m), name)
	requests.Wait()
	moves, rates := v.moving(m), partitionTraffic(load)
	rows := make([]partitionRow, 0, len(described.PartitionDetails))
	for _, p := range described.PartitionDetails {
		factor, moving := moves.factor(name, p.Partition, p.Replicas)
		row := partitionRow{
			Number: p.Partition, Leader: p.Leader, Replicas: p.Replicas, ISR: p.ISR, Start: valueOrUnknown(p.StartOffset),
			End: valueOrUnknown(p.EndOffset), Records: -1, Size: -1, RemoteSize: valueOrUnknown(p.RemoteBytes),
			UnderReplicated: len(p.ISR) < factor, Bad: p.Leader < 0, Moving: moving, Traffic: rates.of(p.Partition),
		}
		if row.Start >= 0 && row.End >= 0 {
			row.Records = row.End - row.Start
			sum.add(lag.Extent{Start: row.Start, End: row.End})
		}
		if at, ok := currentReplica(dirs[p.Leader], name, p.Partition); ok {
			row.Size = at.Size
		}
		page.count(row, factor)
		rows = append(rows, row)
	}
	if sum.partitions == len(rows) {
		page.volume = v.cluster.rates.measure(name, sum, readAt)
	}
	if consumed, err := v.consumption(m); err == nil {
		groups := consumed.byTopic[name]
		page.Groups, page.GroupCount = groups[:min(len(groups), pageSize)], len(groups)
	}
	columns := partitionColumns
	if described.Tiered {
		columns = tieredColumns
	}
	page.Parts = newList(v.URL, rows, func(partitionRow) string { return "" }, columns)
	return page, nil
}

// count adds a partition to the totals.
func (p *topicPage) count(row partitionRow, factor int) {
	p.Replicas = max(p.Replicas, factor)
	if p.RemoteSize < 0 || row.RemoteSize < 0 {
		p.RemoteSize = -1
	} else {
		p.RemoteSize += row.RemoteSize
	}
	if row.UnderReplicated {
		p.UnderReplicated++
	}
	if row.Moving {
		p.Moving++
	}
}

func partitionNumbers(t topicDescription) (numbers []int32) {
	for _, p := range t.PartitionDetails {
		numbers = append(numbers, p.Partition)
	}
	return numbers
}

// valueOrUnknown returns *n, or -1 if n is nil.
func valueOrUnknown(n *int64) int64 {
	if n == nil {
		return -1
	}
	return *n
}
