package journal

import (
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// StoredFrame is a frame read from a journal's file.
type StoredFrame struct {
	Frame
	File     string
	Position int64
}

// PayloadPosition is the position of the first byte of the payload.
func (f *StoredFrame) PayloadPosition() int64 { return f.Position + HeaderBytes + int64(f.tableBytes) }

// Contents describes the journal of a log directory.
type Contents struct {
	Dir    string // the journal's directory
	Found  bool
	Frames []StoredFrame // the frames to replay, in order and without gaps
	// Torn is the sequence number of the newest frame if it is incomplete, otherwise 0. Its round
	// never finished, unless the file was damaged.
	Torn uint64
}

// Read reads a log directory's journal, if there is one. A frame is written only after the
// previous frame is durable, so a crash can tear only the newest. Any other needed frame that is
// missing or invalid causes ErrCorrupt. Payloads are read once, to verify their checksums.
func Read(fsys vfs.FS, logDir string) (j Contents, err error) {
	dir := filepath.Join(logDir, DirName)
	j.Dir = dir
	if _, err := fsys.Stat(dir); err != nil {
		if vfs.IsNotExist(err) {
			err = nil
		}
		return j, err
	}
	j.Found = true
	var all []StoredFrame
	for i := range MaxFiles {
		name := FileName(i)
		f, err := fsys.Open(filepath.Join(dir, name))
		if vfs.IsNotExist(err) {
			continue
		}
		if err != nil {
			return j, err
		}
		found, err := scanFile(f, name)
		if err = errors.Join(err, f.Close()); err != nil {
			return j, err
		}
		all = append(all, found...)
	}
	slices.SortFunc(all, func(a, b StoredFrame) int {
		if a.Seq < b.Seq {
			return -1
		}
		return 1
	})
	if len(all) == 0 {
		return j, nil
	}
	newest := &all[len(all)-1]
	if whole, err := newest.intact(fsys, dir); err != nil {
		return j, err
	} else if !whole {
		j.Torn = newest.Seq
		if all = all[:len(all)-1]; len(all) == 0 {
			if newest.Seq > 1 {
				return j, fmt.Errorf("%w: %s has no complete frame before frame %d",
					ondisk.ErrCorrupt, filepath.Join(dir, newest.File), newest.Seq)
			}
			return j, nil
		}
		newest = &all[len(all)-1]
	}
	j.Frames, err = neededFrames(fsys, dir, all, newest)
	if err == nil && j.Torn > newest.Seq+1 {
		err = fmt.Errorf("%w: frame %d of %s is missing", ondisk.ErrCorrupt, newest.Seq+1, dir)
	}
	return j, err
}

// neededFrames selects the frames starting at the tail recorded in the newest frame, and checks that
// none is missing or damaged.
func neededFrames(fsys vfs.FS, dir string, all []StoredFrame, newest *StoredFrame) (frames []StoredFrame, err error) {
	want := min(newest.Tail, newest.Seq)
	for i := range all {
		f := &all[i]
		if f.Seq < newest.Tail && f.Seq != newest.Seq {
			continue
		}
		if f.Seq != want || f.Id != newest.Id {
			return nil, fmt.Errorf("%w: frame %d of %s is missing", ondisk.ErrCorrupt, want, dir)
		}
		if f.Seq != newest.Seq { // the newest frame is already verified
			whole, err := f.intact(fsys, dir)
			if err != nil {
				return nil, err
			}
			if !whole {
				return nil, fmt.Errorf("%w: %s: frame %d at position %d has a wrong checksum",
					ondisk.ErrCorrupt, filepath.Join(dir, f.File), f.Seq, f.Position)
			}
		}
		frames = append(frames, *f)
		want++
	}
	return frames, nil
}

// scanFile finds the frames in one file: the newest ones at its start, followed by any
// remaining older ones, which may begin at any block.
func scanFile(f vfs.File, name string) (frames []StoredFrame, err error) {
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	for off := int64(0); off+BlockBytes <= size; {
		frame, err := readFrame(f, off, size)
		switch {
		case errors.Is(err, errNoFrame):
			off += BlockBytes
		case err != nil:
			return nil, err
		default:
			frames = append(frames, StoredFrame{frame, name, off})
			off += frame.Size()
		}
	}
	return frames, nil
}

// intact reports whether the payload matches the checksums in the table.
func (f *StoredFrame) intact(fsys vfs.FS, dir string) (ok bool, err error) {
	ok = true
	err = f.EachWrite(fsys, dir, func(e *Entry, b []byte) error {
		if crc32.Checksum(b, ondisk.Castagnoli) != e.crc && !planted.Is(planted.JournalUnchecked) {
			ok = false
		}
		return nil
	})
	return ok, err
}

// EachWrite visits the entries that are to be written, with their bytes.
func (f *StoredFrame) EachWrite(fsys vfs.FS, dir string, visit func(e *Entry, b []byte) error) error {
	file, err := fsys.Open(filepath.Join(dir, f.File))
	if err != nil {
		return err
	}
	var buf []byte
	at := f.PayloadPosition()
	for i := range f.Entries {
		e := &f.Entries[i]
		if e.Kind != kindWrite {
			continue
		}
		if int64(cap(buf)) < e.Length {
			buf = make([]byte, e.Length)
		}
		b := buf[:e.Length]
		if err = ondisk.ReadFull(file, b, at, false); err != nil {
			break
		}
		if err = visit(e, b); err != nil {
			break
		}
		at += e.Length
	}
	return errors.Join(err, file.Close())
}
