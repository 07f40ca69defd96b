package disk

import (
	"errors"
	"slices"
	"testing"
	"time"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// watchedDir returns a directory with one writer and a tick of one second. Its probes hang until Step.
func watchedDir(t *testing.T, needed bool) *testDir {
	d := startDir(t, vfs.NewMem(), "/")
	d.Watch(WatchConfig{
		Timeout: stallTicks * time.Second, Writers: 1, Needed: func() bool { return needed }, DependsOn: func() string { return "" },
	})
	return d
}

func TestRepeatedStallsLastLongerUnlessTheNodeIsNeeded(t *testing.T) {
	for needed, want := range map[bool][]int{false: {3, 5, 9}, true: {3, 3, 3}} {
		d := watchedDir(t, needed)
		d.Commits.Begin()
		var lasted []int
		for range want {
			d.Step()
			d.clock.Advance((1 + stallTicks) * time.Second) // the first tick begins the probe
			ticks := 0
			for ; d.Stalled() && ticks < maxHoldTicks; ticks++ {
				d.Step()
				d.clock.Advance(time.Second)
			}
			lasted = append(lasted, ticks)
		}
		if !slices.Equal(lasted, want) {
			t.Errorf("needed: %v: the stalls lasted %v ticks, want %v", needed, lasted, want)
		}
	}
}

func TestPauseOfTheProcessIsNoStall(t *testing.T) {
	d := watchedDir(t, false)
	d.Appends.Begin()
	d.clock.Advance(time.Second)
	d.clock.Pause(time.Hour)
	if d.clock.Advance(time.Second); d.Stalled() {
		t.Error("the pause counts as a stall")
	}
	if d.clock.Advance(stallTicks * time.Second); !d.Stalled() {
		t.Error("the probe still hangs, but the directory is not stalled")
	}
}

func TestWritersDoNotQueueBehindAHungWrite(t *testing.T) {
	d := watchedDir(t, false)
	write := func() error { return nil }
	must(t, d.WithSlot(func() error {
		d.clock.Advance(time.Second)
		if err := d.WithSlot(write); !errors.Is(err, ondisk.ErrStorage) {
			t.Errorf("the second writer got %v", err)
		}
		return nil
	}))
	must(t, d.WithSlot(write))
}
