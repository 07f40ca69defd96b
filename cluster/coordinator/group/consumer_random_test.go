package group_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/protocol"
)

// TestNoPartitionHasTwoReaders sends consumer heartbeats to a group while responses get lost,
// instances restart, and the coordinator loses writes and fails over. Two consumers must never read
// the same partition at once, and in the end every partition has a reader.
func TestNoPartitionHasTwoReaders(t *testing.T) {
	for seed := range uint64(60) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &consumers{t: t, s: newScript(t), r: rand.New(rand.NewPCG(seed, 0))}
				w.run()
				w.s.coordinator.Close()
			})
		})
	}
}

// consumers are the clients of one group.
type consumers struct {
	t    *testing.T
	s    *script
	r    *rand.Rand
	all  []*consumer
	made int
}

// consumer is a client that follows the protocol. It immediately revokes partitions that a response
// omits, reads newly assigned ones, and stops reading when it has had no response for the session
// timeout.
type consumer struct {
	id       string
	instance *string
	epoch    int32
	topics   []string
	owned    map[partition]bool
	answered time.Time
	waiting  bool

	// classic clients revoke all partitions before they join, and then sync.
	classic bool
	joined  *kmsg.JoinGroupResponse // to sync with
	settled bool                    // synced, so that heartbeats are due
}

type partition struct {
	topic [16]byte
	index int32
}

const session = 45 * time.Second

func (w *consumers) run() {
	for step := range 500 {
		w.step()
		synctest.Wait()
		w.check(step)
	}
	w.s.storage.Refuse(nil)
	w.s.storage.Release()
	for range 60 {
		w.s.time.Advance(2 * time.Second)
		for _, c := range w.all {
			w.heartbeat(c, false)
			synctest.Wait()
		}
		w.check(-1)
	}
	read := make(map[partition]bool)
	for _, c := range w.all {
		for p := range c.owned {
			read[p] = true
		}
	}
	for _, name := range []string{"t", "u"} {
		info, _ := w.s.topics.TopicByName(name)
		wanted := slices.ContainsFunc(w.all, func(c *consumer) bool { return slices.Contains(c.topics, name) })
		for p := range info.Partitions {
			if wanted != read[partition{info.ID, p}] {
				w.t.Errorf("%s-%d: wanted %t, and read %t\n%s", name, p, wanted, !wanted, w.s.coordinator.Dump(0, true))
			}
		}
	}
	before := w.s.coordinator.Dump(0, false)
	w.s.restart()
	if after := w.s.coordinator.Dump(0, false); after != before {
		w.t.Errorf("replay differs; before:\n%safter:\n%s", before, after)
	}
}

func (w *consumers) step() {
	r := w.r
	switch n := r.IntN(40); {
	case n < 2 && len(w.all) < 6:
		w.made++
		c := &consumer{id: fmt.Sprintf("c%d", w.made), owned: make(map[partition]bool), topics: w.topics()}
		c.classic = r.IntN(3) == 0
		if r.IntN(3) == 0 {
			c.instance = new(c.id)
		}
		if c.classic {
			c.id = ""
		}
		w.all = append(w.all, c)
	case n < 26 && len(w.all) > 0:
		w.heartbeat(w.all[r.IntN(len(w.all))], r.IntN(5) == 0)
	case n < 28 && len(w.all) > 0:
		if c := w.all[r.IntN(len(w.all))]; !c.classic {
			c.topics = w.topics()
		}
	case n < 30 && len(w.all) > 0:
		w.restart(r.IntN(len(w.all)))
	case n < 35:
		w.s.time.Advance(time.Duration(r.IntN(4000)) * time.Millisecond)
	case n < 36:
		w.s.storage.Hold()
	case n < 37:
		w.s.storage.Lose(&protocol.Error{Code: protocol.NotEnoughReplicas})
	case n < 38:
		w.s.restart()
	default:
		w.s.storage.Refuse(nil)
		w.s.storage.Release()
	}
}

func (w *consumers) topics() []string {
	return [][]string{{"t"}, {"t", "u"}, {"u"}}[w.r.IntN(3)]
}

// restart stops a client without leaving the group. A static member returns with the same instance id
// and a new member id.
func (w *consumers) restart(i int) {
	old := w.all[i]
	w.all = slices.Delete(w.all, i, i+1)
	if old.instance == nil || len(old.owned) == 0 {
		return
	}
	if old.classic { // comes back with the new protocol
		w.made++
		w.all = append(w.all, &consumer{id: fmt.Sprintf("c%d", w.made), instance: old.instance, topics: old.topics, owned: make(map[partition]bool)})
		return
	}
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = 1, "g", old.id, -2, old.instance
	w.s.coordinator.ConsumerGroupHeartbeat(group.Client{}, req, func(*kmsg.ConsumerGroupHeartbeatResponse) {})
	w.made++
	w.all = append(w.all, &consumer{id: fmt.Sprintf("c%d", w.made), instance: old.instance, topics: old.topics, owned: make(map[partition]bool)})
}

// heartbeat always sends the consumer's full state, as clients do when the previous heartbeat may have
// been lost.
func (w *consumers) heartbeat(c *consumer, lost bool) {
	w.expire(c)
	if c.waiting {
		return
	}
	c.waiting = true
	if c.classic {
		w.classicRequest(c, lost)
		return
	}
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = 1, "g", c.id, c.epoch, c.instance
	req.RebalanceTimeoutMillis = 3_600_000
	req.SubscribedTopicNames = c.topics
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for p := range c.owned {
		req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: p.topic, Partitions: []int32{p.index}})
	}
	sent := w.s.time.Now()
	w.s.coordinator.ConsumerGroupHeartbeat(group.Client{ID: "c"}, req, func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
		c.waiting = false
		if lost {
			return
		}
		switch protocol.ErrorCode(resp.ErrorCode) {
		case protocol.None:
			c.epoch, c.answered = resp.MemberEpoch, sent
			if resp.Assignment != nil {
				clear(c.owned)
				for _, t := range resp.Assignment.Topics {
					for _, p := range t.Partitions {
						c.owned[partition{t.TopicID, p}] = true
					}
				}
			}
		case protocol.FencedMemberEpoch, protocol.UnknownMemberID, protocol.GroupIDNotFound:
			c.epoch = 0
			clear(c.owned)
		}
	})
}

// classicRequest sends the next request of a classic protocol client.
func (w *consumers) classicRequest(c *consumer, lost bool) {
	sent := w.s.time.Now()
	// again handles an error: the client revokes its partitions and rejoins.
	again := func(code int16) bool {
		c.waiting = false
		switch protocol.ErrorCode(code) {
		case protocol.None:
			c.answered = sent
			return false
		case protocol.UnknownMemberID, protocol.FencedInstanceID:
			c.id = ""
		case protocol.IllegalGeneration, protocol.RebalanceInProgress:
		default:
			return true // the client retries
		}
		c.joined, c.settled = nil, false
		clear(c.owned)
		return true
	}
	switch {
	case c.settled:
		req := kmsg.NewPtrHeartbeatRequest()
		req.Group, req.MemberID, req.InstanceID, req.Generation = "g", c.id, c.instance, c.joined.Generation
		w.s.coordinator.Heartbeat(req, func(resp *kmsg.HeartbeatResponse) {
			if lost {
				c.waiting = false
				return
			}
			again(resp.ErrorCode)
		})
	case c.joined != nil:
		req := kmsg.NewPtrSyncGroupRequest()
		req.Version = 4
		req.Group, req.MemberID, req.InstanceID, req.Generation = "g", c.id, c.instance, c.joined.Generation
		req.GroupAssignment = w.assignments(c.joined.Members)
		w.s.coordinator.SyncGroup(req, func(resp *kmsg.SyncGroupResponse) {
			if again(resp.ErrorCode) {
				return
			}
			c.settled = true
			var has kmsg.ConsumerMemberAssignment
			if len(resp.MemberAssignment) > 0 && has.ReadFrom(resp.MemberAssignment) != nil {
				w.t.Errorf("%s: assignment %q", c.id, resp.MemberAssignment)
			}
			for _, t := range has.Topics {
				for _, p := range t.Partitions {
					c.owned[partition{w.s.topics.id(t.Topic), p}] = true
				}
			}
		})
	default:
		clear(c.owned)
		req := kmsg.NewPtrJoinGroupRequest()
		req.Version = 9
		req.Group, req.MemberID, req.InstanceID, req.ProtocolType = "g", c.id, c.instance, "consumer"
		req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = int32(session.Milliseconds()), 3_600_000
		req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: metadata("sub+" + strings.Join(c.topics, "+"))}}
		w.s.coordinator.JoinGroup(group.Client{ID: "c"}, req, func(resp *kmsg.JoinGroupResponse) {
			if protocol.ErrorCode(resp.ErrorCode) == protocol.MemberIDRequired {
				c.waiting, c.id = false, resp.MemberID
				return
			}
			if !again(resp.ErrorCode) {
				c.joined, c.id = resp, resp.MemberID
			}
		})
	}
}

// assignments computes the group leader's assignment: each partition goes to the next member that
// subscribes to it.
func (w *consumers) assignments(members []kmsg.JoinGroupResponseMember) (out []kmsg.SyncGroupRequestGroupAssignment) {
	has := make([]kmsg.ConsumerMemberAssignment, len(members))
	next := 0
	for _, name := range []string{"t", "u"} {
		info, _ := w.s.topics.TopicByName(name)
		for p := range info.Partitions {
			for range members {
				next++
				at := next % len(members)
				if names, _ := group.SubscribedTopics(members[at].ProtocolMetadata); slices.Contains(names, name) {
					has[at].Topics = append(has[at].Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: name, Partitions: []int32{p}})
					break
				}
			}
		}
	}
	for i, m := range members {
		out = append(out, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: has[i].AppendTo(nil)})
	}
	return out
}

// expire stops c from reading if it has had no response for the session timeout.
func (w *consumers) expire(c *consumer) {
	if len(c.owned) > 0 && w.s.time.Now().Sub(c.answered) >= session {
		c.epoch, c.joined, c.settled = 0, nil, false
		clear(c.owned)
	}
}

func (w *consumers) check(step int) {
	w.t.Helper()
	if err := w.s.coordinator.CheckInvariants(0); err != nil {
		w.t.Fatalf("step %d: %v", step, err)
	}
	readers := make(map[partition]*consumer)
	for _, c := range w.all {
		w.expire(c)
		for p := range c.owned {
			if other := readers[p]; other != nil {
				w.t.Fatalf("step %d: %s and %s read %v\n%s", step, other.id, c.id, p, w.s.coordinator.Dump(0, true))
			}
			readers[p] = c
		}
	}
}
