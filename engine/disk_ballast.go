package engine

import (
	"path/filepath"

	"kserver/engine/vfs"
)

// A node whose metadata directory has no space at all cannot learn that a topic was deleted, so it would stay
// full for ever. The reserve prevents that, unless another program fills the disk. For that case the directory
// keeps a file whose only purpose is to be deleted. If there is no such file, indexes make room.

const (
	ballastFile     = "kserver-ballast"
	maxBallastBytes = 4 << 20
	// minFreeBytes is the space that the metadata needs to go on: a few blocks for its log and the quorum's files.
	minFreeBytes = 64 << 10
)

// tendBallast creates the ballast while there is space, and frees space when there is none. It runs on the
// janitor, or before that is started.
func (d *logDir) tendBallast() {
	free, reserve := d.freeSpace()
	path := filepath.Join(d.path, ballastFile)
	size := min(maxBallastBytes, reserve/16)
	_, err := d.m.fs.Stat(path)
	switch allocator, ok := d.m.fs.FS.(vfs.Allocator); {
	case size == 0:
	case free < minFreeBytes && err == nil:
		d.m.logger.Warn("the disk is full: deleting the ballast file, so that metadata can still be stored", "file", path)
		d.m.logBackgroundError(d.m.fs.Remove(path))
	case free < minFreeBytes:
		d.discardIndexes()
	case ok && vfs.IsNotExist(err) && free > reserve+size:
		_ = allocator.Allocate(path, size) // not all file systems support it
	}
}

// discardIndexes frees the space of indexes, log by log, until a small file can be written.
func (d *logDir) discardIndexes() {
	for _, l := range sortedLogs(d.logs()) {
		if d.writable() {
			return
		}
		if !l.isLoaded() || l.spaceClass() == spaceForMetadata {
			continue
		}
		l.appendMu.Lock()
		if l.usableLocked() == nil {
			d.m.logBackgroundError(discardIndexes(l.segments))
		}
		l.appendMu.Unlock()
	}
}

// writable tries to write minFreeBytes. A privileged process may use space that does not count as free.
func (d *logDir) writable() bool {
	path := filepath.Join(d.path, ballastFile+".tmp")
	err := vfs.WriteFile(d.m.fs, path, make([]byte, minFreeBytes))
	_ = d.m.fs.Remove(path) // it may not exist
	return !vfs.IsDiskFull(err)
}
