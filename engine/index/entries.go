package index

import "encoding/binary"

// Entry sizes of Kafka's index files.
const (
	OffsetEntryBytes = 8
	TimeEntryBytes   = 12
)

// OffsetEntry maps the last offset of a batch to the position of its first byte. Kafka's OffsetIndex.
type OffsetEntry struct {
	RelOffset int32 // last offset of the batch minus the segment's base offset
	Position  int32
}

// TimeEntry means that no record up to and including RelOffset is newer than Timestamp. Kafka's
// TimeIndex.
type TimeEntry struct {
	Timestamp int64 // ms
	RelOffset int32
}

// Codec defines the encoding and the order of one kind of index entry.
type Codec[E any] struct {
	kind   Kind
	Suffix string
	Size   int
	append func(dst []byte, e E) []byte
	Decode func(src []byte) E
	// Follows reports whether next may come after prev.
	Follows func(prev, next E) bool
}

// OffsetCodec describes the offset index.
var OffsetCodec = Codec[OffsetEntry]{
	kind: Offset, Suffix: ".index", Size: OffsetEntryBytes,
	append: func(dst []byte, e OffsetEntry) []byte {
		return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(dst, uint32(e.RelOffset)), uint32(e.Position))
	},
	Decode: func(src []byte) OffsetEntry {
		return OffsetEntry{int32(binary.BigEndian.Uint32(src)), int32(binary.BigEndian.Uint32(src[4:]))}
	},
	Follows: func(prev, next OffsetEntry) bool {
		return next.RelOffset > prev.RelOffset && next.Position > prev.Position
	},
}

// TimeCodec describes the time index.
var TimeCodec = Codec[TimeEntry]{
	kind: Time, Suffix: ".timeindex", Size: TimeEntryBytes,
	append: func(dst []byte, e TimeEntry) []byte {
		return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(dst, uint64(e.Timestamp)), uint32(e.RelOffset))
	},
	Decode: func(src []byte) TimeEntry {
		return TimeEntry{int64(binary.BigEndian.Uint64(src)), int32(binary.BigEndian.Uint32(src[8:]))}
	},
	Follows: func(prev, next TimeEntry) bool {
		return next.Timestamp > prev.Timestamp && next.RelOffset >= prev.RelOffset
	},
}

// Kind distinguishes a segment's offset index from its time index.
type Kind int

// The kinds of index files.
const (
	Offset Kind = iota
	Time
)
