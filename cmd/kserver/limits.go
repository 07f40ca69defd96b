package main

import (
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"

	"kserver/cluster/configs"
	"kserver/internal/machine"
)

// minOpenFiles is the open file limit that a broker with a few thousand connections and partitions
// needs.
const minOpenFiles = 10000

// raiseOpenFiles raises the soft limit of open files to the hard limit, and warns if the result is
// still low.
func raiseOpenFiles(logger *slog.Logger) {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		logger.Warn("cannot read the limit of open files", "err", err)
		return
	}
	if limit.Cur < limit.Max {
		before := limit.Cur
		limit.Cur = limit.Max
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
			logger.Warn("cannot raise the limit of open files", "from", before, "to", limit.Max, "err", err)
			limit.Cur = before
		}
	}
	if warning := openFilesWarning(limit.Cur); warning != "" {
		logger.Warn(warning)
	}
}

// openFilesWarning returns the warning for a low limit, or "".
func openFilesWarning(limit uint64) string {
	if limit >= minOpenFiles {
		return ""
	}
	return fmt.Sprintf("only %d files may be open, connections and log segments together; raise the hard limit to %d or more (ulimit -Hn, or LimitNOFILE= in systemd)", limit, minOpenFiles)
}

// ensureProcs raises GOMAXPROCS above the number of CPUs, unless the environment sets it: by one for
// each of the sleepers, which are the event loops and each disk's committer. These threads sleep in the
// kernel and must run as soon as they wake. With a spare P for each, the kernel schedules them.
// Without one they would queue behind goroutines that decode requests, for up to Go's time slice of 10
// ms. The minimum is two, because a thread in a system call holds its P until Go's scheduler takes it
// back.
func ensureProcs(sleepers int) {
	runtime.GOMAXPROCS(procs(runtime.GOMAXPROCS(0), sleepers, os.Getenv("GOMAXPROCS") != ""))
}

// procs returns the value for GOMAXPROCS. processors is the runtime's current value; told means that
// the environment set it.
func procs(processors, sleepers int, told bool) int {
	if told {
		return max(2, processors)
	}
	return processors + sleepers
}

// mayKeepProcs reports whether the event loops can keep their Ps while they sleep. Without preemption, collections would wait for them.
func mayKeepProcs(b *configs.Broker) bool {
	spare := runtime.GOMAXPROCS(0) - machine.Cores()
	return spare > b.Network.EventLoops && !strings.Contains(os.Getenv("GODEBUG"), "asyncpreemptoff")
}
