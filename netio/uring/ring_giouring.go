//go:build giouring

package uring

import (
	"errors"
	"os"
	"syscall"
	"time"
	"unsafe"

	"github.com/pawelgaczynski/giouring"
	"golang.org/x/sys/unix"
)

// Implementation names the code behind Ring.
const Implementation = "giouring"

// Ring is one io_uring instance, implemented with giouring. It differs from the built-in Ring in
// four ways. The descriptor is not registered, because giouring cannot unregister it
// (UnregisterRingFd has its condition inverted). A Wait with a timeout allocates. Counters.Overflow
// counts how often an overflow was seen, because giouring does not expose the kernel's counter.
// Errors from unmapping are lost.
type Ring struct {
	g     *giouring.Ring
	flags uint32
	ts    *syscall.Timespec // in args: the kernel reads it by address
	args  []byte
	count Counters
}

// The struct layouts must match giouring's: entries are filled through our type, and the parameters
// are private fields in giouring.
var (
	_ [unsafe.Sizeof(SQE{})]byte    = [unsafe.Sizeof(giouring.SubmissionQueueEntry{})]byte{}
	_ [unsafe.Sizeof(params{})]byte = [unsafe.Sizeof(giouring.Params{})]byte{}
)

// New creates a ring. The error wraps the errno of the last failed call; Available gives a reason
// that is suitable for a log message.
func New(o Options) (*Ring, error) {
	if err := o.ensureDefaults(); err != nil {
		return nil, err
	}
	args, err := Map(int(unsafe.Sizeof(syscall.Timespec{})))
	if err != nil {
		return nil, err
	}
	r := &Ring{args: args, ts: (*syscall.Timespec)(unsafe.Pointer(&args[0]))}
	for _, flags := range o.setups() {
		p := params{flags: flags, cqEntries: o.CQEntries}
		r.g = giouring.NewRing()
		if err = r.g.QueueInitParams(o.Entries, (*giouring.Params)(unsafe.Pointer(&p))); err == nil {
			r.flags = p.flags
			return r, nil
		}
		if !errors.Is(err, unix.EINVAL) {
			break
		}
	}
	return nil, errors.Join(os.NewSyscallError("io_uring_setup", err), Unmap(args))
}

// Close releases the ring. The kernel cancels operations in flight asynchronously, and their memory
// must stay mapped until then, so complete or cancel them first.
func (r *Ring) Close() error {
	r.g.QueueExit()
	err := Unmap(r.args)
	*r = Ring{}
	return err
}

// Pending is the number of entries filled and not submitted.
func (r *Ring) Pending() int { return int(r.g.SQReady()) }

// SQE returns a zeroed entry to fill, which the next Wait or Submit submits. If the queue is full,
// SQE submits it first, and returns the kernel's error if that fails.
func (r *Ring) SQE() (*SQE, error) {
	g := r.g.GetSQE()
	if g == nil {
		if err := r.Submit(); err != nil {
			return nil, err
		}
		g = r.g.GetSQE()
	}
	*g = giouring.SubmissionQueueEntry{} // GetSQE does not clear the entry
	return (*SQE)(unsafe.Pointer(g)), nil
}

// Submit submits the pending entries without waiting. It fails if the kernel accepts none: with
// EAGAIN for lack of memory, or with EBUSY if completions must be consumed first.
func (r *Ring) Submit() error {
	for r.Pending() > 0 {
		err := r.enter(func() error { _, err := r.g.Submit(); return err })
		if err != nil && !errors.Is(err, unix.EINTR) {
			return err
		}
	}
	return nil
}

// Wait submits the pending entries, collects finished operations, and blocks until n completions
// are available or timeout has passed. A timeout of 0 does not block, and NoTimeout blocks without
// limit. Wait also returns nil after a timeout or a signal; call Next to see what has completed.
func (r *Ring) Wait(n int, timeout time.Duration) error {
	err := r.enter(func() error {
		switch {
		case timeout == 0 || r.g.CQReady() >= uint32(n):
			_, err := r.g.SubmitAndGetEvents()
			return err
		case timeout < 0:
			_, err := r.g.SubmitAndWait(uint32(n))
			return err
		}
		*r.ts = syscall.NsecToTimespec(int64(timeout))
		_, err := r.g.SubmitAndWaitTimeout(uint32(n), r.ts, nil)
		return err
	})
	if err != nil && !expected(err) {
		return err
	}
	return nil
}

// enter runs f, a call that submits entries, and updates the counters.
func (r *Ring) enter(f func() error) error {
	before := r.Pending()
	r.count.Enters++
	err := f()
	r.count.Submitted += uint64(before - r.Pending())
	if r.g.CQHasOverflow() {
		r.count.Overflow++
	}
	if err != nil {
		return os.NewSyscallError("io_uring_enter", err)
	}
	return nil
}

// Next takes one completion; ok is false when there is none. Completions appear
// only during Wait.
func (r *Ring) Next() (c CQE, ok bool) {
	if r.g.CQReady() == 0 {
		return CQE{}, false
	}
	g, err := r.g.PeekCQE()
	if err != nil {
		return CQE{}, false
	}
	c = CQE{UserData: g.UserData, Res: g.Res, Flags: g.Flags}
	r.g.CQESeen(g)
	r.count.Completed++
	return c, true
}

// Counters returns the ring's counters.
func (r *Ring) Counters() Counters { return r.count }

func (r *Ring) registerBuffers(reg *bufferRingReg) error {
	_, err := r.g.RegisterBufferRing(&giouring.BufReg{RingAddr: reg.addr, RingEntries: reg.entries, Bgid: reg.group}, 0)
	return err
}

func (r *Ring) unregisterBuffers(reg *bufferRingReg) error {
	_, err := r.g.UnregisterBufferRing(int(reg.group))
	return err
}

// supports reports whether the kernel supports all of the operations.
func (r *Ring) supports(ops ...Op) (bool, error) {
	p, err := r.g.GetProbeRing()
	if err != nil {
		return false, err
	}
	for _, op := range ops {
		if !p.IsSupported(uint8(op)) {
			return false, nil
		}
	}
	return true, nil
}
