package disk

import (
	"path/filepath"

	"kserver/engine/vfs"
)

// Freeing space takes some: the metadata log must store that a topic was deleted, and retention creates files. So a
// disk with no space at all would stay full for ever. The reserve prevents that, unless another program fills the disk. For that
// case each directory keeps a file whose only purpose is to be deleted. If the metadata directory has none, indexes make room.

const (
	BallastFile     = "kserver-ballast"
	maxBallastBytes = 4 << 20
	// ballastFloor is the free space below which the ballast is deleted. XFS creates no file with less than about 200 KiB.
	ballastFloor = 512 << 10
	// minFreeBytes is the space that the metadata needs to go on: a few blocks for its log and the quorum's files.
	minFreeBytes = 64 << 10
)

// TendBallast creates the ballast while there is space, and frees space when there is almost none. Without a ballast,
// it calls makeRoom for that, unless it is nil. Calls must not overlap.
func (d *Dir) TendBallast(makeRoom func()) {
	free, reserve := d.FreeSpace()
	path := filepath.Join(d.Path, BallastFile)
	size := min(maxBallastBytes, reserve/16)
	_, err := d.FS.Stat(path)
	switch allocator, ok := d.FS.FS.(vfs.Allocator); {
	case size == 0:
	case free < ballastFloor && err == nil:
		d.Logger.Warn("the disk is full: deleting the ballast file, so that metadata changes and retention can continue", "file", path)
		d.remover.remove(path)
	case free < minFreeBytes && makeRoom != nil:
		makeRoom()
	case ok && vfs.IsNotExist(err) && free > max(reserve, ballastFloor)+size:
		if err := allocator.Allocate(path, size); err != nil { // not all file systems support it
			d.Logger.Debug("cannot create the ballast file", "file", path, "err", err)
		}
	}
}

// Writable tries to write minFreeBytes. A privileged process may use space that does not count as free.
func (d *Dir) Writable() bool {
	path := filepath.Join(d.Path, BallastFile+".tmp")
	err := vfs.WriteFile(d.FS, path, make([]byte, minFreeBytes))
	_ = d.FS.Remove(path) // it may not exist
	return !vfs.IsDiskFull(err)
}
