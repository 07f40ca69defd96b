// Package machine reports the cores, the memory and the open files that this process may use, for the
// defaults that depend on them, how long it waits for a CPU, and the version of the kernel.
package machine

import (
	"math"
	"runtime"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// cores is read before the program raises GOMAXPROCS for its event loops.
var cores = runtime.GOMAXPROCS(0)

// Cores returns the number of usable cores: Go's initial GOMAXPROCS, which follows the CPU affinity, the
// CPU limit of the cgroup, and the environment variable.
func Cores() int { return cores }

// Scale returns how many times the machine is as large as one with two cores and 2 GiB, from 1 to 16. Limits that were measured on
// such a machine grow by this factor.
func Scale() int {
	memory, _ := Memory()
	return max(1, min(Cores()/2, int(min(memory>>31, 16))))
}

// initialLimit is read once, so that all defaults follow from the same value.
var initialLimit = sync.OnceValue(func() int64 { return cgroupLimit("/") })

// Memory returns the memory that the process may use, in bytes: the machine's memory, or the limit of
// its cgroup (version 1 or 2) if that is lower. limited is set in the second case.
func Memory() (bytes int64, limited bool) {
	bytes = math.MaxInt64
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err == nil {
		bytes = int64(uint64(info.Totalram) * uint64(info.Unit))
	}
	limit := initialLimit()
	return min(bytes, limit), limit < bytes
}

// OpenFiles returns how many file descriptors the process may have: its soft RLIMIT_NOFILE, at most
// math.MaxInt32.
func OpenFiles() int {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxInt32
	}
	return int(min(limit.Cur, math.MaxInt32))
}

// cgroupLimit returns the lowest memory limit of the process's cgroup and its ancestors, or
// math.MaxInt64. root is where the file systems are mounted.
func cgroupLimit(root string) int64 {
	least := int64(math.MaxInt64)
	for group := range cgroups(root, "memory") {
		file := "memory.limit_in_bytes"
		if group.unified {
			file = "memory.max"
		}
		if limit, err := strconv.ParseInt(group.read(file), 10, 64); err == nil {
			least = min(least, limit)
		}
	}
	return least
}
