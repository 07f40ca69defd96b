//go:build giouring

package uring

import (
	"errors"
	"os"
	"time"
	"unsafe"

	"github.com/pawelgaczynski/giouring"
	"golang.org/x/sys/unix"
)

// Implementation names the code behind Ring.
const Implementation = "giouring"

// Ring is one io_uring instance, implemented with giouring. It differs from the built-in Ring in
// three ways. The descriptor is not registered, because giouring cannot unregister it
// (UnregisterRingFd has its condition inverted). A Wait that blocks needs a second system call,
// because giouring's calls that submit take no flags. Errors from unmapping are lost.
type Ring struct {
	// KeepProc has no effect in this build: the library makes the system calls.
	KeepProc bool

	g         *giouring.Ring
	flags     uint32
	waitFlags uint32
	args      *waitArgs // in argsM
	argsM     []byte
	count     Counters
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
	args, err := Map(int(unsafe.Sizeof(waitArgs{})))
	if err != nil {
		return nil, err
	}
	r := &Ring{argsM: args, args: (*waitArgs)(unsafe.Pointer(&args[0]))}
	for _, flags := range o.setups() {
		p := params{flags: flags, cqEntries: o.CQEntries}
		r.g = giouring.NewRing()
		if err = r.g.QueueInitParams(o.Entries, (*giouring.Params)(unsafe.Pointer(&p))); err == nil {
			r.flags, r.waitFlags = p.flags, p.waitFlags()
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
	err := Unmap(r.argsM)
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
	var err error
	if timeout == 0 || r.Pending() > 0 {
		err = r.enter(func() error { _, err := r.g.SubmitAndGetEvents(); return err })
	}
	if err == nil && timeout != 0 && r.g.CQReady() < uint32(n) {
		extArg, arg, size := r.args.set(timeout)
		err = r.enter(func() error { _, err := r.g.Enter2(0, uint32(n), r.waitFlags|extArg, arg, int(size)); return err })
	}
	if err != nil && !expected(err) {
		return err
	}
	return nil
}

// enter runs f, a call of io_uring_enter, and updates the counters.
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
