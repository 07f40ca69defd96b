package cleaner_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	. "kserver/engine"
	"kserver/engine/internal/logtest"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// gapFixture is a compacted log whose keys all differ, so that each segment has records that no other has.
type gapFixture struct {
	*testing.T
	mem *vfs.Mem
	cfg LogConfig
	m   *LogManager
	l   *Log
}

func newGapFixture(t *testing.T) *gapFixture {
	x := &gapFixture{T: t, mem: vfs.NewMem(), cfg: compactedConfig()}
	x.start()
	t.Cleanup(func() { _ = x.m.Close() })
	x.fill()
	return x
}

func (x *gapFixture) start() {
	x.m = openManager(x, Config{FS: x.mem, Dirs: []string{"/data", "/other"}, Stepped: true, Cleaner: CleanerConfig{Disabled: true}})
	x.l = create(x, x.m, testTP, x.cfg)
}

func (x *gapFixture) fill() {
	for range 60 {
		_, err := x.l.AppendAsLeader(one(fmt.Sprint("k", x.l.LogEndOffset()), "value").Build(x), AppendOptions{LeaderEpoch: 1})
		must(x, err)
		x.m.Step()
	}
	rollNow(x, x.l)
}

// lose stops the manager, and removes all files whose names begin like that of the i-th segment.
func (x *gapFixture) lose(i int, crash bool) {
	dir, prefix := logtest.PathOf(x.l), ondisk.OffsetFileName(x.l.Segments()[i].BaseOffset)
	if crash {
		must(x, x.m.Checkpoint())
		x.mem = x.mem.Crash(1)
	}
	must(x, x.m.Close())
	x.remove(dir, prefix)
}

func (x *gapFixture) remove(dir, prefix string) {
	entries, err := x.mem.List(dir)
	must(x, err)
	for _, e := range entries {
		if strings.HasPrefix(e.Name, prefix) {
			must(x, x.mem.Remove(filepath.Join(dir, e.Name)))
		}
	}
}

// expect checks whether the damage is known without a read, and whether a read of the whole log fails.
func (x *gapFixture) expect(damaged bool) {
	x.Helper()
	_ = x.l.Load() // the read gets the error too
	x.m.Step()
	d, _ := x.m.DamageOf(testTP)
	_, err := logtest.TryReadAll(x.l, x.l.LogStartOffset())
	if d.Found() != damaged || errors.Is(err, ErrCorrupt) != damaged || (err != nil && !damaged) {
		x.Fatalf("damage is known: %v, and a read gives %v; want damage: %v", d.Found(), err, damaged)
	}
}

func TestMissingSegmentIsDamage(t *testing.T) {
	for _, crash := range []bool{false, true} {
		for i, name := range []string{"first", "second"} {
			t.Run(fmt.Sprintf("%s/crash=%v", name, crash), func(t *testing.T) {
				x := newGapFixture(t)
				compactNow(t, x.m)
				x.lose(i, crash)
				for range 2 { // the evidence outlasts a restart
					x.start()
					x.expect(true)
					must(t, x.m.Close())
				}
				x.start()
			})
		}
	}
}

func TestMissingFirstSegmentIsFoundWhenTheSettingsArrive(t *testing.T) {
	x := newGapFixture(t)
	x.lose(0, false)
	x.m = openManager(t, Config{FS: x.mem, Dirs: []string{"/data", "/other"}, Stepped: true})
	x.l, _ = x.m.Log(testTP)
	must(t, x.l.Load())
	x.l.SetConfig(x.cfg)
	x.expect(true)
}

func TestCompactionDoesNotHideAMissingSegment(t *testing.T) {
	x := newGapFixture(t)
	x.lose(1, false)
	x.cfg.SegmentBytes *= 100
	x.start()
	must(t, x.l.Load())
	if err := x.m.RunCompaction(); !errors.Is(err, ErrCorrupt) {
		t.Errorf("compaction: %v", err)
	}
	x.expect(true)
}

func TestMovedLogKeepsItsEvidence(t *testing.T) {
	x := newGapFixture(t)
	x.m.SetBrokerEpoch(1)
	must(t, x.m.MoveLog(x.l, "/other"))
	for range 100 {
		x.m.Step()
	}
	if x.l.Dir() != "/other" {
		t.Fatal("the log has not moved")
	}
	x.lose(1, false)
	x.start()
	x.expect(true)
}

// Kafka's compaction leaves gaps between segments, and so may a log that an earlier release has taken from it.
func TestGapsOfKafkaAreNoDamage(t *testing.T) {
	for name, handOver := range map[string]func(*gapFixture){
		"Kafka has used the directory": func(x *gapFixture) {
			must(x, vfs.WriteFile(x.mem, "/data/replication-offset-checkpoint", []byte("0\n0\n")))
		},
		"the log has no mark": func(x *gapFixture) { x.remove(logtest.PathOf(x.l), "no-gaps-from-") },
	} {
		t.Run(name, func(t *testing.T) {
			x := newGapFixture(t)
			x.lose(1, false)
			handOver(x)
			x.start()
			x.expect(false)
			must(t, x.m.Close())
			x.start()
			x.expect(false)
			x.lose(2, false) // the segments after that gap were seen to be contiguous
			x.start()
			x.expect(true)
		})
	}
}

func TestOrdinaryChangesLeaveNoGap(t *testing.T) {
	for name, change := range map[string]func(*gapFixture){
		"nothing": func(*gapFixture) {},
		"compaction empties segments": func(x *gapFixture) {
			for i := range 60 {
				_, err := x.l.AppendAsLeader(one(fmt.Sprint("k", i), "new").Build(x), AppendOptions{LeaderEpoch: 1})
				must(x, err)
				x.m.Step()
			}
			rollNow(x, x.l)
			compactNow(x, x.m)
		},
		"truncation":      func(x *gapFixture) { must(x, x.l.TruncateTo(30)) },
		"full truncation": func(x *gapFixture) { must(x, x.l.TruncateFullyAndStartAt(1000)) },
		"retention before the policy becomes compact": func(x *gapFixture) {
			both := x.cfg
			both.Delete, both.RetentionBytes = true, 1500
			x.l.SetConfig(both)
			must(x, x.m.RunRetention())
			x.l.SetConfig(x.cfg)
		},
	} {
		for seed := range uint64(8) {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				x := newGapFixture(t)
				must(t, x.m.Checkpoint())
				change(x)
				x.fill()
				if seed > 0 {
					x.mem = x.mem.Crash(seed)
				}
				must(t, x.m.Close())
				x.start()
				x.expect(false)
			})
		}
	}
}
