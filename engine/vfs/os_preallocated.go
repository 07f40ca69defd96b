package vfs

import (
	"maps"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// XFS allocates space past the end of a growing file, up to as much again as the file has. statfs counts that as used, but XFS
// takes it back when a write needs it. So it is added to the free space, or a half-empty disk would count as full.

// minPreallocated is the size from which a file gets such space.
const minPreallocated = 64 << 10

// growing has a *growingFiles for each device.
var growing sync.Map

// growingFiles are the files of a file system that are open for writing, and have at least minPreallocated bytes.
type growingFiles struct {
	fdsMu sync.Mutex
	fds   map[int32]bool

	mu         sync.Mutex
	free       int64 // the last result of withPreallocated
	validUntil time.Time
}

func (g *growingFiles) set(f *osFile, open bool) {
	g.fdsMu.Lock()
	defer g.fdsMu.Unlock()
	if delete(g.fds, f.fd.Load()); open {
		g.fds[f.fd.Load()] = true
	}
}

// noteGrowth adds the file to its growingFiles if it is large enough.
func (f *osFile) noteGrowth() {
	var st unix.Stat_t
	if unix.Fstat(f.Fd(), &st) == nil && st.Size >= minPreallocated {
		g, _ := growing.LoadOrStore(st.Dev, &growingFiles{fds: map[int32]bool{}})
		g.(*growingFiles).set(f, true)
		f.grown.Store(true)
	}
}

// forgetGrowth is called before the file is closed.
func (f *osFile) forgetGrowth() {
	if f.grown.Load() {
		for _, g := range growing.Range {
			g.(*growingFiles).set(f, false)
		}
	}
}

// withPreallocated corrects the free bytes that statfs has just reported for path. That takes a system call for each file. So it is
// done only in the last quarter of the disk, where decisions depend on it, and takes at most a twentieth of the time.
func withPreallocated(path string, fs *unix.Statfs_t, free int64) int64 {
	var st unix.Stat_t
	if fs.Type != unix.XFS_SUPER_MAGIC || fs.Bavail > fs.Blocks/4 || unix.Stat(path, &st) != nil {
		return free
	}
	found, ok := growing.Load(st.Dev)
	if !ok {
		return free
	}
	g := found.(*growingFiles)
	g.mu.Lock()
	defer g.mu.Unlock()
	if began := time.Now(); began.After(g.validUntil) {
		g.fdsMu.Lock()
		fds, dev := maps.Clone(g.fds), st.Dev
		g.fdsMu.Unlock()
		for fd := range fds {
			if unix.Fstat(int(fd), &st) == nil && st.Dev == dev { // it may have been closed meanwhile
				free += max(0, st.Blocks*512-st.Size-fs.Bsize)
			}
		}
		g.free, g.validUntil = free, began.Add(min(20*time.Since(began), time.Second))
	}
	return g.free
}
