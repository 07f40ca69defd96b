package cache

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"strings"
	"sync"

	"kserver/engine/vfs"
)

// The names in the directory. Files with other names are left alone.
const (
	fileSuffix = ".chunk"
	lockName   = ".lock"
)

// directory creates and deletes the files of the cache.
type directory struct {
	fs   vfs.FS
	path string

	// changing is held while names are created or deleted. It is taken before mu.
	changing sync.Mutex
	lock     io.Closer // keeps other brokers out; nil until the directory is prepared
	closed   bool

	mu        sync.Mutex
	discarded []string // files to delete
	revoked   []string // files to empty, because deleting an open file frees no space
}

// Clear deletes the files that an earlier process has cached in a directory, if that exists. It blocks on the disk.
//
// Errors: vfs.ErrLocked if a Cache uses the directory, and those of the file system.
func Clear(fsys vfs.FS, dir string) error {
	if _, err := fsys.Stat(dir); vfs.IsNotExist(err) {
		return nil
	}
	d := directory{fs: fsys, path: dir}
	defer d.close()
	return d.sweep()
}

// discard marks a file for deletion. It does no I/O.
func (d *directory) discard(names ...string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.discarded = append(d.discarded, names...)
}

// revoke marks a file that is still open for truncation. It does no I/O.
func (d *directory) revoke(names ...string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.revoked = append(d.revoked, names...)
}

// sweep empties the revoked files and deletes the discarded ones. The first call also deletes those of an
// earlier process.
func (d *directory) sweep() error {
	d.changing.Lock()
	defer d.changing.Unlock()
	if d.closed {
		return fs.ErrClosed
	}
	if d.lock == nil {
		if err := d.prepare(); err != nil {
			return err
		}
	}
	d.mu.Lock()
	revoked, names := d.revoked, d.discarded
	d.revoked, d.discarded = nil, nil
	d.mu.Unlock()
	for i, name := range revoked {
		if err := d.empty(name); err != nil && !vfs.IsNotExist(err) {
			d.revoke(revoked[i:]...)
			d.discard(names...)
			return err
		}
	}
	for i, name := range names {
		if err := d.fs.Remove(path.Join(d.path, name)); err != nil && !vfs.IsNotExist(err) {
			d.discard(names[i:]...)
			return err
		}
	}
	return nil
}

// empty truncates a file. Its readers get an early end of the file, and never other bytes.
func (d *directory) empty(name string) error {
	f, err := d.fs.OpenReadWrite(path.Join(d.path, name), false)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(0), f.Close())
}

// prepare locks the directory and discards its files. changing is held.
func (d *directory) prepare() error {
	if err := d.fs.MkdirAll(d.path); err != nil {
		return err
	}
	lock, err := d.fs.Lock(path.Join(d.path, lockName))
	if err != nil {
		return err
	}
	entries, err := d.fs.List(d.path)
	if err != nil {
		lock.Close()
		return err
	}
	for _, e := range entries {
		if !e.Dir && strings.HasSuffix(e.Name, fileSuffix) {
			d.discard(e.Name)
		}
	}
	d.lock = lock
	return nil
}

// create creates a file, after a sweep.
func (d *directory) create(name string) (vfs.File, error) {
	d.changing.Lock()
	defer d.changing.Unlock()
	if d.closed {
		return nil, fs.ErrClosed
	}
	f, err := d.fs.Create(path.Join(d.path, name))
	if vfs.IsNotExist(err) && d.lock != nil { // the directory was deleted: the next sweep prepares it again
		d.lock.Close()
		d.lock = nil
	}
	return f, err
}

func (d *directory) open(name string) (vfs.File, error) { return d.fs.Open(path.Join(d.path, name)) }

func (d *directory) close() {
	d.changing.Lock()
	defer d.changing.Unlock()
	if d.lock != nil {
		d.lock.Close()
	}
	d.lock, d.closed = nil, true
}
