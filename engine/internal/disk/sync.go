package disk

import (
	"fmt"
	"path/filepath"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/parallel"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// SyncTarget is one thing to make durable: something open, a file by its path, or the entries of a directory.
type SyncTarget struct {
	File      interface{ Sync() error }
	Path, Dir string
	Optional  bool // a missing file or directory is fine
}

// Sync makes the target durable.
func (t *SyncTarget) Sync(fsys vfs.FS) error {
	switch {
	case t.File != nil:
		return t.File.Sync()
	case t.Dir != "":
		return t.unlessMissing(fsys.SyncDir(t.Dir))
	}
	return t.unlessMissing(vfs.SyncFile(fsys, t.Path))
}

func (t *SyncTarget) unlessMissing(err error) error {
	if t.Optional && vfs.IsNotExist(err) {
		return nil
	}
	return err
}

// NamesTargets appends the sync targets for a partition's directory and its partition.metadata.
func NamesTargets(t []SyncTarget, dir string, names, parent bool) []SyncTarget {
	if names && !planted.Is(planted.NoDirSync) {
		t = append(t, SyncTarget{Dir: dir, Optional: true}) // a delete may have renamed it
	}
	if parent {
		t = append(t, SyncTarget{Path: filepath.Join(dir, ondisk.PartitionMetadataFile), Optional: true})
	}
	return t
}

// BulkSyncs is the number of files above which one file system sync is cheaper than syncing each file.
const BulkSyncs = 32

// Sync syncs up to threads targets at a time, so that they share the writes to the file system's own journal.
func (d *Dir) Sync(threads int, targets ...SyncTarget) error {
	if len(targets) == 1 {
		return targets[0].Sync(d.FS)
	}
	return parallel.Try(d.Runner.Threads(threads), targets, func(t *SyncTarget) error { return t.Sync(d.FS) })
}

// SyncNames makes the names of the directory's logs durable.
func (d *Dir) SyncNames() error {
	if err := d.Offline(); err != nil {
		return err
	}
	if err := d.FS.SyncDir(d.Path); err != nil {
		return d.Fail(fmt.Errorf("sync after a rename: %w", err))
	}
	return nil
}

// MakeDirDurably creates a directory and its missing parents, and syncs their directory entries.
func MakeDirDurably(fsys vfs.FS, path string) error {
	_, err := fsys.Stat(path)
	if !vfs.IsNotExist(err) {
		return err
	}
	parent := filepath.Dir(path)
	if parent != path {
		if err := MakeDirDurably(fsys, parent); err != nil {
			return err
		}
	}
	if err := fsys.MkdirAll(path); err != nil {
		return err
	}
	return fsys.SyncDir(parent)
}
