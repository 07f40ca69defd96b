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

// A member can invent any assignment. So the groups share maxAssigned partitions equally, but each gets minAssigned.
const maxAssigned, minAssigned = 50_000, 200

const maxTopicBytes = 249

// assignmentError tells [Tracker.Read] which groups could not be described.
type assignmentError struct {
	error
	groups map[string]bool
}

func (e assignmentError) Unwrap() error { return e.error }

// AddAssigned adds to the commits of groups the partitions that their members hold without a committed
// offset. ask passes a describe request to the coordinators, and may return a partial response with its
// error. Groups that are missing from commits stay missing.
func AddAssigned(
	ctx context.Context, groups []Group, commits map[string]map[TopicPartition]Commit,
	ask func(context.Context, kmsg.Request) (kmsg.Response, error),
) error {
	classic, consumer := kmsg.NewPtrDescribeGroupsRequest(), kmsg.NewPtrConsumerGroupDescribeRequest()
	var requests []kmsg.Request
	unknown := make(map[string]bool)
	for _, g := range groups {
		switch {
		case commits[g.Name] == nil, g.Share(), strings.EqualFold(g.State, "empty"):
			continue
		case strings.EqualFold(g.Type, "consumer"):
			consumer.Groups = append(consumer.Groups, g.Name)
		case strings.EqualFold(g.Type, "streams"):
			requests = append(requests, &kmsg.StreamsGroupDescribeRequest{Groups: []string{g.Name}})
		default:
			classic.Groups = append(classic.Groups, g.Name)
		}
		unknown[g.Name] = true
	}
	if len(classic.Groups) > 0 {
		requests = append(requests, classic)
	}
	if len(consumer.Groups) > 0 {
		requests = append(requests, consumer)
	}
	added, share := make(map[string]int), max(minAssigned, maxAssigned/max(len(classic.Groups)+len(consumer.Groups), 10))
	add := func(group, topic string, partitions []int32) {
		if commits[group] == nil || topic == "" || len(topic) > maxTopicBytes {
			return
		}
		for _, partition := range partitions {
			p := TopicPartition{topic, partition}
			if _, ok := commits[group][p]; !ok && added[group] < share {
				commits[group][p] = Commit{Offset: Unknown, Records: Unknown}
				added[group]++
			}
		}
	}
	var errs []error
	check := func(group string, code int16) {
		if code == 0 || code == kerr.GroupIDNotFound.Code { // a group that was deleted meanwhile holds nothing
			delete(unknown, group)
		} else {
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
	if err := errors.Join(errs...); err != nil {
		return assignmentError{err, unknown}
	}
	return nil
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
