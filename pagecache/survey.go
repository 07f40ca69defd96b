package pagecache

import "sync"

// surveyAhead is how many pieces ahead of a read are probed: 8 MiB, which is more than any usual
// read_ahead_kb.
const surveyAhead = 32

// survey records which pieces ahead of a reader were cold before the reader came near. By the time
// a piece is read, the kernel's read-ahead has already loaded it, so it looks like a piece that
// others use. Only pieces that were cold may be dropped after the reader has passed them.
type survey struct {
	mu   sync.Mutex // held during system calls, which do not wait for the device
	end  int64      // index of the first piece not yet probed
	cold uint64     // bit i: piece end-1-i was cold
}

// wasCold reports whether a piece was cold, and probes the pieces ahead of it. Call it before the
// piece is read.
func (s *survey) wasCold(d disk, fd int, index int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if index > s.end {
		s.end, s.cold = index, 0
	}
	for ; s.end <= index+surveyAhead; s.end++ {
		s.cold <<= 1
		if d.absent(fd, s.end<<pieceShift, pieceBytes) {
			s.cold |= 1
		}
	}
	return s.cold>>(s.end-1-index)&1 == 1
}
