package process

import (
	"os"
	"strconv"
	"strings"
	"time"
)

// All holds the CPU time of every process and kernel thread except the caller, by process id.
//
// Its sum is exact, unlike that of /proc/stat. Most kernels fill that file by looking at each CPU a few hundred times a second, so a
// load on a fixed schedule can appear several times larger or smaller than it is.
type All map[int]time.Duration

// ReadAll returns nil if the kernel's threads are hidden, as in a container.
func ReadAll() All { return readAll("/proc") }

func readAll(proc string) All {
	entries, _ := os.ReadDir(proc) // without them, the kernel's threads are missing too
	all, seesKernel := All{}, false
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || pid == os.Getpid() {
			continue
		}
		stat, _ := readFile(proc + "/" + e.Name() + "/stat") // the process may have exited
		if u, err := parseStat(stat); err == nil {
			all[pid] = u.CPU()
		}
		seesKernel = seesKernel || strings.HasPrefix(stat, "2 (kthreadd) ")
	}
	if !seesKernel {
		return nil
	}
	return all
}

// Since returns the CPU time that was used after an earlier reading. A process that has exited meanwhile counts for its parent,
// with all its time.
func (a All) Since(earlier All) (used time.Duration) {
	for pid, t := range a {
		used += max(0, t-earlier[pid])
	}
	return used
}
