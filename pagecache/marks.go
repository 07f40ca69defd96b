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
	// watchedTime is how long they last otherwise. It limits the harm if a page is evicted between a probe and the read that follows.
	watchedTime = 15 * time.Minute
	// verifyTime is the longest time from reading bytes to marking them. No page is assumed to be evicted so soon after its use.
	verifyTime = time.Second
	// The probes ahead of readers take one part in lookAheadShare of the time, within these limits of the pause between them.
	lookAheadShare                       = 30
	minLookAheadPause, maxLookAheadPause = time.Millisecond, 100 * time.Millisecond
	// lookAheadStep is the unit in which such a probe ends marks.
	lookAheadStep = 32 << 20
	// askTime spaces the leases on a file that other programs keep using. An open with O_NONBLOCK fails while one is held.
	askTime = time.Second
)

// Marks remembers which bytes of a file this process has written or verified, for as long as the page cache holds those very bytes.
// They can be sent unread. There are two ways for a page to come back from the disk, and both end its mark first:
//
//   - This process calls BeforeRead before each read of the file. That ends the marks of all missing pages that the read, or the
//     kernel's read-ahead after it, could load.
//   - Another program must open the file to read or change it, which ends all its marks; see watcher.
//
// That misses a page that is evicted after its probe and before the read, or in the pause between two probes ahead of a reader. Its
// mark then stays until it expires.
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

	askedAt time.Time // of the last lease

	lookedAheadFrom int64 // the position of the last probe ahead of a reader
	nextLookAhead   time.Time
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
	if m.mayAskAgain() {
		m.AskForOthers(fd)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.marks) > 0 && m.w.now().Sub(m.oldest) >= m.lifetimeLocked() {
		m.clearLocked()
	}
	for _, k := range m.marks {
		if k.from <= off && off <= k.to {
			return k.to, k.note, true
		}
	}
	return 0, 0, false
}

// lifetimeLocked returns the time after which all marks end.
func (m *Marks) lifetimeLocked() time.Duration {
	switch {
	case m.others == othersSeen:
		return 0
	case m.others == othersUnknown, !HasCachestat(): // a sandbox without that call may report every page as cached
		return unwatchedTime
	}
	return watchedTime
}

// BeforeRead must precede each system call that may load some of the n bytes at off from the disk. It reports whether they are all
// marked, and so cached.
func (m *Marks) BeforeRead(fd int, off, n int64) (marked bool) {
	if m == nil {
		return false
	}
	// The kernel reads ahead only from a page that is missing, or that nobody has read since it was loaded. A marked page is neither.
	marked, lost := m.endMissing(fd, span{off - off%pageBytes, off + n})
	if !marked {
		m.lookAhead(fd, off+n, lost)
	}
	return marked
}

// lookAhead ends the marks after a position that have lost a page. It goes to the end of the file, because read_ahead_kb has no
// limit. It does nothing if that was just done, unless a lost page shows that there has been an eviction since.
func (m *Marks) lookAhead(fd int, position int64, lost bool) {
	m.mu.Lock()
	end, from, next := int64(0), m.lookedAheadFrom, m.nextLookAhead
	if n := len(m.marks); n > 0 {
		end = m.marks[n-1].to
	}
	m.mu.Unlock()
	if end <= position {
		return
	}
	began := m.w.now()
	if justDone := from <= position && began.Before(next); justDone && !lost {
		return
	}
	for at := position; at < end; at += lookAheadStep {
		m.endMissing(fd, span{at, at + lookAheadStep})
	}
	pause := min(max(minLookAheadPause, lookAheadShare*m.w.now().Sub(began)), maxLookAheadPause)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lookedAheadFrom, m.nextLookAhead = position, began.Add(pause)
}

// endMissing ends the marks within s that have lost a page. It reports whether all of s is still marked, and whether a mark has ended.
func (m *Marks) endMissing(fd int, s span) (marked, lost bool) {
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
			lost = true
		}
	}
	return marked, lost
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
