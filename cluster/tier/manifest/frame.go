package manifest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"kserver/protocol/flexible"
)

var (
	// ErrCorrupt means that an object is not what was written: it is truncated, altered or misplaced.
	ErrCorrupt = errors.New("damaged object")
	// ErrNewerFormat means that an object is intact, but was written by a later release.
	ErrNewerFormat = errors.New("written in the format of a later release")
)

// The largest objects that are read, in bytes.
const (
	MaxManifestBytes = 16 << 20
	MaxPageBytes     = 1 << 20
	MaxIndexBytes    = 256 << 20
)

const (
	formatVersion = 1

	manifestMagic = "KTMF"
	pageMagic     = "KTPG"
	indexMagic    = "KTIX"

	headBytes = 6
	crcBytes  = 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// UpdateCRC adds b to a CRC-32C. The checksum of no bytes is 0.
func UpdateCRC(crc uint32, b []byte) uint32 { return crc32.Update(crc, castagnoli, b) }

func beginFrame(magic string) []byte { return flexible.AppendInt16([]byte(magic), formatVersion) }

func endFrame(b []byte) []byte { return endTaggedFrame(b, new(flexible.TagWriter)) }

func endTaggedFrame(b []byte, tags *flexible.TagWriter) []byte {
	b = tags.AppendTo(b)
	return binary.BigEndian.AppendUint32(b, UpdateCRC(0, b))
}

// frameCRC returns the checksum that ends a frame.
func frameCRC(b []byte) uint32 { return binary.BigEndian.Uint32(b[len(b)-crcBytes:]) }

// decodeFrame verifies a frame and calls body to read its fields.
func decodeFrame(b []byte, magic string, body func(*flexible.Reader)) error {
	return decodeTaggedFrame(b, magic, body, nil)
}

// decodeTaggedFrame is decodeFrame for a body with tagged fields; see flexible.Reader.Tags.
func decodeTaggedFrame(b []byte, magic string, body func(*flexible.Reader), tags func(uint64, *flexible.Reader) bool) error {
	if len(b) < headBytes+crcBytes || string(b[:len(magic)]) != magic {
		return fmt.Errorf("%w: its %d bytes do not begin with a %s header", ErrCorrupt, len(b), magic)
	}
	if crc := UpdateCRC(0, b[:len(b)-crcBytes]); crc != frameCRC(b) {
		return fmt.Errorf("%w: its checksum is %08x, expected %08x", ErrCorrupt, crc, frameCRC(b))
	}
	if version := binary.BigEndian.Uint16(b[len(magic):]); version != formatVersion {
		return fmt.Errorf("%w: version %d", ErrNewerFormat, version)
	}
	r := flexible.NewReader(b[headBytes : len(b)-crcBytes])
	body(r)
	r.Tags(tags)
	if err := r.Finish(); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return nil
}

func appendInt64s(b []byte, values ...int64) []byte {
	for _, v := range values {
		b = flexible.AppendInt64(b, v)
	}
	return b
}

func appendArray[T any](b []byte, values []T, appendOne func(T, []byte) []byte) []byte {
	b = flexible.AppendLength(b, len(values))
	for _, v := range values {
		b = appendOne(v, b)
	}
	return b
}

// readArray reads an array whose elements take at least size bytes each. An empty array is nil.
func readArray[T any](r *flexible.Reader, size int, readOne func(*flexible.Reader) T) []T {
	n := r.Length(size)
	if n == 0 {
		return nil
	}
	values := make([]T, n)
	for i := range values {
		values[i] = readOne(r)
	}
	return values
}
