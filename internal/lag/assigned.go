package lag

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A member can invent any assignment. So the groups of a batch share maxAssigned partitions, but each gets minAssigned.
const maxAssigned, minAssigned = 50_000, 200

const maxTopicBytes = 249

// AddAssigned adds the partitions that members hold without a committed offset to the groups that were found. ask passes a
// describe request to the coordinators, and may return a partial response with its error.
func AddAssigned(ctx context.Context, groups []GroupLag, ask func(context.Context, kmsg.Request) (kmsg.Response, error)) error {
	classic, consumer := kmsg.NewPtrDescribeGroupsRequest(), kmsg.NewPtrConsumerGroupDescribeRequest()
	var requests []kmsg.Request
	described := make(map[string]assignee)
	for i := range groups {
		g := &groups[i]
		switch {
		case !g.Found, g.Share(), g.empty():
			continue
		case strings.EqualFold(g.Type, "consumer"):
			consumer.Groups = append(consumer.Groups, g.Name)
		case strings.EqualFold(g.Type, "streams"):
			requests = append(requests, &kmsg.StreamsGroupDescribeRequest{Groups: []string{g.Name}})
		default:
			classic.Groups = append(classic.Groups, g.Name)
		}
		g.sort()
		g.UnknownAssignment, described[g.Name] = true, assignee{g, len(g.Lags)}
	}
	if len(classic.Groups) > 0 {
		requests = append(requests, classic)
	}
	if len(consumer.Groups) > 0 {
		requests = append(requests, consumer)
	}
	share := max(minAssigned, maxAssigned/max(len(described), 10))
	add := func(group, topic string, partitions []int32) {
		if g, ok := described[group]; ok && topic != "" && len(topic) <= maxTopicBytes {
			g.add(topic, partitions, share)
		}
	}
	var errs []error
	check := func(group string, code int16) {
		if g, ok := described[group]; ok && (code == 0 || code == kerr.GroupIDNotFound.Code) { // a deleted group holds nothing
			g.UnknownAssignment = false
		} else if ok {
			errs = append(errs, fmt.Errorf("assignment of group %q: %w", group, kerr.ErrorForCode(code)))
		}
	}
	for _, req := range requests {
		resp, err := ask(ctx, req)
		errs = append(errs, err)
		switch resp := resp.(type) {
		case *kmsg.DescribeGroupsResponse:
			classicAssignments(resp, add, check)
		case *kmsg.ConsumerGroupDescribeResponse:
			consumerAssignments(resp, add, check)
		case *kmsg.StreamsGroupDescribeResponse:
			streamsAssignments(resp, add, check)
		}
	}
	return errors.Join(errs...)
}

// assignee is a group whose first Lags are its committed partitions, in order.
type assignee struct {
	*GroupLag
	committed int
}

// add adds the partitions without a commit, up to limit in all.
func (g assignee) add(topic string, partitions []int32, limit int) {
	for _, partition := range partitions {
		if !Covers(g.Lags[:g.committed], TopicPartition{topic, partition}) && len(g.Lags)-g.committed < limit {
			g.Add(topic, partition, Unknown)
		}
	}
}

type (
	addFunc   func(group, topic string, partitions []int32)
	checkFunc func(group string, errorCode int16)
)

func classicAssignments(resp *kmsg.DescribeGroupsResponse, add addFunc, check checkFunc) {
	for _, g := range resp.Groups {
		check(g.Group, g.ErrorCode)
		for _, m := range g.Members {
			var a kmsg.ConsumerMemberAssignment
			if g.ProtocolType == "consumer" && a.ReadFrom(m.MemberAssignment) == nil {
				for _, t := range a.Topics {
					add(g.Group, t.Topic, t.Partitions)
				}
			}
		}
	}
}

func consumerAssignments(resp *kmsg.ConsumerGroupDescribeResponse, add addFunc, check checkFunc) {
	for _, g := range resp.Groups {
		check(g.Group, g.ErrorCode)
		for _, m := range g.Members {
			for _, t := range m.Assignment.TopicPartitions {
				add(g.Group, t.Topic, t.Partitions)
			}
		}
	}
}

// streamsAssignments adds the input partitions of the active tasks.
func streamsAssignments(resp *kmsg.StreamsGroupDescribeResponse, add addFunc, check checkFunc) {
	for _, g := range resp.Groups {
		check(g.Group, g.ErrorCode)
		if g.Topology == nil {
			continue
		}
		inputs := make(map[string][]string)
		for _, s := range g.Topology.Subtopologies {
			inputs[s.SubtopologyID] = slices.Clone(s.SourceTopics)
			for _, t := range s.RepartitionSourceTopics {
				inputs[s.SubtopologyID] = append(inputs[s.SubtopologyID], t.Topic)
			}
		}
		for _, m := range g.Members {
			for _, tasks := range m.Assignment.ActiveTasks {
				for _, topic := range inputs[tasks.SubtopologyID] {
					add(g.Group, topic, tasks.Partitions)
				}
			}
		}
	}
}
