package handlers

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/protocol"
	"kserver/security/acl"
)

// Metadata (key 3), versions 0-13.
//
// Returns the live brokers, with their endpoints for the client's listener, and the requested topics,
// or all topics sorted by name. A missing topic gets UNKNOWN_TOPIC_OR_PARTITION
// (INVALID_TOPIC_EXCEPTION for an illegal name, UNKNOWN_TOPIC_ID for an id). A topic that is named
// twice is returned once. As in Kafka, if any topic is requested by id, all names are ignored. Topics
// that the client may not describe are omitted from a full listing; if requested, they get
// TOPIC_AUTHORIZATION_FAILED whether or not they exist.
//
// If the request auto-creates a topic, the response waits for the topic and includes it. Kafka
// returns an error at once and lets the client retry, but some clients then treat the topic as
// already known and never consume it. The response also waits briefly for new leaders when a broker
// has just gone down. A connection that was told to look for another leader is closed instead: this broker
// would name itself again, and clients ask another broker only when they have no connection.
//
// A topic that the policy does not let the request create gets POLICY_VIOLATION. In Kafka, it only stays unknown.
// One that a cluster link would forward is never auto-created.
//
// Unlike in Kafka, a broker that knows no live broker lists itself, as when all stop together. After an
// empty list, librdkafka may never connect again.
//
// v0 an empty list means all topics · v1 null means all and empty means none; racks, controller,
// is_internal · v2 cluster id · v4 allow_auto_topic_creation (true in older versions) · v5 offline
// replicas · v6 LISTENER_NOT_FOUND instead of LEADER_NOT_AVAILABLE for a leader without the client's
// listener · v7 leader epoch · v8 authorized operations (KIP-430) · v9 flexible · v10 topic ids in
// responses · v11 no cluster operations · v12 topics by id (KIP-516) · v13 top-level error code
// (KIP-1102), never set here.
func handle03Metadata(b *Broker, r *Request) {
	if r.Client.sentAway.Swap(false) && b.Replicas.MayBeOutdated() {
		r.Close(replica.ErrMayBeReplaced)
		return
	}
	var req kmsg.MetadataRequest
	if !r.Decode(&req) {
		return
	}
	if !metadataTopicsValid(&req) {
		r.Reply(metadataRefused(&req))
		return
	}
	respond := func() {
		respondMetadata(b, r, &req, b.Configs.Topics.AutoCreate && (r.Version < 4 || req.AllowAutoTopicCreation), nil)
	}
	onWorker := r.async // true for large frames
	r.Async()
	if b.Control.AwaitLeaders(func() { r.Post(respond) }) {
		return
	}
	r.async = onWorker
	respond()
}

// metadataOnLoop is the maximum number of topics described on the event loop. Describing that many
// topics takes well under a millisecond.
const metadataOnLoop = 200

// respondMetadata responds to the request. If create is set, it first creates the missing topics. forbidden is
// nil until that has been tried, and then has the names that the topic policy refuses.
func respondMetadata(b *Broker, r *Request, req *kmsg.MetadataRequest, create bool, forbidden *sync.Map) {
	image := b.Image()
	all := req.Topics == nil || r.Version == 0 && len(req.Topics) == 0
	respond := func() {
		resp, missing := metadataResponse(b, r, image, req, all, create)
		if create && forbidden == nil && len(missing) > 0 && !b.Stopping.Load() {
			createTopics(b, r, missing, func(forbidden *sync.Map) { respondMetadata(b, r, req, create, forbidden) })
			return
		}
		for i := 0; forbidden != nil && i < len(resp.Topics); i++ {
			t := &resp.Topics[i]
			if _, ok := forbidden.Load(*t.Topic); ok && t.ErrorCode == int16(protocol.UnknownTopicOrPartition) {
				t.ErrorCode = int16(protocol.PolicyViolation)
			}
		}
		r.Reply(resp)
	}
	if n := len(req.Topics); all && image.TopicCount() > metadataOnLoop || n > metadataOnLoop {
		r.Async()
		b.Workers(small(0), respond)
		return
	}
	respond()
}

// autoCreateTimeout is how long a Metadata request waits for auto-created topics. It is well below the
// request timeout of clients.
const autoCreateTimeout = 2 * time.Second

// createTopics creates topics and calls done on the request's loop when each topic is ready or has
// failed, or after autoCreateTimeout.
func createTopics(b *Broker, r *Request, names []string, done func(forbidden *sync.Map)) {
	r.Async()
	r.Post(func() {
		ended, forbidden := false, new(sync.Map)
		end := func() {
			if !ended {
				ended = true
				done(forbidden)
			}
		}
		r.Await(autoCreateTimeout, end, end)
		b.Workers(small(0), func() {
			var pending atomic.Int64
			pending.Store(int64(len(names)))
			for _, name := range names {
				b.EnsureTopic(name, func(err error) {
					if protocol.CodeOf(err) == protocol.PolicyViolation {
						forbidden.Store(name, nil)
					}
					if pending.Add(-1) == 0 {
						r.Due()
					}
				})
			}
		})
	})
}

// metadataTopicsValid reports whether the request names its topics in a way its
// version allows.
func metadataTopicsValid(req *kmsg.MetadataRequest) bool {
	for i := range req.Topics {
		t := &req.Topics[i]
		if byID := t.TopicID != [16]byte{}; byID && req.Version < 12 || !byID && t.Topic == nil {
			return false
		}
	}
	return true
}

// metadataRefused returns the response to a request that fails metadataTopicsValid.
func metadataRefused(req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	resp := kmsg.NewPtrMetadataResponse()
	for i := range req.Topics {
		t := metadataTopic(req.Topics[i].Topic, protocol.InvalidRequest)
		if t.Topic == nil {
			t.Topic = new(string)
		}
		t.TopicID = req.Topics[i].TopicID
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

// metadataTopic returns a topic entry without partitions.
func metadataTopic(name *string, code protocol.ErrorCode) kmsg.MetadataResponseTopic {
	t := kmsg.NewMetadataResponseTopic()
	t.Topic, t.ErrorCode = name, int16(code)
	return t
}

// metadataResponse builds the response and lists the missing topics that could be created. It may run
// on the loop or on a worker.
func metadataResponse(
	b *Broker, r *Request, image *metadata.MetadataImage, req *kmsg.MetadataRequest, all, create bool,
) (resp *kmsg.MetadataResponse, missing []string) {
	resp = kmsg.NewPtrMetadataResponse()
	resp.ClusterID = &image.ClusterID
	alive := aliveBrokers(image, r.Client.Listener)
	resp.ControllerID = b.adminBroker(alive)
	for _, n := range alive {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{
			NodeID: n.ID, Host: n.endpoint.Host, Port: int32(n.endpoint.Port), Rack: n.Rack,
		})
	}
	if e, advertised := b.Endpoints[r.Client.Listener]; len(alive) == 0 && advertised {
		resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: b.Configs.NodeID, Host: e.Host, Port: e.Port}}
	}
	m := metadataTopics{b: b, r: r, image: image, create: create}
	switch {
	case all:
		m.out = make([]kmsg.MetadataResponseTopic, 0, image.TopicCount())
		for t := range r.visibleTopics(image.Topics()) {
			m.add(t)
		}
	case namesByID(req):
		m.byID(req)
	default:
		m.byName(req)
	}
	resp.Topics = m.out
	if req.IncludeTopicAuthorizedOperations {
		for i := range resp.Topics {
			if t := &resp.Topics[i]; t.Topic != nil && t.ErrorCode != int16(refusedTopic) {
				t.AuthorizedOperations = r.operations(acl.Topic, *t.Topic)
			}
		}
	}
	if req.IncludeClusterAuthorizedOperations && r.Version <= 10 {
		resp.AuthorizedOperations = r.clusterOperations()
	}
	return resp, m.missing
}

func namesByID(req *kmsg.MetadataRequest) bool {
	for i := range req.Topics {
		if req.Topics[i].TopicID != [16]byte{} {
			return true
		}
	}
	return false
}

// metadataTopics collects the topics of one response.
type metadataTopics struct {
	b       *Broker
	r       *Request
	image   *metadata.MetadataImage
	create  bool // auto-create missing topics
	out     []kmsg.MetadataResponseTopic
	missing []string // names of topics that could be created
}

func (m *metadataTopics) byID(req *kmsg.MetadataRequest) {
	seen := make(map[metadata.UUID]struct{}, len(req.Topics))
	for i := range req.Topics {
		id := metadata.UUID(req.Topics[i].TopicID)
		if _, ok := seen[id]; ok || id.IsZero() {
			continue
		}
		seen[id] = struct{}{}
		found, refused := m.r.visibleTopicByID(m.image, id)
		if found != nil {
			m.add(found)
			continue
		}
		code := protocol.UnknownTopicID
		if refused {
			code = refusedTopic
		}
		t := metadataTopic(nil, code)
		t.TopicID = id
		m.out = append(m.out, t)
	}
}

func (m *metadataTopics) byName(req *kmsg.MetadataRequest) {
	seen := make(map[string]struct{}, len(req.Topics))
	for i := range req.Topics {
		name := *req.Topics[i].Topic
		if _, ok := seen[name]; ok {
			continue
		}
		seen[name] = struct{}{}
		found, refused := m.r.visibleTopic(m.image, name)
		if refused {
			m.out = append(m.out, metadataTopic(&name, refusedTopic))
			continue
		}
		if found != nil {
			m.add(found)
			continue
		}
		code := protocol.UnknownTopicOrPartition
		if err := protocol.ValidateTopicName(name); err != nil {
			code = protocol.CodeOf(err)
		} else if m.create && !m.r.mayCreateTopic(name) {
			code = refusedTopic
		} else if !m.create || !m.image.HasLinks() || !m.b.Links.Reserves(name) {
			m.missing = append(m.missing, name)
		}
		t := metadataTopic(&name, code)
		t.IsInternal = protocol.IsInternalTopic(name)
		m.out = append(m.out, t)
	}
}

// add describes an existing topic.
func (m *metadataTopics) add(t *metadata.Topic) {
	out := metadataTopic(&t.Name, protocol.None)
	out.TopicID, out.IsInternal = t.ID, t.Internal
	out.Partitions = make([]kmsg.MetadataResponseTopicPartition, len(t.Partitions))
	for i, p := range t.Partitions {
		out.Partitions[i] = m.partition(t.Name, int32(i), p)
	}
	m.out = append(m.out, out)
}

func (m *metadataTopics) partition(topic string, index int32, p *metadata.Partition) kmsg.MetadataResponseTopicPartition {
	out := kmsg.NewMetadataResponseTopicPartition()
	v := m.b.view(m.image, topic, index, p, m.r.Client.Listener)
	if v.err == protocol.ListenerNotFound && m.r.Version < 6 {
		v.err = protocol.LeaderNotAvailable
	}
	out.Partition, out.Leader, out.LeaderEpoch = index, v.leader, p.LeaderEpoch
	out.Replicas, out.ISR, out.OfflineReplicas = p.Replicas, p.ISR, v.offline
	if m.r.Version == 0 {
		out.Replicas, out.ISR = m.reachable(p.Replicas), m.reachable(p.ISR)
		if v.err == protocol.None && (len(out.Replicas) < len(p.Replicas) || len(out.ISR) < len(p.ISR)) {
			v.err = protocol.ReplicaNotAvailable
		}
	}
	out.ErrorCode = int16(v.err)
	return out
}

// reachable returns the ids of the reachable brokers. It is needed because version 0 has no field for
// offline replicas.
func (m *metadataTopics) reachable(ids []int32) []int32 {
	var out []int32
	for _, id := range ids {
		if reachable(m.image, id, m.r.Client.Listener) {
			out = append(out, id)
		}
	}
	return out
}
