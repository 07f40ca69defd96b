package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"kserver/client"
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
	Lag groupLag
	// UncommittedRecords counts the records in the partitions without a committed offset or a consumer.
	UncommittedRecords int64
	Offsets            list[offsetRow]
	History            *plot // nil if this broker has no history of the group
	Blockers           []blocker
}

// offsetRow is a group's position in one partition.
type offsetRow struct {
	lag.Lag
	Client string // the assigned consumer, or ""
}

// stuckAfter is how long a record may wait at the committed offset before its partition is marked.
// Consumers commit every 5 seconds by default.
const stuckAfter = 30 * time.Second

// Stuck reports whether the committed offset has stopped moving although records wait.
func (o offsetRow) Stuck() bool { return o.Stalled >= stuckAfter }

// High reports whether the lag deserves a warning.
func (o offsetRow) High() bool { return o.Behind >= highLag }

// Next returns the offset of the first record that the group has not consumed, or -1 if there is none.
func (o offsetRow) Next() int64 {
	if next := max(o.Committed, o.Start); o.Records > 0 && o.Behind != 0 && next < o.End {
		return next
	}
	return -1
}

var offsetColumns = []sorting[offsetRow]{
	{"partition", column{Name: "Partition"}, func(a, b offsetRow) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	}},
	{"behind", column{Name: "Lag (time)", Number: true}, func(a, b offsetRow) int { return cmp.Compare(a.Behind, b.Behind) }},
	{"lag", column{Name: "Lag (records)", Number: true}, func(a, b offsetRow) int { return cmp.Compare(a.Records, b.Records) }},
	{"", column{Name: "Committed offset", Number: true}, nil},
	{"", column{Name: "End offset", Number: true}, nil},
	{"", column{Name: "Next record"}, nil},
	{"client", column{Name: "Consumer"}, func(a, b offsetRow) int { return strings.Compare(a.Client, b.Client) }},
}

func showGroup(v *visit) (any, error) {
	name := v.form.Get("name")
	v.Title = name
	page, err := v.describeGroup(name)
	if err != nil {
		return nil, err
	}
	report, err := v.cluster.lag.Read(v.ctx, []lag.Group{{Name: name, Type: page.Type, State: page.State}})
	lags, ok := report.Groups[name]
	if !ok && err != nil {
		return nil, err
	}
	readers := make(map[lag.TopicPartition]string)
	var subscribed []string
	for _, m := range page.Members {
		subscribed = append(subscribed, m.Topics...)
		for _, p := range m.Partitions {
			readers[lag.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = cmp.Or(m.Client, m.ID)
			subscribed = append(subscribed, p.Topic)
		}
	}
	uncommitted, err := v.uncommitted(consumedTopics(lags, subscribed))
	if err != nil {
		return nil, err
	}
	page.Lag = newGroupLag(lags, len(uncommitted), report.UnknownAssignments[name])
	for _, l := range uncommitted {
		page.UncommittedRecords += l.End - l.Start
	}
	unmoved, err := client.Unmoved(v.ctx, client.Only{Broker: v.cluster.Client.Broker(int(page.Coordinator))}, name)
	if err != nil {
		v.handler.logger.Debug("console cannot ask since when a group is stuck", "err", err)
	}
	var rows []offsetRow
	for _, l := range slices.Concat(lags, uncommitted) {
		l.Stalled = max(l.Stalled, min(l.Behind, unmoved[lag.Position{TopicPartition: l.TopicPartition, Offset: l.Committed}]))
		rows = append(rows, offsetRow{l, readers[l.TopicPartition]})
	}
	slices.SortFunc(rows, offsetColumns[0].less)
	page.Offsets = newList(v.URL, rows, func(o offsetRow) string { return o.Topic }, offsetColumns)
	page.History = v.handler.lagHistory.plot(name)
	page.Blockers = v.blockers(rows)
	return page, nil
}

// uncommitted returns the partitions of a group's topics that have no lag. Their Start and
// End are both unknown if their leader does not respond.
func (v *visit) uncommitted(topics map[string][]lag.Lag) ([]lag.Lag, error) {
	m, err := v.cluster.Metadata(v.ctx)
	if err != nil {
		return nil, err
	}
	var missing []lag.TopicPartition
	for topic, lags := range topics {
		for _, p := range m.partitionsOf(topic) {
			if id := (lag.TopicPartition{Topic: topic, Partition: p.Partition}); !lag.Covers(lags, id) {
				missing = append(missing, id)
			}
		}
	}
	if len(missing) == 0 {
		return nil, nil
	}
	extents, err := client.NewLagSource(v.cluster.Client).Extents(v.ctx, missing)
	if err != nil {
		v.handler.logger.Debug("console cannot get the offsets of all partitions", "err", err)
	}
	list := make([]lag.Lag, len(missing))
	for i, p := range missing {
		e, ok := extents[p]
		if !ok {
			e = lag.Extent{Start: lag.Unknown, End: lag.Unknown}
		}
		list[i] = lag.Lag{TopicPartition: p, Committed: lag.Unknown, Start: e.Start, End: e.End, Records: lag.Unknown, Behind: lag.Unknown}
	}
	return list, nil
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
