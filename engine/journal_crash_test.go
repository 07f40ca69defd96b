package engine

import (
	"errors"
	"fmt"
	"testing"

	"kserver/engine/vfs"
)

// newJournalWorld returns a world whose workload exercises the commit journal.
func newJournalWorld(t testing.TB, seed uint64) *world {
	w := newWorld(t, seed)
	w.lazyKeeper = true
	w.script = (*world).journalWorkload
	if w.journal == journalNever {
		w.journal = journalByTurns
	}
	return w
}

// journalWorkload commits several logs in most rounds, so that the journal is written, filled, flushed
// and reused. In between it runs every operation that removes a log from the journal.
func (w *world) journalWorkload() error {
	tps := []TopicPartition{{Topic: "a", Partition: 0}, {Topic: "b-x", Partition: 3}, {Topic: "c", Partition: 1}}
	steps := []func() error{w.open}
	for _, tp := range tps {
		steps = append(steps, func() error { return w.create(tp) })
	}
	for i := range 30 {
		several := w.rand.IntN(4) > 0
		for at, tp := range tps {
			if !several && at > 0 {
				break
			}
			spec, wait := w.value(i), !several || at == len(tps)-1
			steps = append(steps, func() error {
				if w.model[tp].deleted {
					return nil
				}
				return w.append(tp, spec, wait)
			})
		}
		switch i {
		case 9, 20:
			steps = append(steps, func() error { return w.truncate(tps[1]) })
		case 11:
			steps = append(steps, func() error { return w.retention(tps[0]) })
		case 14, 24:
			steps = append(steps, func() error { return w.delete(tps[2]) }, func() error { return w.create(tps[2]) })
		case 7:
			steps = append(steps, func() error { w.m.dirs[0].Committer.Renew(); return w.m.dirs[0].Offline() })
		case 17:
			steps = append(steps, func() error { return w.m.Checkpoint() })
		case 22:
			steps = append(steps, w.close, w.open)
		case 26:
			steps = append(steps, func() error { return w.delete(tps[1]) })
		case 28:
			steps = append(steps, func() error { return w.create(tps[1]) })
		}
	}
	// The last deletion is of a log whose tail is in the journal.
	steps = append(steps, func() error { return w.delete(tps[0]) }, w.close)
	return w.do(steps)
}

func journalCrashes(t testing.TB, seed uint64, point int) (int, error) {
	return crashEach(func() *world { return newJournalWorld(t, seed) }, seed, point)
}

func TestCrashWithJournal(t *testing.T) {
	t.Parallel()
	point := envNumber(t, "KSERVER_CRASH_POINT", -1)
	for _, seed := range seeds(t, 4) {
		points, err := journalCrashes(t, seed, point)
		if err != nil {
			t.Fatal(fmt.Errorf("journal: %w", err))
		}
		t.Logf("seed %d: %d crash points", seed, points)
	}
}

func mixedCrashes(t testing.TB, seed uint64, point int) (int, error) {
	return crashEach(func() *world {
		w := newJournalWorld(t, seed)
		w.mixed = true
		return w
	}, seed, point)
}

// A log alternates between the journal and its own syncs, and a round has commits of both kinds.
func TestCrashWithMixedRounds(t *testing.T) {
	t.Parallel()
	point := envNumber(t, "KSERVER_CRASH_POINT", -1)
	for _, seed := range seeds(t, 4) {
		if _, err := mixedCrashes(t, seed, point); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCrashWithParallelRounds(t *testing.T) {
	t.Parallel()
	for _, seed := range seeds(t, 1) {
		if _, err := crashEach(func() *world {
			w := newJournalWorld(t, seed)
			w.parallel = true
			return w
		}, seed, -1); err != nil {
			t.Fatal(err)
		}
	}
}

// The workload must fill the journal and reuse its files, or its crashes would prove little.
func TestJournalWorkloadFillsJournal(t *testing.T) {
	var rounds, flushes uint64
	for seed := range uint64(4) {
		w := newJournalWorld(t, seed)
		w.closing = func(m *LogManager) {
			s := m.Dirs()[0].Commits.Journal
			rounds, flushes = rounds+s.Rounds, flushes+s.Flushes
		}
		w.fault = vfs.NewFault(vfs.NewMem())
		if err := w.journalWorkload(); err != nil && !errors.Is(err, errStopped) {
			t.Fatal(err)
		}
	}
	t.Logf("%d rounds, %d flushes", rounds, flushes)
	if rounds < 40 || flushes < 8 {
		t.Error("the journal was not used enough")
	}
}
