package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"kserver/internal/lag"
)

// groupDescription is the JSON output of kserver group describe.
type groupDescription struct {
	Name, Type, State, Assignor string
	Coordinator                 int32
	Members                     []groupMember
}

// groupMember is a member of a group.
type groupMember struct {
	ID, Instance, Client, Host string
	Partitions                 []struct {
		Topic     string
		Partition int32
	}
	Topics []string // subscribed topics
}

// groupPage is the data of group.html.
type groupPage struct {
	groupDescription
	Lag     groupLag
	Offsets list[offsetRow]
	History *plot // nil if this broker has no history of the group
}

// offsetRow is a group's position in one partition.
type offsetRow struct {
	lag.Lag
	Client string // the assigned consumer, or ""
}

var offsetColumns = []sorting[offsetRow]{
	{"partition", column{Name: "Partition"}, func(a, b offsetRow) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	}},
	{"behind", column{Name: "Lag (time)", Number: true}, func(a, b offsetRow) int { return cmp.Compare(a.Behind, b.Behind) }},
	{"lag", column{Name: "Lag (records)", Number: true}, func(a, b offsetRow) int { return cmp.Compare(a.Records, b.Records) }},
	{"", column{Name: "Committed offset", Number: true}, nil},
	{"", column{Name: "End offset", Number: true}, nil},
	{"client", column{Name: "Consumer"}, func(a, b offsetRow) int { return strings.Compare(a.Client, b.Client) }},
}

func showGroup(v *visit) (any, error) {
	name := v.form.Get("name")
	v.Title = name
	page, err := v.describeGroup(name)
	if err != nil {
		return nil, err
	}
	report, err := v.cluster.lag.Read(v.ctx, []lag.Group{{Name: name, Share: page.Type == "share"}})
	lags, ok := report.Groups[name]
	if !ok && err != nil {
		return nil, err
	}
	page.Lag = sumLag(lags)
	readers := make(map[lag.TopicPartition]string)
	for _, m := range page.Members {
		for _, p := range m.Partitions {
			readers[lag.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = cmp.Or(m.Client, m.ID)
		}
	}
	rows := make([]offsetRow, 0, len(lags))
	for _, l := range lags {
		rows = append(rows, offsetRow{l, readers[l.TopicPartition]})
		delete(readers, l.TopicPartition)
	}
	for p, reader := range readers { // without a committed offset
		rows = append(rows, offsetRow{lag.Lag{TopicPartition: p, Committed: lag.Unknown, End: lag.Unknown, Records: lag.Unknown,
			Behind: lag.Unknown}, reader})
	}
	slices.SortFunc(rows, offsetColumns[0].less)
	page.Offsets = newList(v.URL, rows, func(o offsetRow) string { return o.Topic }, offsetColumns)
	page.History = v.handler.history.lagPlot(name)
	return page, nil
}

// describeGroup returns a group with its members.
func (v *visit) describeGroup(name string) (page groupPage, err error) {
	lines, err := v.cluster.groupLines(v.ctx, v.handler.commands, metadataAge)
	if err != nil {
		return page, err
	}
	i := slices.IndexFunc(lines, func(g groupLine) bool { return g.Name == name })
	if i >= 0 && lines[i].Type == "share" {
		return v.describeShareGroup(name)
	}
	described, err := query[groupDescription](v, "group describe", name)
	if err != nil {
		return page, err
	}
	page.groupDescription = described[0]
	return page, nil
}

func (v *visit) describeShareGroup(name string) (page groupPage, err error) {
	described, err := v.cluster.Admin.DescribeShareGroups(v.ctx, name)
	if err != nil {
		return page, err
	}
	g, ok := described[name]
	if !ok {
		return page, problem(http.StatusNotFound, "There is no group with this name.")
	}
	if g.Err != nil {
		return page, g.Err
	}
	page.groupDescription = groupDescription{
		Name: name, Type: "share", State: g.GroupState, Assignor: g.Assignor, Coordinator: g.Coordinator.NodeID,
	}
	for _, m := range g.Members {
		page.Members = append(page.Members,
			groupMember{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Topics: m.SubscribedTopicNames})
	}
	return page, nil
}
