package quorum_test

import (
	"testing"
	"time"

	"kserver/cluster/control/quorum"
)

// founders returns a world of empty nodes, each with a list of bootstrap servers and no voters.
func founders(t *testing.T, seed uint64, lists ...[]int32) *world {
	w := newWorld(t, seed, 0)
	for _, list := range lists {
		w.add(nil).servers = list
	}
	return w
}

func (w *world) hasLeader() bool { return w.leader() != nil }

func (n *testNode) replaceDisk() {
	n.kill()
	n.newDisk()
	n.start()
}

func TestFormFromBootstrapServers(t *testing.T) {
	all := []int32{0, 1, 2}
	for seed := range uint64(15) {
		w := founders(t, seed, all, all, all)
		w.loss = 0.2
		w.nodes[0].start()
		w.nodes[1].start()
		if w.run(5*time.Second, w.hasLeader) {
			t.Fatalf("seed %d: two of three form a cluster", seed)
		}
		w.nodes[2].start()
		w.run(time.Duration(w.rnd.IntN(8000))*time.Microsecond, nil)
		w.nodes[seed%3].kill()
		w.run(time.Second, nil)
		w.heal()
		if !w.run(20*time.Second, w.settled) || len(w.leader().q.Status().Voters) != 3 {
			t.Fatalf("seed %d: no cluster of three", seed)
		}
		w.run(3*time.Second, nil)
		for _, v := range w.leader().q.Status().Voters {
			if v.Directory != w.nodes[v.ID].directory {
				t.Fatalf("seed %d: the log does not record voter %d", seed, v.ID)
			}
		}
		w.propose("x")
		n := w.nodes[(seed+1)%3]
		n.autoJoin = seed%2 == 0
		n.replaceDisk()
		if !w.run(20*time.Second, w.settled) || n.value() != "x" {
			t.Fatalf("seed %d: a voter with a new disk does not come back", seed)
		}
	}
}

func TestBootstrapServersThatFormNothing(t *testing.T) {
	for name, lists := range map[string][][]int32{
		"one list is shorter":       {{0, 1, 2}, {0, 1, 2}, {1, 2}},
		"lists overlap":             {{0, 1}, {1, 2}, {0, 2}},
		"no list has its own node":  {{1, 2}, {0, 2}, {0, 1}},
		"one node is not in a list": {{0, 1, 2}, {0, 1, 2}, {0, 1}},
	} {
		w := founders(t, 1, lists...)
		if w.heal(); w.run(30*time.Second, w.hasLeader) {
			t.Errorf("%s: a cluster has formed", name)
		}
	}
}

// New nodes and nodes with lost disks wait for the one that has the metadata, whether it is down or up.
func TestNoSecondClusterFromBootstrapServers(t *testing.T) {
	all := []int32{0, 1, 2}
	w := founders(t, 1, all, all, all)
	if w.heal(); !w.run(5*time.Second, w.settled) {
		t.Fatal("no cluster")
	}
	w.nodes[0].kill()
	w.nodes[1].replaceDisk()
	w.nodes[2].replaceDisk()
	for range 2 {
		w.add(nil).servers = []int32{0, 1, 2, 3, 4}
	}
	w.nodes[3].start()
	w.nodes[4].start()
	for range 2 {
		if w.run(30*time.Second, w.hasLeader) {
			t.Fatal("empty nodes have elected a leader")
		}
		w.heal()
	}
}

// grown returns a cluster that started with node 0 alone and has grown to size voters.
func grown(t *testing.T, seed uint64, size int) *world {
	w := newWorld(t, seed, 1)
	w.nodes[0].start()
	for len(w.nodes) < size {
		n := w.add(nil)
		n.autoJoin = true
		n.start()
	}
	if !w.run(20*time.Second, func() bool { return w.settled() && len(w.leader().q.Status().Voters) == size }) {
		t.Fatal("no cluster")
	}
	w.propose("x")
	return w
}

func TestSoleVoterAsksFirst(t *testing.T) {
	w := grown(t, 1, 3)
	first := w.nodes[0]
	first.servers = []int32{1, 2}
	first.replaceDisk()
	if !w.run(20*time.Second, w.settled) || first.value() != "x" {
		t.Error("the first node does not rejoin")
	}

	w = newWorld(t, 1, 1)
	w.nodes[0].servers = []int32{1}
	w.add(nil)
	if w.nodes[0].start(); !w.run(5*time.Second, w.hasLeader) {
		t.Error("the first node forms no cluster although nobody answers")
	}
}

// A voter with a new disk rejoins whichever voters its configuration names.
func TestNewDiskAfterVotersChanged(t *testing.T) {
	for name, configured := range map[string][]int32{
		"the present voters": {2, 3, 4}, "all that ever voted": {0, 1, 2, 3, 4}, "some": {0, 2, 3}, "only voters that have gone": {0, 1, 2},
	} {
		for seed := range uint64(4) {
			w := grown(t, seed, 5)
			for _, n := range w.nodes[:2] {
				n.kill()
				w.run(time.Second, nil)
				if err := w.change(quorum.Change{Kind: quorum.RemoveVoter, Member: n.voter()}); err != nil {
					t.Fatal(err)
				}
			}
			n := w.nodes[2]
			for _, id := range configured {
				n.voters = append(n.voters, w.nodes[id].voter())
			}
			n.autoJoin, w.loss = false, float64(seed%2)/5
			n.replaceDisk()
			if !w.run(30*time.Second, func() bool { return n.caughtUp() && n.q.Status().Voting && len(n.q.Status().Voters) == 3 }) {
				t.Errorf("%s, seed %d: the voter does not come back", name, seed)
			}
		}
	}
}

// The bootstrap servers may be a minority of the voters. If they all lose their disks, the other
// voters contact them before they form a new cluster.
func TestAllBootstrapServersLoseTheirDisks(t *testing.T) {
	for seed := range uint64(5) {
		w := founders(t, seed, []int32{0, 1}, []int32{0, 1}, nil, nil, nil)
		for _, n := range w.nodes {
			n.autoJoin = true
		}
		if w.heal(); !w.run(30*time.Second, func() bool { return w.settled() && len(w.leader().q.Status().Voters) == 5 }) {
			t.Fatalf("seed %d: no cluster", seed)
		}
		w.propose("x")
		w.nodes[0].replaceDisk()
		w.nodes[1].replaceDisk()
		formed := func() bool { return w.nodes[0].q.Status().Voting && len(w.nodes[0].q.Status().Voters) == 2 }
		if w.run(20*time.Second, formed) || w.nodes[0].value() != "x" || w.nodes[1].value() != "x" {
			t.Fatalf("seed %d: the two do not rejoin", seed)
		}
	}
}
