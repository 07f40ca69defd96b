package journal

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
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
	Dir      string // the directory of the frames
	Found    bool
	Deleting bool          // there is no journal, but a crash has left remains of one
	Lost     bool          // the operator has given the journal up
	Frames   []StoredFrame // the frames to replay, in order and without gaps
	// Torn is the sequence number of the first incomplete frame, or 0. Neither its round nor a later one has
	// finished, unless the file was damaged.
	Torn uint64
}

// Locate returns the location in which a log directory's journal was created. Only a reader may trust it: a copy of
// the log directory names the frames of the original.
func Locate(fsys vfs.FS, logDir string) (Location, error) {
	const maxPath = 4096
	frameDir, err := vfs.ReadFile(fsys, filepath.Join(logDir, DirName, locationFile), maxPath)
	if vfs.IsNotExist(err) {
		err = nil
	}
	return Location{logDir, string(frameDir)}, err
}

// Read reads a log directory's journal, if there is one. Rounds finish in the order of their frames, so the journal
// ends at the first frame that is missing or invalid. That causes ErrCorrupt if the anchor or a later frame shows that
// it was durable. Payloads are read once, to verify their checksums.
func Read(fsys vfs.FS, p Location) (j Contents, err error) {
	if j, err = find(fsys, p); err != nil || !j.Found {
		return j, err
	}
	anchor, err := readAnchor(fsys, p.dir())
	if err != nil {
		return j, err
	}
	all, err := scan(fsys, j.Dir, anchor)
	if err != nil || anchor == nil && len(all) == 0 {
		return j, err
	}
	if anchor == nil {
		newest := &all[len(all)-1]
		anchor = &Frame{Id: newest.Id, Tail: min(newest.Tail, newest.Seq)}
	}
	all = slices.DeleteFunc(all, func(f StoredFrame) bool { return f.Id != anchor.Id })
	return j, j.selectFrames(fsys, anchor, all)
}

// find looks for the directories of a journal, and checks that they belong together.
func find(fsys vfs.FS, p Location) (j Contents, err error) {
	var errs [5]error
	var hasFrameDir bool
	var was Location
	j.Dir = p.dir()
	j.Found, errs[0] = exists(fsys, p.dir())
	j.Deleting, errs[1] = exists(fsys, p.deleted())
	j.Lost, errs[2] = exists(fsys, filepath.Join(p.LogDir, LostDirName))
	was, errs[3] = Locate(fsys, p.LogDir)
	if p.FrameDir != "" {
		hasFrameDir, errs[4] = exists(fsys, p.FrameDir)
	}
	j.Deleting = j.Deleting && !j.Found
	switch err := errors.Join(errs[:]...); {
	case err != nil:
		return j, err
	case j.Found && j.Lost:
		return j, fmt.Errorf("%s has both %s and %s: remove the one that is not needed", p.LogDir, DirName, LostDirName)
	case was.FrameDir != "" && p.FrameDir == "":
		return j, fmt.Errorf("%w: the frames are in %s, but log.journal.dir is not set", ondisk.ErrCorrupt, was.FrameDir)
	case was.FrameDir != "":
		j.Dir = p.FrameDir
	case hasFrameDir && !j.Deleting && !j.Lost:
		return j, fmt.Errorf("%w: %s belongs to another copy of the log directory, which may be newer, or was left on a failed disk",
			ondisk.ErrCorrupt, p.FrameDir)
	}
	return j, nil
}

// readAnchor returns the newer valid block of the anchor, or nil if the journal is of an earlier format.
func readAnchor(fsys vfs.FS, dir string) (*Frame, error) {
	blocks, found, err := scanPath(fsys, dir, anchorFile)
	if err != nil || !found {
		return nil, err
	}
	if len(blocks) == 0 {
		return nil, fmt.Errorf("%w: %s is damaged", ondisk.ErrCorrupt, filepath.Join(dir, anchorFile))
	}
	newer := slices.MaxFunc(blocks, func(a, b StoredFrame) int { return cmp.Or(cmp.Compare(a.Seq, b.Seq), cmp.Compare(a.Tail, b.Tail)) })
	return &newer.Frame, nil
}

// scan returns the frames with valid headers in all files, in order.
func scan(fsys vfs.FS, dir string, anchor *Frame) (all []StoredFrame, err error) {
	for i := range MaxFiles {
		name := earlierFileName(i)
		if anchor != nil {
			name = fileName(anchor.Id, i)
		}
		frames, found, err := scanPath(fsys, dir, name)
		if err != nil {
			return nil, err
		}
		if !found && i == 0 && anchor != nil {
			return nil, fmt.Errorf("%w: %s is missing: its disk is not mounted, or is another one", ondisk.ErrCorrupt, filepath.Join(dir, name))
		}
		all = append(all, frames...)
	}
	slices.SortFunc(all, func(a, b StoredFrame) int { return cmp.Compare(a.Seq, b.Seq) })
	return all, nil
}

func scanPath(fsys vfs.FS, dir, name string) (frames []StoredFrame, found bool, err error) {
	f, err := fsys.Open(filepath.Join(dir, name))
	if vfs.IsNotExist(err) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	frames, err = scanFile(f, name)
	return frames, true, errors.Join(err, f.Close())
}

// selectFrames sets Frames and Torn.
func (j *Contents) selectFrames(fsys vfs.FS, anchor *Frame, all []StoredFrame) error {
	durable, newest := anchor.Seq, uint64(0)
	for i := range all {
		f := &all[i]
		if f.Tail > anchor.Tail {
			return fmt.Errorf("%w: the log directory is older than the frames in %s", ondisk.ErrCorrupt, j.Dir)
		}
		durable, newest = max(durable, f.Seq-min(f.Seq, 1+uint64(f.Overlaps))), f.Seq
	}
	if newest < anchor.Seq {
		return fmt.Errorf("%w: %s is an old copy or damaged: it ends before frame %d", ondisk.ErrCorrupt, j.Dir, anchor.Seq)
	}
	want := anchor.Tail
	for i := range all {
		f := &all[i]
		if f.Seq < anchor.Tail {
			continue
		}
		if f.Seq != want {
			break
		}
		if whole, err := f.intact(fsys, j.Dir); err != nil {
			return err
		} else if !whole {
			break
		}
		j.Frames = append(j.Frames, *f)
		want++
	}
	if want <= durable {
		return fmt.Errorf("%w: frame %d of %s is missing or damaged", ondisk.ErrCorrupt, want, j.Dir)
	}
	if want <= newest {
		j.Torn = want
	}
	return nil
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
		if err = ondisk.ReadFull(file, b, at, place.OnWorker); err != nil {
			break
		}
		if err = visit(e, b); err != nil {
			break
		}
		at += e.Length
	}
	return errors.Join(err, file.Close())
}
