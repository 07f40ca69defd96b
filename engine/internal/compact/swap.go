package compact

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
)

// A swap replaces segments with a compacted one.
// Files are renamed in this order, each step durable before the next, so that a crash at any point leaves either
// all of the old or all of the new (see CompleteSwaps):
//
//	new.cleaned -> new.swap      the swap is committed
//	old         -> old.deleted   a single old segment needs no sync: the next step reuses its name
//	new.swap    -> new

// DecideSwap commits the swap by renaming the .cleaned files to .swap. A full disk rolls the swap
// back; after any other error its outcome is unknown.
func DecideSwap(fsys vfs.FS, s *segment.Segment) error {
	var err error
	var renamed []string
	for _, suffix := range segment.Suffixes {
		path := s.Prefix() + suffix
		if err = fsys.Rename(path+ondisk.CleanedSuffix, path+ondisk.SwapSuffix); vfs.IsNotExist(err) && suffix == ondisk.TxnIndexSuffix {
			err = nil
			continue
		}
		if err != nil {
			break
		}
		renamed = append(renamed, path)
	}
	if err == nil {
		err = fsys.SyncDir(s.Dir())
	}
	if vfs.IsDiskFull(err) {
		var undo error
		for _, path := range slices.Backward(renamed) {
			undo = errors.Join(undo, fsys.Remove(path+ondisk.SwapSuffix))
		}
		if undo = errors.Join(undo, fsys.SyncDir(s.Dir())); undo != nil {
			err = undo
		}
	}
	return err
}

// RenameSwapped renames the old segments' files to .deleted and gives the new files their final names.
// It returns the files to remove later.
func RenameSwapped(fsys vfs.FS, s *segment.Segment, old []*segment.Segment) (gone []string, err error) {
	for _, o := range old {
		for _, suffix := range segment.Suffixes {
			path := o.Prefix() + suffix
			err := fsys.Rename(path, path+ondisk.DeletedFileSuffix)
			if vfs.IsDiskFull(err) { // no space for the longer name: remove the file now
				err = fsys.Remove(path)
			}
			if err != nil && !vfs.IsNotExist(err) {
				return nil, err
			}
			gone = append(gone, path+ondisk.DeletedFileSuffix)
		}
	}
	if len(old) > 1 {
		if err := fsys.SyncDir(s.Dir()); err != nil {
			return nil, err
		}
	}
	return gone, finishSwap(fsys, s.Dir(), s.Prefix())
}

// finishSwap gives a segment's .swap files their final names, durably.
func finishSwap(fsys vfs.FS, dir, prefix string) error {
	for _, suffix := range segment.Suffixes {
		path := prefix + suffix
		if err := fsys.Rename(path+ondisk.SwapSuffix, path); err != nil && !vfs.IsNotExist(err) {
			return err
		}
	}
	return fsys.SyncDir(dir)
}

// CompleteSwaps finishes or rolls back the swaps that a crash interrupted, while the log is being
// loaded. names are files in the partition's directory; changed reports whether the directory was
// modified.
//
// Any subset of the unsynced renames may have survived. If the log file is still .cleaned, the swap
// was not committed and the segment's temporary files are removed. Otherwise they belong to a
// committed swap, which first deletes the old segments that begin within the new segment's offset
// range.
func CompleteSwaps(fsys vfs.FS, dir string, names []string) (changed bool, err error) {
	found := make(map[int64]map[string]bool) // by base offset, the temporary files
	for _, name := range names {
		if !strings.HasSuffix(name, ondisk.SwapSuffix) && !strings.HasSuffix(name, ondisk.CleanedSuffix) || len(name) < 20 {
			continue
		}
		base, ok := ondisk.ParseOffsetFileName(name[:20], "")
		if !ok {
			continue
		}
		if found[base] == nil {
			found[base] = make(map[string]bool)
		}
		found[base][name[20:]] = true
	}
	for _, base := range slices.Sorted(maps.Keys(found)) {
		files := found[base]
		prefix := filepath.Join(dir, ondisk.OffsetFileName(base))
		if files[".log"+ondisk.CleanedSuffix] || !anySwap(files) {
			for suffix := range files {
				if err := fsys.Remove(prefix + suffix); err != nil && !vfs.IsNotExist(err) {
					return true, err
				}
			}
			continue
		}
		if err := completeSwap(fsys, dir, base, prefix, files); err != nil {
			return true, err
		}
	}
	return len(found) > 0, nil
}

func anySwap(files map[string]bool) bool {
	for suffix := range files {
		if strings.HasSuffix(suffix, ondisk.SwapSuffix) {
			return true
		}
	}
	return false
}

// completeSwap finishes a committed swap.
func completeSwap(fsys vfs.FS, dir string, base int64, prefix string, files map[string]bool) error {
	for _, suffix := range segment.Suffixes {
		if files[suffix+ondisk.CleanedSuffix] {
			if err := fsys.Rename(prefix+suffix+ondisk.CleanedSuffix, prefix+suffix+ondisk.SwapSuffix); err != nil {
				return err
			}
		}
	}
	if !files[".log"+ondisk.SwapSuffix] { // the log file, which is renamed last, has its final name
		return finishSwap(fsys, dir, prefix)
	}
	end, err := endOfBatches(fsys, prefix+".log"+ondisk.SwapSuffix, base)
	if err != nil {
		return err
	}
	entries, err := fsys.List(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if len(e.Name) < 20 || !slices.Contains(segment.Suffixes, e.Name[20:]) {
			continue
		}
		if at, ok := ondisk.ParseOffsetFileName(e.Name[:20], ""); ok && at >= base && at < max(end, base+1) {
			if err := fsys.Remove(filepath.Join(dir, e.Name)); err != nil {
				return err
			}
		}
	}
	if err := fsys.SyncDir(dir); err != nil {
		return err
	}
	return finishSwap(fsys, dir, prefix)
}

// endOfBatches returns the offset after the last batch of a log file, or base if the file is empty.
func endOfBatches(fsys vfs.FS, path string, base int64) (int64, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return 0, err
	}
	size, err := f.Size()
	end := base
	if err == nil {
		err = ondisk.EachHeader(f, 0, size, func(b ondisk.BatchInfo) { end = b.LastOffset + 1 })
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return 0, fmt.Errorf("%s: %w", path, err)
	}
	return end, nil
}
