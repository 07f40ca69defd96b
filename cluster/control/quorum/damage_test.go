package quorum_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cluster/control/quorum"
	"kserver/engine"
)

// A restarted voter has not applied its log yet, so no snapshot can replace it. Damage stops it with an error, and spares the others.
func TestDamageAmongUnappliedEntries(t *testing.T) {
	w := formed(t, 3, 3)
	w.propose("before")
	for _, n := range w.nodes {
		n.kill()
	}
	damaged := w.nodes[0]
	damaged.start()
	w.run(time.Second, nil)
	damaged.corrupt = true
	w.heal()
	if w.run(10*time.Second, nil); !errors.Is(damaged.failure, engine.ErrCorrupt) {
		t.Errorf("the voter has stopped with %v, want ErrCorrupt", damaged.failure)
	}
	w.propose("after")
}

// A voter that has run as a broker has entries of terms that its state file does not know. They are no damage.
func TestLaterEpochsFromRunAsBroker(t *testing.T) {
	w := formed(t, 3, 3)
	w.propose("before")
	away := w.nodes[(w.leader().id+1)%3]
	away.kill()
	old := w.leader()
	old.kill()
	old.start()
	if !w.run(20*time.Second, func() bool { return w.leader() != nil && w.leader().caughtUp() }) {
		t.Fatal("no leader")
	}
	w.propose("after")
	away.log.Batches = slices.Clone(w.leader().log.Batches)
	if err := away.open(); !errors.Is(err, engine.ErrCorrupt) {
		t.Errorf("epochs that nothing explains: %v, want ErrCorrupt", err)
	}
	if err := errors.Join(quorum.MarkCopy(away.fs, "/d/quorum"), away.open()); err != nil {
		t.Error(err)
	}
}

// Eight clients keep changes in flight, so the log always has entries that are not applied.
func TestRepairOnABusyController(t *testing.T) {
	for distance, role := range []string{"leader", "follower"} {
		w := formed(t, 3, 3)
		w.propose("before")
		leader, commits := w.leader(), 0
		for _, n := range w.nodes {
			n.appendTime = 5 * time.Millisecond
		}
		var next func()
		next = func() {
			leader.propose(record(fmt.Sprint(commits)), func(_ int64, err error) {
				if commits++; err != nil {
					t.Fatalf("%s: a change has failed: %v", role, err)
				}
				w.after(time.Duration(200+w.rnd.IntN(1000))*time.Microsecond, next)
			})
		}
		for i := range 8 {
			w.after(time.Duration(i)*3*time.Millisecond, next)
		}
		w.run(200*time.Millisecond, nil)
		damaged, repaired := w.nodes[(int(leader.id)+distance)%3], false
		damaged.beforeReset = func() { repaired = true }
		damaged.q.DropDamaged(damaged.log.Start(), engine.ErrCorrupt)
		if !w.run(time.Second, func() bool { return repaired }) {
			t.Fatalf("the %s has not repaired its log after %d commits", role, commits)
		}
		end := leader.log.End() + 100
		if !w.run(5*time.Second, func() bool { return damaged.log.End() >= end }) {
			t.Errorf("after the repair, the log of the %s ends at %d, want %d", role, damaged.log.End(), end)
		}
	}
}

// slowBackground takes two seconds to write a snapshot.
type slowBackground struct{ n *testNode }

func (b slowBackground) Post(f func()) { b.n.AfterFunc(2*time.Second, f) }

// badBatch is a log with one damaged batch, which it reports as the controller's log does.
type badBatch struct {
	slowLog
	at *int64
}

func (l badBatch) Read(offset int64, _ int) ([]byte, error) {
	if offset == *l.at {
		l.n.q.DropDamaged(offset, engine.ErrCorrupt)
		return nil, engine.ErrCorrupt
	}
	return l.slowLog.Read(offset, 1)
}

// The majority needs a lagging voter, and the newest snapshot ends before the damage.
func TestRepairPastAnOlderSnapshot(t *testing.T) {
	t.Run("being written", func(t *testing.T) { repairPastSnapshot(t, 100*time.Millisecond) })
	t.Run("written", func(t *testing.T) { repairPastSnapshot(t, 3*time.Second) })
}

func repairPastSnapshot(t *testing.T, age time.Duration) {
	w, damagedAt := newWorld(t, 3, 3), map[int32]*int64{}
	for _, n := range w.nodes {
		n.snapshots, damagedAt[n.id] = 4<<10, new(int64(-1))
		cfg := n.boot()
		cfg.Background, cfg.Log = slowBackground{n}, badBatch{slowLog{n.log, n}, damagedAt[n.id]}
		var err error
		if n.q, err = quorum.Open(cfg); err != nil {
			t.Fatal(err)
		}
		n.q.Start()
	}
	w.run(5*time.Second, w.settled)
	leader := w.leader()
	lagging, other := w.nodes[(leader.id+1)%3], w.nodes[(leader.id+2)%3]
	w.propose(strings.Repeat("x", 5<<10)) // a snapshot begins
	w.run(age, nil)
	lagging.kill()
	offset := leader.log.End()
	w.propose("damaged")
	w.propose("intact")
	*damagedAt[leader.id] = offset
	other.kill()
	leader.propose(record("in flight"), func(int64, error) {})
	lagging.start()
	if !w.run(10*time.Second, func() bool { return lagging.value() == "in flight" }) {
		t.Error("two of three voters run, and nothing is committed")
	}
}

// A follower's repair waits for a commit that three other voters delay. The leader must not send it the same entries over and over.
func TestDrainingFollowerCausesNoTraffic(t *testing.T) {
	w := formed(t, 3, 5)
	w.propose("before")
	w.run(time.Second, nil)
	leader := w.leader()
	for i := int32(2); i < 5; i++ {
		w.cut[[2]int32{leader.id, (leader.id + i) % 5}] = true
	}
	leader.propose(record("first"), func(int64, error) {})
	w.run(10*time.Millisecond, nil)
	damaged, sent := w.nodes[(leader.id+1)%5], 0
	damaged.q.DropDamaged(damaged.log.Start(), engine.ErrCorrupt)
	w.drops = func(m quorum.Message) bool {
		for _, b := range m.Raft {
			sent += len(b)
		}
		return false
	}
	for range 64 {
		leader.propose(record(strings.Repeat("x", 32<<10)), func(int64, error) {})
	}
	if w.run(300*time.Millisecond, nil); sent > 10<<20 {
		t.Errorf("the voters have sent %d MiB for 2 MiB of changes", sent>>20)
	}
}
