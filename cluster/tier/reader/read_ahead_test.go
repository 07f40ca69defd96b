package reader

import (
	"slices"
	"testing"
	"time"

	"kserver/cluster/replica"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore/objstoretest"
)

const (
	roundTrip  = 30 * time.Millisecond
	fetchBytes = 1 << 20
)

var (
	smallSegments = layout{segments: 700, pageSegments: manifest.PageSegments, segmentChunks: 1}
	largeSegments = layout{segments: 2, pageSegments: manifest.PageSegments, segmentChunks: 8, valueBytes: manifest.ChunkBytes/2 - 100}
)

// distant is a fixture in which each request to the store takes one round trip, and a consumer takes no time.
type distant struct {
	*fixture
	roundTrips int // that lookups have waited for
}

func newDistant(t *testing.T, l layout) *distant {
	f := newFixtureOf(t, l)
	f.clock.Advance(0)
	f.known, f.delay = f.stored, roundTrip
	return &distant{fixture: f}
}

// wait repeats a lookup after each round trip, until it succeeds.
func (d *distant) wait(lookup func() error) {
	d.t.Helper()
	for err := lookup(); err != nil; err = lookup() {
		if d.roundTrips++; err != error(replica.ErrRemotePending) || d.roundTrips > 10_000 {
			d.t.Fatal(err)
		}
		d.clock.Advance(roundTrip)
	}
}

// consume fetches the offsets from up to end.
func (d *distant) consume(from, end int64, maxBytes int) {
	d.t.Helper()
	for batchBytes := len(d.batch(0, 0)); from < end; {
		q := &replica.RemoteRead{Offset: from, UpTo: d.end(), MaxBytes: maxBytes, AtLeastOne: true, EpochAt: inEpoch(0)}
		d.wait(func() error {
			got, err := d.Read(replica.RemoteID{}, q, d)
			if err == nil {
				from += int64(2 * got.Range.Len() / batchBytes)
				got.Range.Release()
			}
			return err
		})
	}
}

// requests returns the number of requests to the store, once all have ended.
func (d *distant) requests() int {
	d.clock.Advance(100 * roundTrip)
	return d.store.Calls(objstoretest.Get)
}

func TestSequentialRoundTrips(t *testing.T) {
	seventy := smallSegments
	seventy.segments = 70
	for name, c := range map[string]struct {
		layout
		maxBytes, roundTrips int
	}{
		"70 small segments":             {seventy, fetchBytes, 27},
		"700 small segments in pages":   {smallSegments, fetchBytes, 183},
		"large segments":                {largeSegments, fetchBytes, 5},
		"large segments, large fetches": {largeSegments, 50 * fetchBytes, 8},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDistant(t, c.layout)
			d.consume(0, d.end(), c.maxBytes)
			t.Logf("%d round trips in a row, %d requests", d.roundTrips, d.requests())
			if want := len(d.known.Pages) + c.segments*(1+c.segmentChunks); d.roundTrips > c.roundTrips || d.requests() != want {
				t.Errorf("want at most %d round trips, and %d requests", c.roundTrips, want)
			}
		})
	}
}

func TestOneFetchReadsNothingAhead(t *testing.T) {
	d := newDistant(t, smallSegments)
	if d.consume(0, 1, fetchBytes); d.requests() != 3 {
		t.Errorf("%d requests, want a page, an index and a chunk", d.requests())
	}
	d.consume(0, 100*chunkRecords, fetchBytes)
	before := d.requests()
	if d.consume(110*chunkRecords, 110*chunkRecords+1, fetchBytes); d.requests() != before {
		t.Errorf("%d requests for a chunk that was read ahead for another consumer", d.requests()-before)
	}
}

func TestReadAheadIsBounded(t *testing.T) {
	d := newDistant(t, smallSegments)
	for read := int64(1); read < 200; read++ {
		d.consume((read-1)*chunkRecords, read*chunkRecords, fetchBytes)
		if d.requests(); d.Cache.Metrics.Downloads.Load() > read+min(2*read, 40) {
			t.Fatalf("%d chunks were downloaded, and %d read", d.Cache.Metrics.Downloads.Load(), read)
		}
	}
}

func TestReadAheadDelaysNoOtherReader(t *testing.T) {
	d := newDistant(t, smallSegments)
	d.consume(0, 50*chunkRecords, fetchBytes)
	d.roundTrips = 0
	if d.consume(d.end()-2, d.end(), fetchBytes); d.roundTrips != 2 {
		t.Errorf("an index and a chunk took %d round trips", d.roundTrips)
	}
}

func TestTimestampRoundTrips(t *testing.T) {
	d := newDistant(t, layout{segments: 700, pageSegments: manifest.PageSegments, segmentChunks: 3})
	slices.Sort(d.timestamps)
	d.upload(0)
	d.known = d.stored
	q := &replica.RemoteSearch{UpTo: d.end(), EpochAt: inEpoch(0)}
	d.wait(func() error {
		_, _, err := d.OffsetForTimestamp(replica.RemoteID{}, q, d.timestamps[d.end()/2-1], nil) // as a handler's first attempt
		return err
	})
	if d.roundTrips != 3 || d.requests() != 3 {
		t.Errorf("%d round trips and %d requests, want a page, an index and a chunk", d.roundTrips, d.requests())
	}
}
