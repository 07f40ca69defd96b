package partlog

import (
	"errors"
	"path/filepath"
	"slices"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
)

// MakeRoom frees the space of the log's indexes and deleted segments.
func (l Control) MakeRoom() error {
	l.appendMu.Lock() // also keeps it from being loaded
	defer l.appendMu.Unlock()
	if l.usableLocked() != nil {
		return nil
	}
	if l.isLoaded() {
		if err := discardIndexes(l.segments); err != nil {
			return err
		}
	}
	return l.dir().RemoveRebuildable(l.path, !l.isLoaded())
}

// discardIndexes frees the space of the indexes of segments. appendMu is held.
func discardIndexes(segments []*segment.Segment) error {
	for _, s := range segments {
		if err := s.DiscardIndexes(); err != nil {
			return err
		}
	}
	return nil
}

// RemoveRebuildable removes the deleted segments in a partition's directory and, with indexes, its offset and time indexes.
func (d *Dir) RemoveRebuildable(path string, indexes bool) error {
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

// RemoveSegments durably removes the records in a partition's directory, newest first.
func RemoveSegments(fsys vfs.FS, dir string) error {
	files, err := ondisk.ListLogFiles(fsys, dir)
	for i := len(files.Bases) - 1; i >= 0 && err == nil; i-- {
		if err = fsys.Remove(filepath.Join(dir, ondisk.OffsetFileName(files.Bases[i])+ondisk.LogSuffix)); err == nil {
			err = fsys.SyncDir(dir)
		}
	}
	return err
}
