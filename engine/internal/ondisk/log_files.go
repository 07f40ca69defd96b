package ondisk

import (
	"fmt"
	"slices"
	"sort"
	"strings"

	"kserver/engine/vfs"
)

// LogFiles are the names found in a partition's directory.
type LogFiles struct {
	Bases        []int64 // base offsets of the segments, sorted
	Snapshots    []int64 // sorted
	TxnBases     []int64 // base offsets of the segments with a transaction index
	Contiguous   []int64 // the offsets of the files with ContiguousSuffix, sorted
	NoGaps       []int64 // the offsets of the files that NoGapsName names
	TxnChecksums bool    // TxnChecksumsFile exists
	FirstCopy    bool    // FirstCopyFile exists
	RemotePart   bool    // RemotePartFile exists
	Leftovers    []string
	Orphans      []string // transaction indexes without a segment, left by interrupted deletions
	Swaps        []string // files left by interrupted compactions
}

// ListLogFiles lists a partition's directory and classifies its files by name.
func ListLogFiles(fsys vfs.FS, dir string) (files LogFiles, err error) {
	entries, err := fsys.List(dir)
	if err != nil {
		return files, err
	}
	for _, e := range entries {
		if base, ok := ParseOffsetFileName(e.Name, ".log"); ok {
			files.Bases = append(files.Bases, base)
		} else if at, ok := ParseOffsetFileName(e.Name, SnapshotSuffix); ok {
			files.Snapshots = append(files.Snapshots, at)
		} else if base, ok := ParseOffsetFileName(e.Name, TxnIndexSuffix); ok {
			files.TxnBases = append(files.TxnBases, base)
		} else if base, ok := ParseOffsetFileName(e.Name, ContiguousSuffix); ok {
			files.Contiguous = append(files.Contiguous, base)
		} else if digits, ok := strings.CutPrefix(e.Name, noGapsFile); ok {
			if base, ok := ParseOffsetFileName(digits, ""); ok {
				files.NoGaps = append(files.NoGaps, base)
			}
		} else if e.Name == TxnChecksumsFile {
			files.TxnChecksums = true
		} else if e.Name == FirstCopyFile {
			files.FirstCopy = true
		} else if e.Name == RemotePartFile {
			files.RemotePart = true
		} else if strings.HasSuffix(e.Name, DeletedFileSuffix) || strings.HasSuffix(e.Name, TmpSuffix) {
			files.Leftovers = append(files.Leftovers, e.Name)
		} else if strings.HasSuffix(e.Name, CleanedSuffix) || strings.HasSuffix(e.Name, SwapSuffix) {
			files.Swaps = append(files.Swaps, e.Name)
		}
	}
	sort.Slice(files.Bases, func(i, j int) bool { return files.Bases[i] < files.Bases[j] })
	sort.Slice(files.Snapshots, func(i, j int) bool { return files.Snapshots[i] < files.Snapshots[j] })
	files.TxnBases = slices.DeleteFunc(files.TxnBases, func(base int64) bool {
		_, found := slices.BinarySearch(files.Bases, base)
		if !found {
			files.Orphans = append(files.Orphans, OffsetFileName(base)+TxnIndexSuffix)
		}
		return !found
	})
	return files, nil
}

// Tidy reports whether a segment exists and no compaction, deletion or truncation was interrupted.
func (files *LogFiles) Tidy() bool {
	return len(files.Bases) > 0 && len(files.Leftovers) == 0 && len(files.Swaps) == 0
}

// CheckPresent returns ErrCorrupt if a log that had durable records has no segment. A crash during a
// full truncation may also leave no segment, but then the renamed files remain.
func (files *LogFiles) CheckPresent(dir string, recoveryPoint int64) error {
	if len(files.Bases) > 0 || recoveryPoint == 0 || slices.ContainsFunc(files.Leftovers, func(name string) bool {
		return strings.HasSuffix(name, ".log"+DeletedFileSuffix)
	}) {
		return nil
	}
	return fmt.Errorf("%w: %s has no segment, but offsets below %d were durable", ErrCorrupt, dir, recoveryPoint)
}
