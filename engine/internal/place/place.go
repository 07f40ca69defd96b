// Package place holds the one question that all layers ask before they touch a disk, "may I wait here?", and the one answer for
// "not here". The caller of an append, a read or a step of a commit passes its Place. The callee either does all of the work, or
// returns ErrWouldBlock and has changed nothing. The caller then repeats the call on a worker.
package place

import "errors"

// Place says where code runs, and so what it may wait for.
type Place uint8

const (
	// OnWorker is any goroutine that serves no event loop. It may wait for the disk, and for locks whose holders do.
	OnWorker Place = iota
	// OnLoop is an event loop. It uses only memory and the cached pages of open files, and waits only for locks whose holders do the same.
	OnLoop
	// InAttempt is an event loop whose thread is replaced if it hangs (netio.Request.Attempt). It has the limits of OnLoop, but may also
	// write to an isolated directory, where even a write to the page cache can hang (disk/isolation.go).
	InAttempt
)

// MayWait reports whether code in this place may wait for the disk.
func (p Place) MayWait() bool { return p == OnWorker }

// ErrWouldBlock means that a call needs more than its caller's Place allows.
var ErrWouldBlock = errors.New("the call would wait for the disk")
