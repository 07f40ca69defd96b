package netio

import (
	"bytes"
	"testing"

	"golang.org/x/sys/unix"
)

func socketPair(t *testing.T) (ours, theirs int) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = unix.Close(fds[0]), unix.Close(fds[1]) })
	return fds[0], fds[1]
}

// A watcher that leaves bytes in its socket is called again, and hears of a shutdown. Its slot then serves the next.
func TestWatch(t *testing.T) {
	eachBackend(t, func(t *testing.T, b transport) {
		l := serve(t, b, Config{}, &testHandler{}).loops[0]
		for range 2 {
			ours, theirs := socketPair(t)
			want := pattern(1, 100)
			if _, err := unix.Write(theirs, want); err != nil {
				t.Fatal(err)
			}
			var got []byte
			l.Watch(ours, func() bool {
				var p [7]byte
				n, _, err := unix.Recvfrom(ours, p[:], unix.MSG_DONTWAIT)
				got = append(got, p[:max(n, 0)]...)
				if len(got) == len(want) {
					_ = unix.Shutdown(ours, unix.SHUT_RDWR)
				}
				return n > 0 && err == nil
			})
			if !bytes.Equal(got, want) {
				t.Errorf("read %d of %d bytes", len(got), len(want))
			}
		}
	})
}

func TestWatchEndsWithItsLoop(t *testing.T) {
	eachBackend(t, func(t *testing.T, b transport) {
		for _, started := range []bool{true, false} {
			s, err := New(Config{Backend: b.Backend, Loops: 1}, &testHandler{})
			if err == nil && started {
				err = s.StartLoops()
			}
			if err != nil {
				t.Fatal(err)
			}
			ours, _ := socketPair(t)
			returned := make(chan struct{})
			go func() {
				s.loops[0].Watch(ours, func() bool { t.Error("a silent socket is readable"); return true })
				close(returned)
			}()
			if err := s.Close(); err != nil {
				t.Error(err)
			}
			wait(t, returned)
		}
	})
}
