package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Allocator is implemented by file systems that can set space aside without writing it.
type Allocator interface {
	// Allocate creates a file that occupies size bytes. After an error there is no such file.
	Allocate(path string, size int64) error
}

func (fsys osFS) Allocate(path string, size int64) error {
	f, err := fsys.Create(path)
	if err != nil {
		return err
	}
	if err := errors.Join(retry(func() error { return unix.Fallocate(f.Fd(), 0, 0, size) }), f.Close()); err != nil {
		return errors.Join(&os.PathError{Op: "fallocate", Path: path, Err: err}, fsys.Remove(path))
	}
	return nil
}
