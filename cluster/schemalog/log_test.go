package schemalog

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kserver/cluster/peer"
	"kserver/internal/clock"
	"kserver/internal/testkit/fuzzing"
	"kserver/protocol/recordbatch"
	"kserver/schema/catalog"
	"kserver/schema/store"
)

// Package cluster tests the log on real brokers.

func TestNullsSurviveEncoding(t *testing.T) {
	want := []catalog.Record{{Key: []byte("k")}, {Key: []byte("k"), Value: []byte{}}, {Value: []byte("v")}}
	var b []byte
	for _, r := range want {
		b = appendRecord(b, r.Key, r.Value)
	}
	var got []catalog.Record
	collect := func(r catalog.Record) bool { got = append(got, r); return true }
	if err := eachRecord(b, collect); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%#v, %v", got, err)
	}
	if eachRecord(b[:len(b)-1], collect) == nil {
		t.Error("a truncated record was accepted")
	}
}

// batchOf returns a compressed batch of n equal records.
func batchOf(t testing.TB, n int, value []byte) []byte {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{Codec: recordbatch.CodecLZ4})
	for range n {
		b.Append(0, []byte("k"), value)
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

// A page takes memory for one record at a time, however far its batches expand.
func TestCompressedBatches(t *testing.T) {
	for _, c := range []struct{ records, valueBytes, skipped int }{{200_000, 0, 0}, {700, 100 << 10, 0}, {2, maxRecordBytes, 2}} {
		batch := batchOf(t, c.records, make([]byte, c.valueBytes))
		fuzzing.Bounded(t, 3*uint64(len(batch))+16<<20, func() {
			var sent, got page
			if err := errors.Join(sent.addBatches(batch, nil), got.decode(sent.encode())); err != nil {
				t.Fatal(err)
			}
			read, skipped := 0, 0
			for r, err := range got.records(0) {
				if read++; errors.Is(err, store.ErrSkipped) {
					skipped++
				} else if err != nil || len(r.Value) != c.valueBytes {
					t.Fatalf("%+v: a value of %d bytes, %v", c, len(r.Value), err)
				}
			}
			if read != c.records || skipped != c.skipped {
				t.Errorf("%+v: %d records, %d of them skipped", c, read, skipped)
			}
		})
	}
}

func FuzzMessages(f *testing.F) {
	f.Add((&request{at: store.Position{Offset: 3}, records: appendRecord(nil, []byte("k"), nil)}).encode())
	f.Add((&page{end: 3, batches: batchOf(f, 2, []byte("v"))}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		var r request
		if r.decode(b) == nil {
			if string(r.encode()) != string(b) {
				t.Errorf("%x is encoded as %x", b, r.encode())
			}
			_ = eachRecord(r.records, func(catalog.Record) bool { return true })
		}
		if p := new(page); p.decode(b) == nil {
			for range p.records(0) {
			}
		}
		mergeIDs(map[string]int32{}, b)
		_ = new(page).addBatches(b, nil)
	})
}

// A load may meet compaction only while no tombstone that is newer than its start can have expired.
func TestSlowLoadStartsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &Log{Leader: &Leader{Clock: clock.System}}
		read := func(from int64, compacted bool) error {
			p := &page{next: store.Position{Offset: from + 1}, end: 100, compacted: compacted, tombstoneLifeMs: time.Hour.Milliseconds()}
			return l.noteRead(store.Position{Offset: from}, p, time.Now(), false)
		}
		err := read(0, true)
		time.Sleep(time.Hour)
		err = errors.Join(err, read(1, true))
		time.Sleep(time.Second)
		if err = errors.Join(err, read(2, false)); err != nil {
			t.Fatal(err)
		}
		if err := read(3, true); !errors.Is(err, store.ErrDiverged) {
			t.Error(err)
		}
	})
}

// Only a request that was not sent may be reported as not written.
func TestPeerErrors(t *testing.T) {
	for err, unsent := range map[error]bool{
		peer.ErrUnreachable: true, peer.ErrBusy: true, peer.ErrUnsupported: true,
		peer.ErrTimeout: false, peer.ErrDisconnected: false, peer.ErrClosed: false,
	} {
		if errors.Is(peerError(2, err), store.ErrNoLeader) != unsent {
			t.Error(peerError(2, err))
		}
	}
	if got := peerError(2, peer.ErrUnsupported).Error(); !strings.Contains(got, "runs Apache Kafka") {
		t.Error(got)
	}
}
