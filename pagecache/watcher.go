package pagecache

import (
	"encoding/binary"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// maxWatches limits the watched files, because all programs of a user share fs.inotify.max_user_watches: 8192 before Linux 5.11.
const maxWatches = 4096

// watcher tells Marks when another program opens or closes their file. inotify(7) queues the event before that program can read a
// byte, and Trusted empties the queue, so there is no goroutine and no delay. Events merge and cannot be counted; whether the file
// is still open elsewhere is asked with a lease.
type watcher struct {
	disk          disk
	now           func() time.Time
	verifiedBytes atomic.Uint64
	unwatched     atomic.Uint64

	mu     sync.Mutex
	fd     int              // of inotify; valid while files is not nil
	files  map[int32]*Marks // by the id of their watch
	closed bool
	adding sync.WaitGroup // calls that use fd without the lock
	events [256 * unix.SizeofInotifyEvent]byte
}

// NewMarks returns the marks of an open file, none so far. The caller closes them, before the file if that may be deleted.
// It may wait for the disk. The result is nil without a Warmer or a descriptor.
func (w *Warmer) NewMarks(fd int) *Marks {
	if w == nil || fd < 0 {
		return nil
	}
	m := &Marks{w: &w.watcher}
	if m.w.add(m, fd) {
		m.others = othersSeen
		m.w.list(m)
		m.AskForOthers(fd)
	}
	if m.state() == othersUnknown {
		m.w.unwatched.Add(1)
	}
	return m
}

// add gives m a watch of the file fd, if it can.
func (w *watcher) add(m *Marks, fd int) bool {
	if !w.beginAdding() {
		return false
	}
	defer w.adding.Done()
	id, err := unix.InotifyAddWatch(w.fd, "/proc/self/fd/"+strconv.Itoa(fd), unix.IN_OPEN|unix.IN_CLOSE|unix.IN_MASK_CREATE)
	m.id = int32(max(id, 0))
	return err == nil
}

func (w *watcher) beginAdding() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed || len(w.files) >= maxWatches {
		return false
	}
	if w.files == nil {
		fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
		if err != nil {
			return false
		}
		w.fd, w.files = fd, map[int32]*Marks{}
	}
	w.adding.Add(1)
	return true
}

func (w *watcher) list(m *Marks) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.files != nil {
		w.files[m.id] = m
	}
}

// Close ends the marks and their watch.
func (m *Marks) Close() {
	if m == nil {
		return
	}
	w := m.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.files[m.id] == m {
		delete(w.files, m.id)
		_, _ = unix.InotifyRmWatch(w.fd, uint32(m.id)) // it fails if the file is gone, and the watch with it
		w.drainLocked()                                // the removal is an event too
	}
	m.learn(othersUnknown)
}

// AsOwn runs f, which opens or closes the file, and keeps the marks. It also hides the other programs that open the file
// meanwhile, so call AskForOthers after an open.
func (m *Marks) AsOwn(f func()) {
	if m != nil {
		m.countOwnUses(1)
		defer m.countOwnUses(-1)
	}
	f()
}

func (m *Marks) countOwnUses(change int) {
	m.w.drain()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ownUses += change
}

// mayAskAgain reports whether other programs have been seen, and it is time to ask whether they are gone.
func (m *Marks) mayAskAgain() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.others != othersSeen || m.w.now().Sub(m.askedAt) < askTime {
		return false
	}
	m.askedAt = m.w.now()
	return true
}

// AskForOthers finds out whether a watched file is open elsewhere. The kernel grants a write lease only if it is not; see fcntl(2).
func (m *Marks) AskForOthers(fd int) {
	if m == nil {
		return
	}
	switch m.state() {
	case othersUnknown:
		return
	case othersSeen:
		m.learn(othersAbsent) // first, so that an event after the lease prevails; it also ends what was marked so far
	}
	_, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_WRLCK)
	if err == nil {
		_, err = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_UNLCK)
	}
	if errors.Is(err, unix.EAGAIN) {
		m.learn(othersSeen)
	} else if err != nil {
		m.learn(othersUnknown)
	}
}

// learn ends all marks, and sets what is known about other programs.
func (m *Marks) learn(o others) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.others = o
	m.clearLocked()
}

// drain applies the queued events.
func (w *watcher) drain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.drainLocked()
}

func (w *watcher) drainLocked() {
	for w.files != nil {
		n, err := unix.Read(w.fd, w.events[:])
		if err != nil { // EAGAIN: the queue is empty
			return
		}
		// The event of a file has no name, so all have one size.
		for e := w.events[:n]; len(e) > 0; e = e[unix.SizeofInotifyEvent:] {
			w.applyLocked(int32(binary.NativeEndian.Uint32(e)), binary.NativeEndian.Uint32(e[4:]))
		}
	}
}

func (w *watcher) applyLocked(id int32, mask uint32) {
	switch m := w.files[id]; {
	case mask&unix.IN_Q_OVERFLOW != 0: // events were lost
		for _, m := range w.files {
			m.learn(othersSeen)
		}
	case m == nil:
	case mask&unix.IN_IGNORED != 0: // the file was deleted or replaced
		delete(w.files, id)
		m.learn(othersUnknown)
	case !m.inOwnUse():
		m.learn(othersSeen)
	}
}

func (m *Marks) inOwnUse() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ownUses > 0
}

// close ends all watches.
func (w *watcher) close() {
	w.mu.Lock()
	files := w.files
	w.closed, w.files = true, nil
	w.mu.Unlock()
	for _, m := range files {
		m.learn(othersUnknown)
	}
	if files != nil {
		w.adding.Wait()
		unix.Close(w.fd)
	}
}
