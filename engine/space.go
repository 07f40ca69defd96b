package engine

import (
	"cmp"
	"path/filepath"
	"time"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
)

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
		d.Deletions.After(delay, func() { d.deleted.Add(-bytes) })
	}
}

// lastResort returns what frees space on a full disk without a ballast, or nil. Only the metadata log is worth the indexes.
func (d *logDir) lastResort() func() {
	if d.Path == cmp.Or(d.m.cfg.MetadataDir, d.m.cfg.Dirs[0]) {
		return d.makeRoom
	}
	return nil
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
			d.m.env.LogBackgroundError(partlog.RemoveSegments(d.FS, path))
		} else if tp, ok := ondisk.ParsePartitionDir(e.Name); ok {
			if l, listed := d.m.Log(tp); listed && dirOf(l) == d {
				d.m.env.LogBackgroundError(partlog.ControlOf(l).MakeRoom())
			} else {
				d.m.env.LogBackgroundError(d.RemoveRebuildable(path, true))
			}
		}
	}
}
