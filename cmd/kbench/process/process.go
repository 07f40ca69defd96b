// Package process reads the resource usage of a process and its descendants (CPU time, resident
// memory, threads and file I/O), and pins them to CPUs. It uses Linux's /proc, and needs no
// privileges for processes of the same user.
//
// Concurrency: all functions are safe for concurrent use.
package process

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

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
	queue := []int{pid}
	for i := 0; i < len(queue) && i < maxDescendants; i++ {
		u, err := readOne(queue[i])
		if err != nil {
			if i > 0 && errors.Is(err, ErrGone) {
				continue // a descendant exited during the scan
			}
			return Usage{}, fmt.Errorf("process %d: %w", queue[i], err)
		}
		sum.User += u.User
		sum.System += u.System
		sum.RSSBytes += u.RSSBytes
		sum.PeakRSSBytes += u.PeakRSSBytes
		sum.Threads += u.Threads
		sum.Processes++
		if name, _ := readFile(fmt.Sprintf("/proc/%d/comm", queue[i])); name == "java\n" {
			sum.compilers.read(queue[i])
		}
		queue = append(queue, children(queue[i])...)
	}
	return sum, nil
}

// RunTime returns the CPU time of pid's running threads in nanoseconds, for nearly idle processes
// where Read's resolution of 10 ms is too coarse. It excludes descendants and exited threads.
func RunTime(pid int) (time.Duration, error) {
	tasks := fmt.Sprintf("/proc/%d/task", pid)
	entries, err := os.ReadDir(tasks)
	if err != nil {
		return 0, fmt.Errorf("process %d: %w", pid, ErrGone)
	}
	var sum time.Duration
	for _, e := range entries {
		text, err := readFile(tasks + "/" + e.Name() + "/schedstat")
		if errors.Is(err, ErrGone) {
			continue // the thread exited during the scan
		}
		if err != nil {
			return 0, err
		}
		first, _, _ := strings.Cut(text, " ") // time on a processor, in ns (Documentation/scheduler/sched-stats.rst)
		ns, err := strconv.ParseInt(first, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("cannot parse the schedstat file of thread %s: %.80q", e.Name(), text)
		}
		sum += time.Duration(ns)
	}
	return sum, nil
}

// MachineTime is the CPU time of the whole machine since boot.
type MachineTime struct {
	Used time.Duration // by processes and the kernel, interrupts included
	// Stolen is the time in which CPUs were runnable but the hypervisor did not run them (steal
	// time).
	Stolen time.Duration
	CPUs   int // that these times are the sum of
}

// StolenPercent returns the steal time as a percentage of all CPU time during elapsed.
func StolenPercent(stolen, elapsed time.Duration) float64 {
	return 100 * stolen.Seconds() / elapsed.Seconds() / float64(runtime.NumCPU())
}

// Machine returns the times of the first line of /proc/stat.
func Machine() (MachineTime, error) {
	text, err := readFile("/proc/stat")
	if err != nil {
		return MachineTime{}, err
	}
	return parseMachine(text)
}

// parseMachine sums the first line of /proc/stat, without idle time (proc(5)).
func parseMachine(text string) (m MachineTime, err error) {
	line, _, _ := strings.Cut(text, "\n")
	f := strings.Fields(line)
	if len(f) < 9 || f[0] != "cpu" {
		return m, fmt.Errorf("cannot parse /proc/stat: %.80q", line)
	}
	m.CPUs = strings.Count(text, "\ncpu")
	for _, i := range []int{1, 2, 3, 6, 7, 8} { // user, nice, system, irq, softirq, steal; 4 and 5 are idle and iowait
		n, err := strconv.ParseInt(f[i], 10, 64)
		if err != nil {
			return m, fmt.Errorf("cannot parse /proc/stat: %w", err)
		}
		to := &m.Used
		if i == 8 {
			to = &m.Stolen
		}
		*to += time.Duration(n) * tick
	}
	return m, nil
}

// Self returns the CPU time of the calling process.
func Self() (time.Duration, error) {
	var ru unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &ru); err != nil {
		return 0, fmt.Errorf("getrusage: %w", err)
	}
	return time.Duration(ru.Utime.Nano() + ru.Stime.Nano()), nil
}

func readOne(pid int) (Usage, error) {
	dir := "/proc/" + strconv.Itoa(pid)
	stat, err := readFile(dir + "/stat")
	if err != nil {
		return Usage{}, err
	}
	u, err := parseStat(stat)
	if err != nil {
		return Usage{}, err
	}
	status, err := readFile(dir + "/status")
	if err != nil {
		return Usage{}, err
	}
	u.RSSBytes = field(status, "VmRSS:") << 10
	u.PeakRSSBytes = field(status, "VmHWM:") << 10
	return u, nil
}

func readFile(name string) (string, error) {
	b, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) {
		return "", ErrGone
	}
	return string(b), err
}

// The numbers of the fields of a stat file that follow the command name (proc(5)).
const (
	ppid                         = 1
	utime, stime, cutime, cstime = 11, 12, 13, 14
	numThreads                   = 17
)

// statFields reads those fields from the text of a stat file. The command name, in parentheses, may itself hold spaces and
// parentheses, so fields count from the last ')'.
func statFields(stat string) (v [numThreads + 1]int64, err error) {
	i := strings.LastIndexByte(stat, ')')
	f := strings.Fields(stat[i+1:])
	if i < 0 || len(f) < len(v) {
		return v, fmt.Errorf("cannot parse the stat file: %.80q", stat)
	}
	for _, n := range []int{ppid, utime, stime, cutime, cstime, numThreads} {
		if v[n], err = strconv.ParseInt(f[n], 10, 64); err != nil {
			return v, fmt.Errorf("cannot parse the stat file: %w", err)
		}
	}
	return v, nil
}

// parseStat reads CPU times and the number of threads from the text of /proc/PID/stat.
func parseStat(stat string) (Usage, error) {
	v, err := statFields(stat)
	return Usage{
		User:    time.Duration(v[utime]+v[cutime]) * tick,
		System:  time.Duration(v[stime]+v[cstime]) * tick,
		Threads: int(v[numThreads]),
	}, err
}

// field returns the first number after name in a "Name:  number unit" text, 0 when absent.
func field(text, name string) int64 {
	for line := range strings.Lines(text) {
		rest, ok := strings.CutPrefix(line, name)
		if !ok {
			continue
		}
		if f := strings.Fields(rest); len(f) > 0 {
			if n, err := strconv.ParseInt(f[0], 10, 64); err == nil {
				return n
			}
		}
	}
	return 0
}

// children returns the child processes of every thread of pid, or none if the kernel lacks
// CONFIG_PROC_CHILDREN.
func children(pid int) []int {
	tasks := fmt.Sprintf("/proc/%d/task", pid)
	entries, err := os.ReadDir(tasks)
	if err != nil {
		return nil
	}
	var pids []int
	for _, e := range entries {
		text, err := os.ReadFile(tasks + "/" + e.Name() + "/children")
		if err != nil {
			continue
		}
		for f := range strings.FieldsSeq(string(text)) {
			if child, err := strconv.Atoi(f); err == nil {
				pids = append(pids, child)
			}
		}
	}
	return pids
}
