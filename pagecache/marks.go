package pagecache

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

const (
	// maxMarks limits the marks of a file. Adjacent marks merge, so only readers that are far apart need several.
	maxMarks = 16
	// unwatchedTime is how long the marks of a file last if nothing reports its use by other programs. It assumes that no page is
	// evicted, and read again by another program, within that time after this process wrote or verified it.
	unwatchedTime = time.Minute
	// verifyTime is the longest time from reading bytes to marking them. No page is assumed to be evicted so soon after its use.
	verifyTime = time.Second
	// lookAheadTime spaces the probes ahead of a reader that makes many small reads.
	lookAheadTime = time.Millisecond
)

// Marks remembers which bytes of a file this process has written or verified, for as long as the page cache holds those very bytes.
// They can be sent unread. A mark ends before its pages can come back from the disk:
//
//   - This process calls BeforeRead before each read of the file. That ends the marks of all missing pages that the read, or the
//     kernel's read-ahead after it, could load.
//   - Another program must open the file to read or change it, which ends all its marks; see watcher.
//
// A nil *Marks has no marks. No method waits for the disk.
type Marks struct {
	w  *watcher
	id int32 // of the watch, or 0; guarded by w.mu

	mu      sync.Mutex // taken after w.mu, and never held during a system call
	marks   []mark     // in order, and apart from each other
	oldest  time.Time  // when the first of them was added
	cleared time.Time  // when all marks last ended
	others  others
	ownUses int // calls of AsOwn that are running

	lookedAhead   span // the last probe ahead of a reader
	lookedAheadAt time.Time
}

// mark is a span of marked bytes, with the note that was given for its end.
type mark struct {
	span
	note int64
}

// NoNote is the note of a mark that has lost its end.
const NoNote = -1

// others is what is known about the use of a file by other programs.
type others uint8

const (
	othersUnknown others = iota // nothing reports it
	othersAbsent                // none has the file open, and the watcher reports the next
	othersSeen                  // one may have the file open
)

// Wrote marks the bytes [from, to), which were just written. Trusted returns the note when a mark ends at to.
func (m *Marks) Wrote(from, to, note int64) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.addLocked(mark{span{from, to}, note})
}

// Verified is Wrote for bytes that were read and verified. None was read before the time began, which comes from Now.
func (m *Marks) Verified(from, to, note int64, began time.Time) {
	if m == nil || from >= to {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.Recent(began) && !began.Before(m.cleared) {
		m.addLocked(mark{span{from, to}, note})
	}
}

// Now returns the time of the marks' clock.
func (m *Marks) Now() time.Time {
	if m == nil {
		return time.Time{}
	}
	return m.w.now()
}

// Recent reports whether the pages that were read at a time can be taken to be still cached.
func (m *Marks) Recent(read time.Time) bool { return m.Now().Sub(read) < verifyTime }

// CountVerified adds to Stats.VerifiedBytes.
func (m *Marks) CountVerified(bytes int64) {
	if m != nil {
		m.w.verifiedBytes.Add(uint64(bytes))
	}
}

func (m *Marks) addLocked(added mark) {
	if len(m.marks) == 0 {
		m.oldest = m.w.now()
	}
	first := 0
	for first < len(m.marks) && m.marks[first].to < added.from {
		first++
	}
	end := first
	for ; end < len(m.marks) && m.marks[end].from <= added.to; end++ {
		old := m.marks[end]
		added.from = min(added.from, old.from)
		if old.to > added.to {
			added.to, added.note = old.to, old.note
		}
	}
	m.marks = slices.Replace(m.marks, first, end, added)
	m.limitLocked()
}

// limitLocked ends the shortest mark if there is one too many.
func (m *Marks) limitLocked() {
	if len(m.marks) > maxMarks {
		shortest := slices.MinFunc(m.marks, func(a, b mark) int { return cmp.Compare(a.to-a.from, b.to-b.from) })
		m.marks = slices.DeleteFunc(m.marks, func(k mark) bool { return k == shortest })
	}
}

// Trusted returns the end of the mark that holds or ends at the position off, and its note. Of the n bytes at off, those below
// that end can be sent unread now. Trusted includes BeforeRead.
func (m *Marks) Trusted(fd int, off, n int64) (end, note int64, ok bool) {
	if m == nil {
		return 0, 0, false
	}
	// In this order: whoever has loaded a page that the probe finds has ended its mark, or opened the file, before that.
	m.BeforeRead(fd, off, n)
	m.w.drain()
	if m.state() == othersSeen {
		m.askForOthers(fd)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	// Without cachestat(2), this may be a sandbox that calls every page cached.
	timeless := m.others == othersAbsent && !noCachestat.Load()
	if m.others == othersSeen || (!timeless && len(m.marks) > 0 && m.w.now().Sub(m.oldest) >= unwatchedTime) {
		m.clearLocked()
	}
	for _, k := range m.marks {
		if k.from <= off && off <= k.to {
			return k.to, k.note, true
		}
	}
	return 0, 0, false
}

// BeforeRead must precede each system call that may load some of the n bytes at off from the disk.
func (m *Marks) BeforeRead(fd int, off, n int64) {
	if m == nil {
		return
	}
	end := off + n
	// The kernel reads ahead only from a page that is missing, or that nobody has read since it was loaded. A marked page is neither.
	if !m.endMissing(fd, span{off - off%pageBytes, end}) && m.mustLookAhead(end) {
		m.endMissing(fd, span{end, end + scanLead + pieceBytes})
	}
}

// mustLookAhead reports whether the marks after the position need a probe, and notes that they get one.
func (m *Marks) mustLookAhead(position int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.marks) == 0 || m.marks[len(m.marks)-1].to <= position {
		return false
	}
	now := m.w.now()
	near := m.lookedAhead.from <= position && position < m.lookedAhead.to
	if near && now.Sub(m.lookedAheadAt) < lookAheadTime {
		return false
	}
	m.lookedAhead, m.lookedAheadAt = span{position, position + pieceBytes}, now
	return true
}

// endMissing ends the marks within s that have lost a page. It reports whether all of s is still marked.
func (m *Marks) endMissing(fd int, s span) (marked bool) {
	var marks [maxMarks]mark
	m.mu.Lock()
	n := copy(marks[:], m.marks)
	m.mu.Unlock()
	for _, k := range marks[:n] {
		switch shared := (span{max(k.from, s.from), min(k.to, s.to)}); {
		case shared.from >= shared.to:
		case m.w.disk.complete(fd, shared.from, shared.to-shared.from):
			marked = shared == s
		default:
			m.endWithin(shared)
		}
	}
	return marked
}

// endWithin ends the marks of s.
func (m *Marks) endWithin(s span) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var left []mark
	for _, k := range m.marks {
		before, after := k, k
		if k.to > s.from {
			before.to, before.note = s.from, NoNote
		}
		after.from = max(k.from, s.to)
		left = append(left, before, after)
	}
	m.marks = slices.DeleteFunc(left, func(k mark) bool { return k.from >= k.to })
	m.limitLocked()
}

// Clear ends all marks.
func (m *Marks) Clear() {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.clearLocked()
}

func (m *Marks) clearLocked() { m.marks, m.cleared = m.marks[:0], m.w.now() }

func (m *Marks) state() others {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.others
}
