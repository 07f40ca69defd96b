package sim

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

const (
	shareGroup = "takers"
	// Acknowledge types.
	accept, release = 1, 2
)

// sharer is a member of a share group (KIP-932). It fetches from one partition at a time, and accepts
// or releases the records. A record whose acceptance was confirmed must never be redelivered by the
// latest leader, and at the end all records must be accepted.
type sharer struct {
	*client
	name  string
	epoch int32
	topic [16]byte
	takes []int32 // assigned partitions
}

// shared holds the share group members' observations of one partition.
type shared struct {
	from     int64 // the lowest offset delivered to any member, -1 if none
	accepted map[int64]bool
	// perhaps holds the offsets that a member accepted without getting a confirmation.
	perhaps map[int64]bool
}

func (w *world) share() {
	s := &sharer{client: w.newClient("member of a share group")}
	s.name = fmt.Sprintf("%036d", s.id)
	s.heartbeat()
	s.take()
}

func (w *world) sharedOf(p int32) *shared {
	if w.shared[p] == nil {
		w.shared[p] = &shared{from: -1, accepted: map[int64]bool{}, perhaps: map[int64]bool{}}
	}
	return w.shared[p]
}

// heartbeat keeps the member in its group.
func (s *sharer) heartbeat() {
	s.askCoordinator(coordinator.KeyGroup, shareGroup, func() kmsg.Request {
		req := kmsg.NewPtrShareGroupHeartbeatRequest()
		req.Version, req.GroupID, req.MemberID, req.MemberEpoch = 1, shareGroup, s.name, s.epoch
		req.SubscribedTopicNames = []string{topicName}
		return req
	}, func(r kmsg.Response) {
		code := protocol.RequestTimedOut
		if r != nil {
			code = protocol.ErrorCode(r.(*kmsg.ShareGroupHeartbeatResponse).ErrorCode)
		}
		s.w.note("client %d: share heartbeat in epoch %d: %s", s.id, s.epoch, code)
		switch code {
		case protocol.None:
			s.epoch = r.(*kmsg.ShareGroupHeartbeatResponse).MemberEpoch
			if a := r.(*kmsg.ShareGroupHeartbeatResponse).Assignment; a != nil {
				s.takes = nil
				for _, t := range a.TopicPartitions {
					s.topic, s.takes = t.TopicID, t.Partitions
				}
			}
		case protocol.RequestTimedOut, protocol.NotCoordinator, protocol.CoordinatorNotAvailable, protocol.CoordinatorLoadInProgress:
			s.lose(coordinator.KeyGroup, shareGroup)
		case protocol.FencedMemberEpoch, protocol.UnknownMemberID:
			s.epoch = 0
		default:
			s.w.failf("a heartbeat of %s is refused: %s", s.name, code)
		}
		s.w.AfterFunc(s.w.upTo(heartbeatPause), s.heartbeat)
	})
}

// take fetches records from one partition, in a new share session.
func (s *sharer) take() {
	if s.idle = s.w.healing && len(s.takes) > 0 && s.w.allShared(); len(s.takes) == 0 || s.idle {
		s.again(s.take)
		return
	}
	from := partition{topicName, s.takes[s.w.rand.IntN(len(s.takes))]}
	var stale bool
	s.ask(from, func(to leader) kmsg.Request {
		stale = s.w.checks.logNamed(from).superseded(s.w.machine(to.node))
		group := shareGroup
		req := kmsg.NewPtrShareFetchRequest()
		req.Version, req.GroupID, req.MemberID = 1, &group, &s.name
		req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = 300, 1, 1<<16, 100, 100
		t, p := kmsg.NewShareFetchRequestTopic(), kmsg.NewShareFetchRequestTopicPartition()
		t.TopicID, p.Partition, p.PartitionMaxBytes = s.topic, from.index, 1<<16
		t.Partitions = append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
		return req
	}, func(r kmsg.Response) {
		if r == nil || !s.got(from, r.(*kmsg.ShareFetchResponse), stale) {
			delete(s.leaders, from)
			s.again(s.take)
		}
	})
}

// got checks and acknowledges the records in a response. It returns false if the response has an error.
//
// stale means that the node was a former leader. Until it learns that, it delivers from its own state, as
// in Kafka: ShareFetch carries no leader epoch, and acquiring records does not involve the coordinator.
func (s *sharer) got(from partition, r *kmsg.ShareFetchResponse, stale bool) bool {
	if r.ErrorCode != 0 {
		s.expect(from, protocol.ErrorCode(r.ErrorCode))
		return false
	}
	if len(r.Topics) == 0 || len(r.Topics[0].Partitions) == 0 {
		s.again(s.take)
		return true
	}
	p := &r.Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		s.expect(from, protocol.ErrorCode(p.ErrorCode))
		return false
	}
	s.w.note("client %d: acquired %v of %s", s.id, p.AcquiredRecords, from)
	all := s.w.sharedOf(from.index)
	for _, offset := range s.offsets(from, p) {
		if all.accepted[offset] && !stale {
			s.w.failf("%s: offset %d was accepted, and is delivered again", from, offset)
		}
		if all.from < 0 || offset < all.from {
			all.from = offset
		}
	}
	if len(p.AcquiredRecords) == 0 {
		s.again(s.take)
		return true
	}
	s.acknowledge(from, p)
	return true
}

// expect fails the simulation on an error that no fault explains.
func (s *sharer) expect(from partition, code protocol.ErrorCode) {
	s.w.note("client %d: %s of a share group: %s", s.id, from, code)
	switch code {
	case protocol.CoordinatorNotAvailable, protocol.CoordinatorLoadInProgress, protocol.NotCoordinator, protocol.RequestTimedOut,
		protocol.UnknownTopicID, protocol.ShareSessionNotFound, protocol.InvalidShareSessionEpoch, protocol.InvalidRecordState,
		protocol.FencedStateEpoch, protocol.NetworkException, protocol.NotEnoughReplicas, protocol.NotEnoughReplicasAfterAppend:
		return
	}
	if !elsewhere(code) {
		s.w.failf("%s: a share group member gets the unexpected error %s", from, code)
	}
}

// offsets returns the offsets of the acquired records in a response.
func (s *sharer) offsets(from partition, p *kmsg.ShareFetchResponseTopicPartition) (out []int64) {
	for rest := p.Records; len(rest) > 0; {
		var batch recordbatch.Batch
		var err error
		if batch, rest, err = recordbatch.Next(rest); errors.Is(err, recordbatch.ErrTruncated) {
			break
		} else if err != nil {
			s.w.failf("%s: invalid records in a share fetch response: %w", from, err)
		}
		for record, err := range batch.Records(0) {
			if err != nil {
				s.w.failf("%s: invalid records in a share fetch response: %w", from, err)
			}
			offset := batch.BaseOffset() + int64(record.OffsetDelta)
			for _, a := range p.AcquiredRecords {
				if offset >= a.FirstOffset && offset <= a.LastOffset {
					out = append(out, offset)
				}
			}
		}
	}
	return out
}

// acknowledge accepts or releases the acquired records.
func (s *sharer) acknowledge(from partition, p *kmsg.ShareFetchResponseTopicPartition) {
	how := int8(accept)
	if s.w.chance(0.1) {
		how = release
	}
	offsets := s.offsets(from, p)
	s.ask(from, func(leader) kmsg.Request {
		group := shareGroup
		req := kmsg.NewPtrShareAcknowledgeRequest()
		req.Version, req.GroupID, req.MemberID, req.ShareSessionEpoch = 1, &group, &s.name, 1
		t, rp := kmsg.NewShareAcknowledgeRequestTopic(), kmsg.NewShareAcknowledgeRequestTopicPartition()
		t.TopicID, rp.Partition = s.topic, from.index
		for _, a := range p.AcquiredRecords {
			b := kmsg.NewShareAcknowledgeRequestTopicPartitionAcknowledgementBatch()
			b.FirstOffset, b.LastOffset, b.AcknowledgeTypes = a.FirstOffset, a.LastOffset, []int8{how}
			rp.AcknowledgementBatches = append(rp.AcknowledgementBatches, b)
		}
		t.Partitions = append(t.Partitions, rp)
		req.Topics = append(req.Topics, t)
		return req
	}, func(r kmsg.Response) {
		s.stored(from, how, offsets, r)
		s.w.AfterFunc(s.w.upTo(s.w.pace), s.take)
	})
}

// stored records the result of an acknowledgement.
func (s *sharer) stored(from partition, how int8, offsets []int64, r kmsg.Response) {
	code := protocol.RequestTimedOut
	if r != nil {
		code = protocol.ErrorCode(r.(*kmsg.ShareAcknowledgeResponse).ErrorCode)
		if t := r.(*kmsg.ShareAcknowledgeResponse).Topics; code == protocol.None && len(t) > 0 && len(t[0].Partitions) > 0 {
			code = protocol.ErrorCode(t[0].Partitions[0].ErrorCode)
		}
	}
	if code != protocol.None {
		s.expect(from, code)
		delete(s.leaders, from)
	}
	if how != accept {
		return
	}
	known := s.w.sharedOf(from.index)
	for _, offset := range offsets {
		if code != protocol.None {
			known.perhaps[offset] = true
			continue
		}
		known.accepted[offset] = true
		s.w.counts.Taken++
	}
}

// allShared reports whether the share group has accepted every record that consumers have read,
// starting at the first record delivered to the group.
func (w *world) allShared() bool {
	for i := range int32(partitions) {
		known := w.sharedOf(i)
		for offset := range w.history.of(partition{topicName, i}).read {
			if offset >= known.from && known.from >= 0 && !known.accepted[offset] && !known.perhaps[offset] {
				return false
			}
		}
	}
	return true
}
