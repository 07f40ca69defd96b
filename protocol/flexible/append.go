package flexible

import (
	"encoding/binary"
	"math"
)

// AppendBool appends a bool.
func AppendBool(dst []byte, v bool) []byte {
	if v {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// AppendInt16 appends an int16.
func AppendInt16(dst []byte, v int16) []byte { return binary.BigEndian.AppendUint16(dst, uint16(v)) }

// AppendInt32 appends an int32.
func AppendInt32(dst []byte, v int32) []byte { return binary.BigEndian.AppendUint32(dst, uint32(v)) }

// AppendInt64 appends an int64.
func AppendInt64(dst []byte, v int64) []byte { return binary.BigEndian.AppendUint64(dst, uint64(v)) }

// AppendLength appends the length of an array, whose elements follow.
func AppendLength(dst []byte, n int) []byte { return binary.AppendUvarint(dst, uint64(n)+1) }

// AppendString appends a string.
func AppendString(dst []byte, s string) []byte {
	return append(AppendLength(dst, len(s)), s...)
}

// AppendNullableString appends a string, null for nil.
func AppendNullableString(dst []byte, s *string) []byte {
	if s == nil {
		return append(dst, 0)
	}
	return AppendString(dst, *s)
}

// AppendClassicString appends a string in the non-flexible encoding. It panics if the string is
// longer than 32767 bytes; callers must reject such names first.
func AppendClassicString(dst []byte, s string) []byte {
	if len(s) > math.MaxInt16 {
		panic("flexible: a string in a non-flexible field is longer than 32767 bytes")
	}
	return append(AppendInt16(dst, int16(len(s))), s...)
}

// AppendBytes appends a byte array, null for nil.
func AppendBytes(dst, b []byte) []byte {
	if b == nil {
		return append(dst, 0)
	}
	return append(AppendLength(dst, len(b)), b...)
}

// AppendStrings appends an array; nil is empty.
func AppendStrings(dst []byte, v []string) []byte {
	dst = AppendLength(dst, len(v))
	for _, s := range v {
		dst = AppendString(dst, s)
	}
	return dst
}

// AppendInt32s appends an array; nil is empty.
func AppendInt32s(dst []byte, v []int32) []byte {
	dst = AppendLength(dst, len(v))
	for _, n := range v {
		dst = AppendInt32(dst, n)
	}
	return dst
}

// AppendUUIDs appends an array; nil is empty.
func AppendUUIDs[T ~[16]byte](dst []byte, v []T) []byte {
	dst = AppendLength(dst, len(v))
	for _, u := range v {
		dst = append(dst, u[:]...)
	}
	return dst
}

// TagWriter collects the tagged fields of a structure. They must be added in ascending tag order.
type TagWriter struct {
	b []byte
	n int
}

// Add appends one field.
func (w *TagWriter) Add(tag int, value []byte) {
	w.n++
	w.b = binary.AppendUvarint(w.b, uint64(tag))
	w.b = binary.AppendUvarint(w.b, uint64(len(value)))
	w.b = append(w.b, value...)
}

// AppendTo ends a structure with the collected fields.
func (w *TagWriter) AppendTo(dst []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(w.n)), w.b...)
}

// NoTags ends a structure without tagged fields.
func NoTags(dst []byte) []byte { return append(dst, 0) }
