package pagecache

import (
	"reflect"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	// scanStep is the unit in which a Scan probes and evicts. It is a multiple of the largest folio, which is 2 MiB
	// with pages of 4 KiB: Drop ignores a folio that is partly outside its range.
	scanStep = 4 << 20
	// scanLead is how far ahead of its reader a Scan probes. It must exceed one read plus the kernel's read-ahead, which
	// reaches up to twice read_ahead_kb.
	scanLead = 32 << 20
)

// Scan lets a background task read a file sequentially, and leave the page cache as it was. It notes which pages are
// missing, and evicts only these once the reader has passed them.
//
// A probe just before each read would not work: the kernel's read-ahead has loaded those pages for the previous read, so they
// look like another reader's. The price of probing earlier is that a page is also evicted if another reader loads it in between.
//
// The zero value is ready for use. A Scan is not safe for concurrent use. It ignores errors, and a descriptor of -1.
type Scan struct {
	from, probed int64  // the bytes [from, probed) are probed and not yet evicted; both are at page boundaries
	cold         []span // the parts of them that were not cached, in order
}

// span is the bytes [from, to) of a file.
type span struct{ from, to int64 }

// MoveTo must be called before each read of the file fd, which has size bytes. off is where the read begins.
func (s *Scan) MoveTo(fd int, off, size int64) {
	if fd < 0 {
		return
	}
	passed := off - off%scanStep
	if passed < s.from {
		s.Finish(fd)
	}
	s.evictBelow(fd, passed)
	s.from, s.probed = passed, max(s.probed, passed)
	if to := min(passed+scanStep+scanLead, (size+pageBytes-1)/pageBytes*pageBytes); s.probed < to {
		s.probe(fd, to)
	}
}

// WasCold reports whether the page at off, the position of the last MoveTo, was missing before the scan.
func (s *Scan) WasCold(off int64) bool {
	return slices.ContainsFunc(s.cold, func(c span) bool { return c.from <= off && off < c.to })
}

// Finish evicts the rest of what the scan may have loaded. The Scan can then be used again.
func (s *Scan) Finish(fd int) {
	s.evictBelow(fd, s.probed)
	*s = Scan{}
}

func (s *Scan) evictBelow(fd int, end int64) {
	for len(s.cold) > 0 && s.cold[0].from < end {
		c := &s.cold[0]
		to := min(c.to, end)
		_ = Drop(fd, c.from, to-c.from) // a hint
		if c.from = to; c.from == c.to {
			s.cold = s.cold[1:]
		}
	}
}

// probe notes the missing pages from s.probed up to the position to.
func (s *Scan) probe(fd int, to int64) {
	for i, state := range pageStates(fd, s.probed, to-s.probed) {
		if state&1 != 0 {
			continue
		}
		at := s.probed + int64(i)*pageBytes
		if n := len(s.cold); n == 0 || s.cold[n-1].to < at {
			s.cold = append(s.cold, span{from: at})
		}
		s.cold[len(s.cold)-1].to = at + pageBytes
	}
	s.probed = to
}

// pageStates returns a byte for each page of a range of whole pages, or nil after an error. Its lowest bit is set if the page is
// cached. Unlike Resident, mincore(2) tells the pages apart, and never starts a read.
func pageStates(fd int, off, n int64) []byte {
	mapped, err := unix.Mmap(fd, off, int(n), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return nil
	}
	defer unix.Munmap(mapped)
	states := make([]byte, n/pageBytes) // on the heap, where it does not move, because its address is taken by reflection
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, reflect.ValueOf(mapped).Pointer(), uintptr(n), reflect.ValueOf(states).Pointer())
	runtime.KeepAlive(states)
	if errno != 0 {
		return nil
	}
	return states
}
