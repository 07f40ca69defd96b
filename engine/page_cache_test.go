package engine

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kserver/engine/vfs"
	"kserver/internal/testkit/sweep"
	"kserver/pagecache"
)

// cachedBytes asks mincore(2) how much of a file, from position from up to position to, is in the page cache.
func cachedBytes(t *testing.T, f vfs.File, from, to int64) (n int64) {
	t.Helper()
	mapped, err := unix.Mmap(f.Fd(), from, int(to-from), unix.PROT_READ, unix.MAP_SHARED)
	must(t, err)
	defer unix.Munmap(mapped)
	states := make([]byte, (len(mapped)-1)/os.Getpagesize()+1)
	at, length := reflect.ValueOf(mapped).Pointer(), uintptr(len(mapped))
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, at, length, reflect.ValueOf(states).Pointer())
	if errno != 0 {
		t.Fatal(errno)
	}
	for _, state := range states {
		n += int64(state&1) * int64(os.Getpagesize())
	}
	return n
}

// Background work that reads a whole segment leaves the page cache as it was: it evicts what it has loaded, and nothing else.
func TestBackgroundReadsSpareThePageCache(t *testing.T) {
	size := sweep.Pick[int64](48<<20, 103<<20)
	const hotFrom, hotTo = 9<<20 + 64<<10, 11 << 20
	works := map[string]func(*testing.T, *LogManager, *Log, *manualClock){
		"scrub":      func(_ *testing.T, m *LogManager, _ *Log, _ *manualClock) { m.RunScrub() },
		"compaction": func(t *testing.T, m *LogManager, _ *Log, _ *manualClock) { must(t, m.RunCompaction()) },
		"move": func(t *testing.T, m *LogManager, l *Log, clock *manualClock) {
			m.SetBrokerEpoch(1)
			must(t, m.MoveLog(l, m.cfg.Dirs[1]))
			for i := 0; i < 1000 && l.Dir() != m.cfg.Dirs[1]; i++ {
				runFor(m, clock, 100*time.Millisecond)
			}
		},
	}
	for name, work := range works {
		t.Run(name, func(t *testing.T) {
			root, clock := t.TempDir(), newManualClock()
			m := openManager(t, Config{Dirs: []string{filepath.Join(root, "a"), filepath.Join(root, "b")}, Clock: clock, Stepped: true})
			defer m.Close()
			m.SetCordoned(m.cfg.Dirs[1:])
			cfg := DefaultLogConfig()
			cfg.Compact, cfg.Delete = name == "compaction", false
			l := create(t, m, testTP, cfg)
			m.SetCordoned(nil)
			m.AllFound()
			for i := 0; l.Size() < size; i++ {
				appendKeyed(t, l, one(fmt.Sprint(i), strings.Repeat("x", 16_000)))
			}
			m.Step()
			rollNow(t, l)
			must(t, m.Checkpoint())

			// A consumer has read a part of the segment, without read-ahead.
			f, err := m.fs.Open(segmentsOf(l)[0].Path())
			must(t, err)
			defer f.Close()
			must(t, pagecache.Drop(f.Fd(), 0, 0))
			must(t, unix.Fadvise(f.Fd(), 0, 0, unix.FADV_RANDOM))
			_, err = f.ReadAt(make([]byte, hotTo-hotFrom), hotFrom)
			must(t, err)
			end := l.Size()
			if cachedBytes(t, f, 0, end) != hotTo-hotFrom {
				t.Skip("this file system keeps its pages")
			}

			before := blocksRead(t)
			work(t, m, l, clock)
			read, hot := (blocksRead(t)-before)*512, cachedBytes(t, f, hotFrom, hotTo)
			left := cachedBytes(t, f, 0, end) - hot
			t.Logf("%d KiB: read %d, left %d, evicted %d of a consumer", end>>10, read>>10, left>>10, (hotTo-hotFrom-hot)>>10)
			if read < end/2 {
				t.Error("the segment was not read")
			}
			if left > 256<<10 || hot < hotTo-hotFrom {
				t.Error("the page cache has changed")
			}
		})
	}
}

// blocksRead returns the blocks of 512 bytes that this process has read from disks.
func blocksRead(t *testing.T) int64 {
	var usage unix.Rusage
	must(t, unix.Getrusage(unix.RUSAGE_SELF, &usage))
	return usage.Inblock
}
