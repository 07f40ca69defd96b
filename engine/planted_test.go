package engine

import (
	"bytes"
	"errors"
	"fmt"
	"syscall"
	"testing"

	"kserver/engine/vfs"
	"kserver/internal/invariants"
	"kserver/internal/planted"
	"kserver/internal/testkit/sweep"
	"kserver/protocol/recordbatch"
)

// catchers maps each planted bug to the regular test that must find it. A catcher returns nil without
// the bug, and an error with it.
var catchers = map[planted.Bug]func(t testing.TB) error{
	planted.AckBeforeSync:       crashSeeds,
	planted.NoDirSync:           crashSeeds,
	planted.SyncRetried:         dyingSeeds,
	planted.IndexTrusted:        damageFinding,
	planted.SnapshotTrusted:     damageFinding,
	planted.RenameBeforeSync:    crashSeeds,
	planted.TailCutBelowDurable: damageFinding,
	planted.FileReused:          rangeAcrossTruncation,
	planted.CheckpointAhead:     crashSeeds,
	planted.RecoveryNotSynced:   crashSeeds,
	planted.PointNotLowered:     crashSeeds,
	planted.StartNotDurable:     crashSeeds,
	planted.OldPointsKept:       crashSeeds,
	planted.OffsetsReused:       damageFinding,
	planted.LogRecreated:        deadDirectory,
	planted.EpochsTrusted:       damageFinding,
	planted.SwapNotSynced:       compactionLosses,
	planted.ChecksumIgnored:     damageFinding,
	planted.JournalFreedEarly:   journalSeeds,
	planted.JournalNotSuspended: journalSeeds,
	planted.JournalDirNotSynced: journalSeeds,
	planted.JournalUnchecked:    journalDamageFinding,
	planted.OverlapsUntold:      overlappingCrashes,
	planted.GapIgnored:          overlappingFailures,
	planted.ReplayNotSynced:     replayCrashes,
	planted.TailGapIgnored:      journalSeeds,
	planted.MixedRoundUnsynced:  mixedSeeds,
}

// storedPoints holds the crash point of seed 0 that shows a bug, where a search would take long to reach it.
var storedPoints = map[planted.Bug]struct {
	crash func(t testing.TB, seed uint64, point int) (int, error)
	point int
}{
	planted.CheckpointAhead:     {crashEverywhere, 131},
	planted.PointNotLowered:     {crashEverywhere, 255},
	planted.StartNotDurable:     {crashEverywhere, 154},
	planted.OldPointsKept:       {crashEverywhere, 301},
	planted.JournalFreedEarly:   {journalCrashes, 289},
	planted.JournalNotSuspended: {journalCrashes, 277},
	planted.JournalDirNotSynced: {journalCrashes, 188},
	planted.TailGapIgnored:      {journalCrashes, 243},
}

const catchSeeds = 4

func eachSeed(run func(seed uint64) error) error {
	for seed := range uint64(catchSeeds) {
		if err := run(seed); err != nil {
			return err
		}
	}
	return nil
}

func crashSeeds(t testing.TB) error {
	return eachSeed(func(seed uint64) error { _, err := crashEverywhere(t, seed, -1); return err })
}

func journalSeeds(t testing.TB) error {
	return eachSeed(func(seed uint64) error { _, err := journalCrashes(t, seed, -1); return err })
}

func mixedSeeds(t testing.TB) error {
	return eachSeed(func(seed uint64) error { _, err := mixedCrashes(t, seed, -1); return err })
}

func dyingSeeds(t testing.TB) error {
	return eachSeed(func(seed uint64) error { _, err := dieEverywhere(t, seed, false); return err })
}

func fullSeeds(t testing.TB) error {
	return eachSeed(func(seed uint64) error { _, err := fullEverywhere(t, seed, 1); return err })
}

func damageFinding(t testing.TB) error {
	_, err := damageMatrix(t, true)
	return err
}

// rangeAcrossTruncation holds a Range across a truncation and later appends.
func rangeAcrossTruncation(t testing.TB) error {
	m, err := tryOpen(Config{FS: vfs.NewMem(), Stepped: true})
	if err != nil {
		return err
	}
	defer m.Close()
	l := create(t, m, testTP, testLogConfig())
	for range 3 {
		appendBatch(t, l, batchSpec{Value: "before"})
	}
	m.Step()
	info, err := l.Read(1, 1<<20, 3, true)
	if err != nil {
		return err
	}
	defer info.Range.Release()
	want, err := readRange(info.Range)
	if err != nil {
		return err
	}
	if err := l.TruncateTo(1); err != nil {
		return err
	}
	for range 3 {
		appendBatch(t, l, batchSpec{Value: "behind"})
	}
	if got, err := readRange(info.Range); err == nil && !bytes.Equal(got, want) {
		return errors.New("a range shows other bytes than those it was made for")
	}
	return nil
}

// deadDirectory restarts without the directory of a partition.
func deadDirectory(t testing.TB) error {
	fault := vfs.NewFault(vfs.NewMem())
	cfg := Config{FS: fault, Dirs: []string{"/one", "/two"}, Stepped: true}
	m, err := tryOpen(cfg)
	if err != nil {
		return err
	}
	create(t, m, TopicPartition{Topic: "a", Partition: 0}, testLogConfig())
	b := TopicPartition{Topic: "b", Partition: 0}
	appendBatch(t, create(t, m, b, testLogConfig()), batchSpec{})
	m.Step()
	if err := m.Close(); err != nil {
		return err
	}
	fault.AddRule(vfs.Rule{Glob: "/two/*", Err: syscall.EIO})
	if m, err = tryOpen(cfg); err != nil {
		return err
	}
	defer m.Close()
	m.AssumeAbsentDir()
	l, err := m.Reopen(b, testTID, testLogConfig())
	if err != nil {
		return err
	}
	if info, err := l.AppendAsLeader(batchSpec{}.Build(t), AppendOptions{LeaderEpoch: 1}); !errors.Is(err, ErrStorage) {
		return fmt.Errorf("offset %d was given out a second time: %v", info.FirstOffset, err)
	}
	return nil
}

// compactionLosses cuts the power after each operation of a compaction, and looks for the last record
// of each key.
func compactionLosses(t testing.TB) error {
	return eachSeed(func(seed uint64) error {
		for n := 0; ; n++ {
			finished, err := compactionLoss(t, n, seed)
			if err != nil || finished {
				return err
			}
		}
	})
}

func compactionLoss(t testing.TB, n int, seed uint64) (finished bool, err error) {
	mem := vfs.NewMem()
	fault := vfs.NewFault(mem)
	m, err := tryOpen(Config{FS: fault, SyncThreads: 1, Stepped: true})
	if err != nil {
		return false, err
	}
	l := create(t, m, testTP, compactedConfig())
	for i := range 12 {
		batch := one(fmt.Sprint("key", i%4), fmt.Sprint("value", i)).Build(t)
		if _, err := l.AppendAsLeader(batch, AppendOptions{LeaderEpoch: 1}); err != nil {
			return false, err
		}
		m.Step()
		if i%3 == 2 {
			if err := l.Seal(); err != nil {
				return false, err
			}
		}
	}
	l.UpdateHighWatermark(l.LogEndOffset())
	if err := m.Checkpoint(); err != nil {
		return false, err
	}
	fault.CrashAfter(n)
	err = m.RunCompaction()
	finished = err == nil && !fault.Crashed()
	fault.CrashAfter(0)
	_ = m.Close() // all disk operations fail
	return finished, lastOfEachKey(mem.Crash(seed), fmt.Sprintf("compaction crashed after operation %d, seed %d", n, seed))
}

func lastOfEachKey(mem *vfs.Mem, what string) error {
	m, err := tryOpen(Config{FS: mem, Stepped: true})
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	defer m.Close()
	l, ok := m.Log(testTP)
	if !ok {
		return fmt.Errorf("%s: the log is gone", what)
	}
	l.SetConfig(compactedConfig())
	all, err := tryReadAll(l, l.LogStartOffset())
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	last := map[string]string{}
	for len(all) > 0 {
		batch, rest, err := recordbatch.Next(all)
		if err == nil {
			err = batch.CheckCRC()
		}
		if err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		for r, err := range batch.Records(0) {
			if err != nil {
				return fmt.Errorf("%s: %w", what, err)
			}
			last[string(r.Key)] = string(r.Value)
		}
		all = rest
	}
	for i := range 4 {
		if key, want := fmt.Sprint("key", i), fmt.Sprint("value", 8+i); last[key] != want {
			return fmt.Errorf("%s: %s is %q, not %q", what, key, last[key], want)
		}
	}
	return nil
}

// Each planted bug is found, and without a bug nothing is.
func TestPlantedBugsAreCaught(t *testing.T) {
	if !invariants.Enabled {
		t.Skip("needs -tags invariants")
	}
	for bug := planted.FirstStorage; bug < planted.Count; bug++ {
		t.Run(fmt.Sprint("bug ", bug), func(t *testing.T) {
			if catchers[bug] == nil {
				t.Fatal("nothing is to catch it")
			}
			err := findBug(t, bug)
			if err == nil {
				t.Fatal("it was not caught")
			}
			t.Log(err)
		})
	}
	for name, catch := range map[string]func(testing.TB) error{
		"crash": crashSeeds, "dying disk": dyingSeeds, "full disk": fullSeeds, "damage": damageFinding,
		"journal": journalSeeds, "damaged journal": journalDamageFinding, "replay": replayCrashes, "mixed rounds": mixedSeeds,
		"range": rangeAcrossTruncation, "dead directory": deadDirectory, "compaction": compactionLosses,
	} {
		if err := catch(t); err != nil {
			t.Errorf("%s: found without a bug: %v", name, err)
		}
	}
}

// findBug tries the stored crash point of a bug, and after a miss all cases of its catcher.
func findBug(t *testing.T, bug planted.Bug) error {
	if stored, ok := storedPoints[bug]; ok {
		catch := func(t testing.TB) error { _, err := stored.crash(t, 0, stored.point); return err }
		if err := catch(t); err != nil {
			t.Errorf("found without a bug: %v", err)
		}
		if err := caught(t, bug, catch); err != nil {
			return err
		}
		t.Logf("NOTE: point %d misses the bug; update storedPoints with the one that -v shows", stored.point)
	}
	t.Setenv(sweep.Env, "1")
	return caught(t, bug, catchers[bug])
}

// caught runs a catcher with a bug. A failed assertion in the engine also counts as catching it.
func caught(t testing.TB, bug planted.Bug, catch func(testing.TB) error) (err error) {
	planted.Plant(bug)
	defer planted.Plant(planted.None)
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("assertion: %v", r)
		}
	}()
	return catch(t)
}
