// Package observe monitors a broker through /proc and its log: CPU time, memory, threads, file
// descriptors, and log lines that no client should be able to cause.
package observe

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"kserver/cmd/kbench/process"
)

// MaxFindings is how many lines of a log are shown.
const MaxFindings = 10

const (
	sampleInterval = 50 * time.Millisecond
	maxLogLine     = 1 << 20
)

// CPU returns the broker's CPU time, or 0 if it has exited; other checks report that.
func CPU(pid int) time.Duration {
	u, err := process.Read(pid)
	if err != nil {
		return 0
	}
	return u.CPU()
}

// MachineCPU returns the CPU time of the whole machine since boot, or 0 if it is unavailable.
func MachineCPU() time.Duration {
	m, err := process.Machine()
	if err != nil {
		return 0
	}
	return m.Used
}

// Threads returns the broker's number of threads, or 0 if it has exited.
func Threads(pid int) int {
	u, err := process.Read(pid)
	if err != nil {
		return 0
	}
	return u.Threads
}

// Memory samples the broker's resident memory until its context ends. It keeps the largest sample,
// because the kernel's high-water mark also covers the time before the measurement.
type Memory struct {
	pid          int
	largest, now atomic.Int64 // bytes
	phase        atomic.Int64 // largest since the last call of Next
}

// WatchMemory samples the memory of a process until ctx ends.
func WatchMemory(ctx context.Context, pid int) *Memory {
	m := &Memory{pid: pid}
	m.sample()
	go func() {
		tick := time.NewTicker(sampleInterval)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				m.sample()
			}
		}
	}()
	return m
}

// sample takes one sample. Other checks report a broker that has exited.
func (m *Memory) sample() {
	u, err := process.Read(m.pid)
	if err != nil {
		return
	}
	m.now.Store(u.RSSBytes)
	m.largest.Store(max(m.largest.Load(), u.RSSBytes))
	m.phase.Store(max(m.phase.Load(), u.RSSBytes))
}

// Largest is the largest sample, in bytes.
func (m *Memory) Largest() int64 { return m.largest.Load() }

// Now is the last sample, in bytes.
func (m *Memory) Now() int64 { return m.now.Load() }

// Next begins a new phase and returns the largest sample of the one before.
func (m *Memory) Next() int64 { return m.phase.Swap(m.now.Load()) }

// Descriptors are the open file descriptors of a process.
type Descriptors struct {
	Sockets int
	Files   []string // everything else, as the kernel names it
}

func (d Descriptors) String() string {
	return fmt.Sprintf("%d sockets, %d others", d.Sockets, len(d.Files))
}

// More reports whether more descriptors are open than before.
func (d Descriptors) More(before Descriptors) bool {
	return d.Sockets > before.Sockets || len(d.Files) > len(before.Files)
}

// Added returns the files that are open more often than before, once for each additional
// descriptor.
func (d Descriptors) Added(before Descriptors) []string {
	left := slices.Clone(before.Files)
	var added []string
	for _, f := range d.Files {
		if i := slices.Index(left, f); i >= 0 {
			left = slices.Delete(left, i, i+1)
		} else {
			added = append(added, f)
		}
	}
	return added
}

// ReadDescriptors reads the open descriptors of a process.
func ReadDescriptors(pid int) (d Descriptors, err error) {
	dir := filepath.Join("/proc", strconv.Itoa(pid), "fd")
	entries, err := os.ReadDir(dir)
	if err != nil {
		return d, err
	}
	for _, e := range entries {
		to, err := os.Readlink(filepath.Join(dir, e.Name()))
		switch {
		case errors.Is(err, fs.ErrNotExist): // closed meanwhile
		case err != nil:
			return d, err
		case strings.HasPrefix(to, "socket:"):
			d.Sockets++
		case strings.HasPrefix(filepath.Base(filepath.Dir(to)), "__"):
			// The logs of internal topics already exist, but are opened on first use.
		case filepath.Base(filepath.Dir(to)) == "commit-journal":
			// The journal grows with the load, to a fixed number of files. One that was deleted has another path, and counts.
		case filepath.Ext(to) == ".index", filepath.Ext(to) == ".timeindex":
			// These index files are opened when their first block is written, long after their log. Only the log
			// is counted.
		default:
			d.Files = append(d.Files, to)
		}
	}
	return d, nil
}

// CountDescriptors counts all open descriptors of a process.
func CountDescriptors(pid int) (int64, error) {
	entries, err := os.ReadDir(filepath.Join("/proc", strconv.Itoa(pid), "fd"))
	return int64(len(entries)), err
}

// Settle waits until no more descriptors are open than before. It returns the open descriptors even
// if the wait times out.
func Settle(ctx context.Context, pid int, before Descriptors, timeout time.Duration) (Descriptors, error) {
	deadline := time.Now().Add(timeout)
	for {
		d, err := ReadDescriptors(pid)
		if err != nil || ctx.Err() != nil {
			return d, errors.Join(err, ctx.Err())
		}
		if !d.More(before) || time.Now().After(deadline) {
			return d, nil
		}
		time.Sleep(sampleInterval)
	}
}

// alarming matches lines that no input may cause.
var alarming = regexp.MustCompile(`(?i)panic|fatal error|DATA RACE|unexpected fault|level=ERROR`)

// Find returns the lines of a log that match, at most MaxFindings of them, and how many there are.
func Find(name string, what *regexp.Regexp) (lines []string, n int, err error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, 0, err
	}
	defer f.Close()
	s := bufio.NewScanner(f)
	s.Buffer(nil, maxLogLine)
	for s.Scan() {
		if !what.MatchString(s.Text()) {
			continue
		}
		if n++; len(lines) < MaxFindings {
			lines = append(lines, s.Text())
		}
	}
	return lines, n, s.Err()
}

// SearchLog calls Find with the alarming pattern.
func SearchLog(name string) (lines []string, n int, err error) { return Find(name, alarming) }
