package quorum_test

import (
	"testing"
	"time"

	"kserver/cluster/control/quorum"
)

// TestDistantVotersElect: an election completes even if a round trip takes longer than the timeout of
// the first attempt.
func TestDistantVotersElect(t *testing.T) {
	for seed := range uint64(30) {
		w := formed(t, seed, 3+2*int(seed%2))
		w.delay = 200 * time.Millisecond
		w.leader().kill()
		if !w.run(10*time.Second, func() bool { return w.leader() != nil }) {
			t.Errorf("seed %d: no leader after 10 s", seed)
		}
	}
}

// TestSlowWriteIsNoSilence: the time that a voter needs to write a large batch does not count against the leader.
func TestSlowWriteIsNoSilence(t *testing.T) {
	for seed := range uint64(30) {
		w := formed(t, seed, 3)
		w.run(time.Duration(w.rnd.IntN(1000))*time.Millisecond, nil)
		for _, n := range w.nodes {
			n.appendTime = 800 * time.Millisecond
		}
		l, epoch := w.leader(), w.leader().leading
		l.appendTime += 100 * time.Millisecond
		l.propose(record("large"), func(int64, error) {})
		if w.run(5*time.Second, nil); l.leading != epoch || l.value() != "large" {
			t.Errorf("seed %d: the leader has not stayed: %+v", seed, l.q.Status())
		}
	}
}

// TestDistantFollowerCatchesUp: a follower that is always one round trip behind a growing log may become a voter.
func TestDistantFollowerCatchesUp(t *testing.T) {
	w := formed(t, 1, 1)
	n := w.add(nil)
	n.start()
	if !w.run(10*time.Second, n.caughtUp) {
		t.Fatal("the follower does not join")
	}
	w.delay = 200 * time.Millisecond
	for range 100 {
		w.leader().propose(record("x"), func(int64, error) {})
		w.run(50*time.Millisecond, nil)
	}
	if err := w.change(quorum.Change{Kind: quorum.AddVoter, Member: n.voter()}); err != nil {
		t.Error(err)
	}
}
