// Package vfs is the file system interface through which the engine accesses the disk.
//
// All storage code uses FS and File. OS is the real file system. Tests substitute Mem, an in-memory
// file system that loses unsynced data in a crash, or Fault, which injects errors.
//
// The interfaces promise what Linux promises and no more: bytes written are durable after File.Sync, a
// name (create, rename, remove) is durable after SyncDir of its directory, and a failed Sync says nothing
// about later ones. All implementations are safe for concurrent use; a File's ReadAt, WriteAt and Sync may
// run concurrently, and an open File stays readable after its name is renamed or removed.
package vfs

import (
	"errors"
	"io"
	"io/fs"
	"reflect"
	"slices"
	"syscall"
	"time"
)

// ErrLocked is returned by FS.Lock if another process, or another Lock call in this process, holds the
// lock.
var ErrLocked = errors.New("vfs: locked by another process")

// File is an open regular file. Close ends its use; every other method may run concurrently.
type File interface {
	io.ReaderAt
	io.WriterAt
	// Truncate sets the file's size in bytes; growth reads as zeros.
	Truncate(n int64) error
	// Sync makes all bytes written so far and the size durable (fdatasync). After a failure the state of
	// every byte since the last good Sync is unknown, and a later success means nothing for them.
	Sync() error
	// Size is the current size in bytes.
	Size() (int64, error)
	// Fd is the descriptor, or -1 when there is none; it is valid until Close. Callers may read, sync and
	// send from it, and must not write to it.
	Fd() int
	Close() error
}

// FileInfo describes a file or directory.
type FileInfo struct {
	Size    int64 // bytes; 0 for a directory
	ModTime time.Time
	Dir     bool
}

// Entry is one name in a directory.
type Entry struct {
	Name string
	Dir  bool
}

// FS is a file system. Errors satisfy errors.Is with fs.ErrNotExist, fs.ErrExist and syscall.ENOSPC where
// those apply. Paths use the slash of the platform (Linux only).
type FS interface {
	// Create creates or truncates the file, and opens it for reading and writing.
	Create(path string) (File, error)
	// CreateDurable is Create for a file that is repeatedly overwritten in place. Each WriteAt is
	// durable when it returns, without a Sync. Offsets, lengths and buffer addresses (see BlockBuffer)
	// must be multiples of BlockBytes, so that writes can bypass the page cache. If the file has a
	// descriptor, callers may write to it, and such a write is durable when it completes.
	CreateDurable(path string) (File, error)
	// Open opens an existing file for reading.
	Open(path string) (File, error)
	// OpenReadWrite opens a file for reading and writing, creating it first if create is set and the file
	// does not exist.
	OpenReadWrite(path string, create bool) (File, error)
	// MkdirAll creates a directory and its missing parents. An existing directory is not an error.
	MkdirAll(path string) error
	// Remove removes a file or an empty directory.
	Remove(path string) error
	// RemoveAll removes a directory and its contents. A missing directory is not an error.
	RemoveAll(path string) error
	// Rename gives a file or directory a new name, replacing a file of that name atomically.
	Rename(oldPath, newPath string) error
	// List returns the names in a directory, sorted.
	List(path string) ([]Entry, error)
	Stat(path string) (FileInfo, error)
	// SetModTime sets the time of a file's last write. Later writes change it again.
	SetModTime(path string, t time.Time) error
	// SyncDir makes the entries of a directory durable.
	SyncDir(path string) error
	// SyncAll makes all data and directory entries durable on the file system that holds path
	// (syncfs). It replaces thousands of per-file syncs with one flush, but also waits for the writes
	// of other programs. It reports the failed writes of the files below path.
	SyncAll(path string) error
	// Lock takes an exclusive advisory lock on the file, creating it if needed. The lock is held until
	// the Closer is closed or the process exits. It returns ErrLocked if the lock is already held.
	Lock(path string) (io.Closer, error)
	// FreeBytes returns the space available to an unprivileged process on the file system of path, and
	// the total size of that file system.
	FreeBytes(path string) (free, total int64, err error)
}

// DirSyncer is implemented by the result of FS.Lock where a new descriptor could miss a failed write: Linux
// does not report an error to it that the syncfs of another program has already seen.
type DirSyncer interface {
	// SyncAll is FS.SyncAll for the directory of the lock. It reports every write that has failed since the
	// lock was taken.
	SyncAll() error
}

// BlockBytes is the required alignment for writes to a file from CreateDurable. No common block device
// has larger blocks.
const BlockBytes = 4096

// BlockBuffer returns n bytes that begin at a multiple of BlockBytes.
func BlockBuffer(n int) []byte {
	b := make([]byte, n+BlockBytes-1)
	skip := int(-reflect.ValueOf(b).Pointer() % BlockBytes) // Go does not move heap objects
	return b[skip : skip+n : skip+n]
}

// syncedFile is a File whose writes are durable when they return, because a sync follows each.
type syncedFile struct{ File }

func (f syncedFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	if err == nil {
		err = f.Sync()
	}
	return n, err
}

// Fd hides the descriptor, because a write to it would not be synced.
func (syncedFile) Fd() int { return -1 }

// ErrTooLarge is returned by ReadFile for a file that exceeds the limit.
var ErrTooLarge = errors.New("file is larger than expected")

// ChangedNothing reports whether err comes from an operation that left the disk unchanged: an open,
// create, read, list or stat. Such an error implies nothing about other files.
func ChangedNothing(err error) bool {
	e, ok := errors.AsType[*fs.PathError](err)
	return ok && slices.Contains(harmlessOps, e.Op)
}

// harmlessOps are the PathError.Op values of those operations, in package os and in this package.
var harmlessOps = []string{"open", "create", "read", "list", "readdirent", "stat", "lstat", "fstat"}

// ReadFile reads a whole file of at most limit bytes; it returns ErrTooLarge for a larger file.
func ReadFile(fsys FS, path string, limit int64) ([]byte, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if size > limit {
		return nil, &fs.PathError{Op: "read", Path: path, Err: ErrTooLarge}
	}
	b := make([]byte, size)
	n, err := f.ReadAt(b, 0)
	if err == io.EOF && n == len(b) {
		err = nil
	}
	return b[:n], err
}

// WriteFile creates or truncates the file and writes b to it, without making anything durable.
func WriteFile(fsys FS, path string, b []byte) error {
	f, err := fsys.Create(path)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, 0)
	return errors.Join(err, f.Close())
}

// SyncFile makes the contents of the file at path durable.
func SyncFile(fsys FS, path string) error {
	f, err := fsys.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// ReplaceFileDurably atomically replaces the contents of path with b: after a crash, the file has
// either the old or the new contents. It writes and syncs a temporary file, renames it, and syncs dir,
// the directory of path.
func ReplaceFileDurably(fsys FS, dir, path string, b []byte) error {
	tmp := path + ".tmp"
	f, err := fsys.Create(tmp)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, 0)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := fsys.Rename(tmp, path); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// IsDiskFull reports whether err means that the disk or the quota is full.
func IsDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// IsNotExist reports whether err means that a file or directory does not exist.
func IsNotExist(err error) bool { return errors.Is(err, fs.ErrNotExist) }

// IsShortage reports whether err means that a file could not be opened because the process or the kernel lacks
// descriptors or memory for the moment. It says nothing about the disk, and the same call may succeed later.
func IsShortage(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM) && ChangedNothing(err)
}

// IsExhausted reports whether err means a full disk or a shortage: a state that passes, and no fault of the disk.
func IsExhausted(err error) bool { return IsDiskFull(err) || IsShortage(err) }
