package partlog_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	. "kserver/engine"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

type sender func(*Range) ([]byte, error)

// consumeUnchecked reads like a consumer that trusts the broker: it checks nothing, drops a partial batch, and fetches again after a
// response that broke off. It returns the batches that it got before an error. Their leader epochs, which no checksum covers, are 0.
func consumeUnchecked(t *testing.T, m *LogManager, l *Log, offset int64, maxBytes int, send sender) (got []byte, _ error) {
	t.Helper()
	for fetches := 0; offset < l.LogEndOffset(); fetches++ {
		if m.Step(); fetches > 100 {
			return got, fmt.Errorf("the consumer neither gets past offset %d nor an error", offset)
		}
		info, err := l.ReadRecords(offset, maxBytes, l.LogEndOffset(), true, place.OnWorker)
		if err != nil {
			return got, err
		}
		info.Range.SetForConsumer()
		response, err := send(info.Range)
		info.Range.Release()
		for err == nil {
			var b recordbatch.Batch
			if b, response, err = recordbatch.Next(response); err == nil {
				b.SetPartitionLeaderEpoch(0)
				got, offset = append(got, b...), b.NextOffset()
			}
		}
	}
	return got, nil
}

// copyInPieces reads a range in pieces that split headers and records.
func copyInPieces(r *Range) ([]byte, error) {
	b := make([]byte, r.Len())
	for at := 0; at < len(b); at += 37 {
		if _, err := r.ReadAt(b[at:min(at+37, len(b))], r.Offset()+int64(at)); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// Whichever bit of a log rots, and wherever a consumer begins, it gets the right batches, and then an error instead of a wrong one.
func TestConsumerGetsNoRottenBatch(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true})
	cfg := testLogConfig()
	cfg.SegmentBytes, cfg.IndexIntervalBytes = 500, 200
	l := create(t, m, testTP, cfg)
	for i := range 7 {
		appendBatch(t, l, batchSpec{Records: 1 + i%4, Value: "amount=1000"})
	}
	wants := make([][]byte, l.LogEndOffset())
	for from := range wants {
		wants[from], _ = consumeUnchecked(t, m, l, int64(from), 1<<20, copyInPieces)
	}
	segments := l.Segments()
	if err := m.Close(); err != nil || len(segments) < 2 {
		t.Fatal(err, segments)
	}
	for _, s := range segments {
		for at := range s.Size {
			for i, bit := range []byte{0x01, 0x02, 0x20, 0x80} {
				disk := mem.Crash(0)
				m := openManager(t, Config{FS: disk, Stepped: true})
				l := create(t, m, testTP, cfg)
				must(t, l.Load())
				flipBits(t, disk, "/data/t-0/"+ondisk.OffsetFileName(s.BaseOffset)+".log", at, bit)
				for from, want := range slices.Backward(wants) { // the late ones first, before the damage is known
					got, err := consumeUnchecked(t, m, l, int64(from), []int{1, 150, 250, 1 << 20}[(i+int(at))%4], copyInPieces)
					if !bytes.HasPrefix(want, got) || len(got) < len(want) && !errors.Is(err, ErrCorrupt) {
						t.Errorf("bit %#x of byte %d in segment %d, from offset %d: %d of %d bytes, right ones: %t, %v",
							bit, at, s.BaseOffset, from, len(got), len(want), bytes.HasPrefix(want, got), err)
					}
				}
				m.Close()
			}
		}
	}
}

// Without marks, sendfile sends the tail unread, and everything else only after it is verified, although it is in the page cache.
func TestSendfileVerifiesAllButTheTail(t *testing.T) {
	dir, clock := t.TempDir(), newManualClock()
	m := openManager(t, Config{Dirs: []string{dir}, Stepped: true, Clock: clock})
	defer m.Close()
	l := create(t, m, testTP, DefaultLogConfig())
	for range 3 {
		appendBatch(t, l, batchSpec{PadBytes: 200_000})
	}
	sendfile := func(r *Range) ([]byte, error) {
		to, err := os.CreateTemp(t.TempDir(), "")
		if err != nil {
			t.Fatal(err)
		}
		defer to.Close()
		for sent, n := 0, 0; sent < r.Len(); sent += n {
			if n, err = r.SendTo(int(to.Fd()), r.Offset()+int64(sent), min(150_000, r.Len()-sent)); err != nil {
				return nil, err
			}
		}
		return os.ReadFile(to.Name())
	}
	size := int(l.Size())
	flipBits(t, vfs.OS, fmt.Sprint(dir, "/t-0/", ondisk.OffsetFileName(0), ".log"), int64(size/2), 1)
	if got, err := consumeUnchecked(t, m, l, 0, 1<<20, sendfile); len(got) != size || err != nil {
		t.Errorf("the tail: %d of %d bytes, %v", len(got), size, err)
	}
	clock.Advance(time.Second)
	if got, err := consumeUnchecked(t, m, l, 0, 1<<20, sendfile); len(got) != size/3 || !errors.Is(err, ErrCorrupt) {
		t.Errorf("a backlog: %d of %d bytes, %v", len(got), size, err)
	}
}
