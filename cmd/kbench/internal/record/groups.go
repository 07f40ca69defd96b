package record

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// maxGroups limits the groups whose offsets are read.
const maxGroups = 20_000

// commits holds the sum of each group's committed offsets in each topic.
type commits map[string]map[*topic]int64

func (r *recorder) listGroups(ctx context.Context) kadm.ListedGroups {
	listed, err := within(ctx, r, r.admin.ListGroups)
	r.groupsErr = r.groupsErr || err != nil || len(listed) > maxGroups
	return listed
}

// readCommits reads the offsets of all groups. Some applications commit without joining their group, and only show in these.
func (r *recorder) readCommits(ctx context.Context) commits {
	all, names := commits{}, r.listGroups(ctx).Groups()
	fetch := func(ctx context.Context, groups ...string) (kadm.FetchOffsetsResponses, error) {
		return r.admin.FetchManyOffsets(ctx, groups...), nil
	}
	for chunk := range slices.Chunk(names[:min(len(names), maxGroups)], namesAtOnce) {
		responses, _ := within(ctx, r, fetch, chunk...) // each has its own error
		for name, response := range responses {
			if response.Err != nil {
				continue
			}
			all[name] = map[*topic]int64{}
			response.Fetched.Each(func(o kadm.OffsetResponse) {
				if t := r.byName[o.Topic]; t != nil && o.Err == nil {
					all[name][t] += o.At
				}
			})
		}
	}
	return all
}

// readGroups finds the readers of each topic: the groups whose members hold its partitions, or whose offsets have moved since before.
func (r *recorder) readGroups(ctx context.Context, before commits) {
	members, after := r.readMembers(ctx), r.readCommits(ctx)
	for name, offsets := range after {
		if members[name] == nil {
			members[name] = map[*topic]int{}
		}
		joined := len(members[name])
		for t, sum := range offsets {
			if earlier, known := before[name][t]; members[name][t] == 0 && known && sum != earlier {
				members[name][t] = 1
			}
		}
		if len(members[name]) > joined {
			r.memberless++
		}
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		for t, n := range members[name] {
			t.readers = append(t.readers, n)
		}
	}
}

// readMembers counts the members of each group that hold partitions of each topic.
func (r *recorder) readMembers(ctx context.Context) map[string]map[*topic]int {
	members, byType := map[string]map[*topic]int{}, map[string][]string{}
	for _, g := range r.listGroups(ctx).Sorted() {
		if g.State != "Empty" {
			byType[g.GroupType] = append(byType[g.GroupType], g.Group)
		}
	}
	// add counts a group, given the topics of each member.
	add := func(group string, assigned []kadm.TopicsSet) {
		members[group] = map[*topic]int{}
		for _, topics := range assigned {
			for name := range topics {
				if t := r.byName[name]; t != nil {
					members[group][t]++
				}
			}
		}
	}
	for kind, names := range byType {
		for chunk := range slices.Chunk(names, namesAtOnce) {
			r.describeGroups(ctx, kind, chunk, add)
		}
		for _, name := range names {
			if members[name] == nil && kind != "streams" { // their commits show what those read
				r.groups++
			}
		}
	}
	r.shareGroups = len(byType["share"])
	return members
}

// describeGroups passes the groups of one type that can be described to add.
func (r *recorder) describeGroups(ctx context.Context, kind string, names []string, add func(string, []kadm.TopicsSet)) {
	switch kind {
	case "consumer":
		described, _ := within(ctx, r, r.admin.DescribeConsumerGroups, names...)
		for name, g := range described {
			if g.Err == nil {
				add(name, assignments(g.Members, func(m kadm.ConsumerGroupMember) kadm.TopicsSet { return m.Assignment }))
			}
		}
	case "share":
		described, _ := within(ctx, r, r.admin.DescribeShareGroups, names...)
		for name, g := range described {
			if g.Err == nil {
				add(name, assignments(g.Members, func(m kadm.ShareGroupMember) kadm.TopicsSet { return m.Assignment }))
			}
		}
	case "", "classic":
		described, _ := within(ctx, r, r.admin.DescribeGroups, names...)
		for name, g := range described {
			if g.Err == nil {
				add(name, assignments(g.Members, classicAssignment))
			}
		}
	}
}

func assignments[M any](members []M, of func(M) kadm.TopicsSet) (all []kadm.TopicsSet) {
	for _, m := range members {
		all = append(all, of(m))
	}
	return all
}

func classicAssignment(m kadm.DescribedGroupMember) (topics kadm.TopicsSet) {
	if a, ok := m.Assigned.AsConsumer(); ok {
		for _, t := range a.Topics {
			topics.Add(t.Topic, t.Partitions...)
		}
	}
	return topics
}
