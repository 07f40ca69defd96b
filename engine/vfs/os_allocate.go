package vfs

import (
	"crypto/rand"
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// Allocator is implemented by file systems that can set space aside.
type Allocator interface {
	// Allocate creates a file that occupies size bytes. After an error there is no such file.
	Allocate(path string, size int64) error
}

func (fsys osFS) Allocate(path string, size int64) error {
	f, err := fsys.Create(path)
	if err != nil {
		return err
	}
	if err := errors.Join(occupy(f, size), f.Close()); err != nil {
		return errors.Join(&os.PathError{Op: "fallocate", Path: path, Err: err}, fsys.Remove(path))
	}
	return nil
}

// occupy gives an empty file size bytes of the disk. ZFS accepts fallocate but sets nothing aside, and would compress zeros.
func occupy(f File, size int64) error {
	var stat unix.Stat_t
	err := errors.Join(retry(func() error { return unix.Fallocate(f.Fd(), 0, 0, size) }), unix.Fstat(f.Fd(), &stat))
	if err == nil && stat.Blocks*512 < size {
		_, err = io.CopyN(io.NewOffsetWriter(f, 0), rand.Reader, size)
	}
	return err
}
