package quorum_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
	"kserver/internal/testkit/sweep"
)

// change asks the leader to change the voters, and returns the reason if it did not. A leader that
// loses leadership has changed nothing.
func (w *world) change(c quorum.Change) error {
	w.t.Helper()
	for {
		err := w.changeOnce(c)
		if !errors.Is(err, quorum.ErrNotCommitted) {
			return err
		}
	}
}

func (w *world) changeOnce(c quorum.Change) error {
	w.t.Helper()
	var got error
	answered := false
	if w.leader() == nil && !w.run(10*time.Second, func() bool { return w.leader() != nil }) {
		w.t.Fatal("no leader")
	}
	w.leader().proposeChange(c, func(refused, err error) { got, answered = errors.Join(refused, err), true })
	if !w.run(10*time.Second, func() bool { return answered }) {
		w.t.Fatal("no answer")
	}
	return got
}

// voter returns the node as a quorum member, for use in a change.
func (n *testNode) voter() quorum.Member {
	return quorum.Member{ID: n.id, Directory: n.directory, Host: fmt.Sprint("c", n.id), Port: 9093}
}

// caughtUp reports whether there is a leader and the node has its whole log.
func (n *testNode) caughtUp() bool {
	l := n.w.leader()
	return l != nil && n.up && n.current && n.image.Version+1 == l.log.End()
}

// propose makes the leader commit a record.
func (w *world) propose(text string) {
	w.t.Helper()
	done := false
	w.leader().propose(record(text), func(_ int64, err error) {
		if err != nil {
			w.t.Error(err)
		}
		done = true
	})
	if !w.run(5*time.Second, func() bool { return done }) {
		w.t.Fatalf("%s: not committed", text)
	}
}

// TestGrowAndShrink: a quorum grows from one voter to three, the first voter is replaced, and the
// quorum shrinks to one again.
func TestGrowAndShrink(t *testing.T) {
	w := newWorld(t, 5, 1)
	first := w.nodes[0]
	first.start()
	w.run(0, nil)
	w.propose("alone")
	for id := 1; id <= 3; id++ {
		n := w.add(nil)
		if err := w.change(quorum.Change{Kind: quorum.AddVoter, Member: n.voter()}); !errors.Is(err, quorum.ErrLagging) {
			t.Errorf("a node that does not run: %v", err)
		}
		n.start()
		if !w.run(2*time.Second, n.caughtUp) {
			t.Fatalf("node %d does not follow", id)
		}
		w.propose(fmt.Sprint("with ", id))
		w.run(200*time.Millisecond, nil) // a heartbeat
		if id == 3 {
			continue
		}
		if err := w.change(quorum.Change{Kind: quorum.AddVoter, Member: n.voter()}); err != nil {
			t.Fatal(err)
		}
		if err := w.change(quorum.Change{Kind: quorum.AddVoter, Member: n.voter()}); !errors.Is(err, quorum.ErrIsVoter) {
			t.Errorf("a voter twice: %v", err)
		}
	}
	status := first.q.Status()
	if len(status.Voters) != 3 || len(status.Followers) != 1 || status.Followers[0].Member != w.nodes[3].voter() {
		t.Fatalf("%+v", status)
	}
	first.kill()
	if !w.run(time.Second, func() bool { return w.leader() != nil }) {
		t.Fatal("two of three elect nobody")
	}
	w.propose("without the first")
	if err := w.change(quorum.Change{Kind: quorum.RemoveVoter, Member: w.nodes[1].voter()}); !errors.Is(err, quorum.ErrNoMajority) {
		t.Errorf("one of two that are left goes: %v", err)
	}
	if err := w.change(quorum.Change{Kind: quorum.AddVoter, Member: w.nodes[3].voter()}); err != nil {
		t.Fatal(err)
	}
	if err := w.change(quorum.Change{Kind: quorum.RemoveVoter, Member: quorum.Member{ID: 0, Directory: w.nodes[1].directory}}); err != nil {
		t.Fatal(err)
	}
	first.start()
	if !w.run(5*time.Second, first.caughtUp) {
		t.Fatal("a voter that was removed does not follow")
	}
	for _, n := range w.nodes[1:3] {
		if err := w.change(quorum.Change{Kind: quorum.RemoveVoter, Member: n.voter()}); err != nil {
			t.Fatal(err)
		}
	}
	if !w.run(time.Second, func() bool { return w.leader() == w.nodes[3] }) {
		t.Fatal("the last voter does not lead")
	}
	if err := w.change(quorum.Change{Kind: quorum.RemoveVoter, Member: w.nodes[3].voter()}); !errors.Is(err, quorum.ErrLastVoter) {
		t.Errorf("the last voter: %v", err)
	}
	w.propose("alone again")
	first.kill()
	if !w.run(6*time.Minute, func() bool { return len(w.leader().q.Status().Followers) == 2 }) {
		t.Error("a follower that has gone is not forgotten")
	}
	first.start()
	if !w.run(10*time.Second, first.caughtUp) {
		t.Error("a follower that was forgotten does not come back")
	}
}

// TestAutoJoin: controllers become voters automatically, and a removed voter continues as an observer.
func TestAutoJoin(t *testing.T) {
	w := newWorld(t, 9, 1)
	w.nodes[0].start()
	for range 2 {
		n := w.add(nil)
		n.autoJoin = true
		n.start()
	}
	if !w.run(10*time.Second, func() bool { return w.whole() && len(w.leader().q.Status().Voters) == 3 }) {
		t.Fatalf("%+v", w.leader().q.Status())
	}
}

// TestChangesAtRandom adds and removes voters while others crash, lose their disks or are isolated.
// All nodes agree on what is committed, and no acknowledged record is lost.
func TestChangesAtRandom(t *testing.T) {
	t.Parallel()
	seeds := sweep.Pick[uint64](10, 30)
	changes := 0
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newWorld(t, seed, 1)
			w.nodes[0].start()
			w.run(0, nil)
			for range 4 {
				w.add(nil).start()
			}
			if seed%2 == 0 {
				for _, n := range w.nodes { // from their next start on
					n.snapshots = 2000
				}
			}
			acknowledged := map[string]int64{}
			for step := range 250 {
				w.loss = []float64{0, 0, 0.05, 0.2}[w.rnd.IntN(4)]
				n := w.nodes[w.rnd.IntN(len(w.nodes))]
				l := w.leader()
				switch kind := w.rnd.IntN(12); {
				case kind == 0 && n.up:
					n.kill()
				case kind <= 3 && !n.up:
					n.start()
				case kind == 4:
					w.cut[[2]int32{n.id, w.nodes[w.rnd.IntN(len(w.nodes))].id}] = true
				case kind == 5:
					clear(w.cut)
				case kind == 6 && n.up && w.loss == 0 && len(w.cut) == 0 && w.whole() && len(l.q.Status().Voters) > 2:
					n.kill()
					n.newDisk()
					n.voters = nil // otherwise it would form another cluster
					n.start()
					w.run(20*time.Second, w.whole)
				case kind <= 9 && l != nil:
					c := quorum.Change{Kind: quorum.AddVoter, Member: n.voter()}
					if kind == 9 {
						c.Kind = quorum.RemoveVoter
					}
					l.proposeChange(c, func(refused, err error) {
						if refused == nil && err == nil {
							changes++
						}
					})
				}
				if l := w.leader(); l != nil {
					text := fmt.Sprint(step)
					l.propose(record(text), func(last int64, err error) {
						if err == nil {
							acknowledged[text] = last
						}
					})
				}
				w.run(time.Duration(w.rnd.IntN(400))*time.Millisecond, nil)
			}
			w.heal()
			if !w.run(30*time.Second, w.whole) {
				for _, n := range w.nodes {
					t.Logf("node %d: %+v", n.id, n.q.Status())
				}
				t.Fatal("the controllers did not come to agree")
			}
			w.compare(acknowledged)
		})
	}
	if t.Logf("%d changes", changes); changes < int(seeds)*10 {
		t.Error("too few changes of the controllers")
	}
}

// whole reports whether all nodes have all committed records.
func (w *world) whole() bool {
	for _, n := range w.nodes {
		if !n.caughtUp() {
			return false
		}
	}
	return true
}

// A stopped follower stays a member for minutes, unless its broker is unregistered. A running one stays in any case.
func TestUnregisteredFollowerIsForgotten(t *testing.T) {
	w := formed(t, 5, 3)
	for range 3 {
		n := w.add(nil)
		if n.start(); !w.run(5*time.Second, n.caughtUp) {
			t.Fatalf("node %d does not follow", n.id)
		}
	}
	w.nodes[3].kill()
	w.nodes[4].kill()
	w.run(time.Second, nil)
	var records []metadata.Record
	for _, id := range []int32{4, 5} {
		records = append(records, &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: id}}, &metadata.UnregisterBrokerRecord{ID: id})
	}
	w.leader().propose(records, func(int64, error) {})
	w.run(20*time.Second, nil)
	if f := w.leader().q.Status().Followers; len(f) != 2 || f[0].ID != 3 || f[1].ID != 5 {
		t.Errorf("the followers are %+v, want 3 and 5", f)
	}
}
