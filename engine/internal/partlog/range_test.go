package partlog_test

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	. "kserver/engine"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
	"kserver/pagecache"
)

// loopbackPair returns the descriptor of a TCP socket, and its peer.
func loopbackPair(t *testing.T) (fd int, peer net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer ln.Close()
	peer, err = net.Dial("tcp", ln.Addr().String())
	must(t, err)
	c, err := ln.Accept()
	must(t, err)
	f, err := c.(*net.TCPConn).File()
	must(t, err)
	t.Cleanup(func() { must(t, errors.Join(f.Close(), c.Close(), peer.Close())) })
	return int(f.Fd()), peer
}

// A socket refers to the page cache until its peer has read the bytes. Truncating a file zeroes the rest of a
// page there, and a later append would overwrite it.
func TestTruncationKeepsSentBytes(t *testing.T) {
	for _, c := range []struct {
		name, parent   string
		batches, bytes int
	}{
		{"in the last page", "", 4, 300},
		{"in an earlier page", "", 4, 9000},
		{"in a large folio", "", 400, 9000},
		{"in memory", "/dev/shm", 4, 9000},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir, err := os.MkdirTemp(c.parent, "truncation")
			if err != nil {
				t.Skip(err)
			}
			defer os.RemoveAll(dir)
			m := openManager(t, Config{FS: vfs.OS, Dirs: []string{dir}})
			l := create(t, m, testTP, DefaultLogConfig())
			end := int64(c.batches)
			for range end {
				appendBatch(t, l, batchSpec{Value: strings.Repeat("x", c.bytes)})
			}
			waitDurable(t, l, end)
			read, err := l.Read(end-3, 1<<20, end, true)
			must(t, err)
			r := read.Range
			must(t, pagecache.Drop(partlog.SegmentOf(r).File().Fd(), 0, 0)) // read-ahead then makes large folios
			all, want := readAll(t, l, 0), readAll(t, l, end-3)
			fd, peer := loopbackPair(t)
			_, err = r.SendTo(fd, r.Offset(), r.Len())
			must(t, err)

			must(t, l.TruncateTo(end-2))
			appendBatch(t, l, batchSpec{Value: strings.Repeat("y", c.bytes)})
			got := make([]byte, len(want))
			if _, err := io.ReadFull(peer, got); err != nil || !bytes.Equal(got, want) {
				t.Errorf("the peer got %d more zeros than were sent: %v", bytes.Count(got, []byte{0})-bytes.Count(want, []byte{0}), err)
			}
			if n, err := r.SendTo(fd, r.Offset(), r.Len()); n > 0 || err == nil {
				t.Errorf("the range has sent %d bytes after the truncation: %v", n, err)
			}
			r.Release()

			must(t, m.Close())
			m = openManager(t, Config{FS: vfs.OS, Dirs: []string{dir}})
			defer m.Close()
			kept := all[:len(all)-2*len(want)/3]
			if got := readAll(t, create(t, m, testTP, DefaultLogConfig()), 0); !bytes.HasPrefix(got, kept) || len(batches(t, got)) != c.batches-1 {
				t.Errorf("the log has %d batches in %d bytes after the truncation", len(batches(t, got)), len(got))
			}
		})
	}
}

// Bytes count as cached without a probe only shortly after their append.
func TestEvictedTailIsNotReady(t *testing.T) {
	clock, warm := newManualClock(), pagecache.NewWarmer(pagecache.Config{})
	defer warm.Close()
	m := openManager(t, Config{FS: vfs.OS, Dirs: []string{t.TempDir()}, Clock: clock, Warm: warm})
	defer m.Close()
	l := create(t, m, testTP, DefaultLogConfig())
	appendBatch(t, l, batchSpec{PadBytes: 100_000})
	read, err := l.Read(0, 1<<20, 1, true)
	must(t, err)
	r := read.Range
	defer r.Release()
	if !r.Ready(0, r.Len(), nil) || warm.Stats().Resident > 0 {
		t.Errorf("fresh bytes were probed: %+v", warm.Stats())
	}
	clock.Advance(time.Second)
	evict := func() {
		must(t, errors.Join(activeSegment(l).Sync(), pagecache.Drop(partlog.SegmentOf(r).File().Fd(), 0, 0)))
		if cached, err := pagecache.Resident(partlog.SegmentOf(r).File().Fd(), 0, 1); cached || err != nil {
			t.Skip("this file system keeps its pages, or cannot say")
		}
	}
	for range 2 { // the second time, the Warmer tracks them as cached
		evict()
		loaded := make(chan struct{})
		if r.Ready(0, r.Len(), func() { close(loaded) }) {
			t.Fatal("evicted bytes are ready")
		}
		<-loaded
	}
}

// Where a truncation needs a copy of the segment, it does not fill the disk with it.
func TestTruncationWithoutRoomForACopy(t *testing.T) {
	dir, err := os.MkdirTemp("/dev/shm", "truncation")
	if err != nil {
		t.Skip(err)
	}
	defer os.RemoveAll(dir)
	disk := &nearlyFull{FS: vfs.OS, Unsharer: vfs.OS.(vfs.Unsharer)}
	disk.free.Store(1 << 30)
	m := openManager(t, Config{FS: disk, Dirs: []string{dir}})
	defer m.Close()
	l := create(t, m, testTP, DefaultLogConfig())
	for range 3 {
		appendBatch(t, l, batchSpec{PadBytes: 100_000})
	}
	all := readAll(t, l, 0)
	disk.free.Store(200_000)
	if err := l.TruncateTo(2); !errors.Is(err, ErrDiskFull) || !bytes.Equal(readAll(t, l, 0), all) {
		t.Errorf("%v, and the log ends at offset %d", err, l.LogEndOffset())
	}
	disk.free.Store(1 << 30)
	must(t, l.TruncateTo(2))
}

type nearlyFull struct {
	vfs.FS
	vfs.Unsharer
	free atomic.Int64
}

func (d *nearlyFull) FreeBytes(string) (free, total int64, err error) {
	return d.free.Load(), 1 << 30, nil
}
