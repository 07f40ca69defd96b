package engine

import (
	"strings"
	"sync/atomic"

	"kserver/engine/vfs"
)

// watchedFS calls a function before reads, writes, syncs, listings and Open. Unlike a vfs.Rule, it may block and use the engine.
type watchedFS struct {
	vfs.FS
	before atomic.Pointer[func(op vfs.Op, path string, bytes int)]
}

func (w *watchedFS) watch(f func(op vfs.Op, path string, bytes int)) { w.before.Store(&f) }

// once calls f before the next such operation on a path with the suffix.
func (w *watchedFS) once(op vfs.Op, suffix string, f func()) {
	w.watch(func(o vfs.Op, path string, _ int) {
		if o == op && strings.HasSuffix(path, suffix) && w.before.Swap(nil) != nil {
			f()
		}
	})
}

func (w *watchedFS) note(op vfs.Op, path string, bytes int) {
	if f := w.before.Load(); f != nil {
		(*f)(op, path, bytes)
	}
}

func (w *watchedFS) wrap(path string, durable bool, f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return notingFile{f, w, path, durable}, nil
}

func (w *watchedFS) Create(path string) (vfs.File, error) {
	f, err := w.FS.Create(path)
	return w.wrap(path, false, f, err)
}

func (w *watchedFS) CreateDurable(path string) (vfs.File, error) {
	f, err := w.FS.CreateDurable(path)
	return w.wrap(path, true, f, err)
}

func (w *watchedFS) Open(path string) (vfs.File, error) {
	w.note(vfs.OpOpen, path, 0)
	f, err := w.FS.Open(path)
	return w.wrap(path, false, f, err)
}

func (w *watchedFS) OpenReadWrite(path string, create bool) (vfs.File, error) {
	f, err := w.FS.OpenReadWrite(path, create)
	return w.wrap(path, false, f, err)
}

func (w *watchedFS) List(path string) ([]vfs.Entry, error) {
	w.note(vfs.OpList, path, 0)
	return w.FS.List(path)
}

func (w *watchedFS) SyncDir(path string) error {
	w.note(vfs.OpSyncDir, path, 0)
	return w.FS.SyncDir(path)
}

func (w *watchedFS) SyncAll(path string) error {
	w.note(vfs.OpSyncAll, path, 0)
	return w.FS.SyncAll(path)
}

type notingFile struct {
	vfs.File
	w       *watchedFS
	path    string
	durable bool
}

func (f notingFile) ReadAt(p []byte, off int64) (int, error) {
	f.w.note(vfs.OpRead, f.path, len(p))
	return f.File.ReadAt(p, off)
}

func (f notingFile) WriteAt(p []byte, off int64) (int, error) {
	if f.w.note(vfs.OpWrite, f.path, len(p)); f.durable {
		f.w.note(vfs.OpSync, f.path, 0)
	}
	return f.File.WriteAt(p, off)
}

func (f notingFile) Sync() error {
	f.w.note(vfs.OpSync, f.path, 0)
	return f.File.Sync()
}
