package machine

import "time"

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
type RunDelays map[int]RunDelay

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
	proc, self, err := readSelf(root)
	if err != nil {
		return nil
	}
	threads, _ := proc.AllThreads(self.PID)
	delays := RunDelays{}
	for _, thread := range threads[:min(len(threads), maxThreads)] {
		stat, _ := thread.Schedstat() // zeros mean that the thread has exited, or that counting is off
		if stat.RunTimeslices > 0 {
			delays[thread.PID] = RunDelay{time.Duration(stat.WaitingNanoseconds), int64(stat.RunTimeslices)}
		}
	}
	return delays
}
