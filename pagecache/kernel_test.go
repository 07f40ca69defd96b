package pagecache

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testFile is a File that stays open.
type testFile struct {
	*os.File
	fd int
}

func (f testFile) Pin() (int, error) { return f.fd, nil }
func (f testFile) Marks() *Marks     { return nil }
func (f testFile) Unpin()            {}

// coldFile creates a file of n bytes that is not in the page cache. It skips the test if that is not possible.
func coldFile(t *testing.T, n int64) testFile {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "cold"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(i)
	}
	if _, err := f.Write(b); err != nil {
		t.Fatal(err)
	}
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}
	file := testFile{f, int(f.Fd())}
	if err := Drop(file.fd, 0, n); err != nil {
		t.Fatal(err)
	}
	return file
}

func requireCold(t *testing.T, f testFile, off int64, n int) {
	t.Helper()
	ok, err := Resident(f.fd, off, n)
	if errors.Is(err, ErrUnsupported) || err == nil && ok {
		t.Skip("this file system keeps its pages, or cannot say")
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestResident(t *testing.T) {
	f := coldFile(t, 1<<20)
	requireCold(t, f, 512<<10, 4096)
	if _, err := f.ReadAt(make([]byte, 64<<10), 0); err != nil {
		t.Fatal(err)
	}
	if ok, err := Resident(f.fd, 0, 64<<10); !ok || err != nil {
		t.Fatalf("just read: %v %v", ok, err)
	}
	b := make([]byte, 100)
	if n, ok, err := ReadNoWait(f.fd, b, 1000); n != 100 || !ok || err != nil || b[0] != byte(1000%256) {
		t.Fatalf("read of cached bytes: %d %v %v", n, ok, err)
	}
	if n, ok, err := ReadNoWait(f.fd, b, 1<<20-40); err != nil || ok && n != 40 {
		t.Fatalf("read across the end: %d %v %v", n, ok, err)
	}
	if err := StartWriteback(f.fd, 0, 4096); err != nil {
		t.Fatal(err)
	}
}

// On Linux 5.9 and 5.10, a read with RWF_NOWAIT may return 0 for bytes that are not cached.
func TestZeroBytesBeforeTheEnd(t *testing.T) {
	f := coldFile(t, 1<<20)
	defer func(real func(int, [][]byte, int64, int) (int, error)) { preadv2 = real }(preadv2)
	preadv2 = func(int, [][]byte, int64, int) (int, error) { return 0, nil }
	for off, atEnd := range map[int64]bool{0: false, 1<<20 - 1: false, 1 << 20: true} {
		if n, ok, err := ReadNoWait(f.fd, make([]byte, 1), off); n != 0 || ok != atEnd || err != nil {
			t.Errorf("read at %d: %d %v %v", off, n, ok, err)
		}
		if ok, err := residentPage(f.fd, off); ok != atEnd || err != nil {
			t.Errorf("probe at %d: %v %v", off, ok, err)
		}
	}
}

// TestWarmerOnKernel checks that a range is cached when its waiter is woken, whatever the file system
// supports.
func TestWarmerOnKernel(t *testing.T) {
	f := coldFile(t, 3<<20)
	w := NewWarmer(Config{})
	id := NewFileID()
	var wg sync.WaitGroup
	for off := int64(0); off < 3<<20; off += 512 << 10 {
		wg.Add(1)
		if w.Ready(Range{File: f, ID: id, FD: f.fd, Off: off, N: 512 << 10, Size: 3 << 20}, wg.Done) {
			wg.Done()
		}
	}
	wg.Wait()
	w.Close()
	stats := w.Stats()
	if stats.Resident+stats.Warmed+stats.Stalled != 6 || stats.Queued != 0 || stats.Errors != 0 {
		t.Fatalf("%+v", stats)
	}
	if ok, err := Resident(f.fd, 0, 3<<20); stats.Warmed > 0 && (!ok || err != nil) {
		t.Fatalf("after it was read: %v %v", ok, err)
	}
	if !w.Ready(Range{File: f, ID: id, FD: f.fd, N: 3 << 20, Size: 3 << 20}, func() { t.Error("woken although ready") }) {
		t.Fatal("not ready after it was read")
	}
}

// A load brings pages into the cache, and stops at the end of the file.
func TestLoad(t *testing.T) {
	f, load := coldFile(t, 1<<20-100), kernel{}.load
	if err := load(f.fd, 300<<10, 1<<20); err != nil {
		t.Error(err)
	}
	if ok, err := Resident(f.fd, 300<<10, 1<<20-100-300<<10); !ok && !errors.Is(err, ErrUnsupported) {
		t.Errorf("after the load: %v %v", ok, err)
	}
	if err := load(f.fd, 5<<20, 100); err != nil {
		t.Errorf("behind the end: %v", err)
	}
	if err := load(-1, 0, 100); err == nil {
		t.Error("no file: no error")
	}
}

// Pages from the kernel's own readahead are also dropped once the reader has passed them.
func TestReaderLeavesLittleInTheKernel(t *testing.T) {
	const size = 128 * mib
	for _, fetch := range []int64{60_000, 1_000_000} {
		f := coldFile(t, size)
		if pages, known := cachedPages(f.fd, 0, size); !known || pages > 0 {
			t.Skip("this file system keeps its pages, or cannot say")
		}
		w, id, buf := NewWarmer(Config{}), NewFileID(), make([]byte, fetch)
		read := func(off, n int64) {
			if _, err := f.ReadAt(buf[:n], off); err != nil {
				t.Fatal(err)
			}
		}
		for off := int64(0); off+fetch <= size; off += fetch {
			read(off, 4096) // as the search for a batch does
			woken := make(chan struct{})
			if !w.Ready(Range{File: f, ID: id, FD: f.fd, Off: off, N: int(fetch), Size: size}, func() { close(woken) }) {
				<-woken
			}
			read(off, fetch)
		}
		w.Close()
		pages, _ := cachedPages(f.fd, 0, size)
		if int64(pages)*pageBytes > size/3 {
			t.Errorf("fetches of %d bytes leave %d MiB in the page cache: %+v", fetch, int64(pages)*pageBytes/mib, w.Stats())
		}
	}
}

func TestSamplerOfADirectory(t *testing.T) {
	w := NewWarmer(Config{})
	defer w.Close()
	dir := t.TempDir()
	a, err := w.Sampler(dir)
	if err != nil {
		t.Fatal(err)
	}
	if b, err := w.Sampler(dir); b != a || err != nil {
		t.Errorf("another one for the same device, %v", err)
	}
	if _, err := w.Sampler(filepath.Join(dir, "none")); err == nil {
		t.Error("a directory that is not there has a device")
	}
}

// Drop leaves the pages at both ends of such a range, and with large folios all of them.
func TestDropAround(t *testing.T) {
	const off, n = 3<<20 + 100, 5000
	f := coldFile(t, 8<<20)
	if err := (kernel{}).load(f.fd, 0, 8<<20); err != nil {
		t.Fatal(err)
	}
	if err := DropAround(f.fd, off, n); err != nil {
		t.Fatal(err)
	}
	from := off / pageBytes * pageBytes
	for i, state := range pageStates(f.fd, from, (off+n-from)/pageBytes*pageBytes+pageBytes) {
		if state&1 != 0 {
			t.Errorf("page %d of the range is cached", i)
		}
	}
}
