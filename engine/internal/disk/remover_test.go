package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// watchedCuts is a real file system that calls before ahead of each file truncation. An error from
// before fails the truncation.
type watchedCuts struct {
	vfs.FS
	vfs.Shrinker
	before func() error
}

func watchCuts(fsys vfs.FS, before func() error) vfs.FS {
	return watchedCuts{fsys, vfs.OS.(vfs.Shrinker), before}
}

type watchedFile struct {
	vfs.File
	before func() error
}

func (s watchedCuts) OpenUnshared(path string) (vfs.File, bool) {
	f, ok := s.Shrinker.OpenUnshared(path)
	return watchedFile{f, s.before}, ok
}

func (f watchedFile) Truncate(n int64) error {
	if err := f.before(); err != nil {
		return err
	}
	return f.File.Truncate(n)
}

// sparseFile creates a sparse file of size bytes.
func sparseFile(t *testing.T, path string, size int64) {
	t.Helper()
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size)); err != nil {
		t.Fatal(err)
	}
}

// A large file is truncated in steps with pauses, but never while it is open elsewhere.
func TestRemovalOfLargeFiles(t *testing.T) {
	size := 2*ShrinkStep + 1
	for _, c := range []struct {
		name string
		hold func(t *testing.T, file, outside string) error
		left []int64 // bytes after each pause
	}{
		{"unused", func(*testing.T, string, string) error { return nil }, []int64{2 * ShrinkStep, ShrinkStep, 0, 0}},
		{"open", func(t *testing.T, file, _ string) error {
			f, err := os.Open(file)
			t.Cleanup(func() { _ = f.Close() })
			return err
		}, []int64{size}},
		{"hard link", func(_ *testing.T, file, outside string) error { return os.Link(file, outside) }, []int64{size}},
		{"symbolic link", func(_ *testing.T, file, outside string) error {
			return errors.Join(os.Rename(file, outside), os.Symlink(outside, file))
		}, []int64{size}},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			file := filepath.Join(dir, "large")
			sparseFile(t, file, size)
			witness, err := os.OpenFile(file, unix.O_PATH, 0) // does not count as open
			if err != nil {
				t.Fatal(err)
			}
			defer witness.Close()
			if err := c.hold(t, file, filepath.Join(t.TempDir(), "kept")); err != nil {
				t.Fatal(err)
			}
			var d *testDir
			pass := func() { d.clock.Advance(time.Millisecond) }
			slow := watchCuts(vfs.OS, func() error { pass(); return nil })
			d = startDir(t, slow, t.TempDir())
			d.Remove(0, dir)
			for i, want := range c.left {
				d.Step()
				info, err := witness.Stat()
				if err != nil {
					t.Fatal(err)
				}
				if info.Size() != want {
					t.Errorf("after %d pauses the file has %d bytes, want %d", i, info.Size(), want)
				}
				pass()
			}
			if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("the directory is not gone: %v", err)
			}
		})
	}
}

// A failed sync or truncation is final for the log directory, and nothing more is removed there. If a
// truncation fails for lack of space, the file is removed at once.
func TestRemovalOnAFailingDisk(t *testing.T) {
	for _, c := range []struct {
		name      string
		sync, cut error
		offline   bool
	}{
		{"sync", unix.EIO, nil, true},
		{"cut", nil, unix.EIO, true},
		{"full", nil, unix.ENOSPC, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "large")
			sparseFile(t, file, 2*ShrinkStep)
			faults := vfs.NewFault(vfs.OS)
			d := startDir(t, watchCuts(faults, func() error { return c.cut }), t.TempDir())
			if c.sync != nil {
				faults.AddRule(vfs.Rule{Op: vfs.OpSyncDir, Glob: filepath.Dir(file), Err: c.sync})
			}
			d.Remove(0, file)
			d.Step()
			if err := d.Offline(); errors.Is(err, ondisk.ErrStorage) != c.offline {
				t.Errorf("the directory has the error %v, want offline: %v", err, c.offline)
			}
			if _, err := os.Stat(file); (err == nil) != c.offline {
				t.Errorf("the file: %v, want it kept: %v", err, c.offline)
			}
		})
	}
}

func TestRemovalIsNotPacedWhenSpaceIsShort(t *testing.T) {
	file, cuts := filepath.Join(t.TempDir(), "large"), 0
	sparseFile(t, file, 2*ShrinkStep)
	fsys := watchCuts(vfs.OS, func() error { cuts++; return nil })
	d := startDir(t, fsys, t.TempDir())
	d.reserve = 1 << 60
	d.Remove(0, file)
	d.Step()
	if _, err := os.Stat(file); err == nil || cuts > 0 {
		t.Errorf("after %d cuts, the file: %v", cuts, err)
	}
}
