package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/internal/lag"
)

// addLag fills in the lag of the groups, as far as the cluster reports it.
func addLag(ctx context.Context, s *session, list []groupLine) {
	groups := make([]lag.Group, len(list))
	for i, g := range list {
		groups[i] = lag.Group{Name: g.Name, Type: g.Type, State: g.State}
	}
	report, err := lag.ReadOnce(ctx, client.NewLagSource(s.cluster.cl), groups)
	topics := make(map[string]bool)
	for _, lags := range report.Groups {
		for _, l := range lags {
			topics[l.Topic] = true
		}
	}
	e, extentErr := knownExtent(ctx, s.cluster, slices.Sorted(maps.Keys(topics)))
	for _, err := range []error{err, extentErr} {
		if err != nil {
			s.out.note("warning: the lag is incomplete: %v", err)
		}
	}
	for i := range list {
		lags := report.Groups[list[i].Name]
		sum := lag.Sum(lags)
		waiting, offline := e.beyond(lags)
		l := &groupLag{lagGaps: newLagGaps(sum, sum.Uncommitted+waiting, sum.Unknown+offline)}
		if l.UnknownAssignment = report.UnknownAssignments[list[i].Name]; l.UnknownAssignment {
			l.addNote("assignment unknown")
		}
		if sum.Unknown < sum.Partitions {
			l.Lag = &sum.Records
		}
		if age := sum.Age(); age != lag.Unknown {
			l.LagSeconds = new(age.Seconds())
		}
		list[i].groupLag = l
	}
}

// lagGaps says what a group's lag alone does not show.
type lagGaps struct {
	// UnknownPartitions counts the partitions that the lag leaves out because their offsets cannot be read.
	UnknownPartitions int    `json:"unknown_partitions,omitempty"`
	Note              string `json:"note,omitempty"`
}

// newLagGaps takes a group's lag, the records that wait for a first commit, and the partitions with unknown offsets.
func newLagGaps(sum lag.Summary, uncommitted int64, unknown int) lagGaps {
	g := lagGaps{UnknownPartitions: unknown}
	if uncommitted > 0 {
		g.addNote(humanize.Comma(uncommitted) + " in partitions without a committed offset")
	}
	if sum.Expired > 0 {
		g.addNote(humanize.Comma(sum.Expired) + " expired unread")
	}
	if sum.PastEnd > 0 {
		g.addNote("committed past the end in " + count(sum.PastEnd, "partition") + ", so new records may be skipped")
	}
	if unknown > 0 {
		g.addNote("unknown in " + count(unknown, "partition"))
	}
	return g
}

func (g *lagGaps) addNote(note string) {
	if g.Note != "" {
		g.Note += "; "
	}
	g.Note += note
}

// extent holds the offsets of partitions, and lists the partitions whose offsets cannot be read.
type extent struct {
	client.Extent
	offline []lag.TopicPartition
}

// beyond counts what a group's lags leave out of its topics, because it neither commits nor holds the partitions: their records, and
// the partitions that are offline.
func (e extent) beyond(lags []lag.Lag) (records int64, offline int) {
	topics := make(map[string]bool)
	for _, l := range lags {
		topics[l.Topic] = true
	}
	for topic := range topics {
		for partition, end := range e.End[topic] {
			if start, ok := e.Start.Get(topic, partition); ok && !lag.Covers(lags, lag.TopicPartition{Topic: topic, Partition: partition}) {
				records += end - start
			}
		}
	}
	for _, p := range e.offline {
		if topics[p.Topic] && !lag.Covers(lags, p) {
			offline++
		}
	}
	return records, offline
}

// knownExtent returns the offsets of the topics' partitions, as far as they can be read. It leaves out deleted topics. If topics are
// denied, it returns the others, and an error for the first.
func knownExtent(ctx context.Context, cc *clusterClient, topics []string) (e extent, err error) {
	// A member can put any text into its assignment.
	names := slices.DeleteFunc(topics, client.InvalidTopicName)
	if len(names) == 0 { // kadm would list all topics
		return e, nil
	}
	starts, err := client.ListOffsets(ctx, cc.adm.ListStartOffsets, names...)
	if errors.Is(client.Cause(err), kerr.TopicAuthorizationFailed) { // kadm lists nothing if one topic is denied
		if allowed, denial := withoutDenied(ctx, cc, names); len(allowed) < len(names) {
			e, err = knownExtent(ctx, cc, allowed)
			return e, errors.Join(denial, err)
		}
	}
	if err != nil {
		return e, err
	}
	ends, err := client.ListOffsets(ctx, cc.adm.ListEndOffsets, names...)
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

// withoutDenied returns the topics except those that the user may not describe, and the error of the first of these.
func withoutDenied(ctx context.Context, cc *clusterClient, topics []string) (allowed []string, denial error) {
	denied := make(map[string]bool)
	access, _ := cc.topicAccess(ctx, topics) // without an answer, the caller reports its own error
	for _, t := range access {
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			denied[deref(t.Topic)] = true
			denial = cmp.Or(denial, client.TopicError(deref(t.Topic), kerr.TopicAuthorizationFailed, ""))
		}
	}
	return slices.DeleteFunc(slices.Clone(topics), func(t string) bool { return denied[t] }), denial
}

// addOffsets fills in the group's committed offsets and lag.
func (cc *clusterClient) addOffsets(ctx context.Context, g *groupDescription) error {
	commits, err := cc.adm.FetchOffsets(ctx, g.Name)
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
	e, err := knownExtent(ctx, cc, slices.Sorted(maps.Keys(topics)))
	if err != nil {
		return err
	}
	g.Offsets, g.Lag = groupOffsets(g.Members, commits, e)
	uncommitted, unknown := int64(0), 0
	for _, o := range g.Offsets {
		switch {
		case o.End == nil, o.Committed == nil && o.Start == nil:
			unknown++
		case o.Committed == nil:
			uncommitted += *o.End - *o.Start
		}
	}
	lags := readLags(ctx, cc, g)
	g.lagGaps = newLagGaps(lag.Sum(lags), uncommitted, unknown)
	g.addAges(lags)
	return nil
}

// readLags returns the group's lag by partition, as far as it is known.
func readLags(ctx context.Context, cc *clusterClient, g *groupDescription) []lag.Lag {
	ctx, cancel := cc.optional(ctx)
	defer cancel()
	groups := []lag.Group{{Name: g.Name, Type: g.Type, State: g.State}}
	report, _ := lag.ReadOnce(ctx, client.NewLagSource(cc.cl), groups) // a partial report is still useful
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
