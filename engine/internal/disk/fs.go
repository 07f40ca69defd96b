package disk

import (
	"io"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"kserver/engine/vfs"
	"kserver/internal/loglimit"
)

// FS is the file system of the log directories. It keeps a shortage of file descriptors from doing harm:
//
//   - Opening a file for writing closes idle segments and tries once more. If that fails, the operation
//     has changed nothing, and returns an error that the caller may retry.
//   - Syncs of directories, removals and reads of small files wait. They complete changes that cannot be
//     undone, and their callers must not take an error for a failing disk or a missing file.
//
// What they wait for may be unsynced segments, whose descriptors only a sync frees. So a few spare
// descriptors are kept for them, and no append ties up another descriptor while one of these is missing.
type FS struct {
	vfs.FS
	env       *Env
	spareDir  string
	closeIdle func()
	locked    sync.Map // the vfs.DirSyncer of each locked directory

	mu     sync.Mutex // leaf lock
	spares []vfs.File
	held   atomic.Bool // no spare is missing
	wanted int         // 0 if the file system cannot open directories, and so has no descriptors

	shortages atomic.Uint64
	warnings  loglimit.Limiter[struct{}]
}

const (
	SpareDescriptors = 16 // several may wait at once, each with a few files open
	shortageBackoff  = 10 * time.Millisecond
)

// NewFS wraps base. The spare descriptors are those of the directory spareDir. closeIdle is called in a shortage.
func NewFS(base vfs.FS, env *Env, spareDir string, closeIdle func()) *FS {
	f := &FS{FS: base, env: env, spareDir: spareDir, closeIdle: closeIdle, wanted: SpareDescriptors}
	f.warnings.Interval = refusalLogInterval
	return f
}

// HasSpares reports whether KeepSpares has nothing to do.
func (f *FS) HasSpares() bool { return f.held.Load() }

// Shortages counts the operations that have found no descriptor.
func (f *FS) Shortages() uint64 { return f.shortages.Load() }

// KeepSpares opens the spare descriptors that are missing. It returns an error only for a shortage.
func (f *FS) KeepSpares() error {
	if f.held.Load() {
		return nil
	}
	_, err := f.evicting(func() (vfs.File, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		for len(f.spares) < f.wanted {
			spare, err := f.FS.Open(f.spareDir)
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

// CloseSpares frees the spare descriptors.
func (f *FS) CloseSpares() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, spare := range f.spares {
		_ = spare.Close() // it was never used
	}
	f.spares = nil
	f.held.Store(false)
}

// Relieve counts and logs a shortage, and closes idle segments.
func (f *FS) Relieve(err error) {
	f.shortages.Add(1)
	if suppressed, ok := f.warnings.AllowCounted(struct{}{}, f.env.Clock.Now()); ok {
		f.env.Logger.Warn("out of file descriptors: storage operations are retried", "times", suppressed+1, "err", err)
	}
	f.closeIdle()
}

// evicting calls open, and once more after a shortage.
func (f *FS) evicting(open func() (vfs.File, error)) (vfs.File, error) {
	file, err := open()
	if vfs.IsShortage(err) {
		f.Relieve(err)
		file, err = open()
	}
	return file, err
}

// Outlast repeats call until it no longer fails with a shortage.
func (f *FS) Outlast(call func() error) error {
	for tries := 0; ; tries++ {
		err := call()
		if !vfs.IsShortage(err) {
			return err
		}
		if tries > 1 {
			f.env.Runner.Sleep(shortageBackoff)
		}
		f.Relieve(err)
		f.CloseSpares()
	}
}

// Create implements vfs.FS.
func (f *FS) Create(path string) (vfs.File, error) {
	return f.evicting(func() (vfs.File, error) { return f.FS.Create(path) })
}

// CreateDurable implements vfs.FS.
func (f *FS) CreateDurable(path string) (vfs.File, error) {
	return f.evicting(func() (vfs.File, error) { return f.FS.CreateDurable(path) })
}

// OpenReadWrite implements vfs.FS.
func (f *FS) OpenReadWrite(path string, create bool) (vfs.File, error) {
	return f.evicting(func() (vfs.File, error) { return f.FS.OpenReadWrite(path, create) })
}

// Open implements vfs.FS.
func (f *FS) Open(path string) (file vfs.File, err error) {
	err = f.Outlast(func() error { file, err = f.FS.Open(path); return err })
	return file, err
}

// List implements vfs.FS.
func (f *FS) List(path string) (entries []vfs.Entry, err error) {
	err = f.Outlast(func() error { entries, err = f.FS.List(path); return err })
	return entries, err
}

// SyncDir implements vfs.FS.
func (f *FS) SyncDir(path string) error {
	return f.Outlast(func() error { return f.FS.SyncDir(path) })
}

// Lock implements vfs.FS.
func (f *FS) Lock(path string) (io.Closer, error) {
	lock, err := f.FS.Lock(path)
	if syncer, ok := lock.(vfs.DirSyncer); ok && err == nil {
		f.locked.Store(filepath.Dir(path), syncer)
	}
	return lock, err
}

// SyncAll implements vfs.FS.
func (f *FS) SyncAll(path string) error {
	if syncer, ok := f.locked.Load(filepath.Clean(path)); ok {
		return f.Outlast(syncer.(vfs.DirSyncer).SyncAll)
	}
	return f.Outlast(func() error { return f.FS.SyncAll(path) })
}

// RemoveAll implements vfs.FS.
func (f *FS) RemoveAll(path string) error {
	return f.Outlast(func() error { return f.FS.RemoveAll(path) })
}
