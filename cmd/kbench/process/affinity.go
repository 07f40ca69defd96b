package process

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// MaxCPU is the highest CPU number that Pin accepts.
const MaxCPU = 1023

// maxPinPasses limits how often Pin looks for threads that started while it pinned the others.
const maxPinPasses = 100

// Pin binds every thread of pid and of its descendants to the given CPUs (sched_setaffinity(2)); new threads inherit this. release restores
// each thread's previous affinity, and gives new threads the previous affinity of pid's first thread. Threads that exit meanwhile are
// ignored. If pid does not exist, Pin returns ErrGone. Without CPUs, it does nothing.
func Pin(pid int, cpus []int) (release func() error, err error) {
	if len(cpus) == 0 {
		return func() error { return nil }, nil
	}
	var set unix.CPUSet
	for _, n := range cpus {
		if n < 0 || n > MaxCPU {
			return nil, fmt.Errorf("invalid CPU number %d: must be 0 to %d", n, MaxCPU)
		}
		set.Set(n)
	}
	before := make(map[int]unix.CPUSet) // by thread
	release = func() error { return unpin(pid, before) }
	for range maxPinPasses {
		_, found := tree(pid)
		if len(found) == 0 {
			return nil, fmt.Errorf("process %d: %w", pid, ErrGone)
		}
		fresh := false
		for _, tid := range found {
			if _, known := before[tid]; known {
				continue
			}
			fresh = true
			var was unix.CPUSet
			err := unix.SchedGetaffinity(tid, &was)
			if err == nil {
				before[tid] = was
				err = unix.SchedSetaffinity(tid, &set)
			}
			if err != nil && !errors.Is(err, unix.ESRCH) {
				return nil, errors.Join(fmt.Errorf("pin thread %d to processors %v: %w", tid, cpus, err), release())
			}
		}
		if !fresh {
			return release, nil
		}
	}
	return nil, errors.Join(fmt.Errorf("pin process %d: it keeps starting threads", pid), release())
}

// unpin restores the previous CPU affinity of the threads of pid and its descendants.
func unpin(pid int, before map[int]unix.CPUSet) error {
	var errs []error
	_, found := tree(pid)
	for _, tid := range found {
		was, known := before[tid]
		if !known {
			if was, known = before[pid]; !known {
				continue
			}
		}
		if err := unix.SchedSetaffinity(tid, &was); err != nil && !errors.Is(err, unix.ESRCH) {
			errs = append(errs, fmt.Errorf("unpin thread %d: %w", tid, err))
		}
	}
	return errors.Join(errs...)
}
