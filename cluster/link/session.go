package link

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// lastFetchByName is the last version of Fetch that names its topics.
const lastFetchByName = 12

// session is the client's side of an incremental fetch session (KIP-227). A source may refuse one; all fetches are then full.
type session struct {
	id, epoch int32
	forgotten []route
}

// full reports whether the next request must list all partitions.
func (s *session) full() bool { return s.epoch == 0 }

// reset makes the next request replace the session.
func (s *session) reset() { s.epoch, s.forgotten = 0, nil }

// request begins the next request.
func (s *session) request(byID bool, maxBytes int) *kmsg.FetchRequest {
	req := newFetch(byID, maxBytes)
	req.SessionID, req.SessionEpoch = s.id, s.epoch
	for i := 0; i < len(s.forgotten) && !s.full(); i++ {
		r := s.forgotten[i]
		req.ForgottenTopics = append(req.ForgottenTopics,
			kmsg.FetchRequestForgottenTopic{Topic: r.Topic, TopicID: r.id, Partitions: []int32{r.Index}})
	}
	s.forgotten = nil
	return req
}

func (s *session) answered(resp *kmsg.FetchResponse) {
	if resp.ErrorCode != 0 || resp.SessionID == 0 {
		*s = session{}
		return
	}
	s.id, s.epoch = resp.SessionID, s.epoch%math.MaxInt32+1
}

// newFetch returns the request of a read_uncommitted consumer without a session.
func newFetch(byID bool, maxBytes int) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID, req.SessionEpoch = lastFetchByName, -1, -1
	req.MinBytes, req.MaxBytes, req.MaxWaitMillis = 1, int32(maxBytes), int32(fetchWait.Milliseconds())
	if req.UnknownTags.Set(protocol.TagEveryBatch, nil); byID {
		req.Version = req.MaxVersion()
	}
	return req
}

func addToFetch(req *kmsg.FetchRequest, r route, offset int64, maxBytes int32) {
	if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != r.Topic {
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: r.Topic, TopicID: r.id})
	}
	p, topic := kmsg.NewFetchRequestTopicPartition(), &req.Topics[len(req.Topics)-1]
	p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = r.Index, r.epoch, offset, maxBytes
	topic.Partitions = append(topic.Partitions, p)
}

// responseKey identifies a partition in a Fetch response, which has either the name or the id of its topic.
type responseKey struct {
	name  string
	id    metadata.UUID
	index int32
}

func (r route) responseKeys() [2]responseKey {
	return [2]responseKey{{name: r.Topic, index: r.Index}, {id: r.id, index: r.Index}}
}

func keyIn(resp *kmsg.FetchResponse, t *kmsg.FetchResponseTopic, index int32) responseKey {
	if resp.Version <= lastFetchByName {
		return responseKey{name: t.Topic, index: index}
	}
	return responseKey{id: t.TopicID, index: index}
}
