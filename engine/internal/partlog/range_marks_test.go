package partlog_test

import (
	"errors"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	. "kserver/engine"
	"kserver/engine/internal/logtest"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/internal/place"
	"kserver/pagecache"
)

// markedLog is a log of one segment on a real disk, whose records are not fresh.
type markedLog struct {
	*Log
	t     *testing.T
	dir   string
	m     *LogManager
	warm  *pagecache.Warmer
	clock *logtest.ManualClock
	want  []byte // the file
}

const (
	markedBatches = 40
	// sendBytes splits batches and ranges.
	sendBytes = 70_001
)

func newMarkedLog(t *testing.T) *markedLog { return newMarkedLogOf(t, markedBatches, 50_000) }

func newMarkedLogOf(t *testing.T, batches, padBytes int) *markedLog {
	l := &markedLog{t: t, dir: t.TempDir(), clock: newManualClock()}
	l.open()
	t.Cleanup(l.close)
	for range batches {
		appendBatch(t, l.Log, batchSpec{PadBytes: padBytes})
	}
	r := l.read(0, 1<<30)
	defer r.Release()
	l.want = make([]byte, r.Len())
	_, err := partlog.SegmentOf(r).File().(*ondisk.MarkedFile).File.ReadAt(l.want, 0) // this ends no mark
	must(t, err)
	l.clock.Advance(time.Second)
	return l
}

func (l *markedLog) open() {
	l.warm = pagecache.NewWarmer(pagecache.Config{Now: l.clock.Now})
	l.m = openManager(l.t, Config{Dirs: []string{l.dir}, Stepped: true, Clock: l.clock, Warm: l.warm})
	l.Log = create(l.t, l.m, testTP, DefaultLogConfig())
}

func (l *markedLog) close() {
	must(l.t, l.m.Close())
	l.warm.Close()
}

func (l *markedLog) restart() { l.close(); l.open() }

func (l *markedLog) read(offset int64, maxBytes int) *Range {
	info, err := l.Read(offset, maxBytes, l.LogEndOffset(), true)
	must(l.t, err)
	return info.Range
}

// keepCached locks the log's pages in memory until the result is called. A machine may otherwise evict them at any time.
func (l *markedLog) keepCached() (unlock func()) {
	r := l.read(0, 1)
	defer r.Release()
	pages, err := unix.Mmap(partlog.SegmentOf(r).File().Fd(), 0, len(l.want), unix.PROT_READ, unix.MAP_SHARED)
	must(l.t, err)
	if err := unix.Mlock(pages); err != nil {
		l.t.Skip("cannot lock pages:", err)
	}
	return func() { must(l.t, unix.Munmap(pages)) }
}

// rot corrupts a byte on the disk and evicts the file, as no program can: without opening it.
func (l *markedLog) rot(at int64) {
	r := l.read(0, 1)
	defer r.Release()
	fd := partlog.SegmentOf(r).File().Fd()
	_, err := unix.Pwrite(fd, []byte{^l.want[at]}, at)
	must(l.t, errors.Join(err, unix.Fdatasync(fd), pagecache.Drop(fd, 0, 0)))
	if cached, _ := pagecache.Resident(fd, 0, len(l.want)); cached {
		l.t.Skip("this file system evicts nothing")
	}
}

// sending is a response on its way to a socket.
type sending struct {
	r    *Range
	to   *os.File
	sent int
}

func (l *markedLog) send(r *Range) *sending {
	to, err := os.CreateTemp(l.t.TempDir(), "")
	must(l.t, err)
	l.t.Cleanup(func() { to.Close() })
	return &sending{r: r, to: to}
}

// step sends the next bytes, as an event loop does.
func (s *sending) step() error {
	off, n := s.r.Offset()+int64(s.sent), min(sendBytes, s.r.Len()-s.sent)
	if loaded := make(chan struct{}); !s.r.Ready(off, n, func() { close(loaded) }) {
		<-loaded
	}
	n, err := s.r.SendTo(int(s.to.Fd()), off, n)
	s.sent += n
	return err
}

func (s *sending) finish() ([]byte, error) {
	for s.sent < s.r.Len() {
		if err := s.step(); err != nil {
			return nil, err
		}
	}
	return os.ReadFile(s.to.Name())
}

func (l *markedLog) consume(offset int64, maxBytes int) ([]byte, error) {
	return consumeUnchecked(l.t, l.m, l.Log, offset, maxBytes, func(r *Range) ([]byte, error) { return l.send(r).finish() })
}

// verifiedBy returns the bytes that are read to verify them while a consumer gets all records.
func (l *markedLog) verifiedBy(maxBytes int) int {
	l.t.Helper()
	before := l.warm.Stats().VerifiedBytes
	if got, err := l.consume(0, maxBytes); err != nil || len(got) != len(l.want) {
		l.t.Errorf("%d of %d bytes, %v", len(got), len(l.want), err)
	}
	return int(l.warm.Stats().VerifiedBytes - before)
}

func TestIntactRecordsAreVerifiedOnce(t *testing.T) {
	l := newMarkedLog(t)
	unlock := l.keepCached()
	if n := l.verifiedBy(300_000); n != 0 {
		t.Errorf("%d bytes that this process wrote were verified", n)
	}
	unlock()
	l.restart()
	defer l.keepCached()()
	if n := l.verifiedBy(300_000); n < len(l.want) {
		t.Errorf("%d of %d bytes were verified after a restart", n, len(l.want))
	}
	for _, maxBytes := range []int{1, 300_000, 777_777, 1 << 30} {
		if n := l.verifiedBy(maxBytes); n != 0 {
			t.Errorf("%d bytes were verified for a further consumer that fetches %d", n, maxBytes)
		}
	}
}

func TestConsumersInStepShareTheVerification(t *testing.T) {
	l := newMarkedLog(t)
	l.restart()
	defer l.keepCached()()
	var consumers [8]*sending
	for i := range consumers {
		consumers[i] = l.send(l.read(0, 1<<30))
		consumers[i].r.SetForConsumer()
		defer consumers[i].r.Release()
	}
	must(t, consumers[0].step()) // the first is a step ahead, so that the others find whole batches marked
	for consumers[len(consumers)-1].sent < len(l.want) {
		for _, c := range consumers {
			if c.sent < len(l.want) {
				must(t, c.step())
			}
		}
	}
	if n := int(l.warm.Stats().VerifiedBytes); n > len(l.want)*11/10 {
		t.Errorf("%d bytes were verified for %d", n, len(l.want))
	}
}

// Whoever loads the corrupt page of a marked file, no consumer gets it.
func TestMarkedRecordsThatRotAreNotServed(t *testing.T) {
	for name, load := range map[string]func(l *markedLog, all *Range){
		"nobody":                 func(*markedLog, *Range) {},
		"a backup":               func(_ *markedLog, r *Range) { _, _ = os.ReadFile(partlog.SegmentOf(r).Path()) },
		"a follower":             func(l *markedLog, r *Range) { _, _ = l.send(r).finish() },
		"a copy":                 func(_ *markedLog, r *Range) { _, _ = r.ReadAt(make([]byte, r.Len()), 0) },
		"a send without a probe": func(l *markedLog, r *Range) { _, _ = r.SendTo(int(l.send(r).to.Fd()), 0, r.Len()) },
		"the read-ahead of small reads": func(_ *markedLog, r *Range) {
			for off := int64(0); off < 40_000; off += 4000 {
				_, _ = r.ReadAt(make([]byte, 4000), off)
			}
		},
		"a read on a loop": func(_ *markedLog, r *Range) {
			_ = ondisk.ReadFull(partlog.SegmentOf(r).File(), make([]byte, r.Len()), 0, place.OnLoop)
		},
	} {
		for _, batch := range []int{1, markedBatches - 1} {
			t.Run(name, func(t *testing.T) {
				l := newMarkedLog(t)
				size := len(l.want) / markedBatches
				all, consumers := l.read(0, 1<<30), []*Range{l.read(int64(batch), 1<<30), l.read(0, 1<<30)}
				defer all.Release()
				l.rot(int64((batch+1)*size - 10))
				load(l, all)
				for i, r := range consumers {
					r.SetForConsumer()
					got, err := l.send(r).finish()
					if r.Release(); !errors.Is(err, ErrCorrupt) {
						t.Errorf("batch %d is corrupt: consumer %d got %d bytes, %v", batch, i, len(got), err)
					}
				}
			})
		}
	}
}

func TestRecordsThatRotBeforeAnAppendAreNotServed(t *testing.T) {
	l := newMarkedLogOf(t, 1, 100)
	r := l.read(0, 1)
	defer r.Release()
	r.SetForConsumer()
	l.rot(int64(len(l.want) - 1))
	appendBatch(t, l.Log, batchSpec{}) // to the same page, which the kernel reads
	if got, err := l.send(r).finish(); !errors.Is(err, ErrCorrupt) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

// The part of a batch that a paused consumer has not got yet is verified, whether it was marked or verified before.
func TestRecordsThatRotDuringAResponseAreNotServed(t *testing.T) {
	for _, marked := range []bool{true, false} {
		l := newMarkedLog(t)
		if !marked {
			l.restart()
		}
		s := l.send(l.read(0, 2*sendBytes))
		s.r.SetForConsumer()
		must(t, s.step())
		s.sent -= 30_000 // the socket took no more
		l.rot(int64(s.sent) + 10)
		l.clock.Advance(time.Second)
		if got, err := s.finish(); !errors.Is(err, ErrCorrupt) {
			t.Errorf("marked %t: %d bytes, %v", marked, len(got), err)
		}
		s.r.Release()
	}
}

// The bad read may have been the first one.
func TestBatchThatChangesDuringAPauseIsNotServed(t *testing.T) {
	for name, at := range map[string]func(batch int) (rot, end int){
		"a record":      func(batch int) (int, int) { return batch + 1000, batch + 3000 },
		"a base offset": func(batch int) (int, int) { return batch + 6, 2*batch + 10 },
	} {
		l := newMarkedLogOf(t, 3, 10_000)
		l.restart()
		s := l.send(l.read(0, 1<<30))
		s.r.SetForConsumer()
		rot, end := at(len(l.want) / 3)
		l.rot(int64(rot))
		sent, err := s.r.SendTo(int(s.to.Fd()), 0, end)
		must(t, err)
		s.sent = sent - 1000 // the socket took no more
		l.want[rot] ^= 0xff
		l.rot(int64(rot)) // back
		l.clock.Advance(time.Second)
		if got, err := s.finish(); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %d bytes, %v", name, len(got), err)
		}
		s.r.Release()
	}
}

func TestPauseRepeatsLittleVerification(t *testing.T) {
	l := newMarkedLog(t)
	l.restart()
	defer l.keepCached()()
	s := l.send(l.read(0, 1<<30))
	defer s.r.Release()
	s.r.SetForConsumer()
	for s.sent < len(l.want)*3/4 {
		must(t, s.step())
		s.sent -= 60_000 // the socket took no more
	}
	ondisk.MarksOf(partlog.SegmentOf(s.r).File()).Clear()
	l.clock.Advance(time.Second)
	before := l.warm.Stats().VerifiedBytes
	must(t, s.step())
	if n := l.warm.Stats().VerifiedBytes - before; n < 60_000 || n > 4*sendBytes {
		t.Errorf("%d bytes were verified", n)
	}
}

func TestFreshRecordsThatRotKeepNoMark(t *testing.T) {
	if !pagecache.HasCachestat() {
		t.Skip("fresh records get no probe here")
	}
	l := newMarkedLogOf(t, 1, sendBytes)
	l.clock.Advance(-time.Second)
	first, second := l.read(0, 1), l.read(0, 1)
	defer first.Release()
	defer second.Release()
	first.SetForConsumer()
	second.SetForConsumer()
	l.rot(1000)
	_, _ = l.send(first).finish()
	l.clock.Advance(time.Second)
	if got, err := l.send(second).finish(); !errors.Is(err, ErrCorrupt) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

func TestEndOfAMarkRepeatsLittleOfAResponse(t *testing.T) {
	l := newMarkedLog(t)
	defer l.keepCached()()
	s := l.send(l.read(0, 1<<30))
	defer s.r.Release()
	s.r.SetForConsumer()
	for s.sent < len(l.want)*3/4 {
		must(t, s.step())
	}
	ondisk.MarksOf(partlog.SegmentOf(s.r).File()).Clear()
	must(t, s.step())
	if n := l.warm.Stats().VerifiedBytes; n < sendBytes || n > 2*sendBytes {
		t.Errorf("%d bytes were verified", n)
	}
	if got, err := s.finish(); err != nil || len(got) != len(l.want) {
		t.Errorf("%d of %d bytes, %v", len(got), len(l.want), err)
	}
}
