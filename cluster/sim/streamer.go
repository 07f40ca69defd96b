package sim

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

const (
	streamsGroup = "streamers"
	// streamsTasks is how many tasks the application has: one for each partition of the topics that it reads.
	streamsTasks = 2 * partitions
)

// streamsTopics lists the application's source topics, one for each subtopology.
var streamsTopics = []string{topicName, txnTopic}

// streamer is a member of a streams group (KIP-1071). It consumes nothing, but commits increasing
// offsets for its tasks, continuing from the previous owner's offset. It checks that a task has at
// most one owner at a time, that its committed offset never decreases, and that every task has an
// owner at the end. Sometimes a member leaves or dies, and a new member joins.
type streamer struct {
	*client
	name  string
	epoch int32
	owns  []partition // the input partitions of its tasks
	// next are the offsets to commit, for the tasks whose committed offset the member has read.
	next map[partition]int64
	// told is set if the coordinator knows what the member owns. Otherwise the next heartbeat reports it.
	told    bool
	session session
}

func (w *world) stream() {
	s := &streamer{client: w.newClient("member of a streams group")}
	w.streamers = append(w.streamers, s)
	s.begin()
}

// begin joins the group with a new member id. The previous member keeps its tasks until its session
// expires.
func (s *streamer) begin() {
	s.w.joined++
	s.name = fmt.Sprintf("%d-%d", s.id, s.w.joined)
	s.rejoin()
	s.heartbeat()
}

// rejoin drops the member's epoch and tasks, so that the next heartbeat joins again.
func (s *streamer) rejoin() { s.epoch, s.told, s.owns, s.next = 0, false, nil, map[partition]int64{} }

func (s *streamer) heartbeat() {
	s.askCoordinator(coordinator.KeyGroup, streamsGroup, s.request, func(r kmsg.Response) {
		code := protocol.RequestTimedOut
		if r != nil {
			code = protocol.ErrorCode(r.(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode)
		}
		if s.judge("heartbeat", code); code == protocol.None {
			s.told = true
			owned := s.owns
			s.take(r.(*kmsg.StreamsGroupHeartbeatResponse))
			s.session.renew(s.w, streamsGroup, revoked(owned, s.owns))
		}
		s.w.AfterFunc(s.w.upTo(heartbeatPause), s.turn)
	})
}

// request builds a heartbeat. It includes the member's tasks after a change or a lost response.
func (s *streamer) request() kmsg.Request {
	s.session.send(s.client, streamsGroup)
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = streamsGroup, s.name, s.epoch
	if s.epoch == 0 {
		req.ProcessID, req.RebalanceTimeoutMillis = &s.name, int32(rebalanceTimeout.Milliseconds())
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{}
		for i, topic := range streamsTopics {
			sub := kmsg.NewStreamsGroupHeartbeatRequestTopologySubtopology()
			sub.SubtopologyID, sub.SourceTopics = fmt.Sprint(i), []string{topic}
			req.Topology.Subtopologies = append(req.Topology.Subtopologies, sub)
		}
	}
	if !s.told {
		req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		for _, p := range s.owns {
			req.ActiveTasks = append(req.ActiveTasks, kmsg.TaskIDs{SubtopologyID: fmt.Sprint(slices.Index(streamsTopics, p.topic)), Partitions: []int32{p.index}})
		}
	}
	return req
}

// judge handles the error code of a response.
func (s *streamer) judge(what string, code protocol.ErrorCode) {
	s.w.note("client %d: %s of %s in epoch %d, owner of %v: %s", s.id, what, s.name, s.epoch, s.owns, code)
	switch code {
	case protocol.None:
	case protocol.RequestTimedOut, protocol.NotCoordinator, protocol.CoordinatorNotAvailable, protocol.CoordinatorLoadInProgress:
		s.told = false
		s.lose(coordinator.KeyGroup, streamsGroup)
	case protocol.FencedMemberEpoch, protocol.UnknownMemberID, protocol.GroupIDNotFound:
		s.rejoin()
	default:
		s.w.failf("%s of %s is refused: %s", what, s.name, code)
	}
}

// take applies the assignment in a response, and checks that no other live member owns its tasks.
func (s *streamer) take(r *kmsg.StreamsGroupHeartbeatResponse) {
	if r.MemberEpoch < s.epoch {
		s.w.failf("the epoch of %s goes back from %d to %d", s.name, s.epoch, r.MemberEpoch)
	}
	s.epoch = r.MemberEpoch
	if r.ActiveTasks == nil {
		return
	}
	var assigned []partition
	for i, topic := range streamsTopics {
		for _, t := range r.ActiveTasks {
			for _, p := range t.Partitions {
				if t.SubtopologyID == fmt.Sprint(i) {
					assigned = append(assigned, partition{topic, p})
				}
			}
		}
	}
	if !slices.Equal(assigned, s.owns) {
		s.told = false
	}
	for _, p := range assigned {
		for _, other := range s.w.streamers {
			if other != s && slices.Contains(other.owns, p) && other.session.holds(s.w, streamsGroup, other.name) {
				s.w.failf("%s is assigned the task of %s, which %s still owns", s.name, p, other.name)
			}
		}
	}
	for _, p := range s.owns {
		if !slices.Contains(assigned, p) {
			delete(s.next, p)
		}
	}
	s.owns = assigned
}

// turn chooses the member's next action.
func (s *streamer) turn() {
	switch {
	case s.w.healing:
		s.idle = s.w.streaming() == streamsTasks && len(s.next) == len(s.owns)
	case s.w.chance(0.02):
		s.leave()
		return
	case s.w.chance(0.02):
		s.begin()
		return
	}
	if len(s.owns) == 0 || s.w.chance(0.5) {
		s.heartbeat()
		return
	}
	p := s.owns[s.w.rand.IntN(len(s.owns))]
	switch _, ok := s.next[p]; {
	case !ok:
		s.read(p)
	case s.w.healing:
		s.heartbeat()
	default:
		s.commit(p)
	}
}

// leave sends a leave heartbeat and then, whatever the result, joins as a new member.
func (s *streamer) leave() {
	s.owns, s.epoch, s.told = nil, -1, true
	s.askCoordinator(coordinator.KeyGroup, streamsGroup, s.request, func(kmsg.Response) { s.begin() })
}

// read fetches the offset that a task's previous owner committed. An isolated coordinator may return a
// stale offset, as in Kafka; the member then asks again later.
func (s *streamer) read(p partition) {
	s.askCoordinator(coordinator.KeyGroup, streamsGroup, func() kmsg.Request {
		req := kmsg.NewPtrOffsetFetchRequest()
		req.Version, req.Group = 7, streamsGroup
		t := kmsg.NewOffsetFetchRequestTopic()
		t.Topic, t.Partitions = p.topic, []int32{p.index}
		req.Topics = append(req.Topics, t)
		return req
	}, func(r kmsg.Response) {
		if r == nil || r.(*kmsg.OffsetFetchResponse).ErrorCode != 0 {
			s.lose(coordinator.KeyGroup, streamsGroup)
			s.again(s.turn)
			return
		}
		offset, known := max(0, r.(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset), s.w.streamed[p] // -1 is none
		switch {
		case offset == known.acked, known.lost && offset == known.acked+1:
			s.next[p], s.w.streamed[p] = offset+1, stored{acked: offset}
		case offset > known.acked || s.w.healing:
			s.w.failf("the task of %s has offset %d, but the last committed offset is %d", p, offset, known.acked)
		}
		s.heartbeat()
	})
}

// commit commits the next offset of a task. No other member can commit for the task until this member
// reports that it has revoked it, which happens only after the response. If there is no response, the
// commit may still arrive later. The member then dies, and its commit must not take effect once
// another member owns the task.
func (s *streamer) commit(p partition) {
	offset := s.next[p]
	s.askCoordinator(coordinator.KeyGroup, streamsGroup, func() kmsg.Request {
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Version, req.Group, req.MemberID, req.Generation = 9, streamsGroup, s.name, s.epoch
		t, rp := kmsg.NewOffsetCommitRequestTopic(), kmsg.NewOffsetCommitRequestTopicPartition()
		t.Topic, rp.Partition, rp.Offset = p.topic, p.index, offset
		t.Partitions = append(t.Partitions, rp)
		req.Topics = append(req.Topics, t)
		return req
	}, func(r kmsg.Response) {
		code := protocol.RequestTimedOut
		if r != nil {
			code = protocol.ErrorCode(r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
		}
		known := s.w.streamed[p]
		switch code {
		case protocol.None:
			if offset <= known.acked {
				s.w.failf("%s commits offset %d of %s, a task that it no longer owns: offset %d was committed since", s.name, offset, p, known.acked)
			}
			s.next[p], s.w.streamed[p] = offset+1, stored{acked: offset}
			s.w.counts.Commits++
		case protocol.StaleMemberEpoch, protocol.UnknownMemberID: // the next heartbeat returns the reason
		case protocol.RequestTimedOut, protocol.NotCoordinator, protocol.CoordinatorNotAvailable, protocol.CoordinatorLoadInProgress:
			known.lost = true
			s.w.streamed[p] = known
			s.lose(coordinator.KeyGroup, streamsGroup)
			s.begin()
			return
		default:
			s.w.failf("a commit of %s is refused: %s", s.name, code)
		}
		s.heartbeat()
	})
}

// streaming is how many tasks of the application have an owner.
func (w *world) streaming() (n int) {
	for _, s := range w.streamers {
		n += len(s.owns)
	}
	return n
}
