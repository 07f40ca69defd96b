package group_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// shareStates are states in memory that fail now and then. It implements group.ShareStates.
type shareStates struct {
	r     *rand.Rand
	fail  bool
	epoch map[assign.Partition]int32
}

func (s *shareStates) Initialize(_ string, p assign.Partition, epoch int32, _ int64, done func(*protocol.Error)) {
	switch {
	case s.fail && s.r.IntN(3) == 0:
		done(&protocol.Error{Code: protocol.CoordinatorNotAvailable})
	case epoch < s.epoch[p]:
		done(&protocol.Error{Code: protocol.FencedStateEpoch})
	default:
		s.epoch[p] = epoch
		done(nil)
	}
}

func (s *shareStates) Delete(_ string, p assign.Partition, done func(*protocol.Error)) {
	delete(s.epoch, p)
	done(nil)
}

func (s *shareStates) Read(_ string, _ assign.Partition, done func(group.ShareProgress, *protocol.Error)) {
	done(group.ShareProgress{}, nil)
}

// TestShareMembers sends heartbeats of members that join and leave, while writes are lost and the
// coordinator fails over. In the end each member has a partition, each partition has a member, and the
// log holds that state. Then the group is deleted and created again.
func TestShareMembers(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, r := newScript(t), rand.New(rand.NewPCG(seed, 0))
				defer func() { s.coordinator.Close() }()
				states := &shareStates{r: r, fail: true, epoch: make(map[assign.Partition]int32)}
				s.cfg.ShareStates = states
				s.coordinator.Close()
				s.start()
				members, made := make(map[string]*shareMember), 0
				beat := func(id string) { members[id].heartbeat(s, id) }
				for range 300 {
					id := strconv.Itoa(r.IntN(8))
					switch n := r.IntN(30); {
					case n < 3 && members[id] == nil:
						made++
						members[id] = &shareMember{topics: [][]string{{"t"}, {"t", "u"}}[r.IntN(2)]}
					case n < 18 && members[id] != nil:
						beat(id)
					case n < 20 && members[id] != nil:
						members[id].epoch = -1
						beat(id)
						delete(members, id)
					case n < 25:
						s.time.Advance(time.Duration(r.IntN(3000)) * time.Millisecond)
					case n == 26:
						s.storage.Hold()
					case n == 27:
						s.storage.Lose(&protocol.Error{Code: protocol.NotEnoughReplicas})
					case n == 28:
						s.restart()
					default:
						s.storage.Release()
					}
					synctest.Wait()
					if err := s.coordinator.CheckInvariants(0); err != nil {
						t.Fatal(err)
					}
				}
				s.storage.Release()
				states.fail = false
				members["last"] = &shareMember{topics: []string{"t", "u"}}
				for range 40 {
					s.time.Advance(2 * time.Second)
					for id := range members {
						beat(id)
						synctest.Wait()
					}
				}
				read := make(map[partition]bool)
				for id, m := range members {
					if len(m.has) == 0 {
						t.Errorf("member %s reads nothing", id)
					}
					for p := range m.has {
						read[p] = true
					}
				}
				if len(read) != 6 {
					t.Errorf("%d of 6 partitions are read\n%s", len(read), s.coordinator.Dump(0, true))
				}
				before := s.coordinator.Dump(0, false)
				s.restart()
				if after := s.coordinator.Dump(0, false); after != before {
					t.Errorf("replay differs; before:\n%safter:\n%s", before, after)
				}
				for id, m := range members {
					m.epoch = -1
					beat(id)
				}
				synctest.Wait()
				s.coordinator.DeleteGroups(&kmsg.DeleteGroupsRequest{Groups: []string{"g"}}, func(resp *kmsg.DeleteGroupsResponse) {
					if code := resp.Groups[0].ErrorCode; code != 0 || len(states.epoch) != 0 {
						t.Errorf("deleted with %v, and %d states are left", protocol.ErrorCode(code), len(states.epoch))
					}
				})
				synctest.Wait()
				if left := s.coordinator.Dump(0, false); left != "" {
					t.Errorf("left of the group:\n%s", left)
				}
			})
		})
	}
}

// shareMember is a client of a share group.
type shareMember struct {
	epoch  int32
	topics []string
	has    map[partition]bool
}

func (m *shareMember) heartbeat(s *script, id string) {
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	req.Version, req.GroupID, req.MemberID, req.MemberEpoch, req.SubscribedTopicNames = 1, "g", id, m.epoch, m.topics
	s.coordinator.ShareGroupHeartbeat(group.Client{ID: "c"}, req, func(resp *kmsg.ShareGroupHeartbeatResponse) {
		switch code := protocol.ErrorCode(resp.ErrorCode); code {
		case protocol.None:
			m.epoch = resp.MemberEpoch
			if resp.Assignment != nil {
				m.has = make(map[partition]bool)
				for _, t := range resp.Assignment.TopicPartitions {
					for _, p := range t.Partitions {
						m.has[partition{t.TopicID, p}] = true
					}
				}
			}
		case protocol.FencedMemberEpoch, protocol.UnknownMemberID, protocol.GroupIDNotFound:
			m.epoch, m.has = 0, nil
		case protocol.NotCoordinator, protocol.CoordinatorNotAvailable, protocol.CoordinatorLoadInProgress:
		default:
			s.t.Errorf("heartbeat of %s: %s", id, fmt.Sprint(code))
		}
	})
}

// TestFirstShareMember checks that the first member gets its partitions in the heartbeat after the one
// that initializes their states.
func TestFirstShareMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		defer func() { s.coordinator.Close() }()
		s.cfg.ShareStates = &shareStates{epoch: make(map[assign.Partition]int32)}
		s.coordinator.Close()
		s.start()
		m := &shareMember{topics: []string{"t"}}
		for _, want := range []int{0, 4} {
			m.heartbeat(s, "a")
			if synctest.Wait(); len(m.has) != want {
				t.Errorf("the member has %d partitions, not %d", len(m.has), want)
			}
			s.time.Advance(2 * time.Second)
		}
	})
}

// startOffsets records the start offset of each attempt to initialize a state, by partition index.
type startOffsets struct {
	shareStates
	starts map[int32][]int64
}

// Initialize fails the first attempt for partitions 3 and 5.
func (s *startOffsets) Initialize(_ string, p assign.Partition, _ int32, start int64, done func(*protocol.Error)) {
	s.starts[p.Index] = append(s.starts[p.Index], start)
	if (p.Index == 3 || p.Index == 5) && len(s.starts[p.Index]) == 1 {
		done(&protocol.Error{Code: protocol.CoordinatorNotAvailable})
		return
	}
	done(nil)
}

// A share group reads a partition that is added to one of its topics from the beginning, whatever
// its offset reset config says. A retry does not change where a partition starts.
func TestShareGroupStartsAddedPartitionsAtZero(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		defer func() { s.coordinator.Close() }()
		states := &startOffsets{starts: make(map[int32][]int64)}
		s.cfg.ShareStates = states
		s.coordinator.Close()
		s.start()
		m := &shareMember{topics: []string{"t"}}
		for _, partitions := range []int32{4, 4, 6, 6} {
			s.topics.grow("t", partitions)
			m.heartbeat(s, "a")
			synctest.Wait()
		}
		if got, want := fmt.Sprint(states.starts), "map[0:[-1] 1:[-1] 2:[-1] 3:[-1 -1] 4:[0] 5:[0 0]]"; got != want {
			t.Errorf("start offsets %s, want %s", got, want)
		}
	})
}

// An added partition starts at offset 0 even if the coordinator changes before its state is initialized.
func TestShareGroupStartsAddedPartitionsAtZeroAfterFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		defer func() { s.coordinator.Close() }()
		states := &startOffsets{starts: make(map[int32][]int64)}
		s.cfg.ShareStates = states
		s.coordinator.Close()
		s.start()
		m := &shareMember{topics: []string{"t"}}
		for _, partitions := range []int32{4, 4, 6} {
			s.topics.grow("t", partitions)
			m.heartbeat(s, "a")
			synctest.Wait()
		}
		s.restart()
		m.heartbeat(s, "a")
		synctest.Wait()
		if got, want := fmt.Sprint(states.starts[5]), "[0 0]"; got != want {
			t.Errorf("start offsets %s, want %s", got, want)
		}
	})
}

// Once its offsets are deleted, a topic is new to the group, and so is a partition that was being added.
func TestShareGroupForgetsAddedPartitionsWithTheirOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		defer func() { s.coordinator.Close() }()
		states := &startOffsets{starts: make(map[int32][]int64)}
		s.cfg.ShareStates = states
		s.coordinator.Close()
		s.start()
		m := &shareMember{topics: []string{"t"}}
		for _, partitions := range []int32{4, 4, 6} {
			s.topics.grow("t", partitions)
			m.heartbeat(s, "a")
			synctest.Wait()
		}
		m.epoch = -1
		m.heartbeat(s, "a")
		synctest.Wait()
		req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}}}
		s.coordinator.DeleteShareGroupOffsets(req, func(*kmsg.DeleteShareGroupOffsetsResponse) {})
		synctest.Wait()
		m.epoch = 0
		m.heartbeat(s, "a")
		synctest.Wait()
		if got, want := fmt.Sprint(states.starts[4], states.starts[5]), "[0 -1] [0 -1]"; got != want {
			t.Errorf("start offsets %s, want %s", got, want)
		}
	})
}
