package vfs

import (
	"bytes"
	"maps"
)

const memPageBytes = 2048

// zeros is never written.
var zeros [1 << 20]byte

func isZero(p []byte) bool { return len(p) <= len(zeros) && bytes.Equal(p, zeros[:len(p)]) }

// frozen returns the present bytes of p. The caller must not modify them.
func frozen(p []byte) []byte {
	if isZero(p) {
		return zeros[:len(p)]
	}
	return bytes.Clone(p)
}

// memBytes is the content of a file. Crash tests copy mostly empty files thousands of times, so it is sparse, and clones share pages.
type memBytes struct {
	size int64
	// pages are replaced, never modified. A page may be short or missing: zeros follow it. None reaches beyond size.
	pages map[int64][]byte
}

func (b *memBytes) clone() memBytes { return memBytes{b.size, maps.Clone(b.pages)} }

// read fills p from the position off, which is below the size, and returns the number of bytes before the end.
func (b *memBytes) read(p []byte, off int64) int {
	p = p[:min(int64(len(p)), b.size-off)]
	for rest := p; len(rest) > 0; {
		page, at := b.pages[off/memPageBytes], int(off%memPageBytes)
		n := min(len(rest), memPageBytes-at)
		clear(rest[copy(rest[:n], page[min(at, len(page)):]):n])
		rest, off = rest[n:], off+int64(n)
	}
	return len(p)
}

// write keeps parts of p, which must be frozen.
func (b *memBytes) write(p []byte, off int64) {
	if b.size = max(b.size, off+int64(len(p))); b.pages == nil {
		b.pages = map[int64][]byte{}
	}
	for len(p) > 0 {
		i, at := off/memPageBytes, int(off%memPageBytes)
		old, n := b.pages[i], min(len(p), memPageBytes-at)
		switch {
		case at >= len(old) && isZero(p[:n]):
		case at == 0 && n >= len(old):
			b.pages[i] = p[:n]
		default:
			page := make([]byte, max(len(old), at+n))
			copy(page, old)
			copy(page[at:], p[:n])
			b.pages[i] = page
		}
		p, off = p[n:], off+int64(n)
	}
}

func (b *memBytes) resize(size int64) {
	if size < b.size {
		for i, page := range b.pages {
			if keep := size - i*memPageBytes; keep <= 0 {
				delete(b.pages, i)
			} else if keep < int64(len(page)) {
				b.pages[i] = page[:keep]
			}
		}
	}
	b.size = size
}
