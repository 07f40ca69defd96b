package engine

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"kserver/engine/vfs"
	"kserver/internal/clock"
)

// queued holds posted functions until run is called.
type queued []func()

func (q *queued) Post(f func()) { *q = append(*q, f) }

func (q *queued) run() {
	for len(*q) > 0 {
		f := (*q)[0]
		*q = (*q)[1:]
		f()
	}
}

// TestBackground checks that an injected executor, clock and random source fully determine the disk
// operations and their timing.
func TestBackground(t *testing.T) {
	history := func(seed uint64) []string {
		var (
			posted queued
			now    = clock.NewManual(time.Unix(1_700_000_000, 0))
			fault  = vfs.NewFault(vfs.NewMem())
		)
		fault.StartLog()
		m := openManager(t, Config{
			FS: fault, Clock: now, Background: &posted, Random: io.Reader(rand.NewChaCha8([32]byte{byte(seed)})), JournalBytes: -1,
		})
		l := create(t, m, testTP, testLogConfig())
		posted.run()
		info := appendBatch(t, l, batchSpec{})
		if l.DurableEndOffset() > info.LastOffset {
			t.Error("durable before the executor ran anything")
		}
		posted.run()
		if l.DurableEndOffset() <= info.LastOffset {
			t.Error("not durable after the executor has run everything")
		}
		info = appendBatch(t, l, batchSpec{})
		if err := l.WaitDurable(context.Background(), info.LastOffset+1); err != nil {
			t.Error(err)
		}
		before := fault.Ops()
		now.Advance(time.Hour) // checkpoints are due
		posted.run()
		if fault.Ops() == before {
			t.Error("no checkpoint in an hour")
		}
		if err := m.Delete(testTP); err != nil {
			t.Error(err)
		}
		if err := m.Close(); err != nil {
			t.Error(err)
		}
		return append(fault.Log(), fmt.Sprint(m.Dirs()[0].ID))
	}
	first := history(1)
	if !slices.Equal(first, history(1)) {
		t.Error("two runs of a seed differ")
	}
	if slices.Equal(first, history(2)) {
		t.Error("the ids of directories do not follow the seed")
	}
}
