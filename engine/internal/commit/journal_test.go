package commit

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"kserver/diskpolicy"
	"kserver/engine/journal"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/internal/machine"
)

// Large batches bypass the journal. So do medium-sized ones if they belong to a single log.
func TestJournalIsForSmallWrites(t *testing.T) {
	b := newBench(t, 4, MinJournalFiles<<20)
	for _, c := range []struct {
		name      string
		logs      []*testLog
		bytes     int64
		journaled uint64
	}{
		{"small batch of one log", b.logs[:1], 80, 1},
		{"medium batch of one log", b.logs[:1], 2 * diskpolicy.MinSoleBytes, 0},
		{"small batches of several logs", b.logs, 80, 1},
		{"medium batches of several logs", b.logs, 2 * diskpolicy.MinSoleBytes, 1},
		{"large batches of several logs", b.logs, 3 * diskpolicy.MinSyncBytes, 0},
	} {
		before := b.Stats().Journal.Rounds
		b.append(c.bytes, c.logs...)
		b.Step()
		if got := b.Stats().Journal.Rounds - before; got != c.journaled {
			t.Errorf("%s: %d rounds went to the journal, want %d", c.name, got, c.journaled)
		}
	}
}

// Without free space beyond the reserve, rounds work without a journal.
func TestJournalTakesNothingFromTheReserve(t *testing.T) {
	mem := vfs.NewMem()
	mem.SetCapacity(1 << 20)
	b := newEmptyBench(t, mem, 2, MinJournalFiles*8*journal.BlockBytes)
	b.dir.Reserve = func(total int64) int64 { return total - 20<<10 }
	b.dir.CheckSpace()
	for range 5 {
		b.append(80, b.logs...)
		b.Step()
	}
	if s := b.Stats().Journal; s.Rounds != 0 || s.Size != 0 || b.dir.Offline() != nil {
		t.Errorf("%+v, %v", s, b.dir.Offline())
	}
	if end := b.logs[0].End(); end != 5 {
		t.Errorf("durable up to %d, want 5", end)
	}
}

// meteredBench is a bench whose device has counters.
type meteredBench struct {
	*bench
	traffic machine.Traffic
	failure error
}

// round commits to all logs after the device has done some operations, and returns the logs that were synced directly.
func (b *meteredBench) round(elapsed time.Duration, operations int64, each time.Duration) (synced []int) {
	b.dir.Clock.(*clock.Manual).Advance(elapsed)
	b.traffic.Operations += operations
	b.traffic.Written += 100 << 10
	b.traffic.Took += time.Duration(operations) * each
	for i, l := range b.logs {
		b.append(int64(40+i)<<10, l)
	}
	b.Step()
	for i, l := range b.logs {
		if l.End() != l.appends {
			b.t.Fatalf("log %d is not durable", i)
		} else if l.RecoveryPoint() == l.appends {
			synced = append(synced, i)
		}
	}
	return synced
}

// Rounds read the device's counters, and sync their largest commits while it is at its bandwidth.
func TestRoundsSpendTheBudget(t *testing.T) {
	const sample, queued = 100 * time.Millisecond, 9 * time.Millisecond
	// fill returns the logs that are synced directly in the first round at the limit.
	fill := func(journalDir string) (*meteredBench, []int) {
		b := &meteredBench{bench: newBench(t, 8, MinJournalFiles<<20)}
		b.cfg.JournalDir = journalDir
		b.cfg.Device.CountWith(func() (machine.Traffic, error) { return b.traffic, b.failure })
		for i := range int64(5) {
			if synced := b.round(sample, 10+i, time.Millisecond); synced != nil {
				t.Fatalf("without a queue, %v were synced", synced)
			}
		}
		b.round(sample, 10, queued)
		b.round(sample, 15, queued)
		return b, b.round(sample, 10, queued)
	}
	if _, synced := fill("/data"); synced != nil {
		t.Errorf("with the journal on another device, %v were synced", synced)
	}
	for name, next := range map[string]func(*meteredBench) []int{
		"at once":       func(b *meteredBench) []int { return b.round(time.Millisecond, 1, queued) },
		"after a pause": func(b *meteredBench) []int { return b.round(2*time.Second, 3000, queued) },
		"without counters": func(b *meteredBench) []int {
			b.failure = syscall.EMFILE
			b.dir.Clock.(*clock.Manual).Advance(sample)
			b.cfg.Device.Wrote(0, 0) // ends the sample
			return b.round(sample, 15, queued)
		},
	} {
		b, synced := fill("")
		if !slices.Equal(synced, []int{5, 6, 7}) || b.Stats().Journal.Bypassed != 3 {
			t.Errorf("at the limit, %v were synced: %+v", synced, b.Stats().Journal)
		}
		if synced := next(b); synced != nil {
			t.Errorf("%s, %v were synced", name, synced)
		}
	}
}
