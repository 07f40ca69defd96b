package handlers

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/security/acl"
)

// Authorization of requests for group offsets.

func checkOffsetCommit(r *Request, req *kmsg.OffsetCommitRequest) kmsg.Response {
	if !r.may(acl.Read, acl.Group, req.Group) {
		return refused(req, refusedGroup)
	}
	type result = kmsg.OffsetCommitResponseTopic
	results := func(resp *kmsg.OffsetCommitResponse) *[]result { return &resp.Topics }
	return responseIfEmpty(req, filterEntries(r, &req.Topics, results, func(t *kmsg.OffsetCommitRequestTopic) *result {
		code := r.checkOffsetsTopic(acl.Read, r.Version >= 10, t.Topic, t.TopicID)
		if code == protocol.None {
			return nil
		}
		out := &result{Topic: t.Topic, TopicID: t.TopicID}
		for i := range t.Partitions {
			p := kmsg.OffsetCommitResponseTopicPartition{Partition: t.Partitions[i].Partition, ErrorCode: int16(code)}
			out.Partitions = append(out.Partitions, p)
		}
		return out
	}))
}

// checkOffsetsTopic authorizes a topic whose offsets are committed or fetched. Newer versions of these
// requests have ids instead of names.
func (r *Request) checkOffsetsTopic(op acl.Operation, byID bool, name string, id [16]byte) protocol.ErrorCode {
	switch {
	case byID:
		return codeOf(r.checkTopicID(op, id))
	case !r.mayTopic(op, name):
		return refusedTopic
	}
	return protocol.None
}

func checkOffsetDelete(r *Request, req *kmsg.OffsetDeleteRequest) kmsg.Response {
	if refusal := r.checkGroup(req, acl.Delete, req.Group); refusal != nil {
		return refusal
	}
	removeDenied(r, req, &req.Topics, refusedTopic, func(t *kmsg.OffsetDeleteRequestTopic) bool { return r.mayTopic(acl.Read, t.Topic) })
	return nil
}

// checkOffsetFetch authorizes groups and topics. If the client asks for all topics, it omits those
// that the client may not describe.
func checkOffsetFetch(r *Request, req *kmsg.OffsetFetchRequest) kmsg.Response {
	if r.Version < 8 {
		return checkOffsetFetchOne(r, req)
	}
	type result = kmsg.OffsetFetchResponseGroup
	var refusedTopics [][]kmsg.OffsetFetchResponseGroupTopic // indexed by authorized entry, because a group may occur twice
	results := func(resp *kmsg.OffsetFetchResponse) *[]result { return &resp.Groups }
	left := filterEntries(r, &req.Groups, results, func(g *kmsg.OffsetFetchRequestGroup) *result {
		if !r.may(acl.Describe, acl.Group, g.Group) {
			return &result{Group: g.Group, ErrorCode: int16(refusedGroup)}
		}
		var refused []kmsg.OffsetFetchResponseGroupTopic
		g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.OffsetFetchRequestGroupTopic) bool {
			code := r.checkOffsetsTopic(acl.Describe, r.Version >= 10, t.Topic, t.TopicID)
			if code == protocol.None {
				return false
			}
			out := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, TopicID: t.TopicID}
			for _, index := range t.Partitions {
				out.Partitions = append(out.Partitions, noOffset(index, code))
			}
			refused = append(refused, out)
			return true
		})
		refusedTopics = append(refusedTopics, refused)
		return nil
	})
	passed := req.Groups
	r.editResponse(func(resp kmsg.Response) {
		groups := resp.(*kmsg.OffsetFetchResponse).Groups
		for i := range groups {
			g := &groups[i]
			if g.ErrorCode != 0 {
				continue
			}
			if passed[i].Topics == nil {
				g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.OffsetFetchResponseGroupTopic) bool {
					return !r.maySee(acl.Describe, acl.Topic, t.Topic)
				})
			}
			g.Topics = append(g.Topics, refusedTopics[i]...)
		}
	})
	return responseIfEmpty(req, left)
}

// noOffset returns a partition result with an error and no offset.
func noOffset(index int32, code protocol.ErrorCode) kmsg.OffsetFetchResponseGroupTopicPartition {
	return kmsg.OffsetFetchResponseGroupTopicPartition{
		Partition: index, Offset: -1, LeaderEpoch: -1, Metadata: new(string), ErrorCode: int16(code),
	}
}

// checkOffsetFetchOne is like checkOffsetFetch, for the versions that ask for one group.
func checkOffsetFetchOne(r *Request, req *kmsg.OffsetFetchRequest) kmsg.Response {
	switch {
	case !r.may(acl.Describe, acl.Group, req.Group) && r.Version < 2:
		return refused(req, refusedGroup)
	case !r.may(acl.Describe, acl.Group, req.Group):
		return failed(req, refusedGroup)
	case req.Topics != nil:
		removeDenied(r, req, &req.Topics, refusedTopic, func(t *kmsg.OffsetFetchRequestTopic) bool { return r.mayTopic(acl.Describe, t.Topic) })
		if req.Topics == nil {
			req.Topics = []kmsg.OffsetFetchRequestTopic{} // a null list would request all topics
		}
	default:
		r.editResponse(func(resp kmsg.Response) {
			o := resp.(*kmsg.OffsetFetchResponse)
			o.Topics = slices.DeleteFunc(o.Topics, func(t kmsg.OffsetFetchResponseTopic) bool {
				return !r.maySee(acl.Describe, acl.Topic, t.Topic)
			})
		})
	}
	return nil
}

// Authorization of requests for share group offsets.

func checkDescribeShareGroupOffsets(r *Request, req *kmsg.DescribeShareGroupOffsetsRequest) kmsg.Response {
	if !r.access.broker.enabled(r.Key) {
		return Refusal(req, protocol.UnsupportedVersion)
	}
	var refused []kmsg.DescribeShareGroupOffsetsResponseGroup
	req.Groups = slices.DeleteFunc(req.Groups, func(g kmsg.DescribeShareGroupOffsetsRequestGroup) bool {
		if r.may(acl.Describe, acl.Group, g.GroupID) {
			return false
		}
		out := kmsg.NewDescribeShareGroupOffsetsResponseGroup()
		out.GroupID, out.ErrorCode = g.GroupID, int16(refusedGroup)
		refused = append(refused, out)
		return true
	})
	withheld := make([][]kmsg.DescribeShareGroupOffsetsResponseGroupTopic, len(req.Groups)) // by entry: a group may occur twice
	for i := range req.Groups {
		g := &req.Groups[i]
		g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.DescribeShareGroupOffsetsRequestGroupTopic) bool {
			if r.mayTopic(acl.Describe, t.Topic) {
				return false
			}
			out := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopic()
			out.Topic = t.Topic
			for _, index := range t.Partitions {
				p := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopicPartition()
				p.Partition, p.StartOffset, p.Lag = index, -1, -1
				p.ErrorCode, p.ErrorMessage = int16(refusedTopic), new(refusedTopic.Message())
				out.Partitions = append(out.Partitions, p)
			}
			withheld[i] = append(withheld[i], out)
			return true
		})
	}
	r.editResponse(func(resp kmsg.Response) {
		d := resp.(*kmsg.DescribeShareGroupOffsetsResponse)
		for i := range d.Groups {
			if g := &d.Groups[i]; g.ErrorCode == 0 {
				g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.DescribeShareGroupOffsetsResponseGroupTopic) bool {
					return !r.maySee(acl.Describe, acl.Topic, t.Topic)
				})
				g.Topics = append(g.Topics, withheld[i]...)
			}
		}
		d.Groups = append(d.Groups, refused...)
	})
	return responseIfEmpty(req, len(req.Groups) > 0 || len(refused) == 0)
}

func checkAlterShareGroupOffsets(r *Request, req *kmsg.AlterShareGroupOffsetsRequest) kmsg.Response {
	if !r.access.broker.enabled(r.Key) {
		return Refusal(req, protocol.UnsupportedVersion)
	}
	if refusal := r.checkGroup(req, acl.Read, req.GroupID); refusal != nil {
		return refusal
	}
	removeDenied(r, req, &req.Topics, refusedTopic, func(t *kmsg.AlterShareGroupOffsetsRequestTopic) bool {
		return r.mayTopic(acl.Read, t.Topic)
	})
	return nil
}

func checkDeleteShareGroupOffsets(r *Request, req *kmsg.DeleteShareGroupOffsetsRequest) kmsg.Response {
	if !r.access.broker.enabled(r.Key) {
		return Refusal(req, protocol.UnsupportedVersion)
	}
	if refusal := r.checkGroup(req, acl.Delete, req.GroupID); refusal != nil {
		return refusal
	}
	removeDenied(r, req, &req.Topics, refusedTopic, func(t *kmsg.DeleteShareGroupOffsetsRequestTopic) bool {
		return r.mayTopic(acl.Read, t.Topic)
	})
	return nil
}
