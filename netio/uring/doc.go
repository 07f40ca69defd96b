// Package uring is a thin wrapper around io_uring: setup with fallbacks for older kernels,
// submission entries, completions, provided-buffer rings, and a check whether io_uring is
// available.
//
// It knows nothing of sockets, connections or logs; netio builds on it.
// It also has the few other system calls that need package unsafe.
//
//	SQE()    -> Prep...()  fill entries, nothing is sent
//	Wait()                 one system call: submit all, wait, run completions
//	Next()                 take completions one by one
//
// A Ring belongs to one thread. The goroutine that calls New must first lock itself to its thread,
// and must make every later call, including Close. Submitting and waiting do not allocate.
//
// Memory that the kernel accesses after a call has returned (the buffers of receives, sends and
// reads) must be outside the Go heap and stay mapped until the completion. Map returns such memory.
// The Prep methods take slices of it and keep only the address.
//
// Ring has two implementations with the same API: the built-in one (ring.go) and, under the build
// tag giouring, one based on github.com/pawelgaczynski/giouring (ring_giouring.go). The latter
// needs -ldflags=-checklinkname=0 since Go 1.23, because that module links to unexported symbols of
// package syscall. This package always encodes the entries itself; sqe_giouring_test.go compares
// them with giouring's encoding and lists where giouring is wrong.
//
// Source: io_uring(7), io_uring_setup(2), io_uring_enter(2),
// io_uring_register(2), include/uapi/linux/io_uring.h of Linux 6.1 to 6.18.
package uring
