package engine

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kserver/engine/vfs"
)

// slowCuts is the real file system, on which each cut of a file takes time.
type slowCuts struct {
	vfs.FS
	vfs.Shrinker
	pass func()
}

type slowCutFile struct {
	vfs.File
	pass func()
}

func (s slowCuts) OpenUnshared(path string) (vfs.File, bool) {
	f, ok := s.Shrinker.OpenUnshared(path)
	return slowCutFile{f, s.pass}, ok
}

func (f slowCutFile) Truncate(n int64) error {
	f.pass()
	return f.File.Truncate(n)
}

// A large file is emptied in steps with pauses, but never under somebody who still has it.
func TestRemovalOfLargeFiles(t *testing.T) {
	size := 2*shrinkStep + 1
	for _, c := range []struct {
		name string
		hold func(t *testing.T, file, outside string) error
		left []int64 // bytes after each pause
	}{
		{"unused", func(*testing.T, string, string) error { return nil }, []int64{2 * shrinkStep, shrinkStep, 0, 0}},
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
			if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, size)); err != nil {
				t.Fatal(err)
			}
			witness, err := os.OpenFile(file, unix.O_PATH, 0) // does not count as open
			if err != nil {
				t.Fatal(err)
			}
			defer witness.Close()
			if err := c.hold(t, file, filepath.Join(t.TempDir(), "kept")); err != nil {
				t.Fatal(err)
			}
			clock := newManualClock()
			pass := func() { clock.Advance(time.Millisecond) }
			m := openManager(t, Config{FS: slowCuts{vfs.OS, vfs.OS.(vfs.Shrinker), pass}, Dirs: []string{t.TempDir()}, Clock: clock, Stepped: true})
			defer m.Close()
			m.remover.after(0, dir)
			for i, want := range c.left {
				m.Step()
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
