package engine

import (
	"errors"
	"path/filepath"
	"sort"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
)

// maxIndexBytes bounds the offset index that ReadOldCopy reads. Without the index it reads all headers.
const maxIndexBytes = 64 << 20

// ReadOldCopy returns committed batches from the old copy of the log's repair: about maxBytes of them,
// without a gap, starting exactly at offset. They have valid checksums. It returns nothing if the old
// copy lacks that offset or is damaged there. It blocks on the disk.
func ReadOldCopy(l *Log, offset int64, maxBytes int) ([]byte, error) {
	old, fsys := oldCopyOf(l), dirOf(l).FS
	if old == nil || offset >= old.HighWatermark {
		return nil, nil
	}
	dir := filepath.Join(dirOf(l).Path, old.Name)
	files, err := ondisk.ListLogFiles(fsys, dir)
	at := sort.Search(len(files.Bases), func(i int) bool { return files.Bases[i] > offset }) - 1
	if err != nil || at < 0 {
		return nil, err
	}
	prefix := filepath.Join(dir, ondisk.OffsetFileName(files.Bases[at]))
	f, err := fsys.Open(prefix + ondisk.LogSuffix)
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	var batches []byte
	if err == nil {
		position := indexedPosition(fsys, prefix, offset-files.Bases[at])
		batches = readIntact(f, min(position, size), size, offset, old.HighWatermark, maxBytes)
	}
	return batches, errors.Join(err, f.Close())
}

// indexedPosition returns the position of a batch at or before a relative offset, according to the
// index of the segment with the given path prefix. It returns 0 if there is no such entry.
func indexedPosition(fsys vfs.FS, prefix string, relative int64) int64 {
	codec := &index.OffsetCodec
	b, _ := vfs.ReadFile(fsys, prefix+codec.Suffix, maxIndexBytes) // the index only saves time
	after := sort.Search(len(b)/codec.Size, func(i int) bool { return int64(codec.Decode(b[i*codec.Size:]).RelOffset) > relative })
	if after == 0 {
		return 0
	}
	return max(0, int64(codec.Decode(b[(after-1)*codec.Size:]).Position))
}

// readIntact searches a segment file from position on for the batch that starts at offset. It returns
// that batch and its successors below end, up to the first one that cannot be read.
func readIntact(f vfs.File, position, size, offset, end int64, maxBytes int) (batches []byte) {
	var w ondisk.HeaderWalk
	w.Open(f, size, place.OnWorker)
	defer w.Close()
	for len(batches) < maxBytes {
		at, _, err := w.At(position)
		if err != nil || at.BaseOffset > offset || at.LastOffset >= end {
			break
		}
		position = at.End()
		if at.BaseOffset < offset && len(batches) == 0 {
			continue
		}
		b, err := ondisk.ReadBatch(f, at)
		if err != nil || at.BaseOffset != offset {
			break
		}
		batches, offset = append(batches, b...), at.LastOffset+1
	}
	return batches
}
