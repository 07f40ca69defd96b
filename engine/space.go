package engine

import (
	"errors"
	"path/filepath"
	"slices"
	"time"

	"kserver/engine/index"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// spaceClass returns the class of the log's records.
func (l *Log) spaceClass() disk.Class {
	if l.isMetadata() {
		return disk.ForMetadata
	}
	if internal := l.m.cfg.InternalTopic; internal != nil && internal(l.tp.Topic) {
		return disk.ForUpkeep
	}
	return disk.ForRecords
}

// classOf returns the class of an append. A follower's is never stricter than its leader's. Markers may use the reserve, or the
// records before them would stay unreadable.
func (l *Log) classOf(b []byte, role fenceRole) disk.Class {
	records := disk.ForRecords
	if role == following {
		records = disk.ForFollowers
	}
	for batch, rest, err := recordbatch.Next(b); err == nil; batch, rest, err = recordbatch.Next(rest) {
		if !batch.IsControl() && !batch.IsProducerReset() {
			return max(records, l.spaceClass())
		}
	}
	return max(disk.ForUpkeep, l.spaceClass())
}

// RoomFor returns a function that reports whether the disk has room for a follower's append of b, which it does not retain.
// The function may block on the disk.
func (l *Log) RoomFor(b []byte) func() bool {
	n, class := len(b), l.classOf(b, following)
	return func() bool { return l.dir().HasRoom(n, class) }
}

// RefuseIfFull returns the error of a leader's append of b if the disk is known to have no room for it. It does not block.
func (l *Log) RefuseIfFull(b []byte) error {
	if l.dir().FoundFull(len(b), l.classOf(b, leading)) {
		return l.dir().RejectAppend(l.tp, nil)
	}
	return nil
}

// DiskNearlyFull reports whether the log's directory was below its reserve at the last measurement, or within the margin in
// which space can be freed before producers are refused.
func (l *Log) DiskNearlyFull() bool { return l.dir().NearlyFull() }

// SpareBytes returns the free space above the reserve in the log's directory, as of the last check. It
// does no I/O.
func (l *Log) SpareBytes() int64 { return l.dir().Spare() }

// DirSpace is the space for logs in a directory.
type DirSpace struct {
	DirInfo
	// Free is the free space above the reserve. Directories that share a file system each count all of it.
	Free int64
	// Deleted is the size of the deleted logs whose files wait for file.delete.delay.ms.
	Deleted int64
}

// Space measures the online directories for partitions. If a file system does not tell, its space is assumed
// to be ample, as for appends.
func (m *LogManager) Space() (dirs []DirSpace) {
	const ample = 1 << 50
	for _, info := range m.PartitionDirs() {
		if d := m.partitionDir(info.Path); info.Err == nil {
			free, reserve := d.FreeSpace()
			dirs = append(dirs, DirSpace{info, min(ample, max(0, free-reserve)), d.deleted.Load()})
		}
	}
	return dirs
}

// countDeleted adds bytes to DirSpace.Deleted for the duration of delay.
func (d *logDir) countDeleted(bytes int64, delay time.Duration) {
	if bytes > 0 {
		d.deleted.Add(bytes)
		d.deletions.After(delay, func() { d.deleted.Add(-bytes) })
	}
}

// makeRoom frees what can be rebuilt or is about to be deleted, partition by partition, until a small file can
// be written. It also works before the logs are listed.
func (d *logDir) makeRoom() {
	entries, _ := d.FS.List(d.Path) // the next check tries again
	for _, e := range entries {
		if !e.Dir {
			continue
		}
		if d.Writable() {
			return
		}
		path := filepath.Join(d.Path, e.Name)
		if _, _, deleted := ondisk.ParseRetiredDir(e.Name, ondisk.DeleteDirSuffix); deleted {
			d.m.logBackgroundError(removeSegments(d.FS, path))
		} else if tp, ok := ondisk.ParsePartitionDir(e.Name); ok {
			if l, listed := d.m.Log(tp); listed && l.dir() == d {
				d.m.logBackgroundError(l.makeRoom())
			} else {
				d.m.logBackgroundError(d.removeRebuildable(path, true))
			}
		}
	}
}

// removeRebuildable removes the deleted segments in a partition's directory and, with indexes, its offset and time indexes.
func (d *logDir) removeRebuildable(path string, indexes bool) error {
	suffixes := []string{ondisk.DeletedFileSuffix}
	if indexes {
		suffixes = append(suffixes, index.OffsetCodec.Suffix, index.TimeCodec.Suffix)
	}
	files, err := d.FS.List(path)
	if !slices.ContainsFunc(files, func(f vfs.Entry) bool { return filepath.Ext(f.Name) == ondisk.LogSuffix }) {
		suffixes = suffixes[1:] // only the deleted segments show that a truncation was interrupted
	}
	for _, f := range files {
		if slices.Contains(suffixes, filepath.Ext(f.Name)) {
			err = errors.Join(err, d.FS.RemoveAll(filepath.Join(path, f.Name)))
		}
	}
	return err
}
