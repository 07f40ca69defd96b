package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/client/command"
)

// topicGroups is what the groups that the caller may describe have to do with topics.
type topicGroups struct {
	list    []groupLine
	readers map[string][]string       // from topicReaders
	offsets map[string]client.Offsets // by group; a group whose offsets could not be read is missing
}

func findTopicGroups(ctx context.Context, cc *clusterClient) (topicGroups, error) {
	list, err := cc.listGroups(ctx)
	if err != nil {
		return topicGroups{}, err
	}
	readers, err := topicReaders(ctx, cc, list)
	if err != nil {
		return topicGroups{}, err
	}
	return topicGroups{list, readers, storedOffsets(ctx, cc, list)}, nil
}

// describeLoss adds to the plan of a topic's deletion the groups that are affected, whether they run or not.
func (g topicGroups) describeLoss(part *command.PlanPart, topic string) {
	var unknown []string
	for _, group := range g.list {
		offsets, known := g.offsets[group.Name]
		if !known {
			unknown = append(unknown, group.Name)
		} else if n := len(offsets[topic]); n > 0 {
			part.Remove("offsets of group "+group.Name, count(n, "partition"))
		}
	}
	part.Notes = append(part.Notes, g.readers[topic]...)
	if len(unknown) > 0 {
		part.Note("Warning: %s, such as %s, may lose offsets that could not be read.", count(len(unknown), "group"), unknown[0])
	}
}

// storedOffsets returns the committed offsets of groups, or the start offsets of share groups. It leaves out a group that fails.
func storedOffsets(ctx context.Context, cc *clusterClient, list []groupLine) map[string]client.Offsets {
	ctx, cancel := cc.optional(ctx)
	defer cancel()
	var committing, sharing []string
	for _, g := range list {
		if g.Type == "share" {
			sharing = append(sharing, g.Name)
		} else {
			committing = append(committing, g.Name)
		}
	}
	answered := func(err error) bool { return err == nil || errors.Is(err, kerr.GroupIDNotFound) }
	found := make(map[string]client.Offsets)
	for name, g := range cc.adm.FetchManyOffsets(ctx, committing...) {
		if answered(g.Err) {
			found[name] = committedOffsets(g.Fetched)
		}
	}
	if len(sharing) == 0 {
		return found
	}
	described, _ := cc.adm.DescribeShareGroupOffsets(ctx, sharing...) // after an error, it has the groups that were described
	for name, g := range described {
		if answered(g.Err) {
			found[name] = client.Offsets{}
			g.Offsets.Each(func(o kadm.ShareOffset) { found[name].Set(o.Topic, o.Partition, o.StartOffset) })
		}
	}
	return found
}

// topicReaders returns, by topic, a note on each group that is consuming it.
func topicReaders(ctx context.Context, cc *clusterClient, list []groupLine) (map[string][]string, error) {
	byType := make(map[string][]string)
	for _, g := range list {
		if g.State != "Empty" && g.State != "Dead" {
			byType[g.Type] = append(byType[g.Type], g.Name)
		}
	}
	out := make(map[string][]string)
	add := func(group string, members int, assigned kadm.TopicsSet) {
		for topic := range assigned {
			out[topic] = append(out[topic], fmt.Sprintf("Group %s is consuming the topic with %s.", group, count(members, "member")))
		}
	}
	if names := byType["consumer"]; len(names) > 0 {
		groups, err := cc.adm.DescribeConsumerGroups(ctx, names...)
		if err != nil {
			return nil, err
		}
		for _, g := range groups.Sorted() {
			add(g.Group, len(g.Members), g.AssignedPartitions())
		}
	}
	if names := append(byType["classic"], byType[""]...); len(names) > 0 { // old brokers have no types
		groups, err := cc.adm.DescribeGroups(ctx, names...)
		if err != nil {
			return nil, err
		}
		for _, g := range groups.Sorted() {
			add(g.Group, len(g.Members), g.AssignedPartitions())
		}
	}
	return out, nil
}
