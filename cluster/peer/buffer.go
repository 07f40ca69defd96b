package peer

import (
	"sync"
	"weak"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Buffer is memory that a series of large responses reuses, so that they need not be allocated and
// cleared one by one. It holds its memory weakly: the garbage collector takes it back if no response is
// in use, so a caller that has become idle keeps nothing.
//
// The zero value is ready to use. Any goroutine may call its methods.
type Buffer struct {
	mu    sync.Mutex
	spare weak.Pointer[memory]
}

type memory struct {
	bytes []byte
	self  weak.Pointer[memory]
}

// BufferedRequest is a request whose response is read into a Buffer.
type BufferedRequest struct {
	kmsg.Request
	Buffer *Buffer
	// Small lets Send write the request itself. It must have at most a few kilobytes, and the caller must have the class to itself.
	Small bool
	// Loop, if not nil, reads the response and calls done, which then must not block. Each loop has its own connection of the class.
	Loop Loop
	// Connection is set with the response. It is equal for two responses only if one connection has carried both.
	Connection any

	lent *memory // holds the response
}

// Release lets a later response overwrite this one. Call it only if the request has returned a response,
// and when nothing refers to the bytes of that response any more. After an error, the connection may
// still be reading into the memory.
func (r *BufferedRequest) Release() {
	if r.lent == nil {
		return
	}
	r.Buffer.mu.Lock()
	defer r.Buffer.mu.Unlock()
	r.Buffer.spare, r.lent = r.lent.self, nil
}

// take returns memory of at least n bytes, which no other response uses until it is released.
func (b *Buffer) take(n int) *memory {
	b.mu.Lock()
	m := b.spare.Value()
	b.spare = weak.Pointer[memory]{}
	b.mu.Unlock()
	if m == nil || len(m.bytes) < n {
		m = &memory{bytes: make([]byte, n+n/4)} // the next response may be a little larger
		m.self = weak.Make(m)
	}
	return m
}

// frameFor returns n bytes to read the response to req into.
func frameFor(req kmsg.Request, n int) []byte {
	r, ok := req.(*BufferedRequest)
	if !ok {
		return make([]byte, n)
	}
	r.lent = r.Buffer.take(n)
	return r.lent.bytes[:n:n]
}
