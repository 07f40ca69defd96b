package protocol

import "encoding/binary"

// decoder reads a request body from b. After the first error, ok is false and all results are
// meaningless. It is the basis of the Produce and Fetch decoders on the hot path, which reuse their
// memory and accept the same bodies as Check.
type decoder struct {
	checker
	limit int // maximum number of array elements
	b     []byte
	ok    bool
}

func newDecoder(flexible bool, limit int, body []byte) decoder {
	return decoder{checker: checker{flexible: flexible}, limit: min(limit, MaxElements), b: body, ok: true}
}

// take consumes and returns n bytes.
func (d *decoder) take(n int) []byte {
	if d.ok = d.ok && n <= len(d.b); !d.ok {
		return nil
	}
	p := d.b[:n:n]
	d.b = d.b[n:]
	return p
}

func (d *decoder) int8() int8 {
	if p := d.take(1); d.ok {
		return int8(p[0])
	}
	return 0
}

func (d *decoder) int32() int32 {
	if p := d.take(4); d.ok {
		return int32(binary.BigEndian.Uint32(p))
	}
	return 0
}

func (d *decoder) int64() int64 {
	if p := d.take(8); d.ok {
		return int64(binary.BigEndian.Uint64(p))
	}
	return 0
}

// bytes reads nullable bytes or a nullable string; null is returned as nil. classic is the size of
// the length field in non-flexible versions.
func (d *decoder) bytes(classic int) []byte {
	if !d.ok {
		return nil
	}
	var n int
	if n, d.b, d.ok = d.length(d.b, classic); !d.ok || n < 0 {
		return nil
	}
	return d.take(n)
}

// nullableString reads a string; null is returned as nil.
func (d *decoder) nullableString() []byte {
	p := d.bytes(2)
	d.ok = d.ok && d.addString(len(p))
	return p
}

// string reads a string that must not be null.
func (d *decoder) string() []byte {
	p := d.nullableString()
	d.ok = d.ok && p != nil
	return p
}

// count reads an array length and counts the elements against the limits. A null array has length 0.
func (d *decoder) count() int {
	if !d.ok {
		return 0
	}
	var n int
	if n, d.b, d.ok = d.length(d.b, 4); !d.ok || n <= 0 {
		return 0
	}
	if n > len(d.b) { // an element takes at least one byte
		d.ok = false
		return 0
	}
	if !d.addElements(n) || d.elements > d.limit {
		d.ok = false
	}
	return n
}

// tagged consumes and returns the tagged fields that end a structure in a flexible version.
func (d *decoder) tagged(known []tag) []byte {
	if !d.ok || !d.flexible {
		return nil
	}
	begin := d.b
	if d.b, d.ok = d.tags(known, d.b); !d.ok {
		return nil
	}
	return begin[:len(begin)-len(d.b)]
}

// taggedField returns the value of one tagged field, or nil if it is absent. If the tag is
// repeated, the last value wins.
func taggedField(tagged []byte, number uint32) (value []byte) {
	count, b, _ := uvarint(tagged)
	for range count {
		var at, size uint32
		at, b, _ = uvarint(b)
		size, b, _ = uvarint(b)
		if at == number {
			value = b[:size]
		}
		b = b[size:]
	}
	return value
}

// more extends s by one element and returns a pointer to it. The element may hold stale data from
// an earlier use.
func more[T any](s []T) ([]T, *T) {
	if len(s) < cap(s) {
		s = s[:len(s)+1]
	} else {
		var zero T
		s = append(s, zero)
	}
	return s, &s[len(s)-1]
}
