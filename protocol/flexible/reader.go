package flexible

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// ErrMalformed means that a record does not match its schema.
var ErrMalformed = errors.New("malformed record")

// Reader reads the fields of a record in order. After the first error it returns zero values, so
// the caller needs to check Err only at the end. Only the result of Take aliases the record's
// bytes.
type Reader struct {
	b   []byte
	err error
}

// NewReader returns a Reader for b.
func NewReader(b []byte) *Reader { return &Reader{b: b} }

// Err is the first error, which wraps ErrMalformed.
func (r *Reader) Err() error { return r.err }

// Len is the number of bytes not read yet.
func (r *Reader) Len() int { return len(r.b) }

// Finish returns the first error. Unread bytes count as an error.
func (r *Reader) Finish() error {
	if len(r.b) > 0 {
		r.Fail("%d trailing bytes", len(r.b))
	}
	return r.err
}

// Fail records an error that the caller has found, unless the Reader already has an error.
func (r *Reader) Fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
		r.b = nil
	}
}

// Take returns the next n bytes without copying them, or nil after an error. what names the field
// in error messages.
func (r *Reader) Take(n uint64, what string) []byte {
	if n > uint64(len(r.b)) {
		r.Fail("%s needs %d bytes, but only %d remain", what, n, len(r.b))
		return nil
	}
	p := r.b[:n]
	r.b = r.b[n:]
	return p
}

// Uvarint reads an unsigned varint of at most 32 bits.
func (r *Reader) Uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 || v > math.MaxUint32 {
		r.Fail("bad varint")
		return 0
	}
	r.b = r.b[n:]
	return v
}

// Int8 reads an int8.
func (r *Reader) Int8() int8 {
	if p := r.Take(1, "int8"); p != nil {
		return int8(p[0])
	}
	return 0
}

// Bool reads a byte; every value but 0 is true.
func (r *Reader) Bool() bool { return r.Int8() != 0 }

// Int16 reads an int16.
func (r *Reader) Int16() int16 {
	if p := r.Take(2, "int16"); p != nil {
		return int16(binary.BigEndian.Uint16(p))
	}
	return 0
}

// Int32 reads an int32.
func (r *Reader) Int32() int32 {
	if p := r.Take(4, "int32"); p != nil {
		return int32(binary.BigEndian.Uint32(p))
	}
	return 0
}

// Int64 reads an int64.
func (r *Reader) Int64() int64 {
	if p := r.Take(8, "int64"); p != nil {
		return int64(binary.BigEndian.Uint64(p))
	}
	return 0
}

// UUID reads a uuid.
func (r *Reader) UUID() (u [16]byte) {
	copy(u[:], r.Take(16, "uuid"))
	return u
}

// NullableString reads a string, nil for null.
func (r *Reader) NullableString() *string {
	n := r.Uvarint()
	if n == 0 {
		return nil
	}
	s := string(r.Take(n-1, "string"))
	return &s
}

// String reads a string that must not be null.
func (r *Reader) String() string {
	s := r.NullableString()
	if s == nil {
		r.Fail("null string")
		return ""
	}
	return *s
}

// ClassicString reads a non-null string in the non-flexible encoding.
func (r *Reader) ClassicString() string {
	n := r.Int16()
	if n < 0 {
		r.Fail("null string")
		return ""
	}
	return string(r.Take(uint64(n), "string"))
}

// Bytes reads a byte array, nil for null.
func (r *Reader) Bytes() []byte {
	n := r.Uvarint()
	if n == 0 {
		return nil
	}
	return append([]byte{}, r.Take(n-1, "bytes")...)
}

// Array reads the length of an array whose elements take at least size bytes each; ok is false for
// null.
func (r *Reader) Array(size int) (n int, ok bool) {
	v := r.Uvarint()
	if v == 0 {
		return 0, false
	}
	if v-1 > uint64(len(r.b)/size) {
		r.Fail("array of %d elements does not fit in the remaining %d bytes", v-1, len(r.b))
		return 0, false
	}
	return int(v - 1), true
}

// Length is like Array, but fails on a null array.
func (r *Reader) Length(size int) int {
	n, ok := r.Array(size)
	if !ok {
		r.Fail("null array")
	}
	return n
}

// Int32s reads an array that must not be null.
func (r *Reader) Int32s() []int32 {
	out := r.NullableInt32s()
	if out == nil {
		r.Fail("null array")
	}
	return out
}

// NullableInt32s reads an array. It returns nil for null, and a non-nil slice for an empty array.
func (r *Reader) NullableInt32s() []int32 {
	n, ok := r.Array(4)
	if !ok {
		return nil
	}
	out := make([]int32, n)
	for i := range out {
		out[i] = r.Int32()
	}
	return out
}

// Strings reads a non-null array of non-null strings.
func (r *Reader) Strings() []string {
	out := make([]string, r.Length(1))
	for i := range out {
		out[i] = r.String()
	}
	return out
}

// UUIDs reads an array. It returns nil for null, and a non-nil slice for an empty array.
func UUIDs[T ~[16]byte](r *Reader) []T {
	n, ok := r.Array(16)
	if !ok {
		return nil
	}
	out := make([]T, n)
	for i := range out {
		out[i] = r.UUID()
	}
	return out
}

// Tags reads the tagged fields that end a structure. It calls known for each field; known reads the
// value from f, or returns false to skip an unknown tag. If known is nil, all fields are skipped.
func (r *Reader) Tags(known func(tag uint64, f *Reader) bool) {
	last := -1
	for n := r.Uvarint(); n > 0 && r.err == nil; n-- {
		tag := r.Uvarint()
		f := &Reader{b: r.Take(r.Uvarint(), "tagged field")}
		if r.err == nil && int(tag) <= last {
			r.Fail("tag %d follows tag %d: tags must be in ascending order", tag, last)
		}
		last = int(tag)
		if r.err != nil || known == nil || !known(tag, f) {
			continue
		}
		if err := f.Finish(); err != nil {
			r.Fail("tag %d: %v", tag, err)
		}
	}
}
