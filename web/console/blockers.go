package console

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/lag"
)

// blockingAfter is the age from which an open transaction is shown as the cause of a group's lag. Most end within a second.
const blockingAfter = 5 * time.Second

// blocker is a transaction that has been open for at least blockingAfter. Consumers with read_committed cannot pass it.
type blocker struct {
	ID         string
	Age        time.Duration // when it was read; it must not grow in the cache, because the transaction may have ended
	Partitions []lag.TopicPartition
}

// Blockers returns the blockers that the user may describe, the oldest first. The result is shared and must not be modified.
func (c *connection) Blockers(ctx context.Context) ([]blocker, error) {
	return c.blockers.Get(ctx, c.scaled(metadataAge), c.bulkWait(), c.fetchBlockers)
}

// fetchBlockers lets the coordinators filter by age (KIP-994), so that short transactions are neither listed nor described.
func (c *connection) fetchBlockers(ctx context.Context) (found []blocker, _ error) {
	req := kmsg.NewPtrListTransactionsRequest()
	req.StateFilters, req.DurationFilterMillis = []string{"Ongoing"}, blockingAfter.Milliseconds()
	listed, err := req.RequestWith(ctx, c.Client)
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(listed.ErrorCode); err != nil || len(listed.TransactionStates) == 0 {
		return nil, err
	}
	var ids []string
	for _, t := range listed.TransactionStates {
		ids = append(ids, t.TransactionalID)
	}
	described, err := c.Admin.DescribeTransactions(ctx, ids...)
	if err != nil {
		return nil, err
	}
	for id, t := range described {
		if t.Err != nil {
			return nil, t.Err
		}
		b := blocker{ID: id, Age: time.Since(time.UnixMilli(t.StartTimestamp))}
		for _, topic := range t.Topics.Sorted() {
			for _, partition := range topic.Partitions {
				b.Partitions = append(b.Partitions, lag.TopicPartition{Topic: topic.Topic, Partition: partition})
			}
		}
		if t.State == "Ongoing" && b.Age >= blockingAfter { // it may have ended since, and an older Kafka does not filter
			found = append(found, b)
		}
	}
	slices.SortFunc(found, func(a, b blocker) int { return cmp.Compare(b.Age, a.Age) })
	return found, nil
}

// blockers returns the blockers in a group's partitions, each with only those partitions.
func (v *visit) blockers(rows []offsetRow) (found []blocker) {
	all, err := v.cluster.Blockers(v.ctx)
	if err != nil {
		v.handler.logger.Debug("console cannot list the open transactions", "err", err)
	}
	consumed := make(map[lag.TopicPartition]bool, len(rows))
	for _, row := range rows {
		consumed[row.TopicPartition] = true
	}
	for _, b := range all {
		b.Partitions = slices.DeleteFunc(slices.Clone(b.Partitions), func(p lag.TopicPartition) bool { return !consumed[p] })
		if len(b.Partitions) > 0 {
			found = append(found, b)
		}
	}
	return found
}

// lagging returns the groups that are not known to have read all of a topic.
func (c consumption) lagging(topic string) []groupRow {
	return slices.DeleteFunc(slices.Clone(c.byTopic[topic]), func(g groupRow) bool { return g.Lag.Records == 0 })
}

// positions has the committed offsets of some groups, and the last stable and end offsets of their topics.
type positions struct {
	committed   kadm.FetchOffsetsResponses
	stable, end kadm.ListedOffsets
}

func (c *connection) fetchPositions(ctx context.Context, all []blocker, consumed consumption) (p positions, err error) {
	topics, groups := make(kadm.TopicsSet), []string(nil)
	for _, b := range all {
		for _, partition := range b.Partitions {
			topics.Add(partition.Topic)
		}
	}
	for topic := range topics {
		for _, g := range consumed.lagging(topic) {
			groups = append(groups, g.Name)
		}
	}
	if len(groups) == 0 {
		return p, nil
	}
	admin := kadm.NewClient(c.bulk)
	slices.Sort(groups)
	p.committed = admin.FetchManyOffsets(ctx, slices.Compact(groups)...)
	p.stable, err = admin.ListCommittedOffsets(ctx, topics.Topics()...)
	if err != nil {
		return p, err
	}
	p.end, err = admin.ListEndOffsets(ctx, topics.Topics()...)
	return p, err
}

// passes reports whether a group is known to read beyond an open transaction, as only read_uncommitted does. Its offset alone does
// not prove that: a reset can put a blocked group there.
func (p positions) passes(g groupRow, in lag.TopicPartition) bool {
	commit, _ := p.committed[g.Name].Fetched.Lookup(in.Topic, in.Partition)
	stable, hasStable := p.stable.Lookup(in.Topic, in.Partition)
	end, hasEnd := p.end.Lookup(in.Topic, in.Partition)
	if !hasStable || !hasEnd || stable.Err != nil || end.Err != nil {
		return false
	}
	keepsUp := commit.At >= end.Offset || (g.Lag.Behind >= 0 && g.Lag.Behind < stuckAfter)
	return commit.At > stable.Offset && keepsUp
}

// waiting returns the sorted names of the groups that a blocker holds back if they use read_committed. The brokers do not report a
// group's isolation level.
func (b blocker) waiting(consumed consumption, at positions) (groups []string) {
	for _, p := range b.Partitions {
		for _, g := range consumed.lagging(p.Topic) {
			if !at.passes(g, p) {
				groups = append(groups, g.Name)
			}
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// blockedGroups warns about the transactions for which a group is stuck. It reads no offsets while all transactions are short.
func (v *visit) blockedGroups(m *metadata) ([]issue, error) {
	c := v.cluster
	all, err := c.Blockers(v.ctx)
	old := slices.DeleteFunc(slices.Clone(all), func(b blocker) bool { return b.Age < stuckAfter })
	if err != nil || len(old) == 0 {
		return nil, err
	}
	consumed, err := v.consumption(m)
	if err != nil {
		return nil, err
	}
	at, err := c.positions.Get(v.ctx, c.scaled(lagAge), c.bulkWait(), func(ctx context.Context) (positions, error) {
		return c.fetchPositions(ctx, old, consumed)
	})
	if err != nil {
		return nil, err
	}
	return blockerIssues(old, consumed, at), nil
}

// maxBlockerIssues limits the transactions that the overview names.
const maxBlockerIssues = 3

func blockerIssues(all []blocker, consumed consumption, at positions) (list []issue) {
	for _, b := range all {
		groups := b.waiting(consumed, at)
		if len(groups) == 0 {
			continue
		}
		if len(list) == maxBlockerIssues {
			return append(list, issue{Text: "More transactions block groups.", Path: "/transactions?sort=-age", Link: "Transactions"})
		}
		blocked := fmt.Sprintf("the group %q", groups[0])
		if others := len(groups) - 1; others > 0 {
			blocked += " and " + english.Plural(others, "other", "")
		}
		text := fmt.Sprintf("Transaction %q has been open for %s. With read_committed, it blocks %s until it ends or is aborted.",
			b.ID, age(b.Age), blocked)
		list = append(list, issue{Text: text, Path: "/transactions?q=" + url.QueryEscape(b.ID), Link: "Transactions"})
	}
	return list
}
