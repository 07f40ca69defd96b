package engine

import (
	"sync"
	"sync/atomic"
	"time"

	"kserver/engine/vfs"
	"kserver/internal/loglimit"
)

// steadyFS is the file system of a LogManager. It keeps a shortage of file descriptors from doing harm:
//
//   - Opening a file for writing closes idle segments and tries once more. If that fails, the operation
//     has changed nothing, and returns an error that the caller may retry.
//   - Syncs of directories, removals and reads of small files wait. They complete changes that cannot be
//     undone, and their callers must not take an error for a failing disk or a missing file.
//
// What they wait for may be unsynced segments, whose descriptors only a sync frees. So a few spare
// descriptors are kept for them, and no append ties up another descriptor while one of these is missing.
type steadyFS struct {
	vfs.FS
	m *LogManager

	mu     sync.Mutex // leaf lock
	spares []vfs.File
	held   atomic.Bool // no spare is missing
	wanted int         // 0 if the file system cannot open directories, and so has no descriptors

	shortages atomic.Uint64
	warnings  loglimit.Limiter[struct{}]
}

const (
	spareDescriptors = 16 // several may wait at once, each with a few files open
	shortageBackoff  = 10 * time.Millisecond
)

func newSteadyFS(m *LogManager) *steadyFS {
	f := &steadyFS{FS: m.cfg.FS, m: m, wanted: spareDescriptors}
	f.warnings.Interval = refusalLogInterval
	return f
}

// keepSpares opens the spare descriptors that are missing. It returns an error only for a shortage.
func (f *steadyFS) keepSpares() error {
	if f.held.Load() {
		return nil
	}
	_, err := f.evicting(func() (vfs.File, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		for len(f.spares) < f.wanted {
			spare, err := f.FS.Open(f.m.metadataDir().path)
			if vfs.IsShortage(err) {
				return nil, err
			}
			if err != nil {
				f.wanted = len(f.spares)
				break
			}
			f.spares = append(f.spares, spare)
		}
		f.held.Store(true)
		return nil, nil
	})
	return err
}

func (f *steadyFS) closeSpares() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, spare := range f.spares {
		_ = spare.Close() // it was never used
	}
	f.spares = nil
	f.held.Store(false)
}

// relieve counts and logs a shortage, and closes idle segments.
func (f *steadyFS) relieve(err error) {
	f.shortages.Add(1)
	if suppressed, ok := f.warnings.AllowCounted(struct{}{}, f.m.cfg.Clock.Now()); ok {
		f.m.logger.Warn("out of file descriptors: storage operations are retried", "times", suppressed+1, "err", err)
	}
	f.m.pool.Shrink()
	f.m.freeDescriptors()
}

// evicting calls open, and once more after a shortage.
func (f *steadyFS) evicting(open func() (vfs.File, error)) (vfs.File, error) {
	file, err := open()
	if vfs.IsShortage(err) {
		f.relieve(err)
		file, err = open()
	}
	return file, err
}

// outlast repeats call until it no longer fails with a shortage.
func (f *steadyFS) outlast(call func() error) error {
	for tries := 0; ; tries++ {
		err := call()
		if !vfs.IsShortage(err) {
			return err
		}
		if tries > 1 && !f.m.cfg.Stepped { // the kernel's resources do not follow an injected clock
			time.Sleep(shortageBackoff)
		}
		f.relieve(err)
		f.closeSpares()
	}
}

func (f *steadyFS) Create(path string) (vfs.File, error) {
	return f.evicting(func() (vfs.File, error) { return f.FS.Create(path) })
}

func (f *steadyFS) CreateDurable(path string) (vfs.File, error) {
	return f.evicting(func() (vfs.File, error) { return f.FS.CreateDurable(path) })
}

func (f *steadyFS) OpenReadWrite(path string, create bool) (vfs.File, error) {
	return f.evicting(func() (vfs.File, error) { return f.FS.OpenReadWrite(path, create) })
}

func (f *steadyFS) Open(path string) (file vfs.File, err error) {
	err = f.outlast(func() error { file, err = f.FS.Open(path); return err })
	return file, err
}

func (f *steadyFS) List(path string) (entries []vfs.Entry, err error) {
	err = f.outlast(func() error { entries, err = f.FS.List(path); return err })
	return entries, err
}

func (f *steadyFS) SyncDir(path string) error {
	return f.outlast(func() error { return f.FS.SyncDir(path) })
}

func (f *steadyFS) SyncAll(path string) error {
	for _, d := range f.m.dirs {
		if held, ok := d.lock.(vfs.DirSyncer); ok && d.path == path {
			return f.outlast(held.SyncAll)
		}
	}
	return f.outlast(func() error { return f.FS.SyncAll(path) })
}

func (f *steadyFS) RemoveAll(path string) error {
	return f.outlast(func() error { return f.FS.RemoveAll(path) })
}
