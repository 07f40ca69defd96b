package partlog_test

import (
	"bytes"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	. "kserver/engine"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// followerOfTen returns a follower's log with ten batches in several segments, and a checkpoint of its high watermark.
func followerOfTen(t *testing.T, disk vfs.FS, highWatermark int64) *Log {
	m := openManager(t, Config{FS: disk, Stepped: true})
	t.Cleanup(func() { _ = m.Close() })
	cfg := testLogConfig()
	cfg.SegmentBytes = 600
	l := create(t, m, testTP, cfg)
	for range 10 {
		appendBatch(t, l, batchSpec{Records: 1, PadBytes: 100})
	}
	m.Step()
	l.UpdateHighWatermark(highWatermark)
	must(t, m.Checkpoint())
	return l
}

// savedIn returns the paths and the joined contents of the files with a suffix.
func savedIn(t *testing.T, disk vfs.FS, dir, suffix string) (paths []string, saved []byte) {
	entries, err := disk.List(dir)
	must(t, err)
	for _, e := range entries {
		if strings.HasSuffix(e.Name, suffix) {
			paths = append(paths, filepath.Join(dir, e.Name))
		}
	}
	slices.Sort(paths)
	for _, path := range paths {
		b, err := vfs.ReadFile(disk, path, 1<<20)
		must(t, err)
		saved = append(saved, b...)
	}
	return paths, saved
}

// TestTruncationSavesCommittedRecords: also if it is repeated after a crash at any step.
func TestTruncationSavesCommittedRecords(t *testing.T) {
	t.Parallel()
	for _, offset := range []int64{0, 1, 3} {
		for step, crashed := 0, true; crashed; step++ {
			mem := vfs.NewMem()
			fault := vfs.NewFault(mem)
			l := followerOfTen(t, fault, 8)
			want := readAll(t, l, offset)
			fault.CrashAfter(step)
			crashed = l.AsFollower(9).TruncateTo(offset) != nil
			disk := mem.Kill() // in a power loss, Mem may apply half of a rename between two directories
			if !crashed {
				disk = mem.Crash(uint64(offset))
			}
			l = restartOn(t, disk)
			must(t, l.AsFollower(9).TruncateTo(offset))
			paths, saved := savedIn(t, disk, homeOf(l).Path, ".truncated")
			if !bytes.Equal(saved, want) || homeOf(l).TruncatedFiles() != int64(len(paths)) || l.LogEndOffset() != offset {
				t.Fatalf("offset %d, step %d: %d of %d bytes in %v, counted as %d",
					offset, step, len(saved), len(want), paths, homeOf(l).TruncatedFiles())
			}
			for _, path := range paths {
				must(t, disk.Remove(path))
			}
			if homeOf(l).RecountTruncated(); homeOf(l).TruncatedFiles() != 0 {
				t.Fatal("removed files are counted")
			}
		}
	}
}

// TestTruncationAboveHighWatermark: it raises no alert, and saves the records only if the high watermark may be old.
func TestTruncationAboveHighWatermark(t *testing.T) {
	mem := vfs.NewMem()
	l := followerOfTen(t, mem, 4)
	check := func(l *Log, disk vfs.FS, want []byte) {
		t.Helper()
		must(t, l.AsFollower(9).TruncateTo(4))
		must(t, l.AsFollower(9).TruncateFullyAndStartAt(100)) // the leader's retention has passed this replica
		if _, saved := savedIn(t, disk, pathOf(l), ondisk.TornSuffix); !bytes.Equal(saved, want) || homeOf(l).TruncatedFiles() != 0 {
			t.Errorf("%d bytes are saved, want %d; %d files of committed records", len(saved), len(want), homeOf(l).TruncatedFiles())
		}
	}
	killed := mem.Kill()
	check(restartOn(t, killed), killed, readAll(t, l, 4))
	check(l, mem, nil)
}

// TestTruncationWithoutRoomToSave: committed records stay in the log until there is room.
func TestTruncationWithoutRoomToSave(t *testing.T) {
	fault := vfs.NewFault(vfs.NewMem())
	l := followerOfTen(t, fault, 8)
	fault.AddRule(vfs.Rule{Op: vfs.OpWrite, Err: syscall.ENOSPC})
	if err := l.AsFollower(9).TruncateTo(1); !errors.Is(err, ErrDiskFull) || l.LogEndOffset() != 10 || l.HighWatermark() != 8 {
		t.Fatalf("the log ends at %d: %v", l.LogEndOffset(), err)
	}
	fault.ClearRules()
	if must(t, l.AsFollower(9).TruncateTo(1)); homeOf(l).TruncatedFiles() == 0 {
		t.Error("nothing is saved")
	}
}
