package journal

import (
	"errors"
	"path/filepath"
	"strconv"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// zeroChunkBytes is the write size used to zero a new file. A concurrent round waits for at most one
// such write.
const zeroChunkBytes = 256 << 10

const (
	// DirName is the journal's subdirectory of the log directory. Kafka sees it as a badly
	// named partition directory and refuses to start, which is intended: Kafka would lose the
	// journal's records.
	DirName = "commit-journal"
	// DeletedDirName is the directory's name while it is being deleted. Startup removes any remains.
	DeletedDirName = DirName + ondisk.DeleteDirSuffix
	// MaxFiles is the maximum number of files in a journal. Each has 1/MaxFiles of the maximum journal size.
	MaxFiles = 8
)

// FileName returns the name of file i in the journal's directory, for i below MaxFiles.
func FileName(i int) string { return "journal-" + strconv.Itoa(i) }

// Remove deletes a log directory's journal. It renames the directory first, so that the
// deletion is atomic across a crash.
func Remove(fsys vfs.FS, dir string) error {
	gone := filepath.Join(dir, DeletedDirName)
	if err := fsys.RemoveAll(gone); err != nil {
		return err
	}
	if err := fsys.Rename(filepath.Join(dir, DirName), gone); err != nil && !vfs.IsNotExist(err) {
		return err
	}
	if err := fsys.SyncDir(dir); err != nil {
		return err
	}
	return fsys.RemoveAll(gone)
}

// CreateFile creates file i of a log directory's journal, and returns it open for durable writes. It
// fills the file with zeros. Otherwise the first write to each block would also have to sync the block
// allocation.
func CreateFile(fsys vfs.FS, logDir string, i int, size int64) (vfs.File, error) {
	dir := filepath.Join(logDir, DirName)
	if err := fsys.MkdirAll(dir); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, FileName(i))
	f, err := fsys.CreateDurable(path)
	if err != nil {
		return nil, err
	}
	zeros := vfs.BlockBuffer(int(min(zeroChunkBytes, size)))
	for off := int64(0); off < size && err == nil; off += int64(len(zeros)) {
		_, err = f.WriteAt(zeros[:min(int64(len(zeros)), size-off)], off)
	}
	if err == nil && !planted.Is(planted.JournalDirNotSynced) {
		err = errors.Join(fsys.SyncDir(dir), fsys.SyncDir(logDir))
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), fsys.Remove(path))
	}
	return f, nil
}
