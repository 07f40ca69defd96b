package pagecache

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// ErrUnsupported is returned by Resident and ReadNoWait if the file system does not support reads
// with RWF_NOWAIT.
var ErrUnsupported = errors.New("pagecache: residency probe is not supported here")

// preadv2 is replaced by a test.
var preadv2 = unix.Preadv2

var pageBytes = int64(os.Getpagesize())

// Resident reports whether the n bytes at off, which must be within the file, are in the page cache
// and can be read without waiting. With cachestat(2), it starts no read of missing pages.
//
// cachestat(2), since Linux 6.5, counts the cached pages, but includes pages that are still being
// read. The first and last page are therefore probed as well. Before Linux 6.5, or if a seccomp
// filter forbids the call, only these probes are used, and a miss makes the kernel read the probed
// page.
func Resident(fd int, off int64, n int) (bool, error) {
	if n <= 0 {
		return true, nil
	}
	missing, known := missingPages(fd, off, int64(n))
	if known && missing {
		return false, nil
	}
	ok, err := residentPage(fd, off)
	if known && errors.Is(err, ErrUnsupported) {
		return true, nil
	}
	if !ok || err != nil || off/pageBytes == (off+int64(n)-1)/pageBytes {
		return ok, err
	}
	return residentPage(fd, off+int64(n)-1)
}

// missingPages reports whether any page of a range is neither cached nor being read. known is false
// if cachestat(2) is unavailable.
func missingPages(fd int, off, n int64) (missing, known bool) {
	pages := wholePages(off, n)
	// A call that is preempted can skip large folios (seen on Linux 7.3), so only a second one confirms a miss.
	for range 2 {
		var present uint64
		present, known = cachedPages(fd, pages.from, pages.to-pages.from)
		missing = int64(present)*pageBytes < pages.to-pages.from
		if !known || !missing {
			break
		}
	}
	return missing, known
}

// wholePages returns the pages that hold the n bytes at off.
func wholePages(off, n int64) span {
	return span{off - off%pageBytes, (off + n + pageBytes - 1) / pageBytes * pageBytes}
}

// noCachestat is set once the kernel has refused cachestat(2), or it is known to be wrong.
var noCachestat atomic.Bool

// HasCachestat reports whether cachestat(2) is in use. Otherwise an exact probe takes three system calls and the lock of the memory map.
func HasCachestat() bool { return !noCachestat.Load() }

// distrustCachestatOn stops the use of cachestat(2) if fd is on overlayfs, as a container's files are without a
// volume. The call then counts the pages of the overlay's own inode, which has none.
func distrustCachestatOn(fd int) {
	var fs unix.Statfs_t
	if unix.Fstatfs(fd, &fs) == nil && fs.Type == unix.OVERLAYFS_SUPER_MAGIC {
		noCachestat.Store(true)
	}
}

// cachedPages counts the cached pages of a range. known is false if cachestat(2) is unavailable.
func cachedPages(fd int, off, n int64) (pages uint64, known bool) {
	if noCachestat.Load() {
		return 0, false
	}
	var st unix.Cachestat_t
	switch err := unix.Cachestat(uint(fd), &unix.CachestatRange{Off: uint64(off), Len: uint64(n)}, &st, 0); err {
	case nil:
		return st.Cache, true
	case unix.ENOSYS, unix.EPERM, unix.EACCES:
		noCachestat.Store(true)
	}
	return 0, false // EOPNOTSUPP affects only this file system; the probes report other errors
}

// readArgs is pooled memory for the arguments of a read, which would otherwise be allocated for each probe.
type readArgs struct {
	iov   [1][]byte
	probe [1]byte
}

var readArgsPool = sync.Pool{New: func() any { return new(readArgs) }}

func residentPage(fd int, off int64) (bool, error) {
	a := readArgsPool.Get().(*readArgs)
	defer readArgsPool.Put(a)
	_, ok, err := a.readNoWait(fd, a.probe[:], off)
	return ok, err
}

// ReadNoWait reads len(p) bytes at off from the page cache, without waiting for the disk. If some
// are not cached, ok is false and the content of p is undefined. At the end of the file it returns
// n < len(p) with ok = true.
func ReadNoWait(fd int, p []byte, off int64) (n int, ok bool, err error) {
	return new(readArgs).readNoWait(fd, p, off)
}

func (a *readArgs) readNoWait(fd int, p []byte, off int64) (n int, ok bool, err error) {
	for n < len(p) {
		a.iov[0] = p[n:]
		m, err := preadv2(fd, a.iov[:], off+int64(n), unix.RWF_NOWAIT)
		switch {
		case err == unix.EINTR:
			continue
		case err == unix.EAGAIN:
			return n, false, nil
		case err == unix.EOPNOTSUPP || err == unix.ENOSYS || err == unix.EINVAL:
			return n, false, ErrUnsupported
		case err != nil:
			return n, false, err
		case m == 0: // Linux 5.9 and 5.10 may return 0 instead of EAGAIN; see BUGS in readv(2)
			var st unix.Stat_t
			err := unix.Fstat(fd, &st)
			return n, err == nil && off+int64(n) >= st.Size, err
		}
		n += m
	}
	return n, true, nil
}

// StartWriteback starts writing the dirty pages of the range to the device without waiting for them, so that
// a later sync has little left to do (sync_file_range, SYNC_FILE_RANGE_WRITE). It makes nothing durable.
func StartWriteback(fd int, off int64, n int64) error {
	return syncFileRange(fd, off, n, unix.SYNC_FILE_RANGE_WRITE)
}

// AwaitWriteback waits for the pages of the range that are being written (SYNC_FILE_RANGE_WAIT_BEFORE). It makes nothing
// durable. An error of a write that it returns is not returned by a later sync of the descriptor.
func AwaitWriteback(fd int, off int64, n int64) error {
	return syncFileRange(fd, off, n, unix.SYNC_FILE_RANGE_WAIT_BEFORE)
}

func syncFileRange(fd int, off, n int64, flags int) error {
	for {
		if err := unix.SyncFileRange(fd, off, n, flags); err != unix.EINTR {
			return err
		}
	}
}

// Drop evicts the clean pages of the range from the page cache (posix_fadvise, POSIX_FADV_DONTNEED), so that
// the next read comes from the device. Dirty pages, pages that a socket still refers to, and folios that are partly
// outside the range stay.
func Drop(fd int, off int64, n int64) error {
	return unix.Fadvise(fd, off, n, unix.FADV_DONTNEED)
}

// DropAround is Drop for a caller that must read the whole range from the device. It also evicts the folios that
// are partly outside the range, and so some pages around it.
func DropAround(fd int, off int64, n int64) error {
	const folioBytes = folioPieces * pieceBytes
	from, to := off/folioBytes*folioBytes, (off+n+folioBytes-1)/folioBytes*folioBytes
	return Drop(fd, from, to-from)
}
