package uring

import (
	"errors"
	"fmt"
	"sync/atomic"
	"unsafe"
)

// maxBuffers is the kernel's limit on the number of buffers in a group.
const maxBuffers = 1 << 15

// Buffers is a group of equally sized receive buffers, provided to the kernel through a shared ring
// (Linux 5.19). A completion names the buffer it filled, and the caller owns that buffer until Put.
// Use Buffers only on the thread of its Ring.
type Buffers struct {
	ring  *Ring
	group uint16
	size  int
	slots []byte // the shared ring
	data  []byte
	n     int
	tail  uint16
}

// NewBuffers provides n (a power of two up to 32768) buffers of size bytes each
// as the given group. The memory is touched only as the kernel fills it.
func (r *Ring) NewBuffers(group uint16, n, size int) (*Buffers, error) {
	if n <= 0 || n > maxBuffers || n&(n-1) != 0 || size <= 0 {
		return nil, fmt.Errorf("uring: %d buffers of %d bytes: want a power of two up to %d", n, size, maxBuffers)
	}
	b := &Buffers{ring: r, group: group, size: size, n: n}
	var err error
	if b.slots, err = Map(n * int(unsafe.Sizeof(bufferEntry{}))); err != nil {
		return nil, err
	}
	if b.data, err = Map(n * size); err != nil {
		return nil, errors.Join(err, Unmap(b.slots))
	}
	reg := bufferRingReg{addr: addressOf(b.slots), entries: uint32(n), group: group}
	if err := r.registerBuffers(&reg); err != nil {
		return nil, errors.Join(fmt.Errorf("uring: registering %d buffers: %w", n, err), Unmap(b.slots), Unmap(b.data))
	}
	for id := range n {
		b.Put(uint16(id))
	}
	b.Publish()
	return b, nil
}

// Bytes returns the first n bytes of buffer id.
func (b *Buffers) Bytes(id uint16, n int) []byte {
	at := int(id) * b.size
	return b.data[at : at+n : at+b.size]
}

// Put returns a buffer to the group; the kernel sees it after Publish. Returning a buffer twice
// corrupts the group.
func (b *Buffers) Put(id uint16) {
	at := (int(b.tail) & (b.n - 1)) * int(unsafe.Sizeof(bufferEntry{}))
	e := (*bufferEntry)(unsafe.Pointer(&b.slots[at]))
	e.addr = addressOf(b.data[int(id)*b.size:])
	e.len = uint32(b.size)
	e.id = id
	b.tail++
}

// Publish makes the buffers returned by Put visible to the kernel, with the required memory
// ordering. The 16-bit tail shares a 32-bit word with the ID of the first entry. The kernel never
// writes that ID, so one atomic store of the whole word is safe.
func (b *Buffers) Publish() {
	const word = unsafe.Offsetof(bufferEntry{}.id)
	first := *(*uint16)(unsafe.Pointer(&b.slots[word]))
	var w uint32
	*(*[2]uint16)(unsafe.Pointer(&w)) = [2]uint16{first, b.tail}
	atomic.StoreUint32((*uint32)(unsafe.Pointer(&b.slots[word])), w)
}

// Close unregisters the group and unmaps its memory. No receive may be armed on it.
func (b *Buffers) Close() error {
	reg := bufferRingReg{group: b.group}
	return errors.Join(b.ring.unregisterBuffers(&reg), Unmap(b.slots), Unmap(b.data))
}
