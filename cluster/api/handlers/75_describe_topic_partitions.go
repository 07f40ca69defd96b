package handlers

import (
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/security/acl"
)

// DescribeTopicPartitions (key 75), version 0 (KIP-966).
//
// Describes the named topics, or all topics for an empty list, in pages sorted by name. A page holds
// as many partitions as the request allows, at least one and at most
// max.request.partition.size.limit, and a cursor for the next page. If the request's cursor is not on
// a requested topic, every topic gets INVALID_REQUEST. Topics that the client may not describe get
// TOPIC_AUTHORIZATION_FAILED if they are named, and are omitted otherwise.
func handle75DescribeTopicPartitions(b *Broker, r *Request) {
	var req kmsg.DescribeTopicPartitionsRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrDescribeTopicPartitionsResponse()
	if !describePageValid(&req) {
		for i := range req.Topics {
			resp.Topics = append(resp.Topics, describedTopic(&req.Topics[i].Topic, protocol.InvalidRequest))
		}
		r.Reply(resp)
		return
	}
	image := b.Image()
	limit := max(min(b.Configs.Network.MaxDescribed, int(req.ResponsePartitionLimit)), 1)
	page := describePage{b: b, r: r, image: image, cursor: req.Cursor, remaining: limit, resp: resp}
	if len(req.Topics) == 0 {
		page.all()
	} else {
		page.named(req.Topics)
	}
	r.Reply(resp)
}

// describePageValid checks the cursor.
func describePageValid(req *kmsg.DescribeTopicPartitionsRequest) bool {
	if req.Cursor == nil {
		return true
	}
	named := len(req.Topics) == 0 || slices.ContainsFunc(req.Topics, func(t kmsg.DescribeTopicPartitionsRequestTopic) bool {
		return t.Topic == req.Cursor.Topic
	})
	return named && req.Cursor.Partition >= 0
}

// describedTopic returns a topic entry without partitions.
func describedTopic(name *string, code protocol.ErrorCode) kmsg.DescribeTopicPartitionsResponseTopic {
	t := kmsg.NewDescribeTopicPartitionsResponseTopic()
	t.Topic, t.ErrorCode = name, int16(code)
	return t
}

// describePage builds one page of the response.
type describePage struct {
	b         *Broker
	r         *Request
	image     *metadata.MetadataImage
	cursor    *kmsg.DescribeTopicPartitionsRequestCursor
	remaining int // partitions that still fit in the page
	resp      *kmsg.DescribeTopicPartitionsResponse
}

func (p *describePage) all() {
	topics := p.image.Topics()
	if p.cursor != nil {
		topics = p.image.TopicsFrom(p.cursor.Topic)
	}
	p.addAll(topics)
}

func (p *describePage) addAll(topics iter.Seq[*metadata.Topic]) {
	for t := range p.r.visibleTopics(topics) {
		if !p.add(t.Name, t) {
			return
		}
	}
}

func (p *describePage) named(topics []kmsg.DescribeTopicPartitionsRequestTopic) {
	names := make([]string, 0, len(topics))
	for i := range topics {
		if name := topics[i].Topic; p.cursor == nil || name >= p.cursor.Topic {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	var refused []kmsg.DescribeTopicPartitionsResponseTopic // returned on every page, as in Kafka
	fits := true
	for _, name := range names {
		if t, hidden := p.r.visibleTopic(p.image, name); hidden {
			refused = append(refused, describedTopic(&name, refusedTopic))
		} else if fits {
			fits = p.add(name, t)
		}
	}
	p.resp.Topics = append(p.resp.Topics, refused...)
}

// add describes as much of a topic as fits in the page; t is nil for a missing topic. It returns
// false if the page ends here.
func (p *describePage) add(name string, t *metadata.Topic) bool {
	if p.remaining == 0 {
		p.end(name, 0)
		return false
	}
	if t == nil {
		out := describedTopic(&name, protocol.UnknownTopicOrPartition)
		if err := protocol.ValidateTopicName(name); err != nil {
			out.ErrorCode = int16(protocol.CodeOf(err))
		}
		out.IsInternal, out.AuthorizedOperations = protocol.IsInternalTopic(name), p.r.operations(acl.Topic, name)
		p.resp.Topics = append(p.resp.Topics, out)
		return true
	}
	first := 0
	if p.cursor != nil && name == p.cursor.Topic {
		first = min(int(p.cursor.Partition), len(t.Partitions))
	}
	last := min(len(t.Partitions), first+p.remaining)
	out := describedTopic(&t.Name, protocol.None)
	out.TopicID, out.IsInternal, out.AuthorizedOperations = t.ID, t.Internal, p.r.operations(acl.Topic, name)
	for i := first; i < last; i++ {
		out.Partitions = append(out.Partitions, p.partition(t.Name, int32(i), t.Partitions[i]))
	}
	p.resp.Topics = append(p.resp.Topics, out)
	p.remaining -= last - first
	if last < len(t.Partitions) {
		p.end(name, int32(last))
		return false
	}
	return true
}

// end sets the cursor for the next page.
func (p *describePage) end(topic string, partition int32) {
	c := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
	c.Topic, c.Partition = topic, partition
	p.resp.NextCursor = &c
}

func (p *describePage) partition(topic string, index int32, from *metadata.Partition) kmsg.DescribeTopicPartitionsResponseTopicPartition {
	out := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
	v := p.b.view(p.image, topic, index, from, p.r.Client.Listener)
	out.Partition, out.LeaderID, out.LeaderEpoch = index, v.leader, from.LeaderEpoch
	out.Replicas, out.ISR, out.OfflineReplicas = from.Replicas, from.ISR, v.offline
	out.EligibleLeaderReplicas = append([]int32{}, from.ELR...)
	out.LastKnownELR = append([]int32{}, from.LastKnownELR...)
	return out
}
