package group_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// upgraded makes a consumer group in which the classic member c-1 has t-0 and t-1, and n has the rest of t.
func upgraded(s *script) {
	s.expect("config delay=0", "")
	s.expect("join a v=3 proto=(range:sub+t/)", "member=c-1 gen=1")
	s.expect("sync a member=c-1 gen=1 assign=(c-1:has+t-0+t-1)", "NONE")
	s.expect("consume n", "epoch=2 assignment=[t-2 t-3]")
	s.expect("join a member=c-1 v=3 proto=(range:sub+t/t-0+t-1)", "gen=2")
	s.expect("sync a member=c-1 gen=2", "assignment=[t-0 t-1]")
	s.expect("advance 2s", "")
}

// A consumer group that is left with classic members only, and is not downgraded, still assigns all of its partitions.
func TestClassicMembersAloneGetAllPartitions(t *testing.T) {
	scripted(t, func(s *script) {
		s.cfg.Consumer.Migration = group.MigrateUp
		upgraded(s)
		s.expect("consume n epoch=-1", "NONE")
		s.expect("heartbeat a member=c-1 gen=2", "REBALANCE_IN_PROGRESS")
		s.expect("join a member=c-1 v=3 proto=(range:sub+t/t-0+t-1)", "gen=3")
		s.expect("sync a member=c-1 gen=3", "assignment=[t-0 t-1 t-2 t-3]")
		s.expect("advance 2s", "")
		s.expect("heartbeat a member=c-1 gen=3", "NONE")

		s.topics.create("t", 5)
		s.expect("heartbeat a member=c-1 gen=3", "REBALANCE_IN_PROGRESS")
		s.expect("join a member=c-1 v=3 proto=(range:sub+t/)", "gen=4")
		s.expect("sync a member=c-1 gen=4", "assignment=[t-0 t-1 t-2 t-3 t-4]")
	})
}

// Resolving a new pattern does not count as a refresh of the other patterns.
func TestNewPatternDoesNotHideNewTopics(t *testing.T) {
	scripted(t, func(s *script) {
		s.expect("consume a regex=orders-.*", "NONE")
		s.expect("create-topic orders-eu", "")
		s.expect("consume b regex=u", "NONE")
		s.expect("advance 10s", "")
		s.expect("consume a regex=orders-.*", "orders-eu-0")
	})
}

// unansweredStates are share states whose initialization takes effect, but is reported to have failed while lose is set.
type unansweredStates struct {
	shareStates
	lose bool
}

func (s *unansweredStates) Initialize(id string, p assign.Partition, epoch int32, start int64, done func(*protocol.Error)) {
	s.shareStates.Initialize(id, p, epoch, start, func(err *protocol.Error) {
		if s.lose {
			err = &protocol.Error{Code: protocol.CoordinatorNotAvailable}
		}
		done(err)
	})
}

// Every state that may have been initialized is deleted with its group. A leftover state would fence
// the next group of that name.
func TestShareStatesThatMayHaveBegunAreDeleted(t *testing.T) {
	scripted(t, func(s *script) {
		states := &unansweredStates{shareStates{epoch: make(map[assign.Partition]int32)}, false}
		s.cfg.ShareStates = states
		s.expect("config", "")
		for _, topic := range []string{"none", "t", "u"} {
			states.lose = topic == "t"
			m := &shareMember{topics: []string{topic}}
			m.heartbeat(s, "a")
			m.epoch = -1
			m.heartbeat(s, "a")
		}
		s.expect("delete-groups x groups=(g)", "NONE")

		m := &shareMember{topics: []string{"t"}}
		for range 5 {
			m.heartbeat(s, "a")
			s.time.Advance(2 * time.Second)
		}
		if len(m.has) != 4 {
			t.Errorf("the member has %d of 4 partitions", len(m.has))
		}
	})
}

// A member that joins while offsets are being altered does not initialize their states again, which
// would reset them to the log end.
func TestJoinDoesNotUndoAlteredShareOffsets(t *testing.T) {
	scripted(t, func(s *script) {
		states, m := &slowStates{}, &shareMember{topics: []string{"u"}}
		s.cfg.ShareStates = states
		s.expect("config", "")
		req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
		req.GroupID = "g"
		req.Topics = []kmsg.AlterShareGroupOffsetsRequestTopic{{
			Topic: "u", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: 0, StartOffset: 7}},
		}}
		s.coordinator.AlterShareGroupOffsets(req, func(*kmsg.AlterShareGroupOffsetsResponse) {})
		begun := 0
		for range 4 {
			m.heartbeat(s, "a")
			begun += len(states.held)
			states.release()
			s.time.Advance(2 * time.Second)
		}
		if begun != 2 || len(m.has) != 2 {
			t.Errorf("%d states began and the member has %d partitions, want 2 of each", begun, len(m.has))
		}
	})
}

// The partitions of the member whose departure downgrades the group are assigned even if the coordinator moves at once.
func TestDowngradeRebalancesAfterFailover(t *testing.T) {
	scripted(t, func(s *script) {
		upgraded(s)
		s.expect("consume n epoch=-1", "NONE")
		s.expect("restart", "")
		s.expect("heartbeat a member=c-1 gen=2", "REBALANCE_IN_PROGRESS")
		s.expect("join a member=c-1 v=3 proto=(range:sub+t/t-0+t-1)", "gen=3")
		s.expect("sync a member=c-1 gen=3 assign=(c-1:has+t-0+t-1+t-2+t-3)", "NONE")

		s.expect("restart", "")
		s.expect("heartbeat a member=c-1 gen=3", "NONE")
	})
}
