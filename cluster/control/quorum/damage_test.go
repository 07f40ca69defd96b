package quorum_test

import (
	"errors"
	"slices"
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
