package replica_test

import (
	"syscall"
	"testing"
	"time"

	. "kserver/cluster/replica"

	"kserver/engine/vfs"
	"kserver/protocol"
)

// afterLogStart is a listener of a partition's log. It calls the function then after the log start
// offset has moved.
type afterLogStart struct {
	*Partition
	then func()
}

func (l afterLogStart) LogStartMoved(int64) { l.then() }

// TestDeleteRecordsLosesLeadership: while the request waits for the disk, the broker becomes a follower
// and truncates its log fully.
func TestDeleteRecordsLosesLeadership(t *testing.T) {
	s := simulate(t, 1, 2, 1)
	s.run(100 * time.Millisecond)
	s.produce(0)
	s.run(100 * time.Millisecond)
	p, _ := s.nodes[0].m.Partition("t", 0)
	p.Log().SetDurableListener(afterLogStart{p, func() {
		p.Log().SetDurableListener(p)
		next := *s.state(0)
		next.Leader, next.LeaderEpoch = 2, next.LeaderEpoch+1
		p.Assign(&next, &s.settings)
		if err := p.Log().AsFollower(next.LeaderEpoch).TruncateFullyAndStartAt(0); err != nil {
			t.Fatal(err)
		}
	}})
	var got *protocol.Error
	p.DeleteRecords(1, time.Second, func(_ int64, err *protocol.Error) { got = err })
	if got == nil || got.Code != protocol.NotLeaderOrFollower {
		t.Errorf("the answer is %v", got)
	}
}

// A follower that cannot append still applies a new log start offset, so that retention can free its disk.
func TestDeleteRecordsReachesAFullFollower(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(time.Second)
	for range 3 {
		s.produce(0)
	}
	s.run(100 * time.Millisecond)
	s.nodes[1].disk.AddRule(vfs.Rule{Op: vfs.OpWrite, Glob: "*.log", Err: syscall.ENOSPC})
	s.produce(0)
	s.run(100 * time.Millisecond)
	if _, err := s.replicaOn(1).DeleteBelow(2); err != nil {
		t.Fatal(err)
	}
	s.run(3 * time.Second)
	if log := s.replicaOn(2).Log(); log.LogStartOffset() != 2 || log.LogEndOffset() != 3 {
		t.Errorf("the follower has [%d, %d), want [2, 3)", log.LogStartOffset(), log.LogEndOffset())
	}
}
