// Package snapshots manages the snapshot files of the metadata log, on controllers and brokers. It
// decides when a snapshot is due, reads and writes the files, and applies retention. Package metadata
// defines the format.
package snapshots

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// Policy says when snapshots are taken and how long they are kept. Zero values are the defaults.
type Policy struct {
	// A snapshot is due after Bytes of new records, or after Interval if there is any new record.
	// Defaults 20 MiB and 1 h.
	Bytes    int64
	Interval time.Duration
	// RetentionBytes limits the total size of the log and its snapshots, and Retention the age of a
	// snapshot. The newest snapshot and the log after it are always kept. A negative value means no
	// limit. Defaults 100 MiB and 7 days.
	RetentionBytes int64
	Retention      time.Duration
}

// Due reports whether a snapshot is due, given the bytes appended and the time elapsed since the last one.
func (p Policy) Due(bytes int64, elapsed time.Duration) bool {
	return bytes >= cmp.Or(p.Bytes, 20<<20) || elapsed >= cmp.Or(p.Interval, time.Hour)
}

// expired reports whether a snapshot is past retention, given its age and the total size of the log
// and all snapshots.
func (p Policy) expired(total int64, age time.Duration) bool {
	return p.RetentionBytes >= 0 && total > cmp.Or(p.RetentionBytes, 100<<20) ||
		p.Retention >= 0 && age > cmp.Or(p.Retention, 7*24*time.Hour)
}

// maxBytes limits the size of a snapshot, because it is read into memory at once.
const maxBytes = 2 << 30

// Dir is the directory of a metadata log.
type Dir struct {
	FS   vfs.FS
	Path string
}

// File is the path of a snapshot.
func (d Dir) File(id metadata.SnapshotID) string { return filepath.Join(d.Path, id.FileName()) }

// List returns the snapshots on disk, oldest first.
func (d Dir) List() (ids []metadata.SnapshotID, err error) {
	entries, err := d.FS.List(d.Path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the directory may be missing if the disk was full
		return nil, err
	}
	for _, e := range entries {
		if id, ok := metadata.ParseSnapshotName(e.Name); ok {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, metadata.SnapshotID.Compare)
	return ids, nil
}

// Read returns the file of a snapshot.
func (d Dir) Read(id metadata.SnapshotID) ([]byte, error) {
	return vfs.ReadFile(d.FS, d.File(id), maxBytes)
}

// Write stores the file of a snapshot durably.
func (d Dir) Write(id metadata.SnapshotID, file []byte) error {
	return vfs.ReplaceFileDurably(d.FS, d.Path, d.File(id), file)
}

// Save encodes and writes a snapshot, and returns its size in bytes.
func (d Dir) Save(id metadata.SnapshotID, s metadata.Snapshot, now time.Time) (int, error) {
	var file []byte
	err := s.Encode(id, now.UnixMilli(), func(b recordbatch.Batch) error {
		file = append(file, b...)
		return nil
	})
	if err != nil {
		return 0, err
	}
	return len(file), d.Write(id, file)
}

// Check verifies the checksums and offsets of a snapshot's file, and that it reaches its footer. It decodes no
// records, so it is much cheaper than Decode. Errors wrap metadata.ErrSnapshot.
func Check(id metadata.SnapshotID, file []byte) error {
	next, complete := int64(0), false
	for len(file) > 0 {
		batch, rest, err := recordbatch.Next(file)
		if err == nil {
			err = batch.CheckCRC()
		}
		if err == nil && batch.BaseOffset() != next {
			err = fmt.Errorf("batch at offset %d: expected offset %d", batch.BaseOffset(), next)
		}
		if err != nil {
			return fmt.Errorf("%w: %s: %w", metadata.ErrSnapshot, id.FileName(), err)
		}
		complete = batch.IsControl() && next > 0 // the first control batch is the header
		next, file = batch.NextOffset(), rest
	}
	if !complete {
		return fmt.Errorf("%w: %s has no footer", metadata.ErrSnapshot, id.FileName())
	}
	return nil
}

// CheckFile reads the file at path and checks it as the snapshot id.
func CheckFile(fsys vfs.FS, path string, id metadata.SnapshotID) error {
	file, err := vfs.ReadFile(fsys, path, maxBytes)
	if err != nil {
		return err
	}
	return Check(id, file)
}

// Decode reads the file of a snapshot. Errors wrap metadata.ErrSnapshot.
func Decode(id metadata.SnapshotID, file []byte) (metadata.Snapshot, error) {
	d := metadata.NewSnapshotDecoder(id, "")
	for len(file) > 0 {
		batch, rest, err := recordbatch.Next(file)
		if err != nil {
			return metadata.Snapshot{}, fmt.Errorf("%w: %s: %w", metadata.ErrSnapshot, id.FileName(), err)
		}
		if err := d.Add(batch); err != nil {
			return metadata.Snapshot{}, err
		}
		file = rest
	}
	return d.End()
}

// Clean deletes the snapshots that are past retention, oldest first, and always keeps the newest.
// logBytes is the size of the log. Before each deletion it calls dropBefore with the first log offset
// that is still needed.
func (d Dir) Clean(p Policy, now time.Time, logBytes int64, dropBefore func(offset int64) error) error {
	ids, err := d.List()
	if err != nil {
		return err
	}
	total := logBytes
	infos := make([]vfs.FileInfo, len(ids))
	for i, id := range ids {
		if infos[i], err = d.FS.Stat(d.File(id)); err != nil {
			return err
		}
		total += infos[i].Size
	}
	for i := 0; i < len(ids)-1 && p.expired(total, now.Sub(infos[i].ModTime)); i++ {
		if err := dropBefore(ids[i+1].EndOffset); err != nil {
			return err
		}
		if err := d.FS.Remove(d.File(ids[i])); err != nil {
			return err
		}
		total -= infos[i].Size
	}
	return nil
}
