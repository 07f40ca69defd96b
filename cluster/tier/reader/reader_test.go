package reader

import (
	"bytes"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cluster/replica"
	"kserver/cluster/tier/cache"
	"kserver/cluster/tier/manifest"
	"kserver/engine/index"
	"kserver/engine/objstore"
	"kserver/engine/objstore/objstoretest"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol/recordbatch"
)

// A log has batches of 2 records and chunks of 2 batches. That of newFixture has segments of 3 chunks.
const (
	chunkRecords   = 4
	segmentRecords = 3 * chunkRecords
	logEnd         = 6 * segmentRecords
)

// layout describes the log of a fixture.
type layout struct{ segments, pageSegments, segmentChunks, valueBytes int }

func (l layout) end() int64 { return int64(l.segments * l.segmentChunks * chunkRecords) }

var aborted = index.AbortedTxn{ProducerID: 7, FirstOffset: 10, LastOffset: 17}

// fixture is a Reader in virtual time, with its waiter, executor and manifests.
type fixture struct {
	Reader
	layout
	t             *testing.T
	clock         *clock.Manual
	store         *objstoretest.Store
	random        *rand.ChaCha8
	known, stored *manifest.Manifest
	timestamps    []int64       // by offset
	delay         time.Duration // of all background work
	woken         bool
	refreshes     int
	log           strings.Builder
}

func (f *fixture) Post(run func())                                { f.clock.AfterFunc(f.delay, run) }
func (f *fixture) Wake()                                          { f.woken = true }
func (f *fixture) Manifest(manifest.Partition) *manifest.Manifest { return f.known }

func (f *fixture) Refresh(_ manifest.Partition, done func(*manifest.Manifest, error)) {
	f.Post(func() {
		f.known = f.stored
		f.refreshes++
		done(f.known, nil)
	})
}

func newFixture(t *testing.T) *fixture {
	return newFixtureOf(t, layout{segments: logEnd / segmentRecords, pageSegments: 2, segmentChunks: segmentRecords / chunkRecords})
}

// newFixtureOf has the default limits of a broker.
func newFixtureOf(t *testing.T, l layout) *fixture {
	f := &fixture{t: t, clock: clock.NewManual(time.Unix(1e9, 0)), store: objstoretest.New(nil), random: rand.NewChaCha8([32]byte{})}
	f.layout, f.Reader = l, Reader{Manifests: f, Cache: cache.New(cache.Config{
		Store: f.store, FS: vfs.NewMem(), Dir: "/cache", Bytes: 4 << 30, ValueBytes: 32 << 20, Threads: 10, MaxQueued: 100,
		Executor: func() serial.Executor { return f }, Clock: f.clock, Logger: slog.New(slog.NewTextHandler(&f.log, nil)),
	})}
	for i := range f.end() {
		f.timestamps = append(f.timestamps, 10*(f.end()-i)+int64(f.random.Uint64()%200)) // mostly falling, so that the log start matters
	}
	f.upload(0)
	return f
}

// upload stores the log under new names, with its batches in a leader epoch.
func (f *fixture) upload(epoch int32) {
	m := &manifest.Manifest{Sequence: int64(len(f.store.Keys("")))}
	put := func(key string, b []byte) {
		if _, err := f.store.Put(f.t.Context(), key, bytes.NewReader(b), int64(len(b)), objstore.Condition{}); err != nil {
			f.t.Fatal(err)
		}
	}
	records := int64(f.segmentChunks * chunkRecords)
	for base := int64(0); base < f.end(); base += records {
		name, _ := manifest.NewName(base, epoch, f.random)
		if len(m.Tail) == f.pageSegments {
			page, b := manifest.EncodePage(name, m.Tail)
			put(m.Partition.PageKey(page), b)
			m.Pages, m.Tail = append(m.Pages, page), nil
		}
		x := manifest.Index{End: base + records, LastEpoch: epoch}
		x.Aborted = overlapping([]index.AbortedTxn{aborted}, base, x.End)
		var data []byte
		for first := base; first < x.End; first += chunkRecords {
			chunk := append(f.batch(first, epoch), f.batch(first+2, epoch)...)
			x.Chunks = append(x.Chunks, manifest.Chunk{
				Base: first, Position: int64(len(data)), Size: int32(len(chunk)), CRC: manifest.UpdateCRC(0, chunk),
				MaxTimestamp: slices.Max(f.timestamps[first : first+chunkRecords]),
			})
			data = append(data, chunk...)
		}
		s, b := x.Encode(name)
		put(m.Partition.LogKey(s), data)
		put(m.Partition.IndexKey(s), b)
		m.Tail = append(m.Tail, s)
	}
	f.stored = m
}

func (f *fixture) batch(base int64, epoch int32) recordbatch.Batch {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{BaseOffset: base, PartitionLeaderEpoch: epoch})
	b.Append(f.timestamps[base], nil, make([]byte, f.valueBytes))
	b.Append(f.timestamps[base+1], nil, nil)
	batch, _ := b.Build()
	return batch
}

// await repeats a lookup while it is pending, each time after its waiter was woken.
func (f *fixture) await(lookup func() error) error {
	f.t.Helper()
	for range 100 {
		f.woken = false
		if err := lookup(); err != error(replica.ErrRemotePending) {
			return err
		}
		if f.clock.Advance(0); !f.woken {
			f.t.Fatal("a pending lookup was not woken")
		}
	}
	f.t.Fatal("the lookup makes no progress")
	return nil
}

func inEpoch(epoch int32) func(int64) int32 { return func(int64) int32 { return epoch } }

// read returns the bytes and the aborted transactions that a fetch gets.
func (f *fixture) read(offset int64, maxBytes int, epoch int32) (data []byte, _ []index.AbortedTxn, _ error) {
	f.t.Helper()
	q := &replica.RemoteRead{Offset: offset, UpTo: logEnd, MaxBytes: maxBytes, AtLeastOne: true, Committed: true, EpochAt: inEpoch(epoch)}
	if err := f.await(func() error { return f.Prepare(replica.RemoteID{}, q, f) }); err != nil {
		return nil, nil, err
	}
	got, err := f.Read(replica.RemoteID{}, q, f)
	if err != nil {
		f.t.Fatalf("offset %d is prepared, but: %v", offset, err)
	}
	defer got.Range.Release()
	data = make([]byte, got.Range.Len())
	_, err = got.Range.ReadAt(data, got.Range.Offset())
	return data, got.Aborted, err
}

func TestReadEveryOffset(t *testing.T) {
	f := newFixture(t)
	for offset := range int64(logEnd) {
		data, txns, err := f.read(offset, 1, 0)
		if err != nil || !bytes.Equal(data, f.batch(offset&^1, 0)) {
			t.Fatalf("offset %d: %d bytes, %v", offset, len(data), err)
		}
		if want := offset >= aborted.FirstOffset && offset <= aborted.LastOffset; want != (len(txns) == 1) {
			t.Errorf("offset %d has the aborted transactions %v", offset, txns)
		}
	}
	if m := &f.Cache.Metrics; m.Misses.Load() != logEnd/chunkRecords || f.refreshes != 1 {
		t.Errorf("%d misses and %d reads of the manifest; small reads do not read ahead", m.Misses.Load(), f.refreshes)
	}
}

func TestTimestamps(t *testing.T) {
	f := newFixture(t)
	for from := range int64(logEnd - 3) {
		q := &replica.RemoteSearch{From: from, UpTo: logEnd - 2, EpochAt: inEpoch(0)}
		for _, ts := range append([]int64{0, 5000}, f.timestamps...) {
			var found replica.OffsetAndTimestamp
			var ok bool
			err := f.await(func() (err error) {
				found, ok, err = f.OffsetForTimestamp(replica.RemoteID{}, q, ts, f)
				return err
			})
			i := int64(slices.IndexFunc(f.timestamps[from:q.UpTo], func(at int64) bool { return at >= ts }))
			if err != nil || ok != (i >= 0) || ok && (found.Offset != from+i || found.Timestamp != f.timestamps[from+i]) {
				t.Fatalf("time %d from offset %d: %v, %t, %v; want %d records later", ts, from, found, ok, err, i)
			}
		}
		var largest int64
		err := f.await(func() (err error) {
			largest, err = f.LargestTimestamp(replica.RemoteID{}, q, f)
			return err
		})
		if want := slices.Max(f.timestamps[from&^1:]); err != nil || largest != want {
			t.Fatalf("the largest timestamp from offset %d is %d, %v; want %d", from, largest, err, want)
		}
	}
}

func TestStaleManifestIsReadAgain(t *testing.T) {
	for name, stale := range map[string]func(*fixture) (epoch int32){
		"its objects are gone": func(f *fixture) int32 {
			old := f.store.Keys("")
			f.upload(0)
			for _, key := range old {
				f.store.Remove(key)
			}
			return 0
		},
		"its segments were merged": func(f *fixture) int32 {
			if _, _, err := f.read(chunkRecords, 1, 0); err != nil { // the page and the index stay in the cache
				f.t.Fatal(err)
			}
			old := f.store.Keys("")
			f.segments, f.segmentChunks = f.segments/2, 2*f.segmentChunks
			f.upload(0)
			for _, key := range old {
				f.store.Remove(key)
			}
			return 0
		},
		"it ends too early": func(f *fixture) int32 {
			f.known = &manifest.Manifest{Sequence: -1}
			return 0
		},
		"it is from before an unclean election": func(f *fixture) int32 {
			f.upload(1)
			return 1
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.known = f.stored
			epoch := stale(f)
			if data, _, err := f.read(0, 1, epoch); err != nil || !bytes.Equal(data, f.batch(0, epoch)) {
				t.Errorf("%x, %v", data, err)
			}
			if f.clock.Advance(0); f.Cache.Metrics.Damaged.Load() > 0 {
				t.Error("an object that the current manifest does not name counts as damaged")
			}
		})
	}
}

func TestMissingObjectIsReported(t *testing.T) {
	f := newFixture(t)
	f.known = f.stored
	last, _ := f.known.Last()
	key := f.known.Partition.LogKey(last)
	f.store.Remove(key)
	if _, _, err := f.read(last.Base, 1, 0); !errors.Is(err, objstore.ErrNotFound) || !strings.Contains(err.Error(), key) {
		t.Errorf("the read: %v", err)
	}
	if n := f.Cache.Metrics.Damaged.Load(); n != 1 || !strings.Contains(f.log.String(), key) {
		t.Errorf("%d damaged objects, and the log: %s", n, &f.log)
	}
}

func TestCurrentManifestIsNotReadInALoop(t *testing.T) {
	f := newFixture(t)
	f.known = f.stored
	for range 10 {
		if _, _, err := f.read(0, 1, 5); !errors.Is(err, objstore.ErrNotFound) {
			t.Fatalf("records of another leader epoch: %v", err)
		}
		f.clock.Advance(10 * time.Millisecond)
	}
	if f.refreshes != 1 {
		t.Errorf("the manifest was read %d times", f.refreshes)
	}
}
