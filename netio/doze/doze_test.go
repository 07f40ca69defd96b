package doze

import (
	"errors"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// TestEpollWait: the runtime goes on while a goroutine dozes, also with one P and through collections, and the events
// arrive where they should.
func TestEpollWait(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	opened := func(fd int, err error) int {
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = unix.Close(fd) })
		return fd
	}
	set, counter := opened(unix.EpollCreate1(unix.EPOLL_CLOEXEC)), opened(unix.Eventfd(0, unix.EFD_CLOEXEC))
	if err := unix.EpollCtl(set, unix.EPOLL_CTL_ADD, counter, &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLET, Fd: 7}); err != nil {
		t.Fatal(err)
	}
	for range 100 {
		go func() {
			runtime.GC()
			if _, err := unix.Write(counter, []byte{1, 0, 0, 0, 0, 0, 0, 0}); err != nil {
				t.Error(err)
			}
		}()
		var events [2]unix.EpollEvent
		n, err := EpollWait(set, events[:], -1)
		for errors.Is(err, unix.EINTR) {
			n, err = EpollWait(set, events[:], -1)
		}
		if n != 1 || err != nil || events[0].Fd != 7 {
			t.Fatalf("%d events, the first %+v: %v", n, events[0], err)
		}
	}
	if _, err := EpollWait(-1, make([]unix.EpollEvent, 1), 0); !errors.Is(err, unix.EBADF) {
		t.Errorf("without a descriptor: %v", err)
	}
}
