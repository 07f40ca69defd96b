package quorum_test

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"kserver/cluster/control/quorum"
	"kserver/engine/vfs"
)

// TestVoteIsStoredBeforeItIsGranted: a voter with a full disk grants no vote, however often it is asked. After a restart
// it could otherwise vote for another candidate in the same term.
func TestVoteIsStoredBeforeItIsGranted(t *testing.T) {
	w := formed(t, 3, 3)
	voter, a, b := w.nodes[(w.leader().id+1)%3], w.nodes[(w.leader().id+2)%3], w.leader()
	term := uint64(b.leading) + 1
	a.kill()
	b.kill()
	w.run(5*time.Second, nil)
	grants := func(candidate *testNode) (granted bool) {
		request, err := proto.Marshal(&pb.Message{
			Type: pb.MsgVote.Enum(), From: new(uint64(candidate.id) + 1), To: new(uint64(voter.id) + 1),
			Term: &term, LogTerm: new(term - 1), Index: new(uint64(1000)),
		})
		if err != nil {
			t.Fatal(err)
		}
		voter.q.Receive(quorum.Message{From: candidate.id, Raft: [][]byte{request}}, func(raft [][]byte) {
			for _, answer := range raft {
				var m pb.Message
				if err := proto.Unmarshal(answer, &m); err != nil {
					t.Fatal(err)
				}
				granted = granted || m.GetType() == pb.MsgVoteResp && !m.GetReject()
			}
		})
		w.run(0, nil)
		return granted
	}

	disk := voter.fs.(*vfs.Mem)
	disk.SetCapacity(1)
	for i := range 3 {
		if grants(a) {
			t.Errorf("request %d is granted while the disk is full", i+1)
		}
	}
	disk.SetCapacity(0)
	if !grants(a) {
		t.Error("no vote although the disk has room again")
	}
	voter.kill()
	voter.start()
	if grants(b) {
		t.Error("two candidates got the vote of one term")
	}
}
