package cache

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine"
	"kserver/engine/objstore"
	"kserver/engine/objstore/objstoretest"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol/recordbatch"
)

// fixture is a cache in virtual time, whose background work runs only in advance.
type fixture struct {
	*Cache
	t     *testing.T
	clock *clock.Manual
	store *objstoretest.Store
	mem   *vfs.Mem
	fs    *vfs.Fault
	log   bytes.Buffer
}

// Post implements serial.Executor.
func (f *fixture) Post(run func()) { f.clock.AfterFunc(0, run) }

// blocks is the size of a chunk from small, as charged.
const blocks = 2 * vfs.BlockBytes

func newFixture(t *testing.T, change func(*Config)) *fixture {
	f := &fixture{t: t, clock: clock.NewManual(time.Unix(1e9, 0)), store: objstoretest.New(nil), mem: vfs.NewMem()}
	f.fs = vfs.NewFault(f.mem)
	cfg := Config{
		Store: f.store, FS: f.fs, Dir: "/cache", Bytes: 2 * blocks, ValueBytes: 100, Threads: 3, MaxQueued: 4,
		Executor: func() serial.Executor { return f }, Clock: f.clock, Logger: slog.New(slog.NewTextHandler(&f.log, nil)),
	}
	if change != nil {
		change(&cfg)
	}
	f.Cache = New(cfg)
	t.Cleanup(f.Close)
	return f
}

// advance lets time pass, and checks the size of the directory after every step.
func (f *fixture) advance(d time.Duration) {
	f.t.Helper()
	for end := f.clock.Now().Add(d); f.clock.Step(end); {
		var total int64
		entries, _ := f.mem.List("/cache")
		for _, e := range entries {
			info, _ := f.mem.Stat("/cache/" + e.Name)
			total += info.Size
		}
		if total > f.cfg.Bytes {
			f.t.Fatalf("the directory has %d bytes, and the limit is %d", total, f.cfg.Bytes)
		}
	}
}

func (f *fixture) put(name string, data []byte) Source {
	if _, err := f.store.Put(f.t.Context(), name, bytes.NewReader(data), int64(len(data)), objstore.Condition{}); err != nil {
		f.t.Fatal(err)
	}
	return Source{Object: name, Chunk: manifest.Chunk{Size: int32(len(data)), CRC: manifest.UpdateCRC(0, data)}}
}

// small stores a chunk of one batch.
func (f *fixture) small(name string) Source {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
	b.Append(0, []byte(name), make([]byte, vfs.BlockBytes))
	batch, _ := b.Build()
	return f.put(name, batch)
}

// read returns the range of a whole chunk.
func (f *fixture) read(src Source, w Waiter) (*engine.Range, error) {
	k, err := f.Chunk(src, w)
	if err != nil {
		return nil, err
	}
	defer k.Release()
	found, err := k.Read(Query{UpTo: math.MaxInt64, MaxBytes: math.MaxInt})
	return found.Range, err
}

// expect reads a chunk, and checks the error or else the bytes.
func (f *fixture) expect(src Source, w Waiter, want error) {
	f.t.Helper()
	r, err := f.read(src, w)
	if !errors.Is(err, want) {
		f.t.Fatalf("reading %s: %v, want %v", src.Object, err, want)
	}
	if err == nil {
		defer r.Release()
		if err := src.Verify(bytesOf(r)); err != nil {
			f.t.Fatal(err)
		}
	}
}

func bytesOf(r *engine.Range) []byte {
	b := make([]byte, r.Len())
	n, _ := r.ReadAt(b, r.Offset())
	return b[:n]
}

type wakes int

func (w *wakes) Wake() { *w++ }

func TestReadersShareADownload(t *testing.T) {
	f := newFixture(t, nil)
	src := f.small("a")
	var one, two wakes
	for _, w := range []*wakes{&one, &two, &one} {
		f.expect(src, w, ErrPending)
	}
	f.advance(0)
	f.expect(src, &one, nil)
	if gets := f.store.Calls(objstoretest.Get); one != 1 || two != 1 || gets != 1 {
		t.Errorf("woken %d and %d times, after %d downloads", one, two, gets)
	}
}

func TestFailedDownloads(t *testing.T) {
	rule := func(op vfs.Op, err error) func(*fixture) {
		return func(f *fixture) { f.fs.AddRule(vfs.Rule{Op: op, Err: err}) }
	}
	for name, c := range map[string]struct {
		fault  func(*fixture)
		want   error
		counts [3]int64 // store errors, damaged objects and disk errors
	}{
		"altered":   {func(f *fixture) { f.store.Alter("a", 100) }, manifest.ErrCorrupt, [3]int64{0, 1, 0}},
		"truncated": {func(f *fixture) { f.store.Truncate("a", 100) }, manifest.ErrCorrupt, [3]int64{0, 1, 0}},
		"deleted":   {func(f *fixture) { f.store.Remove("a") }, objstore.ErrNotFound, [3]int64{}},
		"outage":    {func(f *fixture) { f.store.SetOutage(objstoretest.ErrInjected) }, objstoretest.ErrInjected, [3]int64{1, 0, 0}},
		"broken body": {func(f *fixture) {
			f.store.SetFaults(func(objstoretest.Op, string) objstoretest.Fault { return objstoretest.FailAfter })
		}, objstoretest.ErrInjected, [3]int64{1, 0, 0}},
		"full disk":    {rule(vfs.OpWrite, syscall.ENOSPC), ErrDisk, [3]int64{0, 0, 1}},
		"no directory": {rule(vfs.OpMkdir, syscall.EACCES), ErrDisk, [3]int64{0, 0, 1}},
		"failing disk": {rule(vfs.OpRead, syscall.EIO), ErrDisk, [3]int64{0, 0, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			f, w := newFixture(t, nil), new(wakes)
			src := f.small("a")
			c.fault(f)
			f.expect(src, w, ErrPending)
			for range 10 { // no new attempt during the backoff
				f.advance(retryBackoff / 20)
				f.expect(src, w, c.want)
			}
			m := &f.Metrics
			if got := [3]int64{m.StoreErrors.Load(), m.Damaged.Load(), m.DiskErrors.Load()}; got != c.counts || m.FileBytes.Load() != 0 {
				t.Errorf("counted %v, want %v; %d bytes are in use", got, c.counts, m.FileBytes.Load())
			}
			if n := strings.Count(f.log.String(), "cannot read remote data"); int64(n) != slices.Max(c.counts[:]) {
				t.Errorf("the log: %s", &f.log)
			}

			f.store.SetOutage(nil)
			f.store.SetFaults(nil)
			f.fs.ClearRules()
			f.small("a")
			if f.advance(retryBackoff); *w != 2 {
				t.Errorf("woken %d times, want for the failure and after the backoff", *w)
			}
			f.expect(src, w, c.want) // starts the retry
			f.advance(0)
			f.expect(src, w, nil)
		})
	}
}

func TestOldFailuresAreForgotten(t *testing.T) {
	f := newFixture(t, nil)
	src := f.small("a")
	f.store.Remove("a")
	f.expect(src, new(wakes), ErrPending)
	if f.advance(retryBackoff + forgetAfter); len(f.entries) != 0 {
		t.Errorf("%d entries are left", len(f.entries))
	}
}

func TestPinnedFilesCountAndStay(t *testing.T) {
	f, w := newFixture(t, nil), new(wakes)
	a, b, c := f.small("a"), f.small("b"), f.small("c")
	f.expect(a, w, ErrPending)
	f.expect(b, w, ErrPending)
	f.advance(0)
	first, _ := f.read(a, w)
	second, _ := f.read(b, w)
	f.expect(c, w, ErrPending)
	f.advance(roomTimeout - time.Second)
	f.expect(c, w, ErrPending)
	f.advance(time.Second + recheckInterval)
	f.expect(c, w, ErrDisk)

	f.advance(retryBackoff)
	f.expect(c, w, ErrDisk) // starts the retry
	second.Release()
	f.advance(0)
	f.expect(c, w, nil)
	if err := a.Verify(bytesOf(first)); err != nil {
		t.Error(err)
	}
	first.Release()
}

// Consumers that have stopped reading their responses lose their chunks to a reader that waits.
func TestStalledResponsesYieldToReaders(t *testing.T) {
	f, w := newFixture(t, nil), new(wakes)
	a, b, c := f.small("a"), f.small("b"), f.small("c")
	f.expect(a, w, ErrPending)
	f.expect(b, w, ErrPending)
	f.advance(0)
	first, _ := f.read(a, w)
	second, _ := f.read(b, w)
	f.ReadAhead(c)
	f.advance(time.Minute)
	f.ReadAhead(c)
	if f.advance(0); a.Verify(bytesOf(first)) != nil {
		t.Fatal("a response was cut off although no reader waits")
	}
	f.expect(c, w, ErrPending)
	f.advance(0)
	f.expect(c, w, nil)
	if n, err := len(bytesOf(first)), b.Verify(bytesOf(second)); n != 0 || err != nil {
		t.Errorf("the first response still has %d bytes; the second: %v", n, err)
	}
	first.Release()
	second.Release()
	f.expect(a, w, ErrPending)
	f.advance(0)
	f.expect(a, w, nil)
	if entries, _ := f.mem.List("/cache"); len(entries) != 3 || f.Metrics.FileBytes.Load() != 2*blocks {
		t.Errorf("%d bytes are counted for %v", f.Metrics.FileBytes.Load(), entries)
	}
}

// A read that may not wait runs on an event loop, which must not call a disk that could be stalled.
func TestFilesAreOpenedAndClosedOffTheLoop(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.Bytes = 1000 * blocks })
	var sources []Source
	for i := range 300 {
		sources = append(sources, f.small(fmt.Sprint(i)))
		f.expect(sources[i], new(wakes), ErrPending)
		f.advance(0)
	}
	var open int
	var onLoop bool
	for op, change := range map[vfs.Op]int{vfs.OpOpen: 1, vfs.OpClose: -1} {
		f.fs.AddRule(vfs.Rule{Op: op, Glob: "*" + fileSuffix, Err: syscall.EIO, When: func() bool {
			if open += change; onLoop {
				t.Errorf("%s on the loop", op)
			}
			return false
		}})
	}
	for _, src := range sources {
		k, _ := f.Chunk(src, nil)
		read := func(here engine.Place, want error) {
			onLoop = here == engine.OnLoop
			found, err := k.Read(Query{UpTo: 1, MaxBytes: math.MaxInt, Place: here})
			if err != want {
				t.Fatalf("%v, want %v", err, want)
			}
			if onLoop = true; err == nil {
				found.Range.Release()
			}
		}
		read(engine.OnLoop, engine.ErrWouldBlock)
		read(engine.OnWorker, nil)
		read(engine.OnLoop, nil)
		k.Release()
		onLoop = false
		if f.advance(0); open > maxOpenFiles {
			t.Fatalf("%d files are open", open)
		}
	}
	f.shrink()
	f.Close()
	if f.advance(0); open != 0 {
		t.Errorf("%d files are open after Close", open)
	}
}

func TestChunkLargerThanTheCache(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.Bytes = blocks - 1 })
	f.expect(f.small("a"), new(wakes), ErrDisk)
}

// Twenty readers share room for two chunks and a queue of four. Each gets its chunk from one download.
func TestMoreReadersThanRoom(t *testing.T) {
	f := newFixture(t, nil)
	woken := map[Source]*wakes{}
	for i := range 20 {
		src, w := f.small(fmt.Sprint(i)), new(wakes)
		woken[src] = w
		f.expect(src, w, ErrPending)
	}
	for range 100 {
		f.advance(10 * time.Millisecond)
		for src, w := range woken {
			if *w == 0 {
				continue
			}
			*w = 0
			if r, err := f.read(src, w); err == nil {
				r.Release()
				delete(woken, src)
			}
		}
	}
	if gets := f.store.Calls(objstoretest.Get); len(woken) > 0 || gets != 20 || f.Metrics.QueueFull.Load() == 0 {
		t.Errorf("%d readers still wait after %d downloads; the queue was full %d times", len(woken), gets, f.Metrics.QueueFull.Load())
	}
}

func TestReadAheadYieldsToReaders(t *testing.T) {
	f, w := newFixture(t, nil), new(wakes)
	a, b, c := f.small("a"), f.small("b"), f.small("c")
	for _, src := range []Source{a, b, c} {
		f.ReadAhead(src)
	}
	if f.advance(0); f.store.Calls(objstoretest.Get) != 2 {
		t.Fatal("read-ahead evicted a chunk that was not read yet")
	}
	f.expect(b, w, nil)
	f.expect(c, w, ErrPending)
	f.advance(0)
	f.expect(c, w, nil)
	f.expect(a, w, nil) // the finished chunk went, not the oldest
}

func TestLimitsChange(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.MaxQueued = 20 })
	for round, threads := range []int{8, 1, 5} {
		f.SetLimits(threads, 1000)
		for i := range 10 {
			key := Key{From: int64(round), To: int64(i)}
			Value(f.Cache, key, new(wakes), func(context.Context, objstore.Store) (int, int64, error) { return 0, 10, nil })
		}
		if waiting := len(f.pool.values); waiting != 10-threads {
			t.Errorf("%d of 10 loads wait for %d threads", waiting, threads)
		}
		f.advance(0)
	}
	before := f.Metrics.ValueBytes.Load()
	if f.SetLimits(1, 50); before != 300 || f.Metrics.ValueBytes.Load() != 50 {
		t.Errorf("%d bytes of values, and %d with a limit of 50", before, f.Metrics.ValueBytes.Load())
	}
}

func TestQuota(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.Bytes = 1 << 20 })
	for _, name := range []string{"a", "b", "c", "d"} {
		src := f.small(name)
		f.SetRate(int64(src.Size) / 20)
		f.expect(src, new(wakes), ErrPending)
	}
	if f.advance(30 * time.Second); f.Metrics.Downloads.Load() != 2 {
		t.Errorf("%d downloads in 30 s, at one in 20 s", f.Metrics.Downloads.Load())
	}
	f.SetRate(math.MaxInt64)
	if f.advance(0); f.Metrics.Downloads.Load() != 4 {
		t.Errorf("%d of 4 downloads without a quota", f.Metrics.Downloads.Load())
	}
}

func TestDirectory(t *testing.T) {
	f, w := newFixture(t, nil), new(wakes)
	err := errors.Join(f.mem.MkdirAll("/cache"), vfs.WriteFile(f.mem, "/cache/7.chunk", nil), vfs.WriteFile(f.mem, "/cache/x", nil))
	if err != nil {
		t.Fatal(err)
	}
	f.advance(0)
	if entries, _ := f.mem.List("/cache"); fmt.Sprint(entries) != "[{.lock false} {x false}]" {
		t.Errorf("after the start: %v", entries)
	}

	other := newFixture(t, func(c *Config) { c.FS = f.mem })
	src := other.small("a")
	other.expect(src, w, ErrPending)
	other.advance(0)
	other.expect(src, w, vfs.ErrLocked)

	src = f.small("a")
	f.expect(src, w, ErrPending)
	f.advance(0)
	if err := f.mem.RemoveAll("/cache"); err != nil {
		t.Fatal(err)
	}
	f.expect(src, w, ErrDisk)
	for range 3 {
		if r, err := f.read(src, w); err == nil {
			r.Release()
		}
		f.advance(retryBackoff)
	}
	f.expect(src, w, nil)
}

func TestDiskReserve(t *testing.T) {
	f, w := newFixture(t, func(c *Config) { c.Bytes, c.Reserve = 1<<20, func(total int64) int64 { return total - blocks } }), new(wakes)
	f.mem.SetCapacity(1 << 20)
	a, b := f.small("a"), f.small("b")
	f.expect(a, w, ErrPending)
	f.advance(0)
	f.expect(b, w, ErrPending)
	f.advance(0)
	f.expect(b, w, syscall.ENOSPC)
	f.advance(retryBackoff)
	f.expect(b, w, syscall.ENOSPC) // starts the retry, in the room that the cache has made
	f.advance(0)
	f.expect(b, w, nil)
}

// The logs need the space also when nobody reads remote records.
func TestIdleCacheShrinks(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.Reserve = func(total int64) int64 { return total / 2 } })
	f.mem.SetCapacity(1 << 20)
	f.expect(f.small("a"), new(wakes), ErrPending)
	f.expect(f.small("b"), new(wakes), ErrPending)
	if f.advance(time.Minute); f.Metrics.FileBytes.Load() != 2*blocks {
		t.Fatalf("%d bytes are cached on an empty disk", f.Metrics.FileBytes.Load())
	}
	if err := vfs.WriteFile(f.mem, "/log", make([]byte, 600_000)); err != nil {
		t.Fatal(err)
	}
	f.advance(time.Minute)
	if entries, _ := f.mem.List("/cache"); len(entries) != 1 {
		t.Errorf("on a full disk, the directory has %v", entries)
	}
}

// A replica's local segments can begin in a hole of the uploaded chunk, or at its end.
func TestHoleUpToTheLimit(t *testing.T) {
	f := newFixture(t, nil)
	var data []byte
	for _, base := range []int64{0, 5} {
		b := recordbatch.NewBuilder(recordbatch.BuilderConfig{BaseOffset: base})
		b.Append(0, nil, nil)
		batch, _ := b.Build()
		data = append(data, batch...)
	}
	src := f.put("a", data)
	f.expect(src, new(wakes), ErrPending)
	f.advance(0)
	k, _ := f.Chunk(src, nil)
	defer k.Release()
	if found, err := k.Read(Query{Offset: 1, UpTo: 5, MaxBytes: 1000}); err != ErrHole {
		t.Errorf("offsets %d to %d, %v", found.Base, found.End, err)
	}
}

func TestValuesAreBounded(t *testing.T) {
	f := newFixture(t, nil)
	get := func(i int64) (int64, error) {
		return Value(f.Cache, Key{From: i}, new(wakes), func(context.Context, objstore.Store) (int64, int64, error) { return i, 15, nil })
	}
	for i := range int64(100) {
		if _, err := get(i); err != ErrPending {
			t.Fatal(err)
		}
		f.advance(0)
		if got, err := get(i); got != i || err != nil {
			t.Fatal(got, err)
		}
		if _, err := get(0); err != nil {
			t.Fatalf("the value that is used most: %v", err)
		}
	}
	if len(f.entries) != 6 || f.Metrics.ValueBytes.Load() != 90 {
		t.Errorf("%d values with %d bytes", len(f.entries), f.Metrics.ValueBytes.Load())
	}
}

// A lookup keeps no state, so it needs its page and its index in the cache at the same time.
func TestValuesLargerThanTheLimit(t *testing.T) {
	f := newFixture(t, nil)
	get := func(name string) error {
		_, err := Value(f.Cache, Key{Object: name}, new(wakes), func(context.Context, objstore.Store) (int, int64, error) { return 0, 200, nil })
		return err
	}
	for attempts := 0; get("page") != nil || get("index") != nil; attempts++ {
		if f.advance(0); attempts == 2 {
			t.Fatal("the lookup makes no progress")
		}
	}
}

func TestSequentialReadsDoNotBlock(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.Bytes = 8 << 20 })
	var data []byte
	for offset := range int64(1000) {
		b := recordbatch.NewBuilder(recordbatch.BuilderConfig{BaseOffset: offset})
		b.Append(0, nil, make([]byte, 1000))
		batch, _ := b.Build()
		data = append(data, batch...)
	}
	src := f.put("a", data)
	f.expect(src, new(wakes), ErrPending)
	f.advance(0)
	f.expect(src, nil, nil) // opens the file
	f.fs.AddRule(vfs.Rule{Op: vfs.OpRead, Err: syscall.EIO})
	k, _ := f.Chunk(src, nil)
	defer k.Release()
	q := Query{Offset: 1, UpTo: 1000, MaxBytes: 100_000, Place: engine.OnLoop}
	if _, err := k.Read(q); err != engine.ErrWouldBlock {
		t.Errorf("a read between two marks: %v", err)
	}
	for q.Offset = 0; q.Offset < q.UpTo; {
		found, err := k.Read(q)
		if err != nil || found.Base != q.Offset {
			t.Fatal(q, found, err)
		}
		found.Range.Release()
		q.Offset = found.End
	}
}

// Read agrees with a scan of all batches.
func TestReadSelectsBatches(t *testing.T) {
	f, random := newFixture(t, func(c *Config) { c.Bytes = 8 << 20 }), rand.New(rand.NewPCG(1, 2))
	var batches []recordbatch.Batch
	var data []byte
	end := int64(100)
	for i := range 300 {
		b := recordbatch.NewBuilder(recordbatch.BuilderConfig{BaseOffset: end, PartitionLeaderEpoch: int32(i / 70), Control: random.IntN(4) == 0})
		for range 1 + random.IntN(3) {
			b.Append(0, nil, make([]byte, 1<<random.IntN(15)))
		}
		batch, _ := b.Build()
		batches, data, end = append(batches, batch), append(data, batch...), batch.NextOffset()
	}
	src := f.put("a", data)
	f.expect(src, new(wakes), ErrPending)
	f.advance(0)
	k, _ := f.Chunk(src, nil)
	defer k.Release()
	for range 3000 {
		offset, maxBytes, minOne := 100+random.Int64N(end-100), 1<<random.IntN(22), random.IntN(2) == 0
		upTo := offset + 1<<random.IntN(11)
		var readable []recordbatch.Batch
		for _, b := range batches {
			if _, epoch, _ := k.EpochFrom(offset); b.BaseOffset() <= offset && offset <= b.LastOffset() && epoch != b.PartitionLeaderEpoch() {
				t.Fatalf("offset %d has epoch %d, want %d", offset, epoch, b.PartitionLeaderEpoch())
			}
			if b.LastOffset() >= offset && b.LastOffset() < upTo {
				readable = append(readable, b)
			}
		}
		for len(readable) > 1 && readable[0].IsControl() {
			readable = readable[1:]
		}
		var want, got []byte
		ends := map[int]int64{0: 0} // the offset after each length
		for i, b := range readable {
			if len(want)+len(b) > maxBytes && (i > 0 || !minOne) {
				break
			}
			want = append(want, b...)
			ends[len(want)] = b.NextOffset()
		}
		found, err := k.Read(Query{Offset: offset, UpTo: upTo, MaxBytes: maxBytes, AtLeastOne: minOne})
		if found.Range != nil {
			got = bytesOf(found.Range)
			found.Range.Release()
		}
		wantEnd, whole := ends[len(got)]
		enough := len(got) == len(want) || len(got) >= max(maxBytes/2, markBytes)
		if err != nil || !bytes.HasPrefix(want, got) || !whole || !enough || found.End != wantEnd {
			t.Fatalf("Read(%d, %d, %d, %t): %d bytes up to %d, %v; want %d up to %d",
				offset, maxBytes, upTo, minOne, len(got), found.End, err, len(want), wantEnd)
		}
	}
}
