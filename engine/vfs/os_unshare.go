package vfs

import (
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"runtime"

	"golang.org/x/sys/unix"
)

// Unsharer is implemented by file systems whose cached pages can be queued in sockets by sendfile(2).
//
// Truncation fills the rest of the last page, or larger folio, with zeros, in place. A socket that refers to
// that page then sends zeros instead of the bytes that it was given.
type Unsharer interface {
	// Unshare makes it safe to truncate f, whose name is path, to size bytes: the page at that position is no
	// longer one that was sent so far. The file's contents do not change. It must not be written meanwhile.
	// If that takes space for a copy of the file, an error of mayCopy prevents it.
	Unshare(f File, path string, size int64, mayCopy func() error) error
}

// unshareTries is the number of attempts to drop a page, which a reader may load again at once.
const unshareTries = 3

// Unshare takes the page out of the page cache, which costs one small write. Where that does not work (tmpfs,
// ext4 with data=journal), it replaces the file with a copy.
func (osFS) Unshare(f File, path string, size int64, mayCopy func() error) error {
	page := size - size%int64(os.Getpagesize())
	if !isCached(f, page) {
		return nil
	}
	for range unshareTries {
		// EINVAL means that there is no direct I/O here, or not of single pages.
		if dropped, err := rewriteDirectly(f, path, page); dropped || err != nil && !errors.Is(err, unix.EINVAL) {
			return err
		}
	}
	if err := mayCopy(); err != nil {
		return err
	}
	return replaceWithCopy(f, path)
}

// isCached reports whether the page at off may be in the page cache. Of the calls that tell, only mincore(2)
// works on every kernel and file system, and starts no read.
func isCached(f File, off int64) bool {
	page, err := unix.Mmap(f.Fd(), off, os.Getpagesize(), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return true
	}
	defer unix.Munmap(page)
	state := make([]byte, 1) // on the heap, where it does not move, because its address is taken by reflection
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, reflect.ValueOf(page).Pointer(), 1, reflect.ValueOf(state).Pointer())
	runtime.KeepAlive(state)
	return errno != 0 || state[0]&1 != 0
}

// rewriteDirectly writes the page at off again with O_DIRECT. The kernel then removes its folio from the page
// cache even if others refer to it (invalidate_inode_pages2_range), which POSIX_FADV_DONTNEED does not.
func rewriteDirectly(f File, path string, off int64) (dropped bool, err error) {
	b := BlockBuffer(os.Getpagesize())
	n, err := f.ReadAt(b, off)
	if err != nil && err != io.EOF {
		return false, err
	}
	direct, err := openOS(path, os.O_WRONLY|unix.O_DIRECT)
	if err != nil {
		return false, err
	}
	_, err = direct.WriteAt(b, off)
	dropped = !isCached(f, off)
	if n < len(b) { // the write has padded the last page; this may load a new one
		err = cmp.Or(f.Truncate(off+int64(n)), err)
	}
	return dropped, cmp.Or(err, direct.Close())
}

// replaceWithCopy durably gives path, and the descriptor of f, to a copy of the file. Sockets keep the pages
// of the original.
func replaceWithCopy(f File, path string) error {
	tmp := path + ".tmp"
	dir, err := os.Open(filepath.Dir(path)) // first, so that nothing after the rename needs a descriptor
	if err != nil {
		return err
	}
	defer dir.Close()
	to, err := openOS(tmp, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	defer to.Close()
	size, err := f.Size()
	if err == nil {
		_, err = io.CopyBuffer(io.NewOffsetWriter(to, 0), io.NewSectionReader(f, 0, size), make([]byte, 1<<20))
	}
	if err == nil {
		err = to.Sync()
	}
	if err == nil {
		err = os.Rename(tmp, path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(tmp))
	}
	if err := retry(func() error { return unix.Dup3(to.Fd(), f.Fd(), unix.O_CLOEXEC) }); err != nil {
		return os.NewSyscallError("dup3", err)
	}
	return dir.Sync()
}
