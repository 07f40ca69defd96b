package sim

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// rolling is an application in the middle of a rolling restart: its group has one member at the source, and one that wants to
// join at the target.
type rolling struct {
	session session // of the member at the source
	// interrupted means that the member at the source has lost its place, or has left.
	interrupted bool
	// copied is set once the target has an offset of the group, and joined once it has given the other member partitions.
	copied, joined bool
}

const rollingMember = "member"

func (l *clusterLink) rollingGroup() string { return l.source.label + "rolling" }

// keepHeartbeating joins the rolling group. answered gets the member's epoch or 0, and whether the response has partitions. It reports
// whether to go on.
func (l *clusterLink) keepHeartbeating(c *client, epoch int32, sending func(), answered func(protocol.ErrorCode, int32, bool) bool) {
	request := func() kmsg.Request {
		sending()
		return rollingHeartbeat(l.rollingGroup(), epoch)
	}
	c.askCoordinator(coordinator.KeyGroup, l.rollingGroup(), request, func(r kmsg.Response) {
		code, assigned := protocol.RequestTimedOut, false
		if resp, ok := r.(*kmsg.ConsumerGroupHeartbeatResponse); ok {
			code = protocol.ErrorCode(resp.ErrorCode)
			if code == protocol.None {
				epoch, assigned = resp.MemberEpoch, resp.Assignment != nil && len(resp.Assignment.Topics) > 0
			}
		}
		if code == protocol.FencedMemberEpoch || code == protocol.UnknownMemberID {
			epoch = 0
		}
		if code != protocol.None {
			c.lose(coordinator.KeyGroup, l.rollingGroup())
		}
		if answered(code, epoch, assigned) {
			c.w.AfterFunc(c.w.upTo(heartbeatPause), func() { l.keepHeartbeating(c, epoch, sending, answered) })
		}
	})
}

func rollingHeartbeat(group string, epoch int32) kmsg.Request {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch = 1, group, rollingMember, epoch
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames = int32(rebalanceTimeout.Milliseconds()), []string{topicName}
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return req
}

// startOldMember commits an offset at the source, and stays in the group until the source is quiet. Its session then expires.
func (l *clusterLink) startOldMember() {
	c, wasMember := l.source.newAdmin().client, false
	c.askCoordinator(coordinator.KeyGroup, l.rollingGroup(), func() kmsg.Request { return commitRequest(l.rollingGroup(), 0) },
		func(r kmsg.Response) {
			if r == nil || r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode != 0 {
				c.again(l.startOldMember)
				return
			}
			sending := func() { l.rolling.session.send(c, l.rollingGroup()) }
			l.keepHeartbeating(c, 0, sending, func(code protocol.ErrorCode, epoch int32, _ bool) bool {
				l.rolling.interrupted = l.rolling.interrupted || l.quiet || (wasMember && epoch == 0)
				if code == protocol.None {
					l.rolling.session.renew(l.source, l.rollingGroup(), false)
					wasMember = true
				}
				return !l.quiet
			})
		})
}

// oldMemberStays reports whether the source has had its member all the time since that joined.
func (l *clusterLink) oldMemberStays() bool {
	return !l.rolling.interrupted && l.rolling.session.holds(l.source, l.rollingGroup(), rollingMember)
}

// startNewMember tries to join at the target, once the group is known there.
func (l *clusterLink) startNewMember() {
	w := l.target
	if !l.quiet && !(l.rolling.copied && l.oldMemberStays()) {
		w.AfterFunc(pollPause, l.startNewMember)
		return
	}
	l.keepHeartbeating(w.newAdmin().client, 0, func() {}, func(_ protocol.ErrorCode, _ int32, assigned bool) bool {
		l.rolling.joined = assigned
		// A link that does not forward serves a second site, which admits members when it cannot ask the source.
		mustWait := l.settings.Forward != nil && l.stateOf(topicName) == operations.Mirroring && l.oldMemberStays()
		if l.rolling.joined && mustWait {
			w.failf("group %q has members on both clusters", l.rollingGroup())
		}
		return !l.rolling.joined
	})
}

// startForwardedProducers starts idempotent producers at the target, which go on through the promotion. The target's history
// checks their values.
func (l *clusterLink) startForwardedProducers() {
	l.target.counts.Faults["forwarding"]++
	for i := range int32(partitions) {
		p := l.target.produce(partition{topicName, i}, true)
		p.pace = pollPause
	}
}

// onlyForwarded reports whether the batches are all from the target's producers. The source may store one whose response was lost.
func (l *clusterLink) onlyForwarded(batches []recordbatch.Batch) bool {
	return !slices.ContainsFunc(batches, func(b recordbatch.Batch) bool { return !l.target.history.producers[b.ProducerID()] })
}
