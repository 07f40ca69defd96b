package machine

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// maxThreads bounds the cost of a reading. The kernel lists the oldest threads first, and those include a server's event loops.
const maxThreads = 256

// RunDelay is the time for which a thread was ready to run, but had no CPU: other threads used it, or a quota was used up
// (Documentation/scheduler/sched-stats.rst of Linux).
type RunDelay struct {
	Waited time.Duration
	Runs   int64 // how often the thread got a CPU
}

// Each returns the mean wait before a run.
func (r RunDelay) Each() time.Duration { return r.Waited / time.Duration(max(1, r.Runs)) }

// RunDelays holds the counters of the process's threads, by thread id.
type RunDelays map[string]RunDelay

// ReadRunDelays reads the counters. The result is empty if the kernel does not keep them.
func ReadRunDelays() RunDelays { return readRunDelays("/") }

// Since returns what the thread that has waited longest has counted after an earlier reading.
func (r RunDelays) Since(earlier RunDelays) (longest RunDelay) {
	for thread, now := range r {
		was, known := earlier[thread]
		if waited := now.Waited - was.Waited; known && waited > longest.Waited {
			longest = RunDelay{waited, now.Runs - was.Runs}
		}
	}
	return longest
}

func readRunDelays(root string) RunDelays {
	tasks, err := os.Open(filepath.Join(root, "proc/self/task"))
	if err != nil {
		return nil
	}
	defer tasks.Close()
	threads, _ := tasks.Readdirnames(maxThreads) // a part of the list is of use too
	delays := RunDelays{}
	for _, thread := range threads {
		text, _ := os.ReadFile(filepath.Join(tasks.Name(), thread, "schedstat")) // the thread may have exited
		var ran int64
		var r RunDelay
		if _, err := fmt.Sscan(string(text), &ran, &r.Waited, &r.Runs); err == nil && r.Runs > 0 { // zeros mean that counting is off
			delays[thread] = r
		}
	}
	return delays
}
