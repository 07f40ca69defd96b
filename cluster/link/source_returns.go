package link

import (
	"cmp"
	"errors"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/security/acl"
)

// returnsClass is the connection for commits, which wait for replication and would delay the questions about members.
const returnsClass = "returns"

// needsToCommit is the permission for OffsetCommit besides Read on the topics, which the link has anyway.
const needsToCommit = "Read on the group"

var errHasMembers = errors.New("the group has members at the source")

// findCoordinator may create the source's offsets topic, so only a link that forwards calls it.
func (s *source) findCoordinator(t *serial.Task, name string) (broker int32, _ error) {
	resp, err := askAny[*kmsg.FindCoordinatorResponse](t, s, groupsClass, func() kmsg.Request {
		return &kmsg.FindCoordinatorRequest{CoordinatorKey: name}
	})
	if err != nil {
		return 0, err
	}
	return resp.NodeID, refusal(resp.ErrorCode, "Describe on the group")
}

// commit sets offsets of a group as an admin client does. They get no leader epoch, because the source does not know this cluster's.
func (s *source) commit(t *serial.Task, broker int32, name string, offsets []group.CopiedOffset) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = name
	for _, o := range offsets {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != o.Topic {
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: o.Topic})
		}
		p, topic := kmsg.NewOffsetCommitRequestTopicPartition(), &req.Topics[len(req.Topics)-1]
		p.Partition, p.Offset, p.Metadata = o.Partition, o.Offset, new(string(o.Metadata))
		topic.Partitions = append(topic.Partitions, p)
	}
	resp, err := ask[*kmsg.OffsetCommitResponse](t, s, channel{broker, returnsClass}, req)
	if err != nil {
		return err
	}
	code, answered := int16(0), 0
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			code, answered = cmp.Or(code, p.ErrorCode), answered+1
		}
	}
	switch protocol.ErrorCode(code) {
	case protocol.UnknownMemberID, protocol.RebalanceInProgress, protocol.IllegalGeneration:
		return errHasMembers
	case protocol.TopicAuthorizationFailed:
		return refusal(code, "Read on the topic")
	case protocol.None:
		if answered < len(offsets) {
			return errOmitted
		}
	}
	return refusal(code, needsToCommit)
}

// tryReturns adds to a trial the groups whose offsets the link's user may not commit. It asks about a sample, which finds the
// missing permissions in time.
func (l *link) tryReturns(t *serial.Task, o *omissions) error {
	groups, err := l.source.groups(t, l.selects, &omissions{}, map[int32]error{})
	if err != nil {
		return err
	}
	groups = distinct(groups)
	return serial.Each(t, groupsAtOnce, groups[:min(len(groups), groupSample)], func(t *serial.Task, g *sourceGroup) error {
		req := &kmsg.DescribeGroupsRequest{Groups: []string{g.name}, IncludeAuthorizedOperations: true}
		resp, err := ask[*kmsg.DescribeGroupsResponse](t, l.source, channel{g.broker, groupsClass}, req)
		if err != nil {
			return err
		}
		for _, described := range resp.Groups {
			told := described.ErrorCode == 0 && described.AuthorizedOperations != math.MinInt32
			if !g.share && told && !acl.Operations(described.AuthorizedOperations).Has(acl.Read) {
				o.faults = append(o.faults, notReturned(g.name, refusal(int16(protocol.GroupAuthorizationFailed), needsToCommit)))
			}
		}
		return nil
	})
}
