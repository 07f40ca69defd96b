package uring

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A thread that waits on its ring does not count as waiting for a disk. The kernel reports only the
// total of the machine, so the test uses far more threads than other processes have in that state.
func TestWaitIsNotIOWait(t *testing.T) {
	const threads = 128
	if newRing(t, Options{}).waitFlags&enterNoIOWait == 0 {
		t.Skip("the kernel lacks IORING_FEAT_NO_IOWAIT")
	}
	fd := eventfd(t)
	var started, ended sync.WaitGroup
	defer ended.Wait()
	defer wake(t, fd)
	for range threads {
		started.Add(1)
		ended.Go(func() {
			t.Run("waiter", func(t *testing.T) {
				done := sync.OnceFunc(started.Done)
				defer done()
				r := newRing(t, Options{Entries: 1, CQEntries: 1})
				sqe(t, r).PrepPoll(fd, unix.POLLIN)
				done()
				one(t, r)
			})
		})
	}
	started.Wait()
	for range 20 {
		time.Sleep(time.Millisecond)
		stat, err := os.ReadFile("/proc/stat")
		if err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(string(stat), "procs_blocked")
		var n int
		if _, err := fmt.Sscan(rest, &n); err != nil || n >= threads {
			t.Fatalf("%d threads in iowait (%v)", n, err)
		}
	}
}
