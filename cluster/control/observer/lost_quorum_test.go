package observer

import (
	"errors"
	"slices"
	"testing"
	"time"

	"kserver/protocol"
)

// An observer that misses the generation, as an earlier release does, stops instead of mixing two logs.
func TestLogFromBeforeARecovery(t *testing.T) {
	w := newWorld(t, 1)
	w.logs[1].add(t, 1, 3)
	w.sources[1].Committed(3)
	w.start()
	w.clock.Advance(time.Second)
	w.epoch = 100
	w.sources[1].Generation = func() (protocol.Generation, int32) { return protocol.Generation{}, w.epoch }
	w.logs[1].add(t, w.epoch, 1)
	w.sources[1].Committed(4)
	if w.clock.Advance(time.Second); !errors.Is(w.failed, ErrOtherLog) || w.version != 2 {
		t.Errorf("version %d: %v", w.version, w.failed)
	}
}

func TestSilentControllersAreListed(t *testing.T) {
	w := newWorld(t, 1)
	w.logs[1].add(t, 1, 3)
	w.sources[1].Committed(3)
	w.start()
	if w.clock.Advance(time.Second); len(w.observer.Status().Silent) > 0 {
		t.Errorf("%+v, want no silent controller", w.observer.Status())
	}
	w.leader = -1
	w.network.Crash(1)
	w.clock.Advance(50 * time.Second)
	if s := w.observer.Status(); s.Known || !slices.Equal(s.Silent, []string{"c1:1"}) {
		t.Errorf("%+v, want no leader, and c1:1 silent", s)
	}
}
