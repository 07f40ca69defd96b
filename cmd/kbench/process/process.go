// Package process reads the resource usage of a process and its descendants (CPU time, resident
// memory, threads and file I/O), and pins them to CPUs. It uses Linux's /proc, and needs no
// privileges for processes of the same user.
//
// Concurrency: all functions are safe for concurrent use.
package process

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// ticksPerSecond is USER_HZ, the unit of times in /proc/PID/stat; it is 100 on every Linux Go runs on (proc(5)).
const ticksPerSecond = 100

const tick = time.Second / ticksPerSecond

// maxDescendants bounds the processes that are added up for one root.
const maxDescendants = 4096

// Usage is the cost of a process tree up to one moment.
type Usage struct {
	User, System time.Duration // of all threads, including exited ones, and of reaped children
	RSSBytes     int64         // resident now
	PeakRSSBytes int64         // sum of each process's own peak
	Threads      int
	Processes    int

	compilers compilerThreads // see Compiler
}

// CPU is user and system time together.
func (u Usage) CPU() time.Duration { return u.User + u.System }

// ErrGone is returned when the process does not exist (any more).
var ErrGone = errors.New("no such process")

// Read returns the usage of pid, all its threads and all its living descendants.
func Read(pid int) (Usage, error) {
	sum := Usage{compilers: compilerThreads{}}
	members, _ := tree(pid)
	for _, member := range members {
		err := gone(sum.add(member))
		descendantExited := member != pid && errors.Is(err, ErrGone)
		if err != nil && !descendantExited {
			return Usage{}, fmt.Errorf("process %d: %w", member, err)
		}
	}
	return sum, nil
}

// add adds the usage of one process.
func (u *Usage) add(pid int) error {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return err
	}
	stat, statErr := p.Stat()
	status, err := p.NewStatus()
	if statErr != nil || err != nil {
		return cmp.Or(statErr, err)
	}
	u.User += time.Duration(int(stat.UTime)+stat.CUTime) * tick
	u.System += time.Duration(int(stat.STime)+stat.CSTime) * tick
	u.RSSBytes += int64(status.VmRSS)
	u.PeakRSSBytes += int64(status.VmHWM)
	u.Threads += stat.NumThreads
	u.Processes++
	if stat.Comm == "java" {
		u.compilers.read(pid)
	}
	return nil
}

// RunTime returns the CPU time of pid's running threads in nanoseconds, for nearly idle processes
// where Read's resolution of 10 ms is too coarse. It excludes descendants and exited threads.
func RunTime(pid int) (time.Duration, error) {
	threads, err := procfs.AllThreads(pid)
	if err != nil {
		return 0, fmt.Errorf("process %d: %w", pid, gone(err))
	}
	var sum time.Duration
	for _, thread := range threads {
		stat, err := thread.Schedstat()
		if err != nil && !errors.Is(gone(err), ErrGone) { // a thread may exit during the scan
			return 0, err
		}
		sum += time.Duration(stat.RunningNanoseconds)
	}
	return sum, nil
}

// MachineTime is the CPU time of the whole machine since boot.
type MachineTime struct {
	Used time.Duration // by processes and the kernel, interrupts included
	// Stolen is the time in which CPUs were runnable but the hypervisor did not run them (steal time).
	Stolen time.Duration
	CPUs   int // that these times are the sum of
}

// Machine returns the times of the first line of /proc/stat.
func Machine() (MachineTime, error) { return readMachine(procfs.DefaultMountPoint) }

func readMachine(dir string) (MachineTime, error) {
	proc, err := procfs.NewFS(dir)
	if err != nil {
		return MachineTime{}, err
	}
	stat, err := proc.Stat()
	duration := func(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)).Round(tick) }
	cpu := stat.CPUTotal
	return MachineTime{duration(cpu.User + cpu.Nice + cpu.System + cpu.IRQ + cpu.SoftIRQ), duration(cpu.Steal), len(stat.CPU)}, err
}

// Self returns the CPU time of the calling process.
func Self() time.Duration { return cpuTime(unix.RUSAGE_SELF) }

// Thread returns the CPU time of the calling thread.
func Thread() time.Duration { return cpuTime(unix.RUSAGE_THREAD) }

func cpuTime(who int) time.Duration {
	var ru unix.Rusage
	_ = unix.Getrusage(who, &ru) // it fails only for an invalid argument
	return time.Duration(ru.Utime.Nano() + ru.Stime.Nano())
}

// gone maps the errors of reading a process that has exited to ErrGone.
func gone(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) {
		return ErrGone
	}
	return err
}

// tree returns pid and then its descendants, and the threads of them all. There are no descendants if the kernel lacks
// CONFIG_PROC_CHILDREN, and no threads if pid does not exist.
func tree(pid int) (pids, tids []int) {
	pids = []int{pid}
	for i := 0; i < len(pids) && len(pids) < maxDescendants; i++ {
		threads, _ := procfs.AllThreads(pids[i]) // the process may have exited
		for _, thread := range threads {
			tids = append(tids, thread.PID)
			text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pids[i], thread.PID)) // procfs has no reader for it
			for field := range strings.FieldsSeq(string(text)) {
				if child, err := strconv.Atoi(field); err == nil {
					pids = append(pids, child)
				}
			}
		}
	}
	return pids, tids
}
