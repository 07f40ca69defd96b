package engine

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/internal/place"
	"kserver/engine/journal"
	"kserver/engine/vfs"
	"kserver/internal/planted"
	"kserver/pagecache"
	"kserver/protocol/recordbatch"
)

// replayJournal durably writes the journal's contents to their segments and removes the journal. Any
// record in the journal may have been acknowledged, so a damaged journal is an error: the directory
// stays offline instead of losing records silently. A log that cannot take its records fails alone; see
// journalReplay.replay. After a crash during the replay, the next startup
// replays again.
//
// A clean shutdown leaves no journal. If one exists anyway, another program has served the directory
// since the crash, and a replay would overwrite its data. That is also an error.
func (d *logDir) replayJournal() error {
	fsys, location := d.FS, d.journalLocation()
	j, err := journal.Read(fsys, location)
	switch {
	case j.Found && !d.unclean:
		return fmt.Errorf("engine: %s exists although the last shutdown was clean: another program has used the log directory "+
			"since a crash, without the journal's records. Move the journal away to start without them", filepath.Join(d.Path, journal.DirName))
	case errors.Is(err, ErrCorrupt) && j.Found:
		return fmt.Errorf("commit journal: %w. If it cannot be brought back, rename %s to %s to start without its records",
			err, filepath.Join(d.Path, journal.DirName), journal.LostDirName)
	case errors.Is(err, ErrCorrupt):
		return fmt.Errorf("commit journal: %w. If the log directory is the newest copy, delete %s. Otherwise use the newest copy, "+
			"or create the directory %s to start with this one", err, location.FrameDir, filepath.Join(d.Path, journal.LostDirName))
	case err != nil:
		return fmt.Errorf("commit journal: %w", err)
	case j.Lost:
		return d.giveUpJournal()
	case j.Deleting:
		return journal.Remove(fsys, location)
	case !j.Found:
		return nil
	}
	if j.Torn > 0 {
		d.Logger.Warn("ignoring the end of the commit journal: it is incomplete and was never acknowledged", "dir", d.Path, "frame", j.Torn)
	}
	r := journalReplay{
		d: d, from: j.Dir, durable: make(map[string]partlog.LogPosition), invalidatedAt: make(map[string]uint64),
		dirs: make(map[string]bool), files: make(map[string]vfs.File), refused: make(map[TopicPartition]*refusedRecords),
	}
	if err := errors.Join(r.run(j.Frames), r.close()); err != nil {
		return fmt.Errorf("replay of the commit journal: %w", err)
	}
	d.Recoverer.Durable = r.durable
	if r.writes > 0 {
		d.Logger.Info("replayed the commit journal", "dir", d.Path, "frames", len(j.Frames), "writes", r.writes, "bytes", r.bytes)
	}
	return journal.Remove(fsys, location)
}

// giveUpJournal starts without the records of a lost journal. Any log may then be short, which the broker must report.
func (d *logDir) giveUpJournal() error {
	d.Logger.Warn("starting without the commit journal: the newest records of any partition may be missing", "dir", d.Path)
	if err := d.noteJournalLost(); err != nil {
		return err
	}
	return journal.RemoveLost(d.FS, d.journalLocation())
}

// journalReplay is the state of one replay.
type journalReplay struct {
	d             *logDir
	from          string                         // the journal's directory
	invalidatedAt map[string]uint64              // by directory name, the newest frame that invalidates earlier ones
	durable       map[string]partlog.LogPosition // by directory name, the end of the newest bytes
	dirs          map[string]bool                // by directory name: false if its log was deleted
	files         map[string]vfs.File            // written and not synced yet
	refused       map[TopicPartition]*refusedRecords
	uncached      map[string]bool // the files whose old pages were dropped; nil until the disk is full
	closedSome    bool            // files were closed without a sync
	dirsCreated   bool            // directory entries need a sync
	writes        int
	bytes         int64
}

// maxReplayFiles bounds the files a replay has open.
const maxReplayFiles = 512

func (r *journalReplay) run(frames []journal.StoredFrame) error {
	for i := range frames {
		for _, e := range frames[i].Entries {
			if e.Kind == journal.KindInvalidate {
				r.invalidatedAt[e.Name] = frames[i].Seq
			}
		}
	}
	for i := range frames {
		seq := frames[i].Seq
		err := frames[i].EachWrite(r.d.FS, r.from, func(e *journal.Entry, b []byte) error {
			if seq < r.invalidatedAt[e.Name] {
				return nil
			}
			return r.replay(&frames[i].Frame, e, b)
		})
		if err != nil {
			return err
		}
	}
	if planted.Is(planted.ReplayNotSynced) {
		return nil
	}
	if err := r.sync(); err != nil {
		return err
	}
	return r.d.Amend(ondisk.SortedPartitions(r.refused), func(tp TopicPartition, o *ondisk.LogOffsets) {
		o.RecoveryPoint = max(o.RecoveryPoint, r.refused[tp].end)
	})
}

// refusedRecords describes the entries that a log could not take.
type refusedRecords struct {
	path  string // of the file that has them instead
	bytes int64
	end   int64 // the offset after the last of them
}

// replay writes an entry to its log or, from the first one that the log cannot take, to a separate file.
// The log's recovery point is then raised past those entries. So unless it has their records anyway, it stays
// closed and reuses no offsets.
func (r *journalReplay) replay(frame *journal.Frame, e *journal.Entry, b []byte) error {
	tp, _ := ondisk.ParsePartitionDir(e.Name)
	if r.refused[tp] == nil {
		err := r.write(e, b)
		if err == nil || disk.IsFailure(err) || vfs.IsExhausted(err) {
			return err
		}
		path := filepath.Join(r.d.Path, ondisk.RetiredDirName(tp, frame.Id, unreplayedSuffix))
		r.d.Logger.Warn("a partition cannot take its records from the commit journal: it is offline unless it was deleted",
			"topic", tp.Topic, "partition", tp.Partition, "records", path, "err", err)
		r.refused[tp] = &refusedRecords{path: path}
	}
	refused := r.refused[tp]
	f, err := r.open(refused.path, true)
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(b, refused.bytes); err != nil {
		return err
	}
	refused.bytes, r.dirsCreated = refused.bytes+int64(len(b)), true
	for batch, rest, err := recordbatch.Next(b); err == nil; batch, rest, err = recordbatch.Next(rest) {
		refused.end = max(refused.end, batch.NextOffset())
	}
	return nil
}

// unreplayedSuffix ends the name of a file in the log directory with the batches that a log could not take.
const unreplayedSuffix = ".unreplayed"

// write puts the bytes of an entry into their segment.
func (r *journalReplay) write(e *journal.Entry, b []byte) error {
	there, err := r.partition(e)
	if err != nil || !there {
		return err
	}
	path := filepath.Join(r.d.Path, e.Name, ondisk.OffsetFileName(e.Base)+ondisk.LogSuffix)
	f, err := r.open(path, e.Position == 0)
	if vfs.IsNotExist(err) {
		return fmt.Errorf("%w: %s is missing, but the journal has data for it starting at position %d", ErrCorrupt, path, e.Position)
	}
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err != nil {
		return err
	}
	if size < e.Position {
		return fmt.Errorf("%w: %s has %d bytes, but the journal's data for it starts at position %d", ErrCorrupt, path, size, e.Position)
	}
	if err := r.rewrite(f, path, b, e.Position); err != nil {
		return err
	}
	r.durable[e.Name] = partlog.LogPosition{Base: e.Base, Position: e.Position + e.Length}
	r.writes++
	r.bytes += e.Length
	return nil
}

// partition ensures that the entry's partition directory exists, and returns false if the partition
// was deleted.
//
// Either a log's first bytes are in the journal, or its directory was synced before it was journaled.
// So if the directory is missing and the entry starts after position 0, the log was deleted. If the
// directory has another topic id, the directory is older than the entry. Both happen only up to format 6, in
// which a deletion was not synced, and a name's entries were invalidated only before the name was reused.
func (r *journalReplay) partition(e *journal.Entry) (there bool, err error) {
	if there, known := r.dirs[e.Name]; known {
		return there, nil
	}
	fsys := r.d.FS
	path := filepath.Join(r.d.Path, e.Name)
	_, err = fsys.Stat(path)
	found, identified := err == nil, false
	if err != nil && !vfs.IsNotExist(err) {
		return false, err
	}
	if found && e.TopicID != [16]byte{} {
		id, ok, err := ondisk.ReadTopicID(fsys, path)
		if err != nil {
			return false, err
		}
		if identified = ok && id == e.TopicID; ok && !identified {
			tp, _ := ondisk.ParsePartitionDir(e.Name)
			retired := ondisk.RetiredDirName(tp, r.d.m.cfg.newUUID(), ondisk.DeleteDirSuffix)
			if err := fsys.Rename(path, filepath.Join(r.d.Path, retired)); err != nil {
				return false, err
			}
			found = false
		}
	}
	if !found && e.Position > 0 {
		r.d.Logger.Info("skipping commit journal records of a deleted partition", "dir", path)
		r.dirs[e.Name] = false
		return false, nil
	}
	if err := fsys.MkdirAll(path); err != nil {
		return false, err
	}
	switch {
	case identified: // after a failed sync the file may be only in the page cache
		err = r.rewriteInPlace(filepath.Join(path, ondisk.PartitionMetadataFile))
	case e.TopicID != [16]byte{}:
		err = ondisk.WriteTopicID(fsys, path, e.TopicID)
	}
	if err != nil {
		return false, err
	}
	r.dirs[e.Name], r.dirsCreated = true, true
	return true, nil
}

// rewrite writes bytes that the file may have already. That they can be read does not show that they are on the disk: after a failed
// sync, the page cache keeps them and takes them for clean. But a copy-on-write file system needs space to overwrite them. Once
// there is none, the disk itself is asked, and only what differs is written.
func (r *journalReplay) rewrite(f vfs.File, path string, b []byte, position int64) error {
	if r.uncached == nil {
		if _, err := f.WriteAt(b, position); !vfs.IsDiskFull(err) || f.Fd() < 0 {
			return err
		}
		r.uncached = map[string]bool{}
	}
	if !r.uncached[path] {
		if err := cmp.Or(f.Sync(), pagecache.Drop(f.Fd(), 0, 0)); err != nil {
			return err
		}
		r.uncached[path] = true
	}
	if stored := make([]byte, len(b)); ondisk.ReadFull(f, stored, position, place.OnWorker) == nil && bytes.Equal(stored, b) {
		return nil
	}
	_, err := f.WriteAt(b, position)
	return err
}

// rewriteInPlace writes the contents of a small file again. No crash can damage it.
func (r *journalReplay) rewriteInPlace(path string) error {
	fsys := r.d.FS
	b, err := vfs.ReadFile(fsys, path, ondisk.MaxPropertiesBytes)
	if err != nil {
		return err
	}
	f, err := fsys.OpenReadWrite(path, false)
	if err != nil {
		return err
	}
	return errors.Join(r.rewrite(f, path, b, 0), f.Close())
}

// open opens a segment's log file. It creates the file if the journal has the segment's first byte.
func (r *journalReplay) open(path string, create bool) (vfs.File, error) {
	if f := r.files[path]; f != nil {
		return f, nil
	}
	if len(r.files) >= min(maxReplayFiles, r.d.m.cfg.MaxOpenFiles) {
		r.closedSome = true // the entries alternate between the files, so a sync now would cost a device write for each entry
		if err := r.close(); err != nil {
			return nil, err
		}
	}
	f, err := r.d.FS.OpenReadWrite(path, create)
	if err == nil {
		r.files[path] = f
	}
	return f, err
}

// sync makes everything written so far durable, and closes the files.
func (r *journalReplay) sync() error {
	fsys := r.d.FS
	var targets []disk.SyncTarget
	for _, path := range slices.Sorted(maps.Keys(r.files)) {
		targets = append(targets, disk.SyncTarget{File: r.files[path]})
	}
	if r.dirsCreated {
		for _, name := range slices.Sorted(maps.Keys(r.dirs)) {
			if r.dirs[name] {
				targets = disk.NamesTargets(targets, filepath.Join(r.d.Path, name), true, true)
			}
		}
		targets = append(targets, disk.SyncTarget{Dir: r.d.Path})
	}
	if r.closedSome || len(targets) > disk.BulkSyncs {
		return errors.Join(fsys.SyncAll(r.d.Path), r.close())
	}
	for i := range targets {
		if err := targets[i].Sync(fsys); err != nil {
			return err
		}
	}
	return r.close()
}

func (r *journalReplay) close() error {
	var errs []error
	for path, f := range r.files {
		errs = append(errs, f.Close())
		delete(r.files, path)
	}
	return errors.Join(errs...)
}
