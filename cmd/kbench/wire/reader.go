package wire

import (
	"cmp"
	"errors"
	"io"
	"net"
	"syscall"
)

// truncateThreshold is the minimum number of bytes to discard in the kernel. From this size on, the
// extra system call is cheaper than copying the bytes into the buffer.
const truncateThreshold = 32 << 10

// reader is a buffered reader that decodes Kafka's primitive types, never reads past the frame it is in, and drops
// bytes without copying them. After its first error in a frame, it reads nothing, and returns zeros.
type reader struct {
	c     io.Reader
	raw   syscall.RawConn // nil when the connection has no descriptor
	buf   []byte
	r, w  int
	limit int // bytes of the current frame not consumed yet
	err   error
}

var errFrameEnd = errors.New("response ends inside a field")

func (r *reader) init(c io.Reader, size int) {
	r.c, r.buf = c, make([]byte, size)
	if tcp, ok := c.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			r.raw = raw
		}
	}
}

// has reports whether n more bytes may be read.
func (r *reader) has(n int) bool {
	if r.err == nil && n > r.limit {
		r.err = errFrameEnd
	}
	return r.err == nil
}

// peek returns the next n bytes without consuming them. They are valid until the next call. n must not exceed the
// buffer.
func (r *reader) peek(n int) []byte {
	if r.r+n > len(r.buf) {
		r.w = copy(r.buf, r.buf[r.r:r.w])
		r.r = 0
	}
	for r.has(n) && r.w-r.r < n {
		m, err := r.c.Read(r.buf[r.w:])
		r.w += m
		if r.w-r.r < n {
			r.err = unexpected(err, r.w-r.r)
		}
	}
	if r.err != nil {
		return make([]byte, n)
	}
	return r.buf[r.r : r.r+n]
}

// take is like peek, but consumes the bytes.
func (r *reader) take(n int) []byte {
	b := r.peek(n)
	r.skip(n)
	return b
}

// full fills p.
func (r *reader) full(p []byte) error {
	if r.has(len(p)) {
		n := copy(p, r.buf[r.r:r.w])
		m, err := io.ReadFull(r.c, p[n:])
		r.r, r.limit, r.err = r.r+n, r.limit-len(p), unexpected(err, n+m)
	}
	return r.err
}

// skip drops n bytes.
func (r *reader) skip(n int) {
	for r.has(n) {
		have := min(n, r.w-r.r)
		r.r, r.limit, n = r.r+have, r.limit-have, n-have
		if n == 0 {
			return
		}
		r.r, r.w = 0, 0
		if n >= truncateThreshold && r.raw != nil {
			_, r.err = Drop(r.raw, r.buf, n)
			r.limit -= n
			return
		}
		m, err := io.ReadAtLeast(r.c, r.buf, 1)
		r.w, r.err = m, unexpected(err, 1)
	}
}

// unexpected turns an end of stream in the middle of a frame into io.ErrUnexpectedEOF.
func unexpected(err error, have int) error {
	if err == io.EOF && have > 0 {
		return io.ErrUnexpectedEOF
	}
	return err
}

// uvarint reads an unsigned varint of at most 32 bits, the only kind in Kafka's compact types.
func (r *reader) uvarint() int {
	v := 0
	for shift := 0; shift < 35; shift += 7 {
		b := r.take(1)[0]
		v |= int(b&0x7f) << shift
		if b < 0x80 && v < 1<<32 {
			return v
		}
	}
	r.err = cmp.Or(r.err, errors.New("varint is longer than 32 bits"))
	return 0
}

// compactLen reads the length of a compact string, bytes or array; null is 0.
func (r *reader) compactLen() int {
	if n := r.uvarint() - 1; n > 0 && r.has(n) {
		return n
	}
	return 0
}

func (r *reader) skipTags() {
	for n := r.uvarint(); n > 0 && r.err == nil; n-- {
		r.uvarint()
		r.skip(r.uvarint())
	}
}
