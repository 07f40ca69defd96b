package group_test

import (
	"testing"
	"testing/synctest"
	"time"

	"kserver/cluster/group/assign"
	"kserver/protocol"
)

// slowStates are share states that begin when the test says so.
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
