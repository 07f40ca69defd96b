package vfs

import (
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Shrinker is implemented by file systems on which freeing a large file keeps the device busy. It
// finds the files that can be truncated in steps before removal. Neither method follows symbolic
// links.
type Shrinker interface {
	// LargeFiles lists the files at or below path whose size in bytes is not below the parameter least, and sums up their sizes.
	LargeFiles(path string, least int64) (files []string, bytes int64)
	// OpenUnshared opens a file for writing if it has no other name and is open nowhere else.
	OpenUnshared(path string) (f File, ok bool)
}

func (osFS) LargeFiles(path string, least int64) (files []string, bytes int64) {
	_ = filepath.Walk(path, func(name string, info fs.FileInfo, err error) error { // never fails
		if err == nil && info.Mode().IsRegular() && info.Size() >= least {
			files, bytes = append(files, name), bytes+info.Size()
		}
		return nil
	})
	return files, bytes
}

// OpenUnshared asks for a write lease, which the kernel grants only to the sole user: see fcntl(2).
func (osFS) OpenUnshared(path string) (File, bool) {
	f, err := openOS(path, os.O_RDWR|unix.O_NOFOLLOW)
	if err != nil {
		return nil, false
	}
	lease := func(kind int) bool {
		_, err := unix.FcntlInt(uintptr(f.Fd()), unix.F_SETLEASE, kind)
		return err == nil
	}
	var st unix.Stat_t
	if unix.Fstat(f.Fd(), &st) == nil && st.Nlink == 1 && lease(unix.F_WRLCK) && lease(unix.F_UNLCK) {
		return f, true
	}
	_ = f.Close() // nothing was written
	return nil, false
}
