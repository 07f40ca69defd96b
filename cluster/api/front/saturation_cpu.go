package front

import (
	"fmt"
	"time"

	"kserver/internal/machine"
)

// This file decides whether the broker is short of CPU. Waiting for a CPU is normal on a busy machine, and so is a quota that is
// reached now and then. It counts only if it delays clients noticeably.

const (
	// A quota is too low if it throttles the process in throttledShare of its periods, and a thread waits for stoppedShare of the
	// time. With the default period of 100 ms, the broker then stops for tens of milliseconds, several times in each second.
	throttledShare, stoppedShare = 0.5, 0.4
	// The cores are too few if a thread waits for queuedShare of the time, and clients notice that: the thread's
	// mean wait or the mean queue time of a Produce request is longWait, or an event loop cannot keep up.
	queuedShare, longWait = 0.5, 10 * time.Millisecond
)

// cpuCounters is a sample of the kernel's counters. Either part may be empty.
type cpuCounters struct {
	quotas machine.Quotas
	delays machine.RunDelays
}

func readCPU() cpuCounters { return cpuCounters{machine.ReadQuotas(), machine.ReadRunDelays()} }

// known reports whether the counters can show a shortage.
func (c cpuCounters) known() bool { return len(c.quotas) > 0 || len(c.delays) > 0 }

func cpuShort(was, is *load, d time.Duration) string {
	quota, delay := is.cpu.quotas.Since(was.cpu.quotas), is.cpu.delays.Since(was.cpu.delays)
	waiting := share(delay.Waited, d)
	mayHaveStopped := waiting >= stoppedShare || len(is.cpu.delays) == 0
	if quota.Share() >= throttledShare && mayHaveStopped {
		return quota.String()
	}
	queued := (is.produce.Queue - was.produce.Queue) / time.Duration(max(1, is.produce.Requests-was.produce.Requests))
	delaysClients := max(delay.Each(), queued) >= longWait || loopsBusy(was, is, d) != ""
	if waiting >= queuedShare && delaysClients {
		return fmt.Sprintf("a thread waited for a core %.0f %% of the time", 100*waiting)
	}
	return ""
}
