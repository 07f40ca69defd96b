package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	pageBytes = 4 << 10
	// chunkBytes is how much memory is mapped and touched at a time.
	chunkBytes = 64 << 20
	// touchTimeout bounds the touching.
	touchTimeout = 10 * time.Second
	// spareMemory is left untouched for other processes.
	spareMemory = 1 << 30
)

// heldMemory is memory that this process has written to, and that the page cache therefore cannot use.
type heldMemory [][]byte

// grow adds a chunk.
func (h *heldMemory) grow() error {
	m, err := unix.Mmap(-1, 0, chunkBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return fmt.Errorf("mmap: %w", err)
	}
	_ = unix.Madvise(m, unix.MADV_HUGEPAGE) // it only saves page faults
	for i := 0; i < len(m); i += pageBytes {
		m[i] = 1
	}
	*h = append(*h, m)
	return nil
}

func (h heldMemory) release() (err error) {
	for _, m := range h {
		err = errors.Join(err, unix.Munmap(m))
	}
	return err
}

// touchMemory writes to free memory, up to the given limit, and releases it. A hypervisor may back
// a page only on first use and reclaim it when it is free, which makes that use many times more
// expensive. A system that gets such pages for the page cache would look several times slower.
func touchMemory(most int64) error {
	free, err := readMeminfo("MemFree") // the pages of the page cache have already been touched
	var held heldMemory
	deadline := time.Now().Add(touchTimeout)
	for left := min(most, free-spareMemory); err == nil && left >= chunkBytes && time.Now().Before(deadline); left -= chunkBytes {
		err = held.grow()
	}
	return errors.Join(err, held.release())
}

func readMeminfo(key string) (bytes int64, _ error) {
	text, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return 0, err
	}
	return parseMeminfo(string(text), key)
}

// parseMeminfo returns the bytes that a line of /proc/meminfo reports.
func parseMeminfo(meminfo, key string) (int64, error) {
	for line := range strings.Lines(meminfo) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == key+":" {
			kib, err := strconv.ParseInt(f[1], 10, 64)
			return kib << 10, err
		}
	}
	return 0, fmt.Errorf("/proc/meminfo does not report %s", key)
}
