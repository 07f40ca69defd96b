package netio

import (
	"fmt"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// mailbox passes functions from any goroutine to the loop. Senders append under the mutex, and the
// loop takes the whole list at once. Only the sender that finds the loop asleep writes to the
// eventfd, so posting to a busy loop costs no system call and a burst costs one.
//
// The eventfd's counter is never read. Both back-ends watch it edge-triggered, and with one write
// per sleep it cannot overflow.
//
// The list needs no limit of its own: each queued function belongs to a request, a warm-up or a
// connection, and those are bounded.
type mailbox struct {
	fd     int
	asleep atomic.Bool   // set by the loop before it waits, cleared by the sender that wakes it
	gone   chan struct{} // closed by close: the loop will run nothing more

	mu     sync.Mutex
	queue  []func()   // guarded by mu
	users  []fileUser // guarded by mu
	closed bool       // guarded by mu; once set, posted functions are dropped

	spare      []func()   // owned by the loop; the previous turn's list, emptied for reuse
	spareUsers []fileUser // likewise
}

func newMailbox() (*mailbox, error) {
	fd, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("netio: eventfd: %w", err)
	}
	return &mailbox{fd: fd, gone: make(chan struct{})}, nil
}

// one is the value written to the eventfd. Byte order does not matter: any non-zero value wakes the loop.
var one = [8]byte{1, 0, 0, 0, 0, 0, 0, 0}

// send calls add, which queues something. It reports whether that was taken (false once closed) and whether
// this call had to wake the loop.
func (m *mailbox) send(add func(*mailbox)) (taken, woke bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return false, false
	}
	add(m)
	if !m.asleep.CompareAndSwap(true, false) {
		return true, false
	}
	for {
		_, err := unix.Write(m.fd, one[:])
		if err == nil {
			return true, true
		}
		if err != unix.EINTR {
			panic(fmt.Sprintf("netio: write to eventfd %d: %v", m.fd, err))
		}
	}
}

// run calls everything that was queued when it began. Loop thread only.
func (m *mailbox) run() {
	m.mu.Lock()
	list := m.queue
	m.queue = m.spare
	m.mu.Unlock()
	for i, f := range list {
		list[i] = nil
		f()
	}
	m.spare = list[:0]
}

// takeUsers returns the queued calls of UseFiles, valid until its next call. Loop thread only.
func (m *mailbox) takeUsers() []fileUser {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.users, m.spareUsers = m.spareUsers[:0], m.users
	return m.spareUsers
}

// sleep marks the loop as asleep and reports whether it may block. It returns false if a function
// is queued.
func (m *mailbox) sleep() bool {
	m.asleep.Store(true)
	m.mu.Lock()
	empty := len(m.queue)+len(m.users) == 0
	m.mu.Unlock()
	if !empty {
		m.asleep.Store(false)
	}
	return empty
}

// seal closes the mailbox to new functions if it is empty, and reports whether it is closed. This
// guarantees that every accepted function runs.
func (m *mailbox) seal() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = m.closed || len(m.queue)+len(m.users) == 0
	return m.closed
}

// close closes the eventfd. Functions that are still queued, or posted later, are dropped. Queued users stay.
func (m *mailbox) close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	m.queue = nil
	close(m.gone)
	return unix.Close(m.fd)
}
