package quorum_test

import (
	"errors"
	"testing"
	"time"

	"kserver/cluster/control/quorum"
)

// TestStaleProposal checks that records planned against a state other than the log's are never appended.
func TestStaleProposal(t *testing.T) {
	w := formed(t, 1, 3)
	l := w.leader()
	epoch, end := l.leading, l.log.End()
	for _, c := range []struct {
		name   string
		epoch  int32
		offset int64
	}{
		{"an earlier epoch", epoch - 1, end},
		{"a later epoch", epoch + 1, end},
		{"after a lost proposal", epoch, end + 2},
		{"on an old state", epoch, end - 1},
	} {
		var proposed, changed error
		l.q.Propose(w.batch(record("stale"), c.offset, c.epoch), func(err error) { proposed = err })
		l.q.Change(quorum.Change{Kind: quorum.Follow, Member: quorum.Member{ID: 0}}, c.epoch, c.offset, func(_, err error) { changed = err })
		w.run(time.Second, nil)
		if !errors.Is(proposed, quorum.ErrNotCommitted) || !errors.Is(changed, quorum.ErrNotCommitted) || l.log.End() != end {
			t.Fatalf("%s: %v and %v; the log grew from %d to %d", c.name, proposed, changed, end, l.log.End())
		}
	}
	w.propose("current")
	if l.leading != epoch {
		t.Errorf("the epoch went from %d to %d", epoch, l.leading)
	}
}

// TestResignWhileSuccessorHangs checks that an epoch whose controller has resigned ends, although the voter
// that is asked to take over never does.
func TestResignWhileSuccessorHangs(t *testing.T) {
	for seed := range uint64(20) {
		w := formed(t, seed, 3)
		w.propose("all have it")
		w.run(time.Second+time.Duration(w.rnd.Int64N(int64(time.Second))), nil)
		l := w.leader()
		epoch, hung := l.leading, w.nodes[0] // among equal voters, the first is chosen
		if hung == l {
			hung = w.nodes[1]
		}
		for _, n := range w.nodes {
			w.cut[[2]int32{n.id, hung.id}], w.cut[[2]int32{hung.id, n.id}] = true, true
		}
		l.q.Resign(epoch)
		if !w.run(3*time.Second, func() bool { return w.leader() != nil && w.leader().leading > epoch }) {
			t.Fatalf("seed %d: no leader in a new epoch", seed)
		}
		w.propose("after")
	}
}

// TestLateResign checks that the resignation of an earlier epoch costs no election.
func TestLateResign(t *testing.T) {
	w := formed(t, 1, 3)
	l := w.leader()
	epoch := l.leading
	l.q.Resign(epoch - 1)
	if w.run(3*time.Second, nil); l.leading != epoch {
		t.Errorf("leads in epoch %d, want %d", l.leading, epoch)
	}
}

// TestLeaderIsActiveAfterFirstCommit checks that Status distinguishes a newly elected leader from one
// that knows what is committed.
func TestLeaderIsActiveAfterFirstCommit(t *testing.T) {
	w := formed(t, 1, 3)
	w.delay = 20 * time.Millisecond
	w.leader().kill()
	elected := false
	w.run(5*time.Second, func() bool {
		for _, n := range w.nodes {
			if s := n.q.Status(); n.up && s.Leader == n.id {
				elected = elected || !s.Active
				if s.Active != (n.leading > 0) {
					t.Fatalf("%+v while Leading was called for epoch %d", s, n.leading)
				}
			}
		}
		return w.leader() != nil
	})
	if !elected || w.leader() == nil {
		t.Errorf("elected before it was active: %v; leader: %v", elected, w.leader())
	}
}
