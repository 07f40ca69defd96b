package commit

import (
	"testing"

	"kserver/engine/journal"
	"kserver/engine/vfs"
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
		{"medium batch of one log", b.logs[:1], 2 * MinSoleBytes, 0},
		{"small batches of several logs", b.logs, 80, 1},
		{"medium batches of several logs", b.logs, 2 * MinSoleBytes, 1},
		{"large batches of several logs", b.logs, 3 * MinSyncBytes, 0},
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
