package link

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/security/acl"
)

const (
	// reliableEpochs is the first version of Metadata whose leader epochs are never stale (KAFKA-9212).
	reliableEpochs = 9
	// maxOffset leaves room for the records after a promotion.
	maxOffset = 1 << 62
)

var (
	errTopicGone    = stopf("the source has no such topic, or hides it from the link's user")
	errTopicDeleted = stopf("the source has no such topic")
	errRecreated    = stopf("the topic was deleted and created again at the source" + copyAgain)
	errNoLeader     = errors.New("the partition has no leader at the source")
	errOmitted      = errors.New("the source's response leaves it out")
)

// catalog is what a Metadata response of the source says.
type catalog struct {
	clusterID string
	topics    map[string]*sourceTopic
}

type sourceTopic struct {
	id       metadata.UUID
	internal bool
	err      error
	replicas int
	leaders  []leader // by partition
	// allowed is what the link's user may do, or 0 if the source has not said that.
	allowed acl.Operations
}

func (t *sourceTopic) denies(op acl.Operation) bool { return t.allowed != 0 && !t.allowed.Has(op) }

// leader is the leader of a source partition. Its epoch may be -1.
type leader struct{ broker, epoch int32 }

// catalog describes the named topics, or all if names is nil. With permissions, a topic that cannot be read has an error.
func (s *source) catalog(t *serial.Task, names []string, permissions bool) (*catalog, error) {
	resp, err := askAny[*kmsg.MetadataResponse](t, s, "metadata", func() kmsg.Request { return metadataRequest(names, permissions) })
	switch {
	case err != nil:
		return nil, err
	case len(resp.Brokers) == 0 || len(resp.Brokers) > maxSourceBrokers:
		return nil, fmt.Errorf("the source lists %d brokers, and a link needs 1 to %d", len(resp.Brokers), maxSourceBrokers)
	}
	s.brokers = map[int32]peer.Node{}
	for _, b := range resp.Brokers {
		s.brokers[b.NodeID] = peer.Node{ID: b.NodeID, Host: b.Host, Port: b.Port}
	}
	c := &catalog{clusterID: *cmp.Or(resp.ClusterID, new("")), topics: map[string]*sourceTopic{}}
	for i := range resp.Topics {
		if name := resp.Topics[i].Topic; name != nil && protocol.ValidateTopicName(*name) == nil {
			c.topics[*name] = topicIn(&resp.Topics[i], resp.Version, permissions)
		}
	}
	return c, nil
}

func metadataRequest(names []string, permissions bool) kmsg.Request {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation, req.IncludeTopicAuthorizedOperations = false, permissions
	if names != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, len(names))
	}
	for i := range names {
		req.Topics[i].Topic = &names[i]
	}
	return req
}

// compareLeaders asks further brokers about the named topics, and takes any newer leaders. A broker that is cut off from its
// cluster still names itself, and would report an old end.
func (s *source) compareLeaders(t *serial.Task, c *catalog, names []string) {
	const witnesses = 3
	ids := s.brokerIDs()
	_ = serial.Each(t, witnesses, ids[:min(witnesses, len(ids))], func(t *serial.Task, id int32) error {
		resp, err := ask[*kmsg.MetadataResponse](t, s, channel{id, "offsets"}, metadataRequest(names, false))
		for i := 0; err == nil && i < len(resp.Topics); i++ {
			known, other := c.topics[*cmp.Or(resp.Topics[i].Topic, new(""))], topicIn(&resp.Topics[i], resp.Version, false)
			for j := 0; known != nil && known.id == other.id && j < min(len(known.leaders), len(other.leaders)); j++ {
				if other.leaders[j].epoch > known.leaders[j].epoch {
					known.leaders[j] = other.leaders[j]
				}
			}
		}
		return nil
	})
}

func topicIn(t *kmsg.MetadataResponseTopic, version int16, permissions bool) *sourceTopic {
	topic, code := &sourceTopic{id: t.TopicID, internal: t.IsInternal}, protocol.ErrorCode(t.ErrorCode)
	if permissions {
		topic.allowed = acl.Operations(max(t.AuthorizedOperations, 0))
	}
	if code == protocol.None && topic.denies(acl.Read) {
		code = protocol.TopicAuthorizationFailed
	}
	topic.err = refusal(int16(code), "Read on the topic")
	if code == protocol.UnknownTopicOrPartition {
		topic.err = errTopicDeleted // a topic that ACLs hide has another code
	}
	topic.leaders = slices.Repeat([]leader{{metadata.NoLeader, -1}}, len(t.Partitions))
	for _, p := range t.Partitions {
		if p.Partition < 0 || int(p.Partition) >= len(topic.leaders) {
			return &sourceTopic{err: errors.New("the source lists its partitions with a gap")}
		}
		if version < reliableEpochs {
			p.LeaderEpoch = -1
		}
		topic.leaders[p.Partition], topic.replicas = leader{p.Leader, p.LeaderEpoch}, max(topic.replicas, len(p.Replicas))
	}
	return topic
}

// topic returns the topic from which a mirror was made.
func (c *catalog) topic(name string, id metadata.UUID) (*sourceTopic, error) {
	switch t := c.topics[name]; {
	case t == nil:
		return nil, errTopicGone
	case t.err != nil:
		return nil, t.err
	case !id.IsZero() && !t.id.IsZero() && t.id != id:
		return nil, errRecreated
	default:
		return t, nil
	}
}

// route is where a partition of the source is read. id is zero if it is read by name.
type route struct {
	operations.Partition
	id metadata.UUID
	leader
}

func (c *catalog) route(p operations.Partition, id metadata.UUID) (route, error) {
	switch t, err := c.topic(p.Topic, id); {
	case err != nil:
		return route{}, err
	case p.Index < 0 || int(p.Index) >= len(t.leaders):
		return route{}, stopf("the topic has only %d partitions at the source", len(t.leaders))
	case t.leaders[p.Index].broker < 0:
		return route{}, errNoLeader
	default:
		return route{p, t.id, t.leaders[p.Index]}, nil
	}
}

// answers holds a value or an error for each item of a request.
type answers[K comparable, V any] struct {
	values map[K]V
	errs   map[K]error
}

func newAnswers[K comparable, V any]() answers[K, V] { return answers[K, V]{map[K]V{}, map[K]error{}} }

func (a answers[K, V]) get(key K) (V, error) {
	v, ok := a.values[key]
	if !ok {
		return v, cmp.Or(a.errs[key], errOmitted)
	}
	return v, a.errs[key]
}

// has reports whether the request had the item.
func (a answers[K, V]) has(key K) bool {
	_, asked := a.errs[key]
	return asked
}

type offsets = answers[operations.Partition, int64]

// listOffsets asks the leaders for the offset of a timestamp, which may be one of the special ones.
func (s *source) listOffsets(t *serial.Task, class string, routes []route, timestamp int64) offsets {
	found, byBroker := newAnswers[operations.Partition, int64](), map[int32][]route{}
	for _, r := range routes {
		byBroker[r.broker] = append(byBroker[r.broker], r)
	}
	_ = serial.Each(t, len(byBroker), slices.Sorted(maps.Keys(byBroker)), func(t *serial.Task, broker int32) error {
		resp, err := s.askOffsets(t, channel{broker, class}, byBroker[broker], timestamp)
		for _, r := range byBroker[broker] {
			found.errs[r.Partition] = cmp.Or(err, errOmitted)
		}
		for i := 0; err == nil && i < len(resp.Topics); i++ {
			for _, p := range resp.Topics[i].Partitions {
				key := operations.Partition{Topic: resp.Topics[i].Topic, Index: p.Partition}
				valid := p.Offset < maxOffset && (p.Offset >= 0 || timestamp >= 0)
				if found.errs[key] != nil && (valid || p.ErrorCode != 0) {
					found.values[key], found.errs[key] = p.Offset, refusal(p.ErrorCode, "Read on the topic")
				}
			}
		}
		return nil
	})
	return found
}

func (s *source) askOffsets(t *serial.Task, on channel, routes []route, timestamp int64) (*kmsg.ListOffsetsResponse, error) {
	req := offsetsRequest(routes, timestamp)
	if timestamp < 0 {
		return ask[*kmsg.ListOffsetsResponse](t, s, on, req)
	}
	req.Version = req.MaxVersion()
	resp, err := s.exchange(t, on, req, searchTimeout, nil)
	typed, _ := resp.(*kmsg.ListOffsetsResponse)
	return typed, err
}

func offsetsRequest(routes []route, timestamp int64) *kmsg.ListOffsetsRequest {
	req, at := kmsg.NewPtrListOffsetsRequest(), map[string]int{}
	for _, r := range routes {
		if _, listed := at[r.Topic]; !listed {
			at[r.Topic], req.Topics = len(req.Topics), append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: r.Topic})
		}
		p, topic := kmsg.NewListOffsetsRequestTopicPartition(), &req.Topics[at[r.Topic]]
		p.Partition, p.CurrentLeaderEpoch, p.Timestamp = r.Index, r.epoch, timestamp
		topic.Partitions = append(topic.Partitions, p)
	}
	req.ReplicaID = -1
	return req
}

// ends returns the high watermarks of all partitions of the mirrors at the source.
func (s *source) ends(t *serial.Task, mirrors []*mirror) (offsets, error) {
	names := []string{}
	for _, m := range mirrors {
		names = append(names, m.Name)
	}
	c, err := s.catalog(t, names, false)
	if err != nil {
		return offsets{}, err
	}
	s.compareLeaders(t, c, names)
	var routes []route
	unrouted := map[operations.Partition]error{}
	for _, m := range mirrors {
		for i := range max(len(m.Partitions), len(cmp.Or(c.topics[m.Name], &sourceTopic{}).leaders)) {
			if r, err := c.route(m.partition(i), m.SourceID); err != nil {
				unrouted[m.partition(i)] = err
			} else {
				routes = append(routes, r)
			}
		}
	}
	ends := s.listOffsets(t, "offsets", routes, protocol.LatestTimestamp)
	maps.Copy(ends.errs, unrouted)
	return ends, nil
}
