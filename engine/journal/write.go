package journal

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/parallel"
	"kserver/engine/vfs"
)

// Writer collects the entries of a frame and writes the frame. It reuses its memory for the next
// frame. The zero value is ready to use. It is not safe for concurrent use.
type Writer struct {
	table   []Entry
	sources []source // one for each entry of table
	pending Frame
	buffer  []byte // the encoded frame, in whole blocks
}

// source is where the bytes of an entry come from. Encode sets all fields but file.
type source struct {
	file  io.ReaderAt
	entry *Entry
	to    []byte // the entry's part of the frame
	err   error
}

// read copies the entry's bytes into the frame and sets their checksum.
func (s *source) read() {
	if len(s.to) > 0 {
		if n, err := s.file.ReadAt(s.to, s.entry.Position); n < len(s.to) {
			s.err = cmp.Or(err, io.ErrUnexpectedEOF)
		}
		s.entry.crc = crc32.Checksum(s.to, ondisk.Castagnoli)
	}
}

// Begin starts a new frame without entries.
func (w *Writer) Begin() { w.table, w.sources, w.pending = w.table[:0], w.sources[:0], Frame{} }

// Add adds a segment's bytes in [from, to) to the next frame. The file must stay open until the
// frame is written.
func (w *Writer) Add(name string, topicID [16]byte, base int64, f io.ReaderAt, from, to int64) {
	w.add(Entry{Kind: kindWrite, Name: name, TopicID: topicID, Base: base, Position: from, Length: to - from}, f)
}

// Invalidate adds an entry to the next frame that invalidates the partition's earlier entries.
func (w *Writer) Invalidate(name string) { w.add(Entry{Kind: KindInvalidate, Name: name}, nil) }

func (w *Writer) add(e Entry, f io.ReaderAt) {
	w.table, w.sources = append(w.table, e), append(w.sources, source{file: f})
	w.pending.tableBytes += e.bytes()
	w.pending.PayloadBytes += e.Length
}

// Frame returns the frame of the entries added since Begin, valid until the next Begin.
func (w *Writer) Frame() *Frame {
	w.pending.Entries = w.table
	return &w.pending
}

// Fits reports whether the frame stays within maxBytes if it gets n more entries for a partition, with payload bytes in all.
func (w *Writer) Fits(name string, n int, payload, maxBytes int64) bool {
	table := w.pending.tableBytes + n*(entryBytes+len(name))
	return table <= maxTableBytes && frameBytes(table, w.pending.PayloadBytes+payload) <= maxBytes
}

// Empty reports whether no entry was added since Begin.
func (w *Writer) Empty() bool { return len(w.table) == 0 }

// ErrSegmentRead marks an error of Encode.
var ErrSegmentRead = errors.New("read of a segment")

// Write encodes a frame, and stores it at position off of f with one write.
func (w *Writer) Write(frame *Frame, f vfs.File, off int64, threads int) error {
	encoded, err := w.Encode(frame, threads)
	if err == nil {
		_, err = f.WriteAt(encoded, off)
	}
	return err
}

// Encode returns the blocks of a frame, valid until the next call. It copies the entries' bytes from their segments, on at most
// threads goroutines. frame is the result of Frame, or has no entries.
func (w *Writer) Encode(frame *Frame, threads int) ([]byte, error) {
	size := int(frame.Size())
	if len(w.buffer) < size {
		w.buffer = vfs.BlockBuffer(max(2*len(w.buffer), size))
	}
	sources, at := w.sources[:len(frame.Entries)], HeaderBytes+frame.tableBytes
	for i := range sources {
		s, e := &sources[i], &frame.Entries[i]
		s.entry, s.to = e, w.buffer[at:at+int(e.Length)]
		at += len(s.to)
	}
	parallel.Each(threads, sources, (*source).read)
	for i := range sources {
		if s := &sources[i]; s.err != nil {
			return nil, fmt.Errorf("%w: %s-%d: %w", ErrSegmentRead, s.entry.Name, s.entry.Base, s.err)
		}
	}
	clear(w.buffer[at:size])
	frame.encode(w.buffer)
	return w.buffer[:size], nil
}
