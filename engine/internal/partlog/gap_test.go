package partlog_test

import (
	"fmt"
	"slices"
	"testing"

	. "kserver/engine"
	"kserver/engine/inspect"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// appendAt makes one append of a follower, with a batch of the given number of records at each offset.
func appendAt(t *testing.T, l *Log, records int, offsets ...int64) {
	t.Helper()
	var b []byte
	for _, offset := range offsets {
		batch := batchSpec{Records: records}.Build(t)
		batch.SetBaseOffset(offset)
		b = append(b, batch...)
	}
	_, err := l.AppendAsFollower(b, 0)
	must(t, err)
}

func baseOffsets(t *testing.T, l *Log) (offsets []int64) {
	t.Helper()
	must(t, l.Load())
	for _, b := range batches(t, readAll(t, l, 0)) {
		offsets = append(offsets, b.BaseOffset())
	}
	return offsets
}

// Recovery, reads and inspection accept every gap that a roll leaves between two segments.
func TestGapsNearTheLargestRelativeOffset(t *testing.T) {
	const most, records = ondisk.MaxRelativeOffset, 10
	appends := [][]int64{{100, most + 50}, {most - 100, most + 100}, {5, 2 * most}}
	for _, d := range []int64{-10, -9, 0, 1, 2, 10, 11} {
		appends = append(appends, []int64{most + d})
	}
	for _, offsets := range appends {
		t.Run(fmt.Sprint(offsets), func(t *testing.T) {
			mem := vfs.NewMem()
			m := openManager(t, Config{FS: mem, Stepped: true})
			defer m.Close()
			l := create(t, m, testTP, testLogConfig())
			appendAt(t, l, 1, 0)
			appendAt(t, l, records, offsets...)
			m.Step()
			crashed := mem.Crash(0)
			dir, err := inspect.LogDir(crashed, l.Dir(), inspect.Options{})
			if must(t, err); dir.Partitions[0].LogEndOffset != l.LogEndOffset() {
				t.Errorf("inspection: %+v", dir.Partitions[0].Problems)
			}
			again := openManager(t, Config{FS: crashed, Stepped: true})
			defer again.Close()
			for _, l := range []*Log{create(t, again, testTP, testLogConfig()), l} {
				if got, want := baseOffsets(t, l), append([]int64{0}, offsets...); !slices.Equal(got, want) {
					t.Errorf("batches at %v, want %v", got, want)
				}
			}
		})
	}
}

// Where recovery accepts a gap, a power loss must not make one.
func TestLostTailIsNoLegalGap(t *testing.T) {
	const most = ondisk.MaxRelativeOffset
	const seal = -1
	for _, steps := range [][]int64{
		{most, most + 1}, {most, seal, most + 1}, {100, most + 1}, {100, seal, most + 50}, {100, seal, 101, most + 50},
		{seal, 100, seal, 101, most + 1},
	} {
		mem := vfs.NewMem()
		m := openManager(t, Config{FS: mem, Stepped: true})
		l := create(t, m, testTP, testLogConfig())
		appendAt(t, l, 1, 0)
		m.Step()
		for _, offset := range steps {
			if offset == seal {
				must(t, l.Seal())
			} else {
				appendAt(t, l, 1, offset)
			}
		}
		all := baseOffsets(t, l)
		for seed := range uint64(100) {
			again := openManager(t, Config{FS: mem.Crash(seed), Stepped: true})
			l := create(t, again, testTP, testLogConfig())
			got := baseOffsets(t, l)
			if !slices.Equal(got, all[:len(got)]) || l.LogEndOffset() != got[len(got)-1]+1 {
				t.Fatalf("%v, seed %d: batches at %v, log end offset %d", steps, seed, got, l.LogEndOffset())
			}
			must(t, again.Close())
		}
		must(t, m.Close())
	}
}

// A gap stays legal when a truncation removes a part of its append.
func TestTruncationAfterAGap(t *testing.T) {
	const most = ondisk.MaxRelativeOffset
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true})
	defer m.Close()
	l := create(t, m, testTP, testLogConfig())
	appendAt(t, l, 1, 0)
	appendAt(t, l, 1, most-100, most+100)
	must(t, l.TruncateTo(most))
	appendAt(t, l, 1, most-99)
	m.Step()
	again := openManager(t, Config{FS: mem.Kill(), Stepped: true})
	defer again.Close()
	if got := baseOffsets(t, create(t, again, testTP, testLogConfig())); !slices.Equal(got, []int64{0, most - 100, most - 99}) {
		t.Errorf("batches at %v", got)
	}
}

// If the batch that shows a gap to be legal is torn, the log ends before the gap. Otherwise the next recovery would find a loss.
func TestTornAppendAfterAGap(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true})
	defer m.Close()
	l := create(t, m, testTP, testLogConfig())
	appendAt(t, l, 1, 0)
	appendAt(t, l, 100, ondisk.MaxRelativeOffset-50)
	killed, path := mem.Kill(), activeSegment(l).Path()
	b, err := vfs.ReadFile(killed, path, 1<<20)
	must(t, err)
	b[len(b)-1] ^= 1
	must(t, vfs.WriteFile(killed, path, b))
	again := openManager(t, Config{FS: killed, Stepped: true})
	defer again.Close()
	if end := create(t, again, testTP, testLogConfig()).LogEndOffset(); end != 1 {
		t.Errorf("the log ends at offset %d", end)
	}
}
