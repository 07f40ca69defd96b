package netio

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"kserver/netio/uring"
)

type descriptor int

func (d descriptor) Fd() int { return int(d) }

type fileResult struct {
	ran bool
	err error
}

// submit runs one operation on a loop, which may skip work for a while after slow work.
func submit(t *testing.T, l *Loop, file descriptor, data []byte, position int64) fileResult {
	done := make(chan fileResult, 1)
	eventually(t, "the loop takes the work", func() bool {
		taken := make(chan bool, 1)
		l.UseFiles(func() {
			taken <- true
			l.Submit(file, data, position, func(ran bool, err error) { done <- fileResult{ran, err} })
		}, func() { taken <- false }, false)
		return wait(t, taken)
	})
	return wait(t, done)
}

func TestLoopWritesAndSyncs(t *testing.T) {
	eachBackend(t, func(t *testing.T, b transport) {
		const block = 4096
		path := filepath.Join(t.TempDir(), "file")
		want := pattern(1, 3*block)
		if err := os.WriteFile(path, want, 0o600); err != nil {
			t.Fatal(err)
		}
		fd, err := unix.Open(path, unix.O_RDWR|unix.O_DIRECT|unix.O_DSYNC, 0)
		if err != nil {
			t.Skipf("no direct I/O: %v", err)
		}
		defer unix.Close(fd)
		data, err := uring.Map(block)
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Munmap(data)
		copy(data, pattern(2, block))

		l := serve(t, b, Config{}, &testHandler{}).loops[0]
		if got := submit(t, l, descriptor(fd), nil, 0); !got.ran || got.err != nil {
			t.Errorf("sync: %+v", got)
		}
		got := submit(t, l, descriptor(fd), data, block)
		if got.err != nil || !got.ran && b.Backend == BackendUring { // AIO may refuse what it cannot start at once
			t.Errorf("write: %+v", got)
		}
		if got.ran {
			copy(want[block:], data)
		}
		if stored, _ := os.ReadFile(path); !bytes.Equal(stored, want) {
			t.Errorf("the file does not match the result %+v", got)
		}
		if got := submit(t, l, -1, data, 0); got.ran || got.err != nil {
			t.Errorf("a write without a descriptor is not left to the caller: %+v", got)
		}
	})
}

// Only a complete operation counts, and only one that has not begun may be done again.
func TestResultsOfFileOperations(t *testing.T) {
	for res, want := range map[int32]fileResult{
		8: {ran: true}, 4: {}, -int32(unix.EAGAIN): {}, -int32(unix.ECANCELED): {}, -int32(unix.EIO): {true, unix.EIO},
		-int32(unix.EOPNOTSUPP): {},
	} {
		var got fileResult
		fileOp{data: make([]byte, 8), done: func(ran bool, err error) { got = fileResult{ran, err} }}.complete(res)
		if got.ran != want.ran || !errors.Is(got.err, want.err) {
			t.Errorf("%d: %+v", res, got)
		}
	}
}

// A submission that hangs, and work that may, hold up no connection.
func TestHungFileWorkStopsNoLoop(t *testing.T) {
	eachBackend(t, func(t *testing.T, b transport) {
		s := serve(t, b, Config{}, &testHandler{})
		answered, thaw := make(chan bool, 1), make(chan struct{})
		defer sync.OnceFunc(func() { close(thaw) })()
		s.loops[0].UseFiles(func() { answered <- true; <-thaw }, func() { answered <- false }, true)
		if worked := wait(t, answered); worked != (b.Backend == BackendEpoll) {
			t.Errorf("the work has run: %v", worked)
		}
		c := s.dial()
		c.send([]byte("alive"))
		c.expect([]byte("alive"))
	})
}

// Every user hears of a loop's end, also if the loop fails.
func TestEndedLoopSkipsFileWork(t *testing.T) {
	eachBackend(t, func(t *testing.T, b transport) {
		s, err := New(Config{Backend: b.Backend, Loops: 1}, &testHandler{})
		if err == nil {
			err = s.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		l, skipped := s.loops[0], make(chan struct{})
		use := func() { l.UseFiles(func() { t.Error("the work has run") }, func() { skipped <- struct{}{} }, false) }
		l.Post(func() { use(); l.fail(errors.New("a test")) })
		wait(t, skipped)
		_ = s.Close() // it returns that error
		go use()
		wait(t, skipped)
	})
}
