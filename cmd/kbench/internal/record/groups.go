package record

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/cmd/kbench/traffic"
)

// maxGroups limits the groups whose offsets are read.
const maxGroups = 20_000

// commitSlack is how far a group's commits may lag without a backlog. Clients commit every five seconds.
const commitSlack = 6 * time.Second

// group is a consumer group that reads recorded topics.
type group struct {
	traffic.Group // the name is one for the file
	topics        map[*topic]bool
}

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
	groups, after := r.readMembers(ctx), r.readCommits(ctx)
	for name, offsets := range after {
		g := cmp.Or(groups[name], &group{topics: map[*topic]bool{}})
		var read, written, settled float64
		for t, sum := range offsets {
			earlier, known := before[name][t]
			if known && (g.topics[t] || sum != earlier) {
				g.topics[t], read, written, settled = true, read+float64(sum-earlier), written+float64(t.total()), settled+r.settled(t)
			}
		}
		g.Percent = percentRead(read, written, settled)
		if read <= 0 && slices.ContainsFunc(slices.Collect(maps.Keys(g.topics)), func(t *topic) bool { return t.total() > 0 }) {
			r.unmoved++
		}
		if g.Members == 0 && len(g.topics) > 0 {
			g.Members, groups[name] = 1, g
			r.memberless++
		}
	}
	for i, name := range slices.Sorted(maps.Keys(groups)) {
		g := groups[name]
		g.Name, g.Percent = fmt.Sprint("g", i+1), cmp.Or(g.Percent, 100)
		for t := range g.topics {
			t.readers = append(t.readers, g)
		}
	}
}

// settled counts the offsets that a topic has got before the last commitSlack. A group that keeps up has committed those.
func (r *recorder) settled(t *topic) (n float64) {
	left := r.elapsed.Seconds()
	for i, grown := range t.grown {
		left -= r.seconds[i]
		if left >= commitSlack.Seconds() {
			n += grown
		}
	}
	return n
}

// percentRead returns the share of its records that a group has read, or 100 if its commits do not show a growing lag.
func percentRead(read, written, settled float64) float64 {
	if read > 0 && read < 0.9*settled {
		return math.Ceil(100 * read / written)
	}
	return 100
}

// readMembers returns the groups with the members that hold partitions of the topics.
func (r *recorder) readMembers(ctx context.Context) map[string]*group {
	members, byType := map[string]*group{}, map[string][]string{}
	for _, g := range r.listGroups(ctx).Sorted() {
		if g.State != "Empty" {
			byType[g.GroupType] = append(byType[g.GroupType], g.Group)
		}
	}
	// add counts a group, given the topics of each member.
	add := func(name string, assigned []kadm.TopicsSet) {
		g := &group{topics: map[*topic]bool{}}
		members[name] = g
		for _, topics := range assigned {
			reads := 0
			for name := range topics {
				if t := r.byName[name]; t != nil {
					g.topics[t], reads = true, 1
				}
			}
			g.Members += reads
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
