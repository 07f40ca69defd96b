package journal

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// zeroChunkBytes is the write size used to zero a file. A concurrent round waits for at most one
// such write.
const zeroChunkBytes = 512 << 10

const (
	// DirName is the journal's subdirectory of the log directory. Kafka sees it as a badly
	// named partition directory and refuses to start, which is intended: Kafka would lose the
	// journal's records.
	DirName = "commit-journal"
	// DeletedDirName is the directory's name while it is being created or deleted. It proves that no frame is needed.
	DeletedDirName = DirName + ondisk.DeleteDirSuffix
	// LostDirName is the name that an operator gives the directory to start without the journal's records.
	LostDirName = DirName + "-lost"
	// MaxFiles is the maximum number of files with frames.
	MaxFiles = 32

	// anchorFile has two blocks, which are written in turn. Each is a frame without entries, whose sequence number is that
	// of a frame that was durable by then, or 0.
	anchorFile = "anchor"
	// locationFile exists if the frames are on another device, and has the path of their directory.
	locationFile = "location"
)

// fileName returns the name of file i of the journal id.
func fileName(id [16]byte, i int) string { return fmt.Sprintf("frames-%x-%d", id, i) }

// earlierFileName returns the name of file i of a journal without an anchor, as formats 1 to 8 have it.
func earlierFileName(i int) string { return "journal-" + strconv.Itoa(i) }

// Location says where a journal is.
type Location struct {
	LogDir   string
	FrameDir string // the directory for the frames if they are on another device, or ""
}

func (p Location) dir() string     { return filepath.Join(p.LogDir, DirName) }
func (p Location) deleted() string { return filepath.Join(p.LogDir, DeletedDirName) }

// Store is a journal that is in use.
type Store struct {
	ID [16]byte

	fs       vfs.FS
	frameDir string
	anchor   vfs.File
	block    int       // of the anchor, to be written next
	tails    [2]uint64 // in its blocks
	w        Writer
}

// Create creates a journal whose first frame will be tail, with one file of the given size. A crash leaves the whole
// journal or none. After an error, the caller must call Remove.
func Create(fsys vfs.FS, p Location, id [16]byte, tail uint64, size int64) (s *Store, first vfs.File, err error) {
	s = &Store{ID: id, fs: fsys, frameDir: p.deleted()}
	if err := s.prepare(p, tail); err != nil {
		s.Close()
		return nil, nil, err
	}
	if first, err = s.CreateFile(0, size); err != nil {
		s.Close()
		return nil, nil, err
	}
	if err = fsys.Rename(p.deleted(), p.dir()); err == nil {
		err = syncDir(fsys, p.LogDir)
	}
	if err != nil {
		s.Close()
		return nil, nil, errors.Join(err, first.Close())
	}
	if p.FrameDir == "" {
		s.frameDir = p.dir()
	}
	return s, first, nil
}

// prepare creates the directories and the small files, under the name DeletedDirName.
func (s *Store) prepare(p Location, tail uint64) (err error) {
	dir := p.deleted()
	if err := errors.Join(s.fs.RemoveAll(dir), s.fs.MkdirAll(dir)); err != nil {
		return err
	}
	if s.anchor, err = s.fs.CreateDurable(filepath.Join(dir, anchorFile)); err != nil {
		return err
	}
	if err := s.Anchor(0, tail); err != nil {
		return err
	}
	// Earlier releases would find no frames, and lose their records. This makes them report a missing frame.
	guard := make([]byte, BlockBytes)
	(&Frame{Seq: 2, Tail: 1}).encode(guard)
	if err := vfs.ReplaceFileDurably(s.fs, dir, filepath.Join(dir, earlierFileName(0)), guard); err != nil || p.FrameDir == "" {
		return err
	}
	if err := vfs.ReplaceFileDurably(s.fs, dir, filepath.Join(dir, locationFile), []byte(p.FrameDir)); err != nil {
		return err
	}
	if err := s.fs.SyncDir(p.LogDir); err != nil { // first, so that no crash leaves frames that nothing explains
		return err
	}
	s.frameDir = p.FrameDir
	if err := s.fs.MkdirAll(p.FrameDir); err != nil {
		return err
	}
	return syncDir(s.fs, filepath.Dir(p.FrameDir))
}

func syncDir(fsys vfs.FS, dir string) error {
	if planted.Is(planted.JournalDirNotSynced) {
		return nil
	}
	return fsys.SyncDir(dir)
}

// CreateFile creates file i, and returns it open for durable writes. It fills the file with zeros. Otherwise
// the first write to each block would also have to sync the block allocation.
func (s *Store) CreateFile(i int, size int64) (vfs.File, error) {
	path := filepath.Join(s.frameDir, fileName(s.ID, i))
	f, err := s.fs.CreateDurable(path)
	if err != nil {
		return nil, err
	}
	if err = Zero(f, size); err == nil {
		err = syncDir(s.fs, s.frameDir)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), s.fs.Remove(path))
	}
	return f, nil
}

// Zero overwrites the first size bytes of a file for frames.
func Zero(f vfs.File, size int64) (err error) {
	zeros := vfs.BlockBuffer(int(min(zeroChunkBytes, size)))
	for off := int64(0); off < size && err == nil; off += int64(len(zeros)) {
		_, err = f.WriteAt(zeros[:min(int64(len(zeros)), size-off)], off)
	}
	return err
}

// Anchor durably records that the frame seq is durable, and that the frames below tail are not needed. A new tail goes to both
// blocks: if one is damaged later, the other must not bring freed frames back.
func (s *Store) Anchor(seq, tail uint64) error {
	for {
		if err := s.w.Write(&Frame{Id: s.ID, Seq: seq, Tail: tail}, s.anchor, int64(s.block)*BlockBytes, 1); err != nil {
			return err
		}
		s.tails[s.block], s.block = tail, 1-s.block
		if s.tails[s.block] == tail {
			return nil
		}
	}
}

// Close closes the anchor. The caller closes the files that it has got.
func (s *Store) Close() {
	if s.anchor != nil {
		_ = s.anchor.Close() // all writes were synchronous
	}
}

// Remove deletes a journal. It renames the directory first, so that the deletion is atomic across a crash. That
// directory stays if the frames are on another device and cannot be deleted, so that a later call finishes the work.
func Remove(fsys vfs.FS, p Location) error { return remove(fsys, p, p.dir()) }

// RemoveLost deletes a journal that the operator has given up.
func RemoveLost(fsys vfs.FS, p Location) error {
	return remove(fsys, p, filepath.Join(p.LogDir, LostDirName))
}

func remove(fsys vfs.FS, p Location, dir string) error {
	found, err := exists(fsys, dir)
	if found {
		if err = fsys.RemoveAll(p.deleted()); err == nil {
			err = fsys.Rename(dir, p.deleted())
		}
	}
	if err == nil {
		err = fsys.SyncDir(p.LogDir)
	}
	if err != nil {
		return err
	}
	if p.FrameDir == "" || errors.Join(fsys.RemoveAll(p.FrameDir), fsys.SyncDir(filepath.Dir(p.FrameDir))) == nil {
		return fsys.RemoveAll(p.deleted())
	}
	return nil
}

func exists(fsys vfs.FS, path string) (bool, error) {
	_, err := fsys.Stat(path)
	if vfs.IsNotExist(err) {
		return false, nil
	}
	return err == nil, err
}
