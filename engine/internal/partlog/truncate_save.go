package partlog

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"path/filepath"
	"strings"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// A follower truncates committed records only if its leader has lost them, so it may have the last copy. It saves what
// it removes, in one file per segment:
//
//   - A cut below the high watermark goes to .truncated files in the log directory, which outlast the replica and which
//     only the operator removes. If the disk has no room, the truncation fails.
//   - The high watermark on disk may be old, so until it rises again, the records above it may be committed too. Usually they
//     are not. They go to .torn files, as in recovery, if the disk has room.
//
// The first segment's part is copied before the log changes. Later segments are renamed, which needs no space.

// truncatedSuffix ends the name of a file with committed batches that a truncation has removed.
const truncatedSuffix = ".truncated"

// savedPath names the file for the bytes of a segment from position on.
type savedPath func(s *segment.Segment, position int64) string

// truncatedPath is a savedPath. The names of a partition sort by offset, and a repeated truncation finds the same name.
func (at logCut) truncatedPath(s *segment.Segment, position int64) string {
	l := at.by.log
	h := fnv.New64a()
	_, _ = fmt.Fprint(h, l.tp, position, s.Size())
	if f, err := s.Acquire(); err == nil {
		_, _ = io.Copy(h, io.NewSectionReader(f, position, recordbatch.HeaderSize)) // it has the epoch, a time and a checksum
		s.Release()
	}
	id := h.Sum(binary.BigEndian.AppendUint64(nil, uint64(s.Base)))
	return filepath.Join(l.dir().Path, ondisk.RetiredDirName(l.tp, [16]byte(id), truncatedSuffix))
}

// firstRemoved returns where the bytes that the cut removes begin. s is nil if there are none.
func (at logCut) firstRemoved() (s *segment.Segment, position int64) {
	position = at.position
	for _, s := range at.by.log.segments[at.segment:] {
		if position < s.Size() {
			return s, position
		}
		position = 0
	}
	return nil, 0
}

// saveCommitted reports whether the cut removes committed records, and if so, copies the first part. Call it
// before the high watermark on disk is lowered: after a crash, only the copy shows that they were committed.
func (at logCut) saveCommitted() (committed bool, err error) {
	l, d, offset := at.by.log, at.by.log.dir(), at.offset
	s, position := at.firstRemoved()
	highWatermark := l.highWatermark.Load()
	removesRecords := s != nil && offset >= l.localStart()
	// An earlier attempt may have saved the records, and then lowered the high watermark.
	mayBeCommitted := offset < highWatermark || d.truncatedFiles.Load() > 0
	if at.by.role != following || !removesRecords || !mayBeCommitted {
		return false, nil
	}
	path := at.truncatedPath(s, position)
	if _, err := l.env.FS.Stat(path); err == nil || offset >= highWatermark {
		return err == nil, nil
	}
	if err := at.copyFrom(s, position, path); err != nil {
		return false, fmt.Errorf("cannot save the committed records from offset %d, which the leader lacks: %w", offset, err)
	}
	d.truncatedFiles.Add(1)
	l.env.Logger.Error("truncating committed records that the leader may lack: they are saved in "+truncatedSuffix+" files",
		"topic", l.tp.Topic, "partition", l.tp.Partition, "from", offset, "highWatermark", highWatermark, "firstFile", path)
	return true, nil
}

// save copies the first part of what the cut must save. It returns the function that saves the other
// segments once they are hidden from readers.
func (at logCut) save() (saveRest func(*segment.Segment) error, err error) {
	l := at.by.log
	committed, err := at.saveCommitted()
	if err != nil {
		return nil, err
	}
	first, position := at.firstRemoved()
	l.viewMu.Lock()
	stale := l.staleWatermark
	l.viewMu.Unlock()
	var name savedPath
	if committed {
		name = at.truncatedPath
	} else if at.by.role == following && first != nil && stale {
		name = (*segment.Segment).TornPath
		if err := at.copyFrom(first, position, name(first, position)); err != nil && !errors.Is(err, ErrDiskFull) {
			return nil, err
		}
	}
	return func(s *segment.Segment) error {
		if name == nil || s == first || s.Size() == 0 {
			return nil
		}
		path := name(s, 0)
		if err := l.env.FS.Outlast(s.Sync); err != nil {
			return err
		}
		s.Abandon()
		if err := l.env.FS.Rename(s.Path(), path); err != nil {
			return err
		}
		if committed {
			l.dir().truncatedFiles.Add(1)
		}
		return l.env.FS.SyncDir(filepath.Dir(path))
	}, nil
}

// copyFrom durably copies the bytes of a segment from position on. The file appears at path when it is complete.
func (at logCut) copyFrom(s *segment.Segment, position int64, path string) error {
	l := at.by.log
	size, fsys := s.Size()-position, l.env.FS
	if err := l.dir().CheckRoom(size, disk.ForUpkeep); err != nil {
		return err
	}
	from, err := s.Acquire()
	if err != nil {
		return l.readFailed(err)
	}
	defer s.Release()
	tmp := s.Prefix() + truncatedSuffix + ondisk.TmpSuffix // the next load removes it after a crash
	to, err := fsys.Create(tmp)
	if err != nil {
		return l.appendFailed(err)
	}
	_, err = io.Copy(io.NewOffsetWriter(to, 0), io.NewSectionReader(from, position, size))
	if err = cmp.Or(err, to.Sync(), to.Close()); err == nil {
		err = cmp.Or(fsys.Rename(tmp, path), fsys.SyncDir(filepath.Dir(path)))
	}
	if err != nil {
		_ = fsys.Remove(tmp)
		return l.appendFailed(err)
	}
	return nil
}

// TruncatedFiles returns the number of .truncated files in the directory. It does not block.
func (d *Dir) TruncatedFiles() int64 { return d.truncatedFiles.Load() }

// FindTruncated takes the entries that the directory has at startup.
func (d *Dir) FindTruncated(entries []vfs.Entry) { d.truncatedFiles.Store(countTruncated(entries)) }

// countTruncated counts the .truncated files among the entries of a log directory.
func countTruncated(entries []vfs.Entry) (n int64) {
	for _, e := range entries {
		if !e.Dir && strings.HasSuffix(e.Name, truncatedSuffix) {
			n++
		}
	}
	return n
}

// RecountTruncated notices the files that the operator has removed.
func (d *Dir) RecountTruncated() {
	if known := d.truncatedFiles.Load(); known > 0 && d.Offline() == nil {
		if entries, err := d.FS.List(d.Path); err == nil { // the next check tries again
			d.truncatedFiles.CompareAndSwap(known, countTruncated(entries))
		}
	}
}
