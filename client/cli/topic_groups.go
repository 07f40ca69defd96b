package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
)

// offsetsPerRequest bounds the memory that the offsets of many groups take at once.
const offsetsPerRequest = 20_000

// topicGroups is what the groups have to do with some topics.
type topicGroups struct {
	readers map[string][]string       // from topicReaders
	offsets map[string]map[string]int // by topic and group, the number of partitions with an offset
	hidden  bool                      // there may be groups that the caller may not describe
	unknown bool                      // the offsets could not be read
}

func findTopicGroups(ctx context.Context, cc *clusterClient, topics kadm.TopicsSet) (*topicGroups, error) {
	list, err := cc.listGroups(ctx)
	if err != nil {
		return nil, err
	}
	readers, err := topicReaders(ctx, cc, list)
	if err != nil {
		return nil, err
	}
	var committing, sharing []string
	for _, group := range list {
		if group.Type == "share" {
			sharing = append(sharing, group.Name)
		} else {
			committing = append(committing, group.Name)
		}
	}
	ctx, cancel := cc.optional(ctx)
	defer cancel()
	g := &topicGroups{readers: readers, offsets: make(map[string]map[string]int), hidden: !cc.mayDescribeCluster(ctx)}
	for topic := range topics {
		g.offsets[topic] = make(map[string]int)
	}
	g.unknown = errors.Join(g.countCommits(ctx, cc, committing, topics), g.countShareOffsets(ctx, cc, sharing)) != nil
	return g, nil
}

// describeLoss adds to the plan of a topic's deletion the groups that are affected, whether they run or not.
func (g *topicGroups) describeLoss(part *command.PlanPart, topic string) {
	part.Notes = append(part.Notes, g.readers[topic]...)
	if g.unknown { // a partial list would differ each time, so that the plan could never be confirmed
		part.Note("Warning: groups lose their offsets in this topic, and it could not be found out which have any.")
		return
	}
	for _, group := range slices.Sorted(maps.Keys(g.offsets[topic])) {
		part.Remove("offsets of group "+group, count(g.offsets[topic][group], "partition"))
	}
	if g.hidden {
		part.Note("Groups that you may not describe are not listed, and lose their offsets too.")
	}
}

// check returns the error of a group, unless it only means that the group is gone or hidden.
func (g *topicGroups) check(err error) error {
	switch cause := client.Cause(err); {
	case errors.Is(cause, kerr.GroupAuthorizationFailed):
		g.hidden = true
	case !errors.Is(cause, kerr.GroupIDNotFound):
		return err
	}
	return nil
}

// countCommits asks only for the given partitions, because the groups may have millions of other offsets.
func (g *topicGroups) countCommits(ctx context.Context, cc *clusterClient, groups []string, topics kadm.TopicsSet) error {
	var wanted []kmsg.OffsetFetchRequestGroupTopic
	partitions := 1
	for _, t := range topics.Sorted() {
		wanted = append(wanted, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
		partitions += len(t.Partitions)
	}
	for batch := range slices.Chunk(groups, max(offsetsPerRequest/partitions, 1)) {
		req := kmsg.NewPtrOffsetFetchRequest()
		for _, name := range batch {
			req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: name, MemberEpoch: -1, Topics: slices.Clone(wanted)})
		}
		for _, shard := range cc.cl.RequestSharded(ctx, req) {
			if err := g.check(shard.Err); err != nil {
				return err
			}
			if resp, ok := shard.Resp.(*kmsg.OffsetFetchResponse); ok {
				if err := g.addCommits(resp); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (g *topicGroups) addCommits(resp *kmsg.OffsetFetchResponse) error {
	for _, group := range resp.Groups {
		if err := g.check(kerr.ErrorForCode(group.ErrorCode)); err != nil {
			return err
		}
		for _, t := range group.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return err
				}
				g.add(group.Group, t.Topic, p.Offset)
			}
		}
	}
	return nil
}

func (g *topicGroups) countShareOffsets(ctx context.Context, cc *clusterClient, groups []string) error {
	for _, name := range groups { // one that is denied would fail a request for several
		described, err := cc.adm.DescribeShareGroupOffsets(ctx, name)
		if err := errors.Join(g.check(err), g.check(described.Error())); err != nil {
			return err
		}
		described[name].Offsets.Each(func(o kadm.ShareOffset) { g.add(name, o.Topic, o.StartOffset) })
	}
	return nil
}

func (g *topicGroups) add(group, topic string, offset int64) {
	if counts, wanted := g.offsets[topic]; wanted && offset >= 0 {
		counts[group]++
	}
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
