package group_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// slowStates are share states whose initialization completes when the test allows it.
type slowStates struct {
	shareStates
	held []func(*protocol.Error)
}

func (s *slowStates) Initialize(_ string, _ assign.Partition, _ int32, _ int64, done func(*protocol.Error)) {
	s.held = append(s.held, done)
}

func (s *slowStates) release() {
	for _, done := range s.held {
		done(nil)
	}
	s.held = nil
}

// The first member of a share group gets its partitions, whatever interrupts the initialization of their states.
func TestShareStatesBeginAfterInterruption(t *testing.T) {
	for name, interrupt := range map[string]func(s *script, m *shareMember, states *slowStates){
		"the write times out": func(s *script, m *shareMember, _ *slowStates) {
			s.storage.Hold()
			m.heartbeat(s, "a")
			s.time.Advance(6 * time.Second)
		},
		"the queue is full": func(s *script, m *shareMember, states *slowStates) {
			m.heartbeat(s, "a")
			s.storage.Hold()
			s.expect("commit a group=other topics=(t-0:1)", "")
			states.release()
		},
	} {
		t.Run(name, func(t *testing.T) {
			scripted(t, func(s *script) {
				states, m := &slowStates{}, &shareMember{topics: []string{"t"}}
				s.cfg.ShareStates, s.cfg.MaxWaiting = states, 1
				s.coordinator.Close()
				s.start()
				interrupt(s, m, states)
				synctest.Wait()
				s.storage.Release()
				for range 3 {
					s.time.Advance(2 * time.Second)
					m.heartbeat(s, "a")
					states.release()
				}
				if len(m.has) != 4 {
					t.Errorf("the member has %d of 4 partitions", len(m.has))
				}
			})
		})
	}
}

// A member that keeps its partitions past its rebalance timeout is fenced, even if the first attempt cannot be written.
func TestFenceIsRetried(t *testing.T) {
	scripted(t, func(s *script) {
		s.expect("consume a rebalance=10000", "epoch=2")
		s.expect("advance 1s", "")
		s.expect("consume b", "epoch=3")
		s.expect("consume a epoch=2", "assignment=[t-0 t-2]")
		s.expect("refuse NOT_ENOUGH_REPLICAS", "")
		s.expect("advance 10s", "")
		s.expect("refuse", "")
		s.expect("advance 1s", "")
		s.expect("consume a epoch=2", "UNKNOWN_MEMBER_ID")
	})
}

// A member that was stored has a session even if the rest of its first heartbeat fails. Otherwise it would stay in the group,
// and keep its share of the partitions, after its client has gone.
func TestMemberOfFailedJoinExpires(t *testing.T) {
	for kind, join := range map[string]func(s *script){
		"consumer": func(s *script) { s.expect("consume a", "UNKNOWN_SERVER_ERROR") },
		"streams":  func(s *script) { s.expect("stream a", "UNKNOWN_SERVER_ERROR") },
		"classic member of a consumer group": func(s *script) {
			s.expect("consume b topics=(u)", "NONE")
			s.time.Advance(2 * time.Second)
			said := kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}
			req := kmsg.NewPtrJoinGroupRequest()
			req.Group, req.ProtocolType, req.SessionTimeoutMillis = "g", "consumer", 10_000
			req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: said.AppendTo(nil)}}
			s.coordinator.JoinGroup(group.Client{}, req, func(*kmsg.JoinGroupResponse) {})
		},
		"share": func(s *script) {
			req := kmsg.NewPtrShareGroupHeartbeatRequest()
			req.GroupID, req.SubscribedTopicNames = "g", []string{"t"}
			s.storage.MaxBytes = 0
			req.MemberID = "b"
			s.coordinator.ShareGroupHeartbeat(group.Client{}, req, func(*kmsg.ShareGroupHeartbeatResponse) {})
			s.time.Advance(2 * time.Second)
			s.storage.MaxBytes = 1000
			req.MemberID = "a"
			s.coordinator.ShareGroupHeartbeat(group.Client{}, req, func(*kmsg.ShareGroupHeartbeatResponse) {})
		},
	} {
		t.Run(kind, func(t *testing.T) {
			scripted(t, func(s *script) {
				s.cfg.ShareStates = &shareStates{epoch: make(map[assign.Partition]int32)}
				s.expect("streams-config x delay=0", "")
				s.coordinator.Close()
				s.start()
				s.topics.create("t", 1000)
				s.storage.MaxBytes = 1000 // a member fits, and its assignment does not
				join(s)
				s.expect("delete-groups x groups=(g)", "NON_EMPTY_GROUP")
				s.storage.MaxBytes = 0
				s.time.Advance(2 * time.Minute)
				s.expect("list x states=(Empty)", "Empty")
			})
		})
	}
}

// A share group's member gets an assignment that it may not have only from a coordinator that can still commit.
func TestShareAssignmentWaitsForTheLog(t *testing.T) {
	scripted(t, func(s *script) {
		s.cfg.ShareStates = &slowStates{}
		s.coordinator.Close()
		s.start()
		(&shareMember{topics: []string{"t"}}).heartbeat(s, "a")
		s.storage.Hold()
		again := &shareMember{topics: []string{"t"}}
		if again.heartbeat(s, "a"); again.epoch != 0 {
			t.Error("the member has joined without a commit")
		}
		if s.storage.Release(); again.epoch == 0 {
			t.Error("the member has not joined")
		}
	})
}

// The Java consumer throws if SyncGroup or Heartbeat returns COORDINATOR_LOAD_IN_PROGRESS.
func TestClassicMembersDoNotSeeTheLoad(t *testing.T) {
	scripted(t, func(s *script) {
		s.expect("config delay=0", "")
		s.expect("join a v=3 client=a", "a: NONE")
		s.storage.Hold()
		s.expect("sync a member=a-1 gen=1", "")
		s.expect("heartbeat b member=a-1 gen=1", "")
		s.storage.Unreadable(&protocol.Error{Code: protocol.CoordinatorLoadInProgress})
		s.expect("lose NETWORK_EXCEPTION", "a: REBALANCE_IN_PROGRESS assignment=\"\" type=- protocol=-\nb: NONE")
		s.expect("join a v=3 client=a", "a: COORDINATOR_LOAD_IN_PROGRESS")
		s.expect("sync a member=a-1 gen=1", "a: REBALANCE_IN_PROGRESS")
		s.expect("heartbeat a member=a-1 gen=1", "a: NONE")
	})
}
