package engine

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"kserver/engine/vfs"
)

// An append that must not wait does nothing but write, and is refused while the lock's holder may wait for the
// disk. A refused batch can be appended again, although its validation has stamped it.
func TestAppendNoWait(t *testing.T) {
	disk := vfs.NewFault(vfs.NewMem())
	m := openManager(t, Config{FS: disk, Stepped: true})
	defer m.Close()
	cfg := testLogConfig()
	cfg.LogAppendTime, cfg.SegmentBytes, cfg.SegmentIndexBytes = true, 30_000, 1<<20
	l := create(t, m, testTP, cfg)
	const appends = 500
	refused := 0
	disk.StartLog()
	for range appends {
		b := batchSpec{padBytes: 100}.build(t)
		sent := bytes.Clone(b)
		before := len(disk.Log())
		_, err := l.AppendAsLeader(b, AppendOptions{NoWait: true})
		for _, op := range disk.Log()[before:] {
			if err != nil || !strings.HasPrefix(op, string(vfs.OpWrite)) {
				t.Fatalf("%s, with the result %v", op, err)
			}
		}
		if errors.Is(err, ErrWouldBlock) && bytes.Equal(b, sent) {
			refused++
			_, err = l.AppendAsLeader(b, AppendOptions{})
		}
		must(t, err)
	}
	// For each segment, one append creates it and one its indexes.
	if n := len(l.Segments()); l.LogEndOffset() != appends || n < 3 || refused > 2*n {
		t.Errorf("%d records in %d segments, %d appends refused", l.LogEndOffset(), n, refused)
	}

	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if _, err := l.AppendAsLeader(batchSpec{}.build(t), AppendOptions{NoWait: true}); !errors.Is(err, ErrWouldBlock) {
		t.Errorf("with the lock held: %v", err)
	}
	if first := l.FirstOpenTxnOffset(); first != noOffset { // a listener calls it with the lock held
		t.Errorf("a transaction is open at offset %d", first)
	}
}

// A coordinator learns at once that its batch does not fit, also while the free space is above its floor.
func TestCoordinatorAppendOnFullDisk(t *testing.T) {
	const reserve = 1 << 20
	disk := &nearlyFull{FS: vfs.NewMem()}
	disk.free.Store(reserve/4 + 1000)
	m := openManager(t, Config{FS: disk, DiskReserveBytes: reserve, Stepped: true, InternalTopic: func(string) bool { return true }})
	defer m.Close()
	l := create(t, m, testTP, DefaultLogConfig())
	must(t, l.RefuseIfFull(batchSpec{}.build(t)))
	if err := l.RefuseIfFull(batchSpec{padBytes: 2000}.build(t)); !errors.Is(err, ErrDiskFull) {
		t.Errorf("got %v", err)
	}
}
