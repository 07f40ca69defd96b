package quorum_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"kserver/cluster/control/quorum"
	"kserver/cluster/control/quorum/quorumtest"
	"kserver/cluster/metadata"
	"kserver/engine/vfs"
)

// TestOlderDisk: a voter returns with a disk that lacks entries it acknowledged while it ran with
// another disk. It votes only after it has received those entries again.
func TestOlderDisk(t *testing.T) {
	for seed := range uint64(10) {
		w := newWorld(t, seed, 3)
		for _, n := range w.nodes {
			n.start()
		}
		settle := func() {
			t.Helper()
			if !w.run(10*time.Second, w.settled) {
				t.Fatal("the voters did not come to agree")
			}
		}
		propose := func() {
			for range 10 {
				w.leader().propose(record("x"), func(int64, error) {})
				w.run(10*time.Millisecond, nil)
			}
			settle()
		}
		settle()
		n := w.nodes[(w.leader().id+1)%3]
		propose()
		n.kill()
		disk, log := n.fs, n.log
		n.fs, n.log = vfs.NewMem(), &quorumtest.Log{}
		n.start()
		settle()
		propose()
		n.kill()
		n.fs, n.log = disk, log
		n.start()
		settle()
		propose()
	}
}

// TestNewDiskOfKnownVoter: a voter with a recorded directory id returns at once with a new disk. Its
// responses to the leader's heartbeats must not be mistaken for a second node with the same id.
func TestNewDiskOfKnownVoter(t *testing.T) {
	for seed := range uint64(20) {
		w, n := withRecordedDirectories(t, seed)
		n.kill()
		n.newDisk()
		n.start()
		w.loss = 1 // drops its first request
		w.run(time.Millisecond, nil)
		w.loss = 0
		if !w.run(10*time.Second, n.caughtUp) {
			t.Errorf("seed %d: the voter does not catch up", seed)
		}
	}
}

// TestNewDirectoryIsRecorded: a voter that has caught up on a new disk before the leader has recorded
// its directory id is still recognized as the voter at its address.
func TestNewDirectoryIsRecorded(t *testing.T) {
	for seed := range uint64(10) {
		w, n := withRecordedDirectories(t, seed)
		n.kill()
		n.directory[0]++
		n.start()
		recorded := func() bool { l := w.leader(); return l != nil && l.q.Status().Voters[n.id].Directory == n.directory }
		if !w.run(10*time.Second, recorded) {
			t.Errorf("seed %d: the leader keeps the old directory", seed)
		}
	}
}

// withRecordedDirectories returns a quorum of three whose voters have changed once, and one of its followers.
func withRecordedDirectories(t *testing.T, seed uint64) (*world, *testNode) {
	t.Helper()
	w := formed(t, seed, 3)
	n := w.nodes[(w.leader().id+1)%3]
	for _, kind := range []quorum.ChangeKind{quorum.RemoveVoter, quorum.AddVoter} {
		w.run(2*time.Second, nil)
		if err := w.change(quorum.Change{Kind: kind, Member: n.voter()}); err != nil {
			t.Fatal(err)
		}
	}
	w.run(2*time.Second, nil)
	return w, n
}

// TestNewDiskWithoutVoters: a voter of a cluster whose voters have never changed comes back with a new disk, and with
// only the addresses of the others in its configuration.
func TestNewDiskWithoutVoters(t *testing.T) {
	for seed := range uint64(10) {
		w := formed(t, seed, 3)
		n := w.nodes[seed%3]
		w.propose("x")
		n.kill()
		n.newDisk()
		n.voters = nil
		n.start()
		if !w.run(10*time.Second, func() bool { return n.caughtUp() && n.q.Status().Voting }) {
			t.Errorf("seed %d: the voter does not come back", seed)
		}
	}
}

// TestPartitionsWithoutMetadata: voters that have lost their metadata do not form a new cluster while
// one of them still has partitions of the old cluster.
func TestPartitionsWithoutMetadata(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.nodes[2].partitions = true
	for _, n := range w.nodes {
		n.start()
	}
	if w.run(30*time.Second, func() bool { return w.leader() != nil }) {
		t.Fatal("a new cluster began")
	}
}

// TestVoteLost: a voter that lost the file with its vote, but not its log, does not form its own
// cluster. It votes again after contact with the leader.
func TestVoteLost(t *testing.T) {
	w := formed(t, 1, 3)
	w.leader().propose([]metadata.Record{&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 9}}}, func(int64, error) {})
	w.run(time.Second, nil)
	for _, id := range []int32{w.leader().id, (w.leader().id + 1) % 3} {
		n := w.nodes[id]
		n.kill()
		n.fs = vfs.NewMem()
		n.start()
		if !w.run(10*time.Second, w.settled) {
			t.Fatal("the voters did not come to agree")
		}
	}
}

// TestCutLogElectsNobody: the leader loses a committed entry to corruption, and only one other voter
// has it. The two voters without the entry wait for that voter.
func TestCutLogElectsNobody(t *testing.T) {
	for seed := range uint64(10) {
		w := formed(t, seed, 3)
		damaged := w.leader()
		has, lacks := w.nodes[(damaged.id+1)%3], w.nodes[(damaged.id+2)%3]
		lacks.kill()
		damaged.propose(record("x"), func(int64, error) {})
		w.run(100*time.Millisecond, nil)
		has.kill()
		damaged.kill()
		damaged.log.Batches, damaged.tailCut = damaged.log.Batches[:len(damaged.log.Batches)-1], true
		damaged.start()
		lacks.start()
		if w.run(1500*time.Millisecond, func() bool { return w.leader() != nil }) {
			t.Fatalf("seed %d: node %d leads without a committed entry", seed, w.leader().id)
		}
		has.start()
		if !w.run(10*time.Second, w.settled) {
			t.Fatalf("seed %d: the voters did not come to agree", seed)
		}
	}
}

// TestCutLogOutwaitsElections: a voter with a truncated log abstains for as long as a majority holds
// elections without it.
func TestCutLogOutwaitsElections(t *testing.T) {
	w := formed(t, 1, 3)
	w.drops = func(m quorum.Message) bool { // no election completes, as if every vote were split
		return slices.ContainsFunc(m.Raft, func(b []byte) bool {
			var r pb.Message
			return proto.Unmarshal(b, &r) == nil && r.GetType() == pb.MsgVoteResp
		})
	}
	damaged := w.leader()
	damaged.kill()
	damaged.tailCut = true
	damaged.start()
	if w.run(30*time.Second, func() bool { return damaged.q.Status().Voting }) {
		t.Fatal("the voter votes although the others are a majority")
	}
	w.nodes[(damaged.id+1)%3].kill()
	w.drops = nil
	if !w.run(10*time.Second, func() bool { return w.leader() != nil }) {
		t.Fatal("the voter abstains although its vote is needed")
	}
}

// TestAllLogsCut: after a power loss all voters may have a torn write. They still elect a leader.
func TestAllLogsCut(t *testing.T) {
	w := formed(t, 1, 3)
	for _, n := range w.nodes {
		n.kill()
		n.tailCut = true
	}
	w.heal()
	if !w.run(5*time.Second, w.settled) {
		t.Fatal("the voters did not come to agree")
	}
}

// TestSoleVoterWithBrokersLeadsOn: the only controller of some brokers restarts with a configuration
// that names future controllers. It has not lost a vote, so it does not wait for them.
func TestSoleVoterWithBrokersLeadsOn(t *testing.T) {
	w := formed(t, 1, 1)
	n := w.nodes[0]
	n.propose([]metadata.Record{&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 9}}}, func(int64, error) {})
	w.run(time.Second, nil)
	n.kill()
	n.voters = []quorum.Member{{ID: 0}, {ID: 1}, {ID: 2}}
	n.directory[0]++
	w.add(n.voters)
	w.add(n.voters)
	n.start()
	if !w.run(10*time.Second, func() bool { return w.leader() == n }) {
		t.Fatal("the controller does not lead")
	}
	if got := n.q.Status().Voters; len(got) != 1 || got[0].Directory != n.directory {
		t.Errorf("the voters are %+v", got)
	}
}

// TestVoteLostBeforeAnyBroker: a log without registrations does not prove that its controller was alone.
func TestVoteLostBeforeAnyBroker(t *testing.T) {
	w := formed(t, 1, 3)
	n := w.nodes[(w.leader().id+1)%3]
	n.kill()
	n.fs = vfs.NewMem()
	n.start()
	if w.run(0, nil); n.leading > 0 {
		t.Fatal("the controller leads a cluster of its own")
	}
	if !w.run(10*time.Second, w.settled) {
		t.Fatal("the voters did not come to agree")
	}
}

// TestSoleControllerLeadsOn: a controller that was the only one keeps its cluster when its configuration names more voters.
func TestSoleControllerLeadsOn(t *testing.T) {
	for _, test := range []struct {
		dedicated bool
		brokers   []int32
	}{{false, []int32{0}}, {true, nil}, {true, []int32{9}}} {
		w := newWorld(t, 1, 1)
		n := w.nodes[0]
		n.dedicated = test.dedicated
		n.start()
		w.run(0, nil)
		for _, id := range test.brokers {
			n.propose([]metadata.Record{&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: id}}}, func(int64, error) {})
		}
		w.run(0, nil)
		n.kill()
		n.voters = []quorum.Member{{ID: 0}, {ID: 1}, {ID: 2}}
		w.add(n.voters)
		w.add(n.voters)
		n.start()
		if w.run(0, nil); n.leading != 2 {
			t.Errorf("%+v: leads in epoch %d", test, n.leading)
		}
	}
}

// TestNewDiskWaitsForCommitOfNewLeader: a leader that has just restarted does not know what is
// committed. A voter with a new disk that contacts it must not vote until it has all committed
// entries.
func TestNewDiskWaitsForCommitOfNewLeader(t *testing.T) {
	for seed := range uint64(5) {
		w := formed(t, seed, 3)
		has := w.leader()
		replaced, lacks := w.nodes[(has.id+1)%3], w.nodes[(has.id+2)%3]
		lacks.kill()
		for range 40 { // more than fits in one message
			has.propose(record(strings.Repeat("x", 30_000)), func(int64, error) {})
		}
		w.run(100*time.Millisecond, nil)
		committed := has.image.Version
		has.kill()
		replaced.kill()
		replaced.newDisk()
		w.heal()
		w.run(5*time.Second, func() bool { return has.q.Status().Leader == has.id })
		w.cut[[2]int32{has.id, lacks.id}] = true
		w.run(time.Second, func() bool { return replaced.log.End() > 0 })
		if s := replaced.q.Status(); s.LogEnd == 0 || s.Voting && s.LogEnd <= committed {
			t.Errorf("seed %d: voting is %t with %d of %d committed records", seed, s.Voting, s.LogEnd, committed+1)
		}
		has.kill()
		w.run(5*time.Second, nil) // the world fails if a new leader commits other records
		w.heal()
		if !w.run(10*time.Second, w.settled) {
			t.Fatalf("seed %d: the voters did not come to agree", seed)
		}
	}
}

// TestOlderDiskWithLostEntries: the last entries on an older disk were never committed, and the leader
// has different entries in their place. They end either before or after the leader's commit index.
func TestOlderDiskWithLostEntries(t *testing.T) {
	t.Run("shorter", func(t *testing.T) { restoreOlderDisk(t, 1) })
	t.Run("longer", func(t *testing.T) { restoreOlderDisk(t, 10) })
}

func restoreOlderDisk(t *testing.T, lost int) {
	w := formed(t, 1, 3)
	n := w.leader()
	for _, other := range w.nodes {
		w.cut[[2]int32{n.id, other.id}] = true
	}
	for range lost {
		n.propose(record("lost"), func(int64, error) {})
	}
	w.run(time.Millisecond, nil)
	n.kill()
	disk, log := n.fs, n.log
	n.fs, n.log = vfs.NewMem(), &quorumtest.Log{}
	w.heal()
	if !w.run(10*time.Second, w.settled) {
		t.Fatal("the voters did not come to agree")
	}
	w.propose("kept")
	w.run(time.Second, nil)
	n.kill()
	n.fs, n.log = disk, log
	n.start()
	if !w.run(10*time.Second, w.settled) || n.value() != "kept" {
		t.Errorf("the voter has %q: %+v", n.value(), n.q.Status())
	}
}

// One voter is down, and another returns with a new disk before the leader has missed it. The leader can commit nothing.
func TestNewDiskIsNoMajority(t *testing.T) {
	w := formed(t, 1, 3)
	w.propose("before")
	leader := w.leader()
	down, emptied := w.nodes[(leader.id+1)%3], w.nodes[(leader.id+2)%3]
	down.kill()
	emptied.kill()
	emptied.newDisk()
	emptied.start()
	if w.run(20*time.Second, nil); w.leader() != nil {
		t.Error("the quorum is lost, but a voter still leads")
	}
	if down.start(); !w.run(20*time.Second, w.settled) {
		t.Error("the voters do not agree after the third has returned")
	}
}
