package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"kserver/internal/machine"
)

// OS is the real file system.
var OS FS = osFS{}

// File and directory modes: log data is for the broker's user alone.
const (
	fileMode = 0o600
	dirMode  = 0o700
)

type osFS struct{}

// osFile is a bare file descriptor. An os.File takes about 500 bytes more, and every partition in use
// has open files. As File requires, Close must not run concurrently with other methods.
type osFile struct {
	fd    atomic.Int32 // -1 once it is closed
	grown atomic.Bool  // see noteGrowth
}

// openOS opens a file with O_CLOEXEC, as package os does, and with O_NOATIME, which only its owner may. Otherwise the first read
// after each append would write the inode, also under relatime.
func openOS(path string, flags int) (File, error) {
	var fd int
	err := retry(func() (err error) {
		if fd, err = unix.Open(path, flags|unix.O_CLOEXEC|unix.O_NOATIME, fileMode); err == unix.EPERM {
			fd, err = unix.Open(path, flags|unix.O_CLOEXEC, fileMode)
		}
		return err
	})
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	f := new(osFile)
	f.fd.Store(int32(fd))
	return f, nil
}

// retry repeats a system call while it fails with EINTR.
func retry(call func() error) error {
	for {
		if err := call(); err != unix.EINTR {
			return err
		}
	}
}

func (osFS) Create(path string) (File, error) { return openOS(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC) }

// CreateDurable bypasses the page cache if the file system allows it. With O_DIRECT and O_DSYNC,
// overwriting allocated blocks takes one device request, followed by a flush unless the device
// supports FUA. Where that flag cannot be relied on, a sync follows each write.
func (osFS) CreateDurable(path string) (File, error) {
	if obeysDsync(filepath.Dir(path)) {
		return createDirect(path, unix.O_DSYNC)
	}
	f, err := createDirect(path, 0)
	if err != nil {
		return nil, err
	}
	return syncedFile{f}, nil
}

// obeysDsync reports whether a directory's file system is known to make every direct write with O_DSYNC durable, also an
// asynchronous one. ext4 and XFS do that in iomap_dio_complete, or in dio_complete on old kernels. FUSE only passes the flag on
// to its server, and overlayfs hides which file system it writes to.
func obeysDsync(dir string) bool {
	var st unix.Statfs_t
	err := retry(func() error { return unix.Statfs(dir, &st) })
	return err == nil && (st.Type == unix.EXT4_SUPER_MAGIC || st.Type == unix.XFS_SUPER_MAGIC)
}

// createDirect creates a file, with O_DIRECT if that works.
func createDirect(path string, flags int) (File, error) {
	flags |= os.O_RDWR | os.O_CREATE | os.O_TRUNC
	f, err := openOS(path, flags|unix.O_DIRECT)
	if err == nil {
		_, err = f.WriteAt(BlockBuffer(BlockBytes), 0) // some file systems accept the open but reject the write
		if err == nil {
			err = f.Truncate(0)
		}
		if err == nil {
			return f, nil
		}
		err = errors.Join(err, f.Close())
	}
	if errors.Is(err, unix.EINVAL) {
		return openOS(path, flags)
	}
	return nil, err
}

func (osFS) Open(path string) (File, error) { return openOS(path, os.O_RDONLY) }

func (osFS) OpenReadWrite(path string, create bool) (File, error) {
	flags := os.O_RDWR
	if create {
		flags |= os.O_CREATE
	}
	f, err := openOS(path, flags)
	if err == nil {
		f.(*osFile).noteGrowth() // the preallocation can outlast the process that wrote the file
	}
	return f, err
}

// MkdirAll first tries a plain mkdir, which usually suffices.
func (osFS) MkdirAll(path string) error {
	if retry(func() error { return unix.Mkdir(path, dirMode) }) == nil {
		return nil
	}
	return os.MkdirAll(path, dirMode)
}

func (osFS) Remove(path string) error             { return os.Remove(path) }
func (osFS) RemoveAll(path string) error          { return os.RemoveAll(path) }
func (osFS) Rename(oldPath, newPath string) error { return os.Rename(oldPath, newPath) }

func (osFS) List(path string) ([]Entry, error) {
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	list := make([]Entry, len(entries))
	for i, e := range entries {
		list[i] = Entry{Name: e.Name(), Dir: e.IsDir()}
	}
	return list, nil
}

func (osFS) Stat(path string) (FileInfo, error) {
	info, err := os.Stat(path)
	if err != nil {
		return FileInfo{}, err
	}
	fi := FileInfo{ModTime: info.ModTime(), Dir: info.IsDir()}
	if !fi.Dir {
		fi.Size = info.Size()
	}
	return fi, nil
}

// SetModTime leaves the access time unchanged.
func (osFS) SetModTime(path string, t time.Time) error { return os.Chtimes(path, time.Time{}, t) }

func (osFS) SyncDir(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// syncfsReportsErrors is set if syncfs(2) fails after a failed writeback.
var syncfsReportsErrors = machine.Kernel().AtLeast(5, 8)

func (osFS) SyncAll(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(syncAll(d, path), d.Close())
}

// syncAll syncs the file system of f for the directory dir. It does not rely on the result of syncfs alone.
// Before Linux 5.17 that hides a failed commit of the file system's journal, which the sync of f then
// reports. Before Linux 5.8 it also hides failed writes of data, so each file is asked.
func syncAll(f *os.File, dir string) error {
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return &os.PathError{Op: "syncfs", Path: dir, Err: err}
	}
	if err := f.Sync(); err != nil || syncfsReportsErrors {
		return err
	}
	return checkFiles(dir, writebackError)
}

// osLock is a locked file, and a DirSyncer for its directory.
type osLock struct {
	*os.File
	mu     sync.Mutex // the kernel reports an error to only one of several concurrent calls
	failed error
}

// Close releases both locks itself, because a child process has a copy of the descriptor until it has started its program.
func (l *osLock) Close() error {
	if raw, err := l.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // otherwise the last close does it
			_ = unix.Flock(int(fd), unix.LOCK_UN)
			_ = unix.FcntlFlock(fd, unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_UNLCK})
		})
	}
	return l.File.Close()
}

func (l *osLock) SyncAll() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failed != nil {
		return l.failed
	}
	err := syncAll(l.File, filepath.Dir(l.Name()))
	if err == nil || IsShortage(err) {
		return err
	}
	l.failed = fmt.Errorf("%v", err) // not wrapped: written data is lost, also if the cause was a full disk
	return l.failed
}

// writebackError returns the error of a failed writeback of the file that no sync has reported yet.
// Unlike fdatasync, it does not flush the device.
func writebackError(fd int) error {
	return retry(func() error { return unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE) })
}

// checkFiles calls check for each regular file below dir, and returns the first error. It skips what is
// removed meanwhile, and what this process may not read, such as lost+found.
func checkFiles(dir string, check func(fd int) error) error {
	return fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		var f File
		if err == nil && e.Type().IsRegular() {
			f, err = openOS(filepath.Join(dir, name), os.O_RDONLY)
		}
		switch {
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission):
			return nil
		case f == nil:
			return err
		}
		if err = check(f.Fd()); err != nil {
			err = &os.PathError{Op: "writeback", Path: filepath.Join(dir, name), Err: err}
		}
		return errors.Join(err, f.Close())
	})
}

// Lock takes both of Linux's independent lock types: flock, as other kservers do, and a whole-file
// record lock, as the JVM's FileChannel.tryLock does. This keeps Kafka and kserver out of each other's
// directories.
func (osFS) Lock(path string) (io.Closer, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return nil, err
	}
	op := "flock"
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == nil {
		op = "fcntl"
		whole := unix.Flock_t{Type: unix.F_WRLCK}
		err = unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &whole)
	}
	if err == nil {
		return &osLock{File: f}, nil
	}
	if errors.Is(err, unix.EWOULDBLOCK) || errors.Is(err, unix.EACCES) {
		err = ErrLocked
	}
	return nil, &os.PathError{Op: op, Path: path, Err: errors.Join(err, f.Close())}
}

func (osFS) FreeBytes(path string) (free, total int64, err error) {
	var st unix.Statfs_t
	if err := retry(func() error { return unix.Statfs(path, &st) }); err != nil {
		return 0, 0, &os.PathError{Op: "statfs", Path: path, Err: err}
	}
	return withPreallocated(path, &st, int64(st.Bavail)*st.Bsize), int64(st.Blocks) * st.Bsize, nil
}

// failed wraps err with the file's current path, read from /proc.
func (f *osFile) failed(op string, err error) error {
	path, lerr := os.Readlink("/proc/self/fd/" + strconv.Itoa(f.Fd()))
	if lerr != nil {
		return os.NewSyscallError(op, err)
	}
	return &os.PathError{Op: op, Path: path, Err: err}
}

func (f *osFile) ReadAt(p []byte, off int64) (n int, err error) {
	for n < len(p) {
		m, err := unix.Pread(f.Fd(), p[n:], off+int64(n))
		switch {
		case err == unix.EINTR:
		case err != nil:
			return n, f.failed("read", err)
		case m == 0:
			return n, io.EOF
		default:
			n += m
		}
	}
	return n, nil
}

func (f *osFile) WriteAt(p []byte, off int64) (n int, err error) {
	for n < len(p) {
		m, err := unix.Pwrite(f.Fd(), p[n:], off+int64(n))
		switch {
		case err == unix.EINTR:
		case err != nil:
			return n, f.failed("write", err)
		case m == 0: // does not happen for a regular file
			return n, f.failed("write", io.ErrUnexpectedEOF)
		default:
			n += m
		}
	}
	if off+int64(n) >= minPreallocated && !f.grown.Load() {
		f.noteGrowth()
	}
	return n, nil
}

func (f *osFile) Truncate(n int64) error {
	if err := retry(func() error { return unix.Ftruncate(f.Fd(), n) }); err != nil {
		return f.failed("truncate", err)
	}
	return nil
}

func (f *osFile) Sync() error {
	if err := retry(func() error { return unix.Fdatasync(f.Fd()) }); err != nil {
		return f.failed("fdatasync", err)
	}
	return nil
}

func (f *osFile) Size() (int64, error) {
	var st unix.Stat_t
	if err := retry(func() error { return unix.Fstat(f.Fd(), &st) }); err != nil {
		return 0, f.failed("fstat", err)
	}
	return st.Size, nil
}

func (f *osFile) Fd() int { return int(f.fd.Load()) }

// Close closes the descriptor; a second Close or any later use gets EBADF. It does not retry on EINTR,
// because Linux has closed the descriptor anyway.
func (f *osFile) Close() error {
	f.forgetGrowth()
	if err := unix.Close(int(f.fd.Swap(-1))); err != nil && err != unix.EINTR {
		return os.NewSyscallError("close", err)
	}
	return nil
}
