package diagnose

import (
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// systemFiles are copied in full. They contain only numbers.
var systemFiles = []string{
	"/proc/loadavg", "/proc/uptime", "/proc/pressure/cpu", "/proc/pressure/memory", "/proc/pressure/io", "/proc/sys/fs/file-max", "/proc/sys/fs/aio-max-nr",
	"/proc/sys/vm/max_map_count", "/proc/sys/vm/swappiness", "/proc/sys/vm/dirty_ratio", "/proc/sys/vm/dirty_background_ratio", "/proc/sys/vm/overcommit_memory",
	"/proc/sys/kernel/io_uring_disabled", "/proc/sys/net/core/somaxconn", "/sys/kernel/mm/transparent_hugepage/enabled",
}

// groupFiles are the files with the limits of a cgroup, version 1 and 2.
var groupFiles = []string{
	"memory.max", "memory.high", "memory.current", "memory.swap.max", "memory.events", "cpu.max", "cpu.weight", "cpu.stat", "cpuset.cpus.effective", "io.max", "pids.max",
	"memory/memory.limit_in_bytes", "cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us", "pids/pids.max",
}

// maxProcesses bounds how many brokers of this machine are described.
const maxProcesses = 5

// writeSystem describes the machine, and the limits of this process and of the running brokers.
func writeSystem(w io.Writer, version string) error {
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return fmt.Errorf("uname: %w", err)
	}
	fmt.Fprintf(w, "%s\ntime        %s\nkernel      %s %s %s\nprocessors  %d\n", version, time.Now().Format(time.RFC3339),
		unix.ByteSliceToString(name.Sysname[:]), unix.ByteSliceToString(name.Release[:]), unix.ByteSliceToString(name.Machine[:]), runtime.NumCPU())
	writeFields(w, "/etc/os-release", "PRETTY_NAME=")
	writeFields(w, "/proc/meminfo", "MemTotal:", "MemFree:", "MemAvailable:", "Cached:", "Dirty:", "Writeback:", "SwapTotal:", "SwapFree:")
	for _, file := range systemFiles {
		writeNumbers(w, file)
	}
	self := fmt.Sprint(os.Getpid())
	comms, err := filepath.Glob("/proc/[0-9]*/comm")
	if err != nil {
		return err
	}
	brokers := 0
	for _, comm := range comms {
		dir := path.Dir(comm)
		if text, err := os.ReadFile(comm); err != nil || strings.TrimSpace(string(text)) != "kserver" || path.Base(dir) == self {
			continue
		}
		if brokers++; brokers <= maxProcesses {
			fmt.Fprintf(w, "\n== process %s, kserver\n", path.Base(dir))
			writeProcess(w, dir)
		}
	}
	fmt.Fprintf(w, "\n%d other processes are called kserver.\n\n== this process\n", brokers)
	writeProcess(w, "/proc/self")
	return nil
}

// writeProcess writes the limits of a process and its cgroups. It omits the command line and the
// environment, which may contain secrets.
func writeProcess(w io.Writer, dir string) {
	writeFields(w, dir+"/status", "State:", "Threads:", "VmRSS:", "VmSwap:", "Cpus_allowed_list:", "Seccomp:")
	writeNumbers(w, dir+"/limits")
	text, err := os.ReadFile(dir + "/cgroup")
	if err != nil {
		fmt.Fprintln(w, err)
		return
	}
	group := "/"
	for line := range strings.Lines(string(text)) {
		if own, ok := strings.CutPrefix(line, "0::"); ok {
			group = path.Clean("/" + strings.TrimSpace(own))
		}
	}
	for ; ; group = path.Dir(group) {
		for _, file := range groupFiles {
			writeNumbers(w, path.Join("/sys/fs/cgroup", group, file))
		}
		if group == "/" {
			return
		}
	}
}

// writeFields writes the lines of a file that begin with one of the names.
func writeFields(w io.Writer, file string, names ...string) {
	text, err := os.ReadFile(file)
	if err != nil {
		fmt.Fprintln(w, err)
		return
	}
	for line := range strings.Lines(string(text)) {
		for _, name := range names {
			if strings.HasPrefix(line, name) {
				fmt.Fprintln(w, strings.TrimSpace(line))
			}
		}
	}
}

// writeNumbers copies a small kernel file, if it exists.
func writeNumbers(w io.Writer, file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		return
	}
	if line := strings.TrimSpace(string(text)); strings.Contains(line, "\n") {
		fmt.Fprintf(w, "%s:\n  %s\n", file, strings.ReplaceAll(line, "\n", "\n  "))
	} else {
		fmt.Fprintf(w, "%s: %s\n", file, line)
	}
}
