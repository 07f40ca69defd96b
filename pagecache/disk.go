package pagecache

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// disk is the set of system calls that a Warmer needs. Tests replace it.
type disk interface {
	// device returns the ID of the device that holds the file.
	device(fd int) (uint64, error)
	// resident is Resident.
	resident(fd int, off int64, n int) (bool, error)
	// absent reports whether a page of the range is missing from the page cache. It also returns
	// true if the kernel cannot tell (before Linux 6.5). Unlike resident, it never starts a read.
	absent(fd int, off, n int64) bool
	// complete reports whether it is certain that no page of the range is missing. It never starts a read.
	complete(fd int, off, n int64) bool
	// load reads a range into the page cache and blocks until it is done. The range may extend past
	// the end of the file.
	load(fd int, off, n int64) error
	// drop is Drop.
	drop(fd int, off, n int64) error
}

// kernel implements disk with real system calls.
type kernel struct{}

func (kernel) device(fd int) (uint64, error) {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return 0, fmt.Errorf("pagecache: fstat: %w", err)
	}
	return uint64(st.Dev), nil
}

func (kernel) resident(fd int, off int64, n int) (bool, error) { return Resident(fd, off, n) }

func (kernel) drop(fd int, off, n int64) error { return Drop(fd, off, n) }

func (kernel) absent(fd int, off, n int64) bool {
	missing, known := missingPages(fd, off, n)
	return missing || !known
}

func (kernel) complete(fd int, off, n int64) bool {
	if missing, known := missingPages(fd, off, n); known {
		return !missing
	}
	pages := wholePages(off, n)
	states := pageStates(fd, pages.from, pages.to-pages.from)
	return states != nil && !slices.ContainsFunc(states, func(state byte) bool { return state&1 == 0 })
}

var scratch = sync.Pool{New: func() any { b := make([]byte, jobPieces*pieceBytes); return &b }}

// load reads the range into a scratch buffer. Plain reads drive the kernel's read-ahead, which
// fills the cache with large folios. POSIX_FADV_WILLNEED would save the copy, but it reads single
// pages: 0.6 GB/s at 0.56 CPU-s/GB, compared with 3.3 GB/s at 0.13 for plain reads.
func (kernel) load(fd int, off, n int64) error {
	buf := scratch.Get().(*[]byte)
	defer scratch.Put(buf)
	for n > 0 {
		m, err := unix.Pread(fd, (*buf)[:min(n, int64(len(*buf)))], off)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return fmt.Errorf("pagecache: reading %d bytes at %d: %w", n, off, err)
		case m == 0:
			return nil
		}
		off, n = off+int64(max(m, 0)), n-int64(max(m, 0))
	}
	return nil
}
