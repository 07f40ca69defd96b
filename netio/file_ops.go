package netio

import (
	"errors"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// A loop can write and sync files without waiting for the disk. No system call promises that: even with RWF_NOWAIT, a direct write
// waits for room in the device's queue. So a ring passes each operation to a thread of the kernel. With epoll, the loop submits it by
// Linux's AIO, in an attempt.

// fileUser is a call of UseFiles.
type fileUser struct {
	work, skipped func()
	mayHang       bool
}

// UseFiles has the loop run work after the events that it has now. work may call Submit, and otherwise has the rules of an
// attempt. mayHang says that it waits for a disk that hangs. If the loop cannot risk that now, or has ended, skipped is called instead.
// Any goroutine may call UseFiles, and it never blocks.
func (l *Loop) UseFiles(work, skipped func(), mayHang bool) {
	if !l.send(func(m *mailbox) { m.users = append(m.users, fileUser{work, skipped, mayHang}) }) {
		skipped()
	}
}

// serveFileUsers runs their work, or queues it as attempts.
func (l *Loop) serveFileUsers() {
	users := l.mail.takeUsers()
	_, onRing := l.drv.(*uringDriver)
	for _, u := range users {
		if onRing && !u.mayHang {
			u.work()
		} else {
			l.attempts.queue = append(l.attempts.queue, attempt{work: u.work, skipped: u.skipped})
		}
	}
	clear(users)
}

// Submit starts a write of data at a position, or an fdatasync if data is nil. Both file and data must stay until done is called. That
// may be on any goroutine, and done must not block. If ran is false, the file has no descriptor, or the kernel has refused the operation
// or written only a part, and the caller must do it in another way. Otherwise err is the disk's answer.
func (l *Loop) Submit(file interface{ Fd() int }, data []byte, position int64, done func(ran bool, err error)) {
	if file.Fd() < 0 {
		done(false, nil)
		return
	}
	l.drv.submit(fileOp{file.Fd(), data, position, done})
}

// fileOp is a call of Submit.
type fileOp struct {
	fd       int
	data     []byte
	position int64
	done     func(ran bool, err error)
}

// complete passes on the kernel's result.
func (op fileOp) complete(res int32) {
	switch err := errnoOf(res); {
	case err == nil:
		op.done(int(res) == len(op.data), nil)
	case err == unix.EAGAIN, err == unix.ECANCELED: // the latter if io_uring cannot start a thread for it
		op.done(false, nil)
	case op.data != nil && (err == unix.EOPNOTSUPP || err == unix.EINVAL || err == unix.EINTR):
		op.done(false, nil) // ext4 with data=journal, for one, falls back on the page cache, and only then rejects RWF_NOWAIT
	default:
		op.done(true, err)
	}
}

// fileOps holds the operations in flight, and so keeps their data from the garbage collector, which moves nothing. Any goroutine may
// use it.
type fileOps struct {
	mu    sync.Mutex
	slots []fileOp
	n     int
}

func (f *fileOps) add(op fileOp) (slot uint32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.IndexFunc(f.slots, func(op fileOp) bool { return op.done == nil })
	if i < 0 {
		i, f.slots = len(f.slots), append(f.slots, op)
	}
	f.slots[i], f.n = op, f.n+1
	return uint32(i)
}

func (f *fileOps) take(slot uint32) (op fileOp) {
	f.mu.Lock()
	defer f.mu.Unlock()
	op, f.slots[slot], f.n = f.slots[slot], fileOp{}, f.n-1
	return op
}

func (f *fileOps) inFlight() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.n > 0
}

// abandon fails the operations in flight, whose results a failed loop will never see.
func (f *fileOps) abandon() {
	for slot, op := range f.slots {
		if op.done != nil {
			f.take(uint32(slot)).done(true, errors.New("netio: the event loop has failed"))
		}
	}
}
