package engine

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// Stray is the directory of a log that was set aside, by any release or by Kafka. It is not the old copy of
// a repair in progress, and not part of a move between two online log directories.
type Stray struct {
	Path string
	// TopicPartition is zero if the name of the directory is too long to contain it.
	TopicPartition
	// HighWatermark is the last one known when the log was set aside, or -1 if SetAside did not record it.
	HighWatermark int64

	dir *logDir
}

// StrayContents is what the files of a stray log say.
type StrayContents struct {
	TopicID [16]byte // zero if unknown
	Bytes   int64
	// End and LastEpoch describe the last whole batch; they are 0 and -1 if there is none. Torn means that
	// unreadable bytes follow it.
	End       int64
	LastEpoch int32
	Torn      bool
}

// strayIDPrefix begins the id in the name of a stray log, if the id ends with the log's high watermark. The
// checkpoint forgets a log that was set aside, and a name needs neither space nor a second step.
const strayIDPrefix = "hwm:"

// strayName returns the name under which a log is set aside.
func (m *LogManager) strayName(tp TopicPartition) string {
	id := m.cfg.newUUID()
	if l, ok := m.Log(tp); ok {
		highWatermark := dirOf(l).Checkpointed(tp).HighWatermark
		if partlog.ViewOf(l).IsLoaded() {
			highWatermark = max(highWatermark, l.HighWatermark())
		}
		copy(id[:], strayIDPrefix)
		binary.BigEndian.PutUint64(id[8:], uint64(highWatermark))
	}
	return ondisk.RetiredDirName(tp, id, ondisk.StrayDirSuffix)
}

// Strays lists the stray logs in the online log directories. It blocks on the disk, unless that is known to hang.
//
// Errors: ErrStorage.
func (m *LogManager) Strays() (strays []Stray, _ error) {
	for _, d := range m.partitionDirs() {
		if d.Offline() != nil {
			continue
		}
		if d.Stalled() {
			return nil, fmt.Errorf("%w: %s is stalled", ErrStorage, d.Path)
		}
		entries, err := m.fs.List(d.Path)
		if err != nil {
			return nil, disk.StorageError(d.Path, err)
		}
		for _, e := range entries {
			if !e.Dir || !strings.HasSuffix(e.Name, ondisk.StrayDirSuffix) {
				continue
			}
			s := Stray{Path: filepath.Join(d.Path, e.Name), HighWatermark: -1, dir: d}
			tp, id, ok := ondisk.ParseRetiredDir(e.Name, ondisk.StrayDirSuffix)
			if m.isOldCopy(e.Name) || ok && slices.ContainsFunc(m.dirs, func(to *logDir) bool { return to.meta.DirectoryID == id }) {
				continue
			}
			if ok && len(e.Name) < ondisk.MaxDirName { // otherwise digits of the partition may be cut off
				s.TopicPartition = tp
			}
			if bytes.HasPrefix(id[:], []byte(strayIDPrefix)) {
				s.HighWatermark = int64(binary.BigEndian.Uint64(id[8:]))
			}
			strays = append(strays, s)
		}
	}
	return strays, nil
}

// hasStrayOf reports whether the directory is known to hold a log of the partition that was set aside.
func (d *logDir) hasStrayOf(tp TopicPartition) bool {
	entries, err := d.FS.List(d.Path)
	return err == nil && d.Offline() == nil && slices.ContainsFunc(entries, func(e vfs.Entry) bool {
		of, _, ok := ondisk.ParseRetiredDir(e.Name, ondisk.StrayDirSuffix)
		return ok && of == tp
	})
}

func (m *LogManager) isOldCopy(name string) bool {
	return slices.ContainsFunc(m.Damaged(), func(d Damage) bool { return d.Old != nil && d.Old.Name == name })
}

// Read examines the files. It changes nothing, and blocks on the disk.
func (s *Stray) Read() (c StrayContents, err error) {
	fsys := s.dir.m.fs
	c.LastEpoch = -1
	if id, ok, err := ondisk.ReadTopicID(fsys, s.Path); err != nil {
		return c, err
	} else if ok {
		c.TopicID = id
	}
	files, err := ondisk.ListLogFiles(fsys, s.Path)
	if err != nil {
		return c, err
	}
	for _, base := range slices.Backward(files.Bases) {
		segment := filepath.Join(s.Path, ondisk.OffsetFileName(base))
		info, err := fsys.Stat(segment + ondisk.LogSuffix)
		if err == nil && c.End == 0 && info.Size > 0 {
			err = c.readTail(fsys, segment, info.Size)
		}
		if err != nil {
			return c, err
		}
		c.Bytes += info.Size
	}
	return c, nil
}

// readTail finds the last batch of a segment. segment is the path of its files without a suffix.
func (c *StrayContents) readTail(fsys vfs.FS, segment string, size int64) error {
	f, err := fsys.Open(segment + ondisk.LogSuffix)
	if err != nil {
		return err
	}
	defer f.Close()
	header := make(recordbatch.Batch, recordbatch.HeaderSize)
	for _, from := range []int64{lastIndexedPosition(fsys, segment), 0} { // after a crash the index may be wrong
		at := from
		for c.End, c.LastEpoch = 0, -1; at+recordbatch.HeaderSize <= size; {
			if _, err := f.ReadAt(header, at); err != nil {
				return err
			}
			n, err := recordbatch.PeekSize(header)
			if err != nil || at+int64(n) > size || header.BaseOffset() < c.End {
				break
			}
			at, c.End, c.LastEpoch = at+int64(n), header.NextOffset(), header.PartitionLeaderEpoch()
		}
		if at == size && at > from {
			return nil
		}
	}
	c.Torn = true
	return nil
}

// lastIndexedPosition returns the position in the last entry of a segment's offset index, or 0.
func lastIndexedPosition(fsys vfs.FS, segment string) int64 {
	f, err := fsys.Open(segment + ".index")
	if err != nil {
		return 0
	}
	defer f.Close()
	var position [4]byte
	if size, err := f.Size(); err == nil && size >= 4 {
		_, _ = f.ReadAt(position[:], size-4) // it is only a hint
	}
	return int64(binary.BigEndian.Uint32(position[:]))
}

// Delete durably gives the directory a name for deletion, and removes it in the background. Call it only
// after AllFound.
//
// Errors: ErrStorage, ErrLogClosed.
func (s *Stray) Delete() error {
	return s.dir.Change(func() error {
		if s.dir.m.closed.Load() {
			return fmt.Errorf("%w: %s", ErrLogClosed, s.Path)
		}
		return s.dir.discardDir(s.TopicPartition, s.Path, 0)
	})
}
