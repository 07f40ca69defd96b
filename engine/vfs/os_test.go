package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Where syncfs hides failed writes, SyncAll finds them in each file of the directory.
func TestCheckFiles(t *testing.T) {
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	check(t, os.Symlink(dir, link))
	check(t, os.Mkdir(filepath.Join(dir, "t-0"), dirMode))
	for _, name := range []string{"a", "removed", "t-0/0.log"} {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(name), fileMode))
	}
	check(t, checkFiles(link, writebackError))

	checked := 0
	err := checkFiles(link, func(int) error {
		if checked++; checked == 1 {
			return os.Remove(filepath.Join(dir, "removed"))
		}
		return syscall.EIO
	})
	if !errors.Is(err, syscall.EIO) || !strings.Contains(err.Error(), "t-0/0.log") {
		t.Errorf("got %v, want the error of the segment", err)
	}
}

// A child process has a copy of each descriptor between fork and exec.
func TestCloseUnlocksDespiteACopy(t *testing.T) {
	path := filepath.Join(t.TempDir(), ".lock")
	for range 2 {
		lock, err := OS.Lock(path)
		check(t, err)
		duplicate, err := syscall.Dup(int(lock.(*osLock).Fd()))
		check(t, err)
		defer syscall.Close(duplicate)
		check(t, lock.Close())
	}
}
