package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
	"kserver/internal/lag"
)

// addLag fills in the lag of the groups, as far as the cluster reports it.
func (s *session) addLag(ctx context.Context, list []groupLine) {
	groups := make([]lag.Group, len(list))
	for i, g := range list {
		groups[i] = lag.Group{Name: g.Name, Type: g.Type, State: g.State}
	}
	report, err := lag.ReadOnce(ctx, client.NewLagSource(s.cl), groups)
	topics := make(map[string]bool)
	for _, lags := range report.Groups {
		for _, l := range lags {
			topics[l.Topic] = true
		}
	}
	e, extentErr := s.knownExtent(ctx, topics)
	if err = cmp.Or(err, extentErr); err != nil {
		s.note("warning: the lag is incomplete: %v", err)
	}
	for i := range list {
		lags := report.Groups[list[i].Name]
		consumed, committed := make(map[string]bool), make(map[partitionID]bool)
		for _, l := range lags {
			consumed[l.Topic], committed[partitionID{l.Topic, l.Partition}] = true, l.Committed != lag.Unknown
		}
		sum := lag.Sum(e.withOffline(lags, consumed))
		l := &groupLag{Note: lagNote(sum, max(sum.Uncommitted, e.uncommittedRecords(consumed, committed)))} // e may be incomplete
		if sum.Unknown < sum.Partitions {
			l.Lag = &sum.Records
		}
		if age := sum.Age(); age != lag.Unknown {
			l.LagSeconds = new(age.Seconds())
		}
		list[i].groupLag = l
	}
}

// lagNote says what the lag alone does not show, or returns "".
func lagNote(sum lag.Summary, uncommitted int64) string {
	var notes []string
	if uncommitted > 0 {
		notes = append(notes, humanize.Comma(uncommitted)+" in partitions without a committed offset")
	}
	if sum.Expired > 0 {
		notes = append(notes, humanize.Comma(sum.Expired)+" expired unread")
	}
	if sum.Unknown > 0 {
		notes = append(notes, "unknown in "+count(sum.Unknown, "partition"))
	}
	return strings.Join(notes, "; ")
}

// extent holds the offsets of partitions, and lists the partitions whose offsets cannot be read.
type extent struct {
	client.Extent
	offline []lag.TopicPartition
}

// withOffline adds to a group's lags the offline partitions of its topics that it has never committed. Records may wait there.
func (e extent) withOffline(lags []lag.Lag, topics map[string]bool) []lag.Lag {
	listed := make(map[lag.TopicPartition]bool)
	for _, l := range lags {
		listed[l.TopicPartition] = true
	}
	for _, p := range e.offline {
		if topics[p.Topic] && !listed[p] {
			lags = append(lags, lag.Lag{TopicPartition: p, Records: lag.Unknown, Behind: lag.Unknown})
		}
	}
	return lags
}

// uncommittedRecords counts the records in those partitions of a group's topics that have no committed offset.
func (e extent) uncommittedRecords(topics map[string]bool, committed map[partitionID]bool) (records int64) {
	for topic := range topics {
		for partition, end := range e.End[topic] {
			if start, ok := e.Start.Get(topic, partition); ok && !committed[partitionID{topic, partition}] {
				records += end - start
			}
		}
	}
	return records
}

// knownExtent returns the offsets of the topics' partitions, as far as they can be read. It leaves out deleted topics.
func (s *session) knownExtent(ctx context.Context, topics map[string]bool) (e extent, err error) {
	if len(topics) == 0 { // kadm would list all topics
		return e, nil
	}
	names := slices.Collect(maps.Keys(topics))
	starts, err := client.ListOffsets(ctx, s.adm.ListStartOffsets, names...)
	if err != nil {
		return e, err
	}
	ends, err := client.ListOffsets(ctx, s.adm.ListEndOffsets, names...)
	e.Start, _ = client.KnownOffsets(starts, nil)
	e.End, _ = client.KnownOffsets(ends, nil)
	ends.Each(func(end kadm.ListedOffset) {
		_, hasStart := e.Start.Get(end.Topic, end.Partition)
		if end.Partition >= 0 && (end.Err != nil || !hasStart) { // the error of a whole topic has the partition -1
			e.offline = append(e.offline, lag.TopicPartition{Topic: end.Topic, Partition: end.Partition})
		}
	})
	return e, err
}

// addOffsets fills in the group's committed offsets and lag.
func (s *session) addOffsets(ctx context.Context, g *groupDescription) error {
	commits, err := s.adm.FetchOffsets(ctx, g.Name)
	if err != nil {
		return fmt.Errorf("offsets of group %s: %w", g.Name, err)
	}
	topics := make(map[string]bool)
	for topic := range commits {
		topics[topic] = true
	}
	for _, m := range g.Members {
		for id := range m.assigned {
			topics[id.topic] = true
		}
	}
	e, err := s.knownExtent(ctx, topics)
	if err != nil {
		return err
	}
	g.Offsets, g.Lag = groupOffsets(g.Members, commits, e)
	committed := make(map[partitionID]bool)
	for _, o := range g.Offsets {
		committed[partitionID{o.Topic, o.Partition}] = o.Committed != nil
	}
	lags := s.lags(ctx, g)
	g.Note = lagNote(lag.Sum(e.withOffline(lags, topics)), e.uncommittedRecords(topics, committed))
	g.addAges(lags)
	return nil
}

// lags returns the group's lag by partition, as far as it is known.
func (s *session) lags(ctx context.Context, g *groupDescription) []lag.Lag {
	ctx, cancel := s.optional(ctx)
	defer cancel()
	groups := []lag.Group{{Name: g.Name, Type: g.Type, State: g.State}}
	report, _ := lag.ReadOnce(ctx, client.NewLagSource(s.cl), groups) // a partial report is still useful
	return report.Groups[g.Name]
}

// addAges fills in the lag in time.
func (g *groupDescription) addAges(lags []lag.Lag) {
	sum := lag.Sum(lags)
	ages := make(map[partitionID]time.Duration)
	for _, l := range lags {
		if l.Behind >= 0 {
			ages[partitionID{l.Topic, l.Partition}] = l.Behind
		}
	}
	for i := range g.Offsets {
		o := &g.Offsets[i]
		age, ok := ages[partitionID{o.Topic, o.Partition}]
		if !ok || o.Lag == nil {
			continue
		}
		o.LagSeconds = new(age.Seconds())
		if sum.Age() != lag.Unknown && (g.LagSeconds == nil || *o.LagSeconds > *g.LagSeconds) {
			g.LagSeconds = o.LagSeconds
		}
	}
}

// ago formats an age in seconds as 90s, 12m or 3h5m, or as "" if it is unknown.
func ago(seconds *float64) string {
	if seconds == nil {
		return ""
	}
	age := time.Duration(*seconds * float64(time.Second)).Round(time.Second)
	switch {
	case age < 2*time.Minute:
		return fmt.Sprintf("%ds", age/time.Second)
	case age < 2*time.Hour:
		return fmt.Sprintf("%dm", age/time.Minute)
	case age < 48*time.Hour:
		return fmt.Sprintf("%dh%dm", age/time.Hour, age%time.Hour/time.Minute)
	}
	return fmt.Sprintf("%dd%dh", age/(24*time.Hour), age%(24*time.Hour)/time.Hour)
}

// groupOffsets combines the committed offsets, the assignments and the end offsets.
func groupOffsets(members []groupMember, commits kadm.OffsetResponses, e extent) (list []groupOffset, total int64) {
	list = []groupOffset{}
	pointer := func(o client.Offsets, id partitionID) *int64 {
		if offset, ok := o.Get(id.topic, id.partition); ok {
			return &offset
		}
		return nil
	}
	seen := make(map[partitionID]bool)
	add := func(id partitionID, m groupMember) {
		if seen[id] {
			return
		}
		seen[id] = true
		o := groupOffset{
			Topic: id.topic, Partition: id.partition, Start: pointer(e.Start, id), End: pointer(e.End, id),
			Member: m.ID, client: m.Client, host: m.Host,
		}
		if commit, ok := commits.Lookup(id.topic, id.partition); ok && commit.Err == nil && commit.At >= 0 {
			o.Committed, o.Metadata = &commit.At, commit.Metadata
		}
		from := o.Committed
		if from == nil && m.ID != "" && len(commits[id.topic]) == 0 {
			from = o.Start
		}
		if from != nil && o.End != nil {
			lag := max(*o.End-*from, 0)
			o.Lag = &lag
			total += lag
		}
		list = append(list, o)
	}
	for _, m := range members {
		for id := range m.assigned {
			add(id, m)
		}
	}
	commits.Each(func(o kadm.OffsetResponse) { add(partitionID{o.Topic, o.Partition}, groupMember{}) })
	for topic, partitions := range e.End { // records may wait where the group has never committed
		for partition := range partitions {
			add(partitionID{topic, partition}, groupMember{})
		}
	}
	for _, p := range e.offline {
		add(partitionID{p.Topic, p.Partition}, groupMember{})
	}
	slices.SortFunc(list, func(a, b groupOffset) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return list, total
}
