package engine

import (
	"errors"
	"path/filepath"
	"slices"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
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
		d.makeRoom()
	case ok && vfs.IsNotExist(err) && free > reserve+size:
		if err := allocator.Allocate(path, size); err != nil { // not all file systems support it
			d.m.logger.Debug("cannot create the ballast file", "file", path, "err", err)
		}
	}
}

// makeRoom frees what can be rebuilt or is about to be deleted, partition by partition, until a small file can
// be written. It also works before the logs are listed.
func (d *logDir) makeRoom() {
	entries, _ := d.m.fs.List(d.path) // the next check tries again
	for _, e := range entries {
		if !e.Dir {
			continue
		}
		if d.writable() {
			return
		}
		path := filepath.Join(d.path, e.Name)
		if _, _, deleted := ondisk.ParseRetiredDir(e.Name, ondisk.DeleteDirSuffix); deleted {
			d.m.logBackgroundError(removeSegments(d.m.fs, path))
		} else if tp, ok := ondisk.ParsePartitionDir(e.Name); ok {
			d.m.logBackgroundError(d.discardIndexesOf(tp, path))
		}
	}
}

// discardIndexesOf frees the space of a partition's offset and time indexes, and of its deleted segments.
func (d *logDir) discardIndexesOf(tp TopicPartition, path string) error {
	suffixes := []string{ondisk.DeletedFileSuffix, index.OffsetCodec.Suffix, index.TimeCodec.Suffix}
	if l, ok := d.m.Log(tp); ok {
		l.appendMu.Lock() // also keeps it from being loaded
		defer l.appendMu.Unlock()
		if l.usableLocked() != nil {
			return nil
		}
		if l.isLoaded() {
			if err := discardIndexes(l.segments); err != nil {
				return err
			}
			suffixes = suffixes[:1]
		}
	}
	files, err := d.m.fs.List(path)
	if !slices.ContainsFunc(files, func(f vfs.Entry) bool { return filepath.Ext(f.Name) == ondisk.LogSuffix }) {
		suffixes = suffixes[1:] // only the deleted segments show that a truncation was interrupted
	}
	for _, f := range files {
		if slices.Contains(suffixes, filepath.Ext(f.Name)) {
			err = errors.Join(err, d.m.fs.RemoveAll(filepath.Join(path, f.Name)))
		}
	}
	return err
}

// writable tries to write minFreeBytes. A privileged process may use space that does not count as free.
func (d *logDir) writable() bool {
	path := filepath.Join(d.path, ballastFile+".tmp")
	err := vfs.WriteFile(d.m.fs, path, make([]byte, minFreeBytes))
	_ = d.m.fs.Remove(path) // it may not exist
	return !vfs.IsDiskFull(err)
}
