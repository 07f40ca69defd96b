package netio

import (
	"fmt"
	"math/bits"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"kserver/internal/invariants"
)

// Sizes of the loop's memory.
const (
	minBlockBytes  = 512       // smallest block
	slabBlockBytes = 64 << 10  // largest block cut from a slab
	slabBytes      = 256 << 10 // address space mapped at a time for a size class
	slabClasses    = 8         // number of size classes: 512 B, 1 KiB, ... 64 KiB
	bigUnitBytes   = 64 << 10  // blocks above slabBlockBytes are multiples of this

	// hotClassBytes is how much free memory of one size class stays resident. Above this amount,
	// released blocks of a page or more are returned to the kernel and faulted in again on reuse.
	hotClassBytes = 1 << 20
	// keptBigBytes bounds the big blocks kept for reuse.
	keptBigBytes = 8 << 20
)

// trimInterval is the time between calls of arena.trim. A block that stays free is returned to the
// kernel after one to two intervals.
const trimInterval = 5 * time.Second

// arena is one loop's allocator for memory outside the Go heap. The kernel reads and writes this
// memory while no Go pointer to it is live, and the garbage collector need not scan it. Memory is
// mapped without being touched, so an unused size class costs only address space.
//
// A block is a slice with len == cap == the size of its class. Its owner must release exactly that
// slice. Only the loop's thread uses an arena.
type arena struct {
	pageBytes int          // the kernel's page size: 4, 16 or 64 KiB
	discard   func([]byte) // returns whole pages to the kernel

	hot   [slabClasses][][]byte // released blocks, resident
	cold  [slabClasses][][]byte // released blocks, given back to the kernel
	slab  [slabClasses][]byte   // rest of the current slab
	slabs [][]byte
	big   [][]byte // released big blocks, least recently released first
	bigN  int      // bytes in big
	inUse int64    // bytes of blocks handed out

	// idleHot and idleBig count the blocks at the start of hot and big that have been free since the last trim.
	idleHot [slabClasses]int
	idleBig int
}

func newArena() arena { return arena{pageBytes: os.Getpagesize(), discard: discardPages} }

func classOf(n int) int {
	if n <= minBlockBytes {
		return 0
	}
	return bits.Len(uint(n-1)) - bits.Len(uint(minBlockBytes-1))
}

// get returns a block of at least n bytes with unspecified content.
func (a *arena) get(n int) []byte {
	var b []byte
	if n > slabBlockBytes {
		b = a.getBig(n)
	} else {
		b = a.getSlab(classOf(n))
	}
	a.inUse += int64(len(b))
	return b
}

func (a *arena) getSlab(class int) []byte {
	if k := len(a.hot[class]) - 1; k >= 0 {
		b := a.hot[class][k]
		a.hot[class], a.idleHot[class] = a.hot[class][:k], min(a.idleHot[class], k)
		return b
	}
	if k := len(a.cold[class]) - 1; k >= 0 {
		b := a.cold[class][k]
		a.cold[class] = a.cold[class][:k]
		return b
	}
	if len(a.slab[class]) == 0 {
		s := mapMemory(slabBytes)
		a.slabs = append(a.slabs, s)
		a.slab[class] = s
	}
	size := minBlockBytes << class
	b := a.slab[class][:size:size]
	a.slab[class] = a.slab[class][size:]
	return b
}

func bigSize(n int) int { return (n + bigUnitBytes - 1) &^ (bigUnitBytes - 1) }

func (a *arena) getBig(n int) []byte {
	if b := a.takeKept(n); b != nil {
		return b
	}
	return mapMemory(bigSize(n))
}

// takeKept returns a cached big block that holds n bytes and is at most twice the needed size, or
// nil if there is none.
func (a *arena) takeKept(n int) []byte {
	size := bigSize(n)
	for i, b := range slices.Backward(a.big) {
		if len(b) >= size && len(b) <= 2*size {
			return a.removeBig(i)
		}
	}
	return nil
}

// removeBig takes the block at index i out of the cache of big blocks.
func (a *arena) removeBig(i int) []byte {
	b := a.big[i]
	a.big = slices.Delete(a.big, i, i+1)
	a.bigN -= len(b)
	if i < a.idleBig {
		a.idleBig--
	}
	return b
}

// put releases a block. b may be nil.
func (a *arena) put(b []byte) {
	if b == nil {
		return
	}
	if len(b) != cap(b) || len(b) < minBlockBytes {
		panic(fmt.Sprintf("netio: released an invalid block: len %d, cap %d", len(b), cap(b)))
	}
	poison(b)
	a.inUse -= int64(len(b))
	if len(b) > slabBlockBytes {
		a.putBig(b)
		return
	}
	class := classOf(len(b))
	if len(a.hot[class])*len(b) >= hotClassBytes && a.wholePages(class) {
		a.putCold(class, b)
		return
	}
	a.hot[class] = append(a.hot[class], b)
}

// wholePages reports whether the blocks of a class can be returned to the kernel. A block that is
// smaller than a page shares it with blocks that may be in use.
func (a *arena) wholePages(class int) bool { return minBlockBytes<<class >= a.pageBytes }

func (a *arena) putCold(class int, b []byte) {
	a.discard(b)
	a.cold[class] = append(a.cold[class], b)
}

// putBig caches a big block, and evicts the least recently released blocks to make space for it.
func (a *arena) putBig(b []byte) {
	if len(b) > keptBigBytes {
		unmapMemory(b)
		return
	}
	a.big = append(a.big, b)
	a.bigN += len(b)
	for a.bigN > keptBigBytes {
		unmapMemory(a.removeBig(0))
	}
}

// trim returns the blocks that have been free since the previous trim to the kernel. The blocks that
// a steady load reuses stay resident.
func (a *arena) trim() {
	for class, hot := range a.hot {
		if !a.wholePages(class) {
			continue
		}
		idle := a.idleHot[class]
		for _, b := range hot[:idle] {
			a.putCold(class, b)
		}
		a.hot[class], a.idleHot[class] = slices.Delete(hot, 0, idle), len(hot)-idle
	}
	for a.idleBig > 0 {
		unmapMemory(a.removeBig(0))
	}
	a.idleBig = len(a.big)
}

// cached returns the bytes of the free blocks that are resident, and the part of them that trim can return.
func (a *arena) cached() (all, trimmable int) {
	all, trimmable = a.bigN, a.bigN
	for class := range a.hot {
		n := len(a.hot[class]) * (minBlockBytes << class)
		all += n
		if a.wholePages(class) {
			trimmable += n
		}
	}
	return all, trimmable
}

// grow returns a block of at least n bytes that begins with the first used bytes of b, and releases
// b. most (at least n) is the expected final size. A cached big block of that size is preferred,
// because its memory is already resident. Otherwise, if b is a big block, it is remapped instead of
// copied.
func (a *arena) grow(b []byte, used, n, most int) []byte {
	if most > slabBlockBytes {
		if kept := a.takeKept(most); kept != nil {
			a.inUse += int64(len(kept))
			copy(kept, b[:used])
			a.put(b)
			return kept
		}
	}
	if len(b) > slabBlockBytes {
		size := bigSize(n)
		nb, err := unix.Mremap(b, size, unix.MREMAP_MAYMOVE)
		if err != nil {
			panic(fmt.Sprintf("netio: mremap %d bytes to %d: %v", len(b), size, err))
		}
		a.inUse += int64(size - len(b))
		return nb[:size:size]
	}
	nb := a.get(n)
	copy(nb, b[:used])
	a.put(b)
	return nb
}

// close unmaps all slabs and cached big blocks. Slab blocks that are still in use become invalid.
func (a *arena) close() {
	for _, s := range a.slabs {
		unmapMemory(s)
	}
	for _, b := range a.big {
		unmapMemory(b)
	}
	*a = arena{}
}

// mapMemory maps n bytes of private memory without touching it. It panics if the process is out of
// address space or over its limits; the Go runtime also treats that as fatal.
func mapMemory(n int) []byte {
	b, err := unix.Mmap(-1, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
	if err != nil {
		panic(fmt.Sprintf("netio: mmap of %d bytes: %v", n, err))
	}
	return b
}

// discardPages frees the pages of b, which then read as zeros. The kernel rounds the length up to
// whole pages. If the call fails, the pages stay resident, which is harmless.
func discardPages(b []byte) { _ = unix.Madvise(b, unix.MADV_DONTNEED) }

func unmapMemory(b []byte) {
	if err := unix.Munmap(b); err != nil {
		panic(fmt.Sprintf("netio: munmap of %d bytes: %v", len(b), err))
	}
}

// poisonByte is the pattern written over released memory.
const poisonByte = 0xDB

// poison overwrites released memory in the checked build, so that a use after release reads garbage.
// The race detector cannot see the kernel's accesses.
func poison(b []byte) {
	if invariants.Enabled {
		for i := range b {
			b[i] = poisonByte
		}
	}
}
