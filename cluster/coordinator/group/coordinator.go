package group

import (
	"math"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// Client describes the client that sent a request.
type Client struct {
	ID   string // client.id of the request, "" if none; may alias the request
	Host string // as Kafka shows it: "/127.0.0.1"
	// MaySee and MayCreate check the client's ACLs for a topic; nil allows every topic. They may be
	// called from any goroutine.
	MaySee, MayCreate func(topic string) bool
	// Held means that the member waits for a cluster link. Its join or heartbeat is served, but gives the group no new mirror.
	Held bool
}

// Coordinator is the group coordinator of one broker, for the partitions of
// __consumer_offsets that the broker leads. All methods may be called from any
// goroutine and none waits for the disk.
//
// The request methods call reply exactly once, from any goroutine and possibly before they return.
// Until then, the caller must not modify the request or the memory that its strings alias; the
// coordinator keeps no reference afterwards. reply owns the response, but must not modify its byte
// slices.
type Coordinator struct {
	cfg        Config
	runtime    *coordinator.Runtime
	metrics    Metrics
	partitions atomic.Int32 // of __consumer_offsets
	// droppingOldest is set while dropOldest runs.
	droppingOldest atomic.Bool
}

// New returns a coordinator that owns no partitions yet; see Load.
func New(cfg Config) (*Coordinator, error) {
	cfg.EnsureDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	c := &Coordinator{cfg: cfg}
	c.partitions.Store(cfg.OffsetsTopicPartitions)
	runtime, err := coordinator.NewRuntime(coordinator.Config{
		Topic:        TopicName,
		Storage:      cfg.Storage,
		Codec:        cfg.Codec,
		Clock:        cfg.Clock,
		Majority:     cfg.Majority,
		Timer:        cfg.Timer,
		Logger:       cfg.Logger,
		WriteTimeout: cfg.OffsetsCommitTimeout,
		MaxWaiting:   cfg.MaxWaiting,
		Loaders:      cfg.Loaders,
		Background:   cfg.Background,
		NewState:     c.newState,
	})
	if err != nil {
		return nil, err
	}
	c.runtime = runtime
	return c, nil
}

func (c *Coordinator) newState(partition int32) coordinator.State {
	s := newShard(partition, &c.cfg, &c.metrics)
	s.reviewKept = c.reviewKept
	s.resume = func(fn func(*coordinator.Event)) {
		c.resume(partition, func(ev *coordinator.Event, current *shard) {
			if current == s {
				fn(ev)
			}
		}, ignoreRefusal)
	}
	return s
}

// SetPartitions sets the actual partition count of __consumer_offsets, which overrides the
// configured count. Call it before the first Load.
func (c *Coordinator) SetPartitions(n int32) { c.partitions.Store(n) }

// PartitionFor is the partition of __consumer_offsets that holds a group.
func (c *Coordinator) PartitionFor(group string) int32 {
	return protocol.CoordinatorPartition(group, c.partitions.Load())
}

// Load starts to coordinate a partition that this broker leads as of leaderEpoch. Requests for its
// groups fail with COORDINATOR_LOAD_IN_PROGRESS until the log is replayed.
func (c *Coordinator) Load(partition, leaderEpoch int32) { c.runtime.Load(partition, leaderEpoch) }

// Unload stops coordinating a partition that another broker leads as of leaderEpoch, or whose topic
// was deleted (leaderEpoch -1). Parked requests get NOT_COORDINATOR.
func (c *Coordinator) Unload(partition, leaderEpoch int32) { c.runtime.Unload(partition, leaderEpoch) }

// Close unloads all partitions. Later requests get COORDINATOR_NOT_AVAILABLE.
func (c *Coordinator) Close() { c.runtime.Close() }

// Metrics returns the coordinator's counters.
func (c *Coordinator) Metrics() *Metrics { return &c.metrics }

// RuntimeMetrics returns the counters of the underlying coordinator.Runtime.
func (c *Coordinator) RuntimeMetrics() *coordinator.Metrics { return c.runtime.Metrics() }

// TopicsDeleted removes the offsets of deleted topics from every group on this broker. As in Kafka, a
// shard that is loading misses the deletion. Its offsets stay until they expire, and their topic id
// keeps them from applying to a new topic of the same name.
func (c *Coordinator) TopicsDeleted(deleted []TopicInfo) {
	for _, p := range c.runtime.Partitions() {
		c.resume(p, func(ev *coordinator.Event, s *shard) {
			s.topicsDeleted(ev, deleted)
		}, func(code protocol.ErrorCode) {
			c.cfg.Logger.Warn("cannot remove the offsets of deleted topics", "partition", p, "err", code.String())
		})
	}
}

// do runs fn on a partition's shard.
func (c *Coordinator) do(partition int32, fn func(*coordinator.Event, *shard), refused func(protocol.ErrorCode)) {
	c.runtime.Do(partition, func(ev *coordinator.Event, s coordinator.State) { fn(ev, s.(*shard)) }, refused)
}

// resume is like do, for a step that no client would retry; see coordinator.Runtime.Continue.
func (c *Coordinator) resume(partition int32, fn func(*coordinator.Event, *shard), refused func(protocol.ErrorCode)) {
	c.runtime.Continue(partition, func(ev *coordinator.Event, s coordinator.State) { fn(ev, s.(*shard)) }, refused)
}

// JoinGroup handles JoinGroup v0-9.
func (c *Coordinator) JoinGroup(client Client, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse)) {
	version := req.Version
	answer := func(resp *kmsg.JoinGroupResponse) {
		if version < joinNullableProtocol && resp.Protocol == nil {
			none := ""
			resp.Protocol = &none
		}
		reply(resp)
	}
	session := int64(req.SessionTimeoutMillis)
	switch {
	case !validName(req.Group):
		answer(joinError(req.MemberID, protocol.InvalidGroupID))
		return
	case session < c.cfg.MinSessionTimeout.Milliseconds(), session > c.cfg.MaxSessionTimeout.Milliseconds():
		answer(joinError(req.MemberID, protocol.InvalidSessionTimeout))
		return
	case !validJoin(req):
		answer(joinError(req.MemberID, protocol.InvalidRequest))
		return
	}
	c.do(c.PartitionFor(req.Group), func(ev *coordinator.Event, s *shard) {
		s.joinGroup(ev, joinRequest{JoinGroupRequest: req, client: client, reply: answer})
	}, func(code protocol.ErrorCode) { answer(joinError("", code)) })
}

// SyncGroup handles SyncGroup v0-5.
func (c *Coordinator) SyncGroup(req *kmsg.SyncGroupRequest, reply func(*kmsg.SyncGroupResponse)) {
	switch {
	case req.Version >= syncNamesProtocol && (req.ProtocolType == nil || req.Protocol == nil):
		reply(syncError(protocol.InconsistentGroupProtocol))
		return
	case req.Group == "":
		reply(syncError(protocol.InvalidGroupID))
		return
	}
	c.do(c.PartitionFor(req.Group), func(ev *coordinator.Event, s *shard) {
		s.syncGroup(ev, req, reply)
	}, func(code protocol.ErrorCode) { reply(syncError(code)) })
}

// Heartbeat handles Heartbeat v0-4. While the group is loading, it returns NONE, as Kafka does, so
// that members do not rejoin.
func (c *Coordinator) Heartbeat(req *kmsg.HeartbeatRequest, reply func(*kmsg.HeartbeatResponse)) {
	answer := func(code protocol.ErrorCode) {
		resp := kmsg.NewPtrHeartbeatResponse()
		if code != protocol.CoordinatorLoadInProgress {
			resp.ErrorCode = int16(code)
		}
		reply(resp)
	}
	if req.Group == "" {
		answer(protocol.InvalidGroupID)
		return
	}
	c.do(c.PartitionFor(req.Group), func(ev *coordinator.Event, s *shard) {
		result := s.heartbeat(ev, req)
		ev.Answer(func(code protocol.ErrorCode) {
			if code == protocol.None {
				code = result
			}
			answer(code)
		})
	}, answer)
}

// LeaveGroup handles LeaveGroup v0-5.
func (c *Coordinator) LeaveGroup(req *kmsg.LeaveGroupRequest, reply func(*kmsg.LeaveGroupResponse)) {
	fail := func(code protocol.ErrorCode) {
		resp := kmsg.NewPtrLeaveGroupResponse()
		resp.ErrorCode = int16(code)
		reply(resp)
	}
	if req.Group == "" {
		fail(protocol.InvalidGroupID)
		return
	}
	leaving := req.Members
	if req.Version < leaveBatch {
		leaving = []kmsg.LeaveGroupRequestMember{{MemberID: req.MemberID}}
	}
	c.do(c.PartitionFor(req.Group), func(ev *coordinator.Event, s *shard) {
		left := s.leaveGroup(ev, req.Group, leaving)
		ev.Answer(func(code protocol.ErrorCode) {
			if code != protocol.None {
				fail(code)
				return
			}
			resp := kmsg.NewPtrLeaveGroupResponse()
			if req.Version < leaveBatch {
				resp.ErrorCode = left[0].ErrorCode
			} else {
				resp.Members = left
			}
			reply(resp)
		})
	}, fail)
}

// OffsetCommit handles OffsetCommit v2-10. Unknown partitions get their error without a group
// lookup, and if all are unknown, the request never reaches the shard. An empty group id is valid.
func (c *Coordinator) OffsetCommit(req *kmsg.OffsetCommitRequest, reply func(*kmsg.OffsetCommitResponse)) {
	c.ObservedCommit(req, nil, reply)
}

// ObservedCommit is OffsetCommit. Before reply, it calls observe, unless that is nil, with the offsets that it has tried to write.
// A code other than NONE means that the write may have failed.
func (c *Coordinator) ObservedCommit(
	req *kmsg.OffsetCommitRequest, observe func(*Replaced, protocol.ErrorCode), reply func(*kmsg.OffsetCommitResponse),
) {
	resp, items := c.commitResponse(req)
	if len(items) == 0 {
		reply(resp)
		return
	}
	fail := func(code protocol.ErrorCode) {
		setCodes(items, code)
		reply(resp)
	}
	if len(req.Group) > math.MaxInt16 {
		fail(protocol.InvalidGroupID)
		return
	}
	c.do(c.PartitionFor(req.Group), func(ev *coordinator.Event, s *shard) {
		var replaced *Replaced
		if observe != nil {
			replaced = s.offsetsOf(req.Group, items)
		}
		s.commitOffsets(ev, req, items)
		ev.Answer(func(code protocol.ErrorCode) {
			if observe != nil {
				replaced.keepAccepted(items)
				observe(replaced, code)
			}
			if code != protocol.None {
				setCodes(items, code)
			}
			reply(resp)
		})
	}, fail)
}

// OffsetFetch handles OffsetFetch v1-10.
func (c *Coordinator) OffsetFetch(req *kmsg.OffsetFetchRequest, reply func(*kmsg.OffsetFetchResponse)) {
	groups := req.Groups
	if req.Version < fetchBatch {
		groups = []kmsg.OffsetFetchRequestGroup{singleGroup(req)}
	}
	results := make([]kmsg.OffsetFetchResponseGroup, len(groups))
	all := newGather(len(groups), func() { reply(fetchResponse(req.Version, results)) })
	for i := range groups {
		g, result := &groups[i], &results[i]
		result.Group = g.Group
		topics := c.fetchTopics(req.Version, g)
		c.do(c.PartitionFor(g.Group), func(ev *coordinator.Event, s *shard) {
			checked := protocol.None
			if known := s.groups[g.Group]; known != nil {
				checked = known.checkFetch(g.MemberID, g.MemberEpoch)
			}
			fetched := s.fetchOffsets(g.Group, topics, req.RequireStable)
			if _, asked := protocol.Tag(&g.UnknownTags, protocol.TagUnmoved); asked {
				s.tagUnmoved(g.Group, fetched, ev.Now().UnixMilli())
			}
			ev.Answer(func(code protocol.ErrorCode) {
				if code == protocol.None {
					code = checked
				}
				if code != protocol.None {
					failFetch(req.Version, result, g, code)
				} else if result.Topics = fetched; g.Topics == nil {
					result.Topics = dropUnnamed(req.Version, fetched)
				}
				all.done()
			})
		}, func(code protocol.ErrorCode) {
			failFetch(req.Version, result, g, code)
			all.done()
		})
	}
}

// DescribeGroups handles DescribeGroups v0-6.
func (c *Coordinator) DescribeGroups(req *kmsg.DescribeGroupsRequest, reply func(*kmsg.DescribeGroupsResponse)) {
	type entry = kmsg.DescribeGroupsResponseGroup
	d := describer[entry]{
		describe: func(s *shard, id string) (entry, error) { return s.describe(id, req.Version), nil },
		newEntry: kmsg.NewDescribeGroupsResponseGroup,
		fields: func(g *entry) entryFields {
			return entryFields{&g.Group, &g.ErrorCode, &g.ErrorMessage, &g.AuthorizedOperations}
		},
		allowEmptyID: true,
	}
	d.run(c, req.Groups, req.IncludeAuthorizedOperations, func(groups []entry) { reply(&kmsg.DescribeGroupsResponse{Groups: groups}) })
}

// ListGroups handles ListGroups v0-5 for all partitions that this broker coordinates. If a
// partition is temporarily unavailable, the response has its error and no groups.
func (c *Coordinator) ListGroups(req *kmsg.ListGroupsRequest, reply func(*kmsg.ListGroupsResponse)) {
	partitions := c.runtime.Partitions()
	lists := make([][]kmsg.ListGroupsResponseGroup, len(partitions))
	codes := make([]protocol.ErrorCode, len(partitions))
	all := newGather(len(partitions), func() { reply(listResponse(lists, codes)) })
	for i, p := range partitions {
		c.do(p, func(ev *coordinator.Event, s *shard) {
			list := s.list(listFilter{states: req.StatesFilter, types: req.TypesFilter})
			ev.Answer(func(code protocol.ErrorCode) {
				lists[i], codes[i] = list, code
				all.done()
			})
		}, func(code protocol.ErrorCode) {
			if code != protocol.NotCoordinator { // NOT_COORDINATOR means that the partition has moved, so skip it
				codes[i] = code
			}
			all.done()
		})
	}
}

func listResponse(lists [][]kmsg.ListGroupsResponseGroup, codes []protocol.ErrorCode) *kmsg.ListGroupsResponse {
	resp := kmsg.NewPtrListGroupsResponse()
	for i := range lists {
		if codes[i] != protocol.None {
			resp.Groups = nil
			resp.ErrorCode = int16(codes[i])
			return resp
		}
		resp.Groups = append(resp.Groups, lists[i]...)
	}
	return resp
}

// gather is a countdown latch: it calls f when all parts are done.
type gather struct {
	left atomic.Int64
	f    func()
}

// newGather returns a latch for n parts. If n is 0, it calls f at once.
func newGather(n int, f func()) *gather {
	g := &gather{f: f}
	g.left.Store(int64(n))
	if n == 0 {
		f()
	}
	return g
}

func (g *gather) done() {
	if g.left.Add(-1) == 0 {
		g.f()
	}
}

// validName reports whether a group id is not empty and fits in a record. Flexible requests allow
// longer strings than records do.
func validName(s string) bool { return s != "" && len(s) <= math.MaxInt16 }

// validJoin reports whether the strings of a JoinGroup request fit in a group record.
func validJoin(req *kmsg.JoinGroupRequest) bool {
	if len(deref(req.InstanceID)) > math.MaxInt16 || len(req.ProtocolType) > math.MaxInt16 {
		return false
	}
	for i := range req.Protocols {
		if len(req.Protocols[i].Name) > math.MaxInt16 {
			return false
		}
	}
	return true
}
