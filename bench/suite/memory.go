package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	pageBytes = 4 << 10
	// touchChunk is how much memory is mapped and touched between two checks of the timeout.
	touchChunk = 256 << 20
	// touchTimeout bounds the touching.
	touchTimeout = 30 * time.Second
)

// touchMemory writes to free memory, up to the given limit, and releases it. A hypervisor may back
// a page only on first use and reclaim it when it is free, which makes that use many times more
// expensive. A system that gets such pages for the page cache would look several times slower.
func touchMemory(most int64) error {
	text, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return err
	}
	free, err := freeMemory(string(text))
	if err != nil {
		return err
	}
	var chunks [][]byte
	deadline := time.Now().Add(touchTimeout)
	for left := min(most, free); left >= touchChunk && time.Now().Before(deadline); left -= touchChunk {
		m, err := unix.Mmap(-1, 0, touchChunk, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
		if err != nil {
			break // no more memory is available
		}
		for i := 0; i < len(m); i += pageBytes {
			m[i] = 1
		}
		chunks = append(chunks, m)
	}
	for _, m := range chunks {
		if err := unix.Munmap(m); err != nil {
			return fmt.Errorf("munmap: %w", err)
		}
	}
	return nil
}

// spareMemory is left untouched for other processes.
const spareMemory = 1 << 30

// freeMemory parses /proc/meminfo and returns the free bytes minus spareMemory. The page cache does
// not count as free, because its pages have already been touched.
func freeMemory(meminfo string) (int64, error) {
	for line := range strings.Lines(meminfo) {
		rest, ok := strings.CutPrefix(line, "MemFree:")
		if !ok {
			continue
		}
		if f := strings.Fields(rest); len(f) > 0 {
			kib, err := strconv.ParseInt(f[0], 10, 64)
			return max(0, kib<<10-spareMemory), err
		}
	}
	return 0, fmt.Errorf("/proc/meminfo does not report free memory")
}
