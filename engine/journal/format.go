package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// The commit journal's files hold frames, one for each round that went through the journal. A frame begins at a
// multiple of BlockBytes and is
//
//	offset  bytes
//	     0      8  magic "ksjourn1"
//	     8     16  id of the journal, random; frames with another id belong to another journal
//	    24      8  sequence number of the frame, from 1
//	    32      8  tail: frames below this sequence number are not needed any more
//	    40      4  number of entries
//	    44      4  bytes of the table
//	    48      4  how many of the frames just before this one were not known to be durable when it was written
//	    52      4  bytes of the payload
//	    56      4  CRC-32C of the bytes 0 to 55 and the table
//	    60         table, then payload: the bytes of the entries one after another; zeros up to the next block
//
// and an entry of the table
//
//	 0      1  kind
//	 1      1  bytes of the name, n
//	 2     16  topic id, zeros if it is not known
//	18      8  base offset of the segment
//	26      8  position of the bytes in the segment's log file
//	34      4  number of bytes
//	38      4  CRC-32C of the bytes
//	42      n  name of the partition's directory
//
// Numbers are big-endian, as in Kafka's files.
const (
	// magic begins every frame.
	magic = "ksjourn1"
	// BlockBytes is the unit of a frame's position and size.
	BlockBytes = 4096
	// HeaderBytes is the size of a frame's header, and entryBytes of an entry without its name.
	HeaderBytes = 60
	entryBytes  = 42
	// maxTableBytes limits the size of a frame's table; it allows ten thousand partitions with names of 60
	// bytes.
	maxTableBytes = 1<<20 - HeaderBytes
	// MaxNameBytes is the longest name of a partition's directory that an entry can hold; Linux has the same limit.
	MaxNameBytes = 255
)

// The kinds of entries.
const (
	// kindWrite: the payload belongs at a position of a segment.
	kindWrite = 1
	// KindInvalidate invalidates the partition's earlier entries, because its log was truncated or
	// deleted, or segments were deleted or replaced.
	KindInvalidate = 2
)

// Entry is one entry of a frame's table.
type Entry struct {
	Kind     byte
	Name     string // of the partition's directory
	TopicID  [16]byte
	Base     int64
	Position int64
	Length   int64
	crc      uint32
}

func (e *Entry) bytes() int { return entryBytes + len(e.Name) }

// Frame is the header of a frame with its table.
type Frame struct {
	Id           [16]byte
	Seq, Tail    uint64
	Overlaps     uint32 // earlier frames that were still being written
	tableBytes   int
	PayloadBytes int64
	Entries      []Entry
}

// Size returns the bytes that the frame occupies in its file.
func (f *Frame) Size() int64 { return frameBytes(f.tableBytes, f.PayloadBytes) }

// frameBytes is the size of a frame, a multiple of the block.
func frameBytes(table int, payload int64) int64 {
	n := HeaderBytes + int64(table) + payload
	return (n + BlockBytes - 1) / BlockBytes * BlockBytes
}

// encode writes header and table to b, which must be large enough.
func (f *Frame) encode(b []byte) {
	copy(b, magic)
	copy(b[8:], f.Id[:])
	binary.BigEndian.PutUint64(b[24:], f.Seq)
	binary.BigEndian.PutUint64(b[32:], f.Tail)
	binary.BigEndian.PutUint32(b[40:], uint32(len(f.Entries)))
	binary.BigEndian.PutUint32(b[44:], uint32(f.tableBytes))
	binary.BigEndian.PutUint32(b[48:], f.Overlaps)
	binary.BigEndian.PutUint32(b[52:], uint32(f.PayloadBytes))
	at := HeaderBytes
	for i := range f.Entries {
		e := &f.Entries[i]
		b[at], b[at+1] = e.Kind, byte(len(e.Name))
		copy(b[at+2:], e.TopicID[:])
		binary.BigEndian.PutUint64(b[at+18:], uint64(e.Base))
		binary.BigEndian.PutUint64(b[at+26:], uint64(e.Position))
		binary.BigEndian.PutUint32(b[at+34:], uint32(e.Length))
		binary.BigEndian.PutUint32(b[at+38:], e.crc)
		at += entryBytes + copy(b[at+entryBytes:], e.Name)
	}
	crc := crc32.Update(0, ondisk.Castagnoli, b[:56])
	binary.BigEndian.PutUint32(b[56:], crc32.Update(crc, ondisk.Castagnoli, b[HeaderBytes:at]))
}

// errNoFrame means that a position holds no frame, or an incomplete frame.
var errNoFrame = errors.New("no complete journal frame")

// readFrame reads the header and table, but not the payload, of the frame at off in a file of
// size bytes. It returns errNoFrame if there is no valid frame; other errors are I/O errors.
func readFrame(f vfs.File, off, size int64) (frame Frame, err error) {
	var head [HeaderBytes]byte
	if off+BlockBytes > size {
		return frame, errNoFrame
	}
	if err := ondisk.ReadFull(f, head[:], off, place.OnWorker); err != nil {
		return frame, err
	}
	if string(head[:8]) != magic {
		return frame, errNoFrame
	}
	frame.Id = [16]byte(head[8:])
	frame.Seq, frame.Tail = binary.BigEndian.Uint64(head[24:]), binary.BigEndian.Uint64(head[32:])
	count, table, payload := binary.BigEndian.Uint32(head[40:]), binary.BigEndian.Uint32(head[44:]), binary.BigEndian.Uint32(head[52:])
	frame.Overlaps = binary.BigEndian.Uint32(head[48:])
	if table > maxTableBytes || uint64(count)*entryBytes > uint64(table) ||
		off+frameBytes(int(table), int64(payload)) > size {
		return frame, errNoFrame
	}
	frame.tableBytes, frame.PayloadBytes = int(table), int64(payload)
	b := make([]byte, table)
	if err := ondisk.ReadFull(f, b, off+HeaderBytes, place.OnWorker); err != nil {
		return frame, err
	}
	crc := crc32.Update(0, ondisk.Castagnoli, head[:56])
	if crc32.Update(crc, ondisk.Castagnoli, b) != binary.BigEndian.Uint32(head[56:]) && !planted.Is(planted.JournalUnchecked) {
		return frame, errNoFrame
	}
	if frame.Entries, err = parseTable(b, int(count), frame.PayloadBytes); err != nil {
		return frame, err
	}
	return frame, nil
}

// parseTable parses a table. It validates the sizes even though the checksum matched.
func parseTable(b []byte, count int, payload int64) ([]Entry, error) {
	entries := make([]Entry, 0, count)
	for range count {
		if len(b) < entryBytes || len(b) < entryBytes+int(b[1]) {
			return nil, fmt.Errorf("%w: the frame's entry table is too short", errNoFrame)
		}
		e := Entry{
			Kind: b[0], TopicID: [16]byte(b[2:]),
			Base: int64(binary.BigEndian.Uint64(b[18:])), Position: int64(binary.BigEndian.Uint64(b[26:])),
			Length: int64(binary.BigEndian.Uint32(b[34:])), crc: binary.BigEndian.Uint32(b[38:]),
			Name: string(b[entryBytes : entryBytes+int(b[1])]),
		}
		b = b[e.bytes():]
		payload -= e.Length
		if _, ok := ondisk.ParsePartitionDir(e.Name); !ok || e.Kind != kindWrite && e.Kind != KindInvalidate ||
			e.Base < 0 || e.Position < 0 || e.Position+e.Length < 0 || payload < 0 || e.Kind == KindInvalidate && e.Length > 0 {
			return nil, fmt.Errorf("%w: invalid entry for %q", errNoFrame, e.Name)
		}
		entries = append(entries, e)
	}
	if len(b) > 0 || payload != 0 {
		return nil, fmt.Errorf("%w: the frame's entry sizes do not match its header", errNoFrame)
	}
	return entries, nil
}
