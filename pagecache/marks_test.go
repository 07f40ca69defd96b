package pagecache

import (
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// pageModel is a page cache that knows which pages have come from the disk since they were written or verified.
type pageModel struct {
	kernel
	present, doubtful []bool
	probes            int
}

func (p *pageModel) pages(off, n int64) (from, to int) {
	return int(off / pageBytes), min(int((off+n-1)/pageBytes)+1, len(p.present))
}

func (p *pageModel) complete(_ int, off, n int64) bool {
	from, to := p.pages(off, n)
	p.probes++
	return !slices.Contains(p.present[from:to], false)
}

// read loads the missing pages of a range and, if there are any, those that follow it.
func (p *pageModel) read(off, n, ahead int64) {
	if p.complete(0, off, n) {
		return
	}
	for i, to := p.pages(off, n+ahead); i < to; i++ {
		p.doubtful[i], p.present[i] = p.doubtful[i] || !p.present[i], true
	}
}

func (p *pageModel) set(off, n int64, present bool) {
	for i, to := p.pages(off, n); i < to; i++ {
		p.present[i], p.doubtful[i] = present, false
	}
}

func modelMarks(pages int) (*Marks, *pageModel, *time.Time) {
	model, now := &pageModel{present: make([]bool, pages), doubtful: make([]bool, pages)}, new(time.Unix(1, 0))
	return &Marks{w: &watcher{disk: model, now: func() time.Time { return *now }}, others: othersAbsent}, model, now
}

func TestNoMarkOutlastsItsPages(t *testing.T) {
	const pages = 300
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		m, model, now := modelMarks(pages)
		trusted := int64(0)
		for step := range 300 {
			*now = now.Add(minLookAheadPause)
			off := r.Int64N(pages) * pageBytes
			n := min((1+r.Int64N(12))*pageBytes, pages*pageBytes-off)
			switch r.IntN(8) {
			case 0:
				model.set(off, n, false)
			case 1, 2:
				m.BeforeRead(0, off+r.Int64N(pageBytes), 1)
				model.read(off, 1, r.Int64N(pages*pageBytes))
			case 3, 4, 5:
				model.set(off, n, true)
				m.Verified(off, off+n, -(off + n), *now)
			default:
				end, note, ok := m.Trusted(0, off, n)
				if !ok || end == off {
					continue
				}
				from, to := model.pages(off, min(n, end-off))
				rightNote := note == -end || note == NoNote
				if slices.Contains(model.present[from:to], false) || slices.Contains(model.doubtful[from:to], true) || !rightNote {
					t.Fatalf("seed %d, step %d: %d bytes at %d are trusted up to %d, with note %d", seed, step, n, off, end, note)
				}
				trusted++
			}
			if len(m.marks) > maxMarks {
				t.Fatalf("seed %d: %d marks", seed, len(m.marks))
			}
		}
		if trusted == 0 {
			t.Errorf("seed %d: nothing was trusted", seed)
		}
	}
}

func TestMissingPageEndsOnlyItsMark(t *testing.T) {
	m, model, _ := modelMarks(3)
	model.set(0, 3*pageBytes, true)
	m.Wrote(0, 3*pageBytes, 7)
	model.set(pageBytes, 1, false)
	m.BeforeRead(0, pageBytes, pageBytes)
	if want := []mark{{span{0, pageBytes}, NoNote}, {span{2 * pageBytes, 3 * pageBytes}, 7}}; !slices.Equal(m.marks, want) {
		t.Errorf("the marks are %v", m.marks)
	}
}

func isTrusted(m *Marks, fd int, n int64) bool {
	end, _, ok := m.Trusted(fd, 0, n)
	return ok && end >= n
}

func TestMarksExpire(t *testing.T) {
	defer noCachestat.Store(noCachestat.Load())
	for _, c := range []struct {
		others      others
		noCachestat bool
		lifetime    time.Duration
	}{{othersAbsent, false, 15 * time.Minute}, {othersAbsent, true, time.Minute}, {othersUnknown, false, time.Minute}} {
		m, model, now := modelMarks(1)
		m.others = c.others
		noCachestat.Store(c.noCachestat)
		model.set(0, 1, true)
		m.Wrote(0, 100, 0)
		*now = now.Add(c.lifetime - 1)
		before := isTrusted(m, 0, 100)
		*now = now.Add(1)
		if after := isTrusted(m, 0, 100); !before || after {
			t.Errorf("%+v: trusted before %t, and then %t", c, before, after)
		}
	}
}

func TestReadAheadHasNoLimit(t *testing.T) {
	const size = 5 * lookAheadStep
	m, model, _ := modelMarks(int(size / pageBytes))
	model.set(0, size, true)
	m.Wrote(pageBytes, size, 0)
	m.BeforeRead(0, 0, 1)
	model.set(0, size, false)
	if m.BeforeRead(0, pageBytes, 1); len(m.marks) > 0 {
		t.Errorf("the marks are %v", m.marks)
	}
}

func TestStaleVerificationMarksNothing(t *testing.T) {
	for name, meanwhile := range map[string]func(*Marks, *time.Time){
		"a pause":         func(_ *Marks, now *time.Time) { *now = now.Add(verifyTime) },
		"another program": func(m *Marks, now *time.Time) { *now = now.Add(1); m.learn(othersAbsent) },
	} {
		m, model, now := modelMarks(1)
		model.set(0, 1, true)
		began := m.Now()
		meanwhile(m, now)
		if m.Verified(0, 100, 0, began); isTrusted(m, 0, 100) {
			t.Errorf("trusted after %s", name)
		}
	}
}

func TestSmallReadsShareALookAhead(t *testing.T) {
	m, model, _ := modelMarks(100)
	model.set(0, 100*pageBytes, true)
	m.Wrote(50*pageBytes, 100*pageBytes, 0)
	for off := range int64(1000) {
		m.BeforeRead(0, off, 1)
	}
	if model.probes != 1 {
		t.Errorf("%d probes", model.probes)
	}
}

// markedFile returns a file of one page, which is marked.
func markedFile(t *testing.T, w *Warmer) (*os.File, *Marks) {
	f, err := os.CreateTemp(t.TempDir(), "")
	if err == nil {
		_, err = f.Write(make([]byte, pageBytes))
	}
	if err != nil {
		t.Fatal(err)
	}
	m := w.NewMarks(int(f.Fd()))
	t.Cleanup(func() { m.Close(); f.Close() })
	if m.state() != othersAbsent {
		t.Skip("files cannot be watched here")
	}
	m.Wrote(0, pageBytes, 0)
	return f, m
}

func openAgain(t *testing.T, f *os.File) *os.File {
	other, err := os.Open(f.Name())
	if err != nil {
		t.Fatal(err)
	}
	return other
}

func TestAnotherProgramEndsTheMarks(t *testing.T) {
	now := time.Unix(1, 0)
	w := NewWarmer(Config{Now: func() time.Time { return now }})
	defer w.Close()
	f, m := markedFile(t, w)
	other, neighbor := markedFile(t, w)
	want := func(when string, m *Marks, trusted bool) {
		t.Helper()
		now = now.Add(askTime)
		if isTrusted(m, int(f.Fd()), pageBytes) != trusted {
			t.Errorf("%s: trusted is not %t", when, trusted)
		}
		m.Verified(0, pageBytes, 0, m.Now())
	}
	want("at first", m, true)
	m.AsOwn(func() { openAgain(t, f).Close() })
	want("after an own open", m, true)
	openAgain(t, f).Close()
	want("after another's open", m, false)
	want("after a new verification", m, true)

	var hidden *os.File
	m.AsOwn(func() { hidden = openAgain(t, f) })
	m.AskForOthers(int(f.Fd()))
	want("after another's open beside an own one", m, false)
	hidden.Close()

	first, second := openAgain(t, f), openAgain(t, f) // their events merge
	late := w.NewMarks(int(first.Fd()))               // a second watch of a file is refused
	late.Close()
	first.Close()
	want("when one of two has closed it", m, false)
	want("while it is open", m, false)
	second.Close()
	want("when both have closed it", m, false)
	want("afterwards", m, true)
	if !isTrusted(neighbor, int(other.Fd()), pageBytes) {
		t.Error("another file has lost its marks")
	}

	m.Close()
	earlier := openAgain(t, f)
	defer earlier.Close()
	m = w.NewMarks(int(f.Fd()))
	defer m.Close()
	m.Wrote(0, pageBytes, 0)
	want("with a reader from before the watch", m, false)
}

func TestLostEventsEndAllMarks(t *testing.T) {
	text, _ := os.ReadFile("/proc/sys/fs/inotify/max_queued_events")
	limit, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || limit > 1<<17 {
		t.Skip("the queue of events is too long to fill")
	}
	w := NewWarmer(Config{})
	defer w.Close()
	busy, _ := markedFile(t, w)
	f, m := markedFile(t, w)
	for range limit/2 + 1 {
		openAgain(t, busy).Close()
	}
	if openAgain(t, f).Close(); isTrusted(m, int(f.Fd()), pageBytes) {
		t.Error("the file is trusted")
	}
}

func TestOneMissingPageIsFoundWithoutCachestat(t *testing.T) {
	defer noCachestat.Store(noCachestat.Swap(true))
	f := coldFile(t, 3*folioPieces*pieceBytes)
	if _, err := f.WriteAt(make([]byte, pageBytes), 0); err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(make([]byte, pageBytes), 2*pageBytes); err != nil {
		t.Fatal(err)
	}
	if first, all := (kernel{}).complete(f.fd, 1, 10), (kernel{}).complete(f.fd, 1, 2*pageBytes); !first || all {
		t.Errorf("the first page is complete: %t, and three pages: %t", first, all)
	}
}
