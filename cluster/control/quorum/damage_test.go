package quorum_test

import (
	"errors"
	"testing"
	"time"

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
