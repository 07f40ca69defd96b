package compact

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

const testNow = 1_700_000_000_000

// testLog is the Owner of its Job. It has one leader epoch and no producers.
type testLog struct {
	Job
	t    testing.TB
	fsys vfs.FS
	dir  string
}

func newLog(t testing.TB, fsys vfs.FS, dir string) *testLog {
	l := &testLog{t: t, fsys: fsys, dir: dir}
	l.Job = Job{
		NowMs: testNow, DeleteRetentionMs: 1000, SegmentBytes: 1 << 30, SegmentIndexBytes: 10 << 20, IndexIntervalBytes: 4096,
		MapBytes: 128 << 20, LoadFactor: 0.9, BufferBytes: 256 << 10,
		Pool: segment.NewPool(fsys, 100, 0, func(f func()) { go f() }), Logger: slog.New(slog.DiscardHandler), Owner: l,
	}
	t.Cleanup(l.Pool.Shrink)
	return l
}

func (*testLog) AbortedTxns(_, _ int64) ([]index.AbortedTxn, error) { return nil, nil }
func (*testLog) LastBatches() map[int64]producer.LastBatch          { return nil }
func (*testLog) EpochForOffset(int64) int32                         { return 0 }
func (*testLog) FullyReplicated() bool                              { return true }
func (*testLog) Step(int) error                                     { return nil }
func (*testLog) CheckRoom(int) error                                { return nil }

func (l *testLog) Swap(cleaned *segment.Segment, old []*segment.Segment) error {
	defer cleaned.Release()
	must(l.t, DecideSwap(l.fsys, cleaned))
	at := slices.Index(l.Segments, old[0])
	l.Segments = slices.Concat(l.Segments[:at], []*segment.Segment{cleaned}, l.Segments[at+len(old):])
	return cleaned.RenameCleaned(func() error {
		_, err := RenameSwapped(l.fsys, cleaned, old)
		return err
	})
}

// addSegment gives the batches the next offsets, and stores them in a sealed segment.
func (l *testLog) addSegment(batches ...recordbatch.Batch) {
	s := l.Pool.New(l.dir, l.UpTo, l.NowMs)
	f, err := s.AcquireToWrite()
	must(l.t, err)
	defer s.Release()
	for _, b := range batches {
		b.SetBaseOffset(l.UpTo)
		at := ondisk.BatchInfoOf(b, s.Size(), int64(len(b)))
		_, err := f.WriteAt(b, at.Position)
		must(l.t, errors.Join(err, s.Index(at, l.IndexIntervalBytes)))
		s.Publish(at.End())
		l.UpTo = b.NextOffset()
	}
	must(l.t, errors.Join(s.Seal(), s.Sync()))
	l.Segments = append(l.Segments, s)
}

// compact compacts the whole log in one run.
func (l *testLog) compact() Result {
	l.t.Helper()
	r, err := new(Compactor).Run(l.Job)
	if err != nil || r.End != l.UpTo {
		l.t.Fatalf("compacted up to %d of %d: %v", r.End, l.UpTo, err)
	}
	l.FirstDirty = r.End
	return r
}

func (l *testLog) bytes() (all []byte) {
	for _, s := range l.Segments {
		b, err := vfs.ReadFile(l.fsys, s.Path(), 1<<30)
		must(l.t, err)
		all = append(all, b...)
	}
	return all
}

func (l *testLog) batches() (all []recordbatch.Batch) {
	for left := l.bytes(); len(left) > 0; {
		b, rest, err := recordbatch.Next(left)
		must(l.t, err)
		must(l.t, b.CheckCRC())
		all, left = append(all, b), rest
	}
	return all
}

// expect checks the offsets, delete horizon and records of each batch.
func (l *testLog) expect(want ...string) {
	l.t.Helper()
	var got []string
	for _, b := range l.batches() {
		text := fmt.Sprintf("%d-%d", b.BaseOffset(), b.LastOffset())
		if b.HasProducerID() || b.IsControl() {
			l.t.Errorf("batch %s has gained a producer or the control flag", text)
		}
		if b.HasDeleteHorizon() {
			text += " horizon"
		}
		for r, err := range b.Records(0) {
			must(l.t, err)
			text += fmt.Sprintf(" %d:%s=%s", b.BaseOffset()+int64(r.OffsetDelta), r.Key, r.Value)
		}
		got = append(got, text)
	}
	if !slices.Equal(got, want) {
		l.t.Fatalf("the log has %q, want %q", got, want)
	}
}

// batch builds a batch of records "key=value". A key alone is a tombstone.
func batch(t testing.TB, records ...string) recordbatch.Batch {
	return compressed(t, recordbatch.CodecNone, records...)
}

func compressed(t testing.TB, codec recordbatch.Codec, records ...string) recordbatch.Batch {
	builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{Codec: codec})
	for _, r := range records {
		key, value, _ := bytes.Cut([]byte(r), []byte("="))
		builder.Append(testNow, key, value)
	}
	b, err := builder.Build()
	must(t, err)
	return slices.Clone(b)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
