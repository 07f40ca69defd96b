package process

import (
	"os"
	"time"

	"github.com/prometheus/procfs"
)

// All holds the CPU time of every process and kernel thread except the caller, by process id.
//
// Its sum is exact, unlike that of /proc/stat. Most kernels fill that file by looking at each CPU a few hundred times a second, so a
// load on a fixed schedule can appear several times larger or smaller than it is.
type All map[int]times

type times struct {
	own      time.Duration
	children time.Duration // the whole lifetimes of those that the process has reaped
	kernel   bool          // it is a kernel thread, whose time no parent gets
}

// kthreadd is the process id of the parent of all kernel threads.
const kthreadd = 2

// ReadAll returns nil if the kernel's threads are hidden, as in a container.
func ReadAll() All { return readAll(procfs.DefaultMountPoint) }

func readAll(dir string) All {
	proc, err := procfs.NewFS(dir)
	if err != nil {
		return nil
	}
	processes, _ := proc.AllProcs() // without them, the kernel's threads are missing too
	all, seesKernel := All{}, false
	for _, p := range processes {
		stat, err := p.Stat() // the process may have exited
		if err != nil || p.PID == os.Getpid() {
			continue
		}
		all[p.PID] = times{time.Duration(stat.UTime+stat.STime) * tick, time.Duration(stat.CUTime+stat.CSTime) * tick, stat.PPID == kthreadd}
		if p.PID == kthreadd {
			seesKernel = stat.Comm == "kthreadd"
		}
	}
	if !seesKernel {
		return nil
	}
	return all
}

// Since returns the CPU time that was used after an earlier reading. A process that has exited meanwhile counts for its parent with
// its whole lifetime, so what it had used before is subtracted. The result is unknown if the parents have got less than that, as
// when one ignores SIGCHLD.
func (a All) Since(earlier All) (used time.Duration, known bool) {
	var reaped time.Duration
	for pid, now := range a {
		used, reaped = used+now.own, reaped+now.children
		if before := earlier[pid]; now.follows(before) {
			used, reaped = used-before.own, reaped-before.children
		}
	}
	for pid, before := range earlier {
		now, exists := a[pid]
		if exited := !exists || !now.follows(before); exited && !before.kernel {
			reaped -= before.own + before.children
		}
	}
	if reaped < 0 {
		return 0, false
	}
	return used + reaped, true
}

// follows reports whether t can be a later reading of the same process. If not, another process has got its id.
func (t times) follows(before times) bool {
	return t.own >= before.own && t.children >= before.children
}
