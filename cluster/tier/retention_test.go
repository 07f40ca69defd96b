package tier

import (
	"strings"
	"testing"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore/objstoretest"
)

func TestRetentionByTime(t *testing.T) {
	w := newWorld(t)
	w.config.RetentionMs = time.Minute.Milliseconds()
	b := w.broker(1).lead(0)
	b.produce(0, 2, w.clock.Now().Add(30*time.Minute)) // does not keep the later segments
	w.must(b.log().Seal())
	w.run(30 * time.Second)
	want := b.segments(1)
	w.run(29 * time.Second)
	expect(w, "log start", b.log().LogStartOffset(), 0)
	w.run(5 * time.Second)
	expect(w, "log start", b.log().LogStartOffset(), 2)
	w.expectRemote(want)
	w.run(30 * time.Second)
	w.expectRemote(nil)
	expect(w, "end of the empty manifest", w.manifest().End(), 4)
	expect(w, "leftovers", w.leftovers(), 0)
}

func TestRetentionNeedsTheDeletePolicy(t *testing.T) {
	w := newWorld(t)
	w.config.Delete, w.config.RetentionMs, w.config.RetentionBytes = false, 1, 1
	want := w.broker(1).lead(0).segments(2)
	w.run(time.Minute)
	w.expectRemote(want)
}

func TestFailedUploadsDoNotCountTowardsRetention(t *testing.T) {
	w := newWorld(t)
	w.config.RetentionBytes = 6 * batchBytes
	b := w.broker(1).lead(0)
	want := b.segments(3)
	w.run(3 * interval)
	w.store.SetFaults(func(op objstoretest.Op, key string) objstoretest.Fault {
		if op == objstoretest.Put && strings.HasSuffix(key, manifest.IndexSuffix) {
			return objstoretest.FailAfter
		}
		return objstoretest.None
	})
	b.segments(1)
	w.run(5 * time.Minute)
	w.expectRemote(want[2*batchBytes:])
	if n := w.leftovers(); n > 4 {
		t.Errorf("%d leftovers while uploads fail", n)
	}
}

func TestDeleteRecords(t *testing.T) {
	w := newWorld(t)
	b := w.broker(1).lead(0)
	const records = 2 * (2*manifest.PageSegments + manifest.MinTail)
	all := b.segments(records / 2)
	w.run(3 * interval)
	expect(w, "pages", len(w.manifest().Pages), 2)
	for _, start := range []int64{1, 5, 2*manifest.PageSegments + 3, records - 1, records} {
		w.must(b.log().SetLogStartOffset(start))
		w.run(2 * interval)
		w.expectRemote(all[start/2*2*batchBytes:])
		expect(w, "start of the manifest", w.manifest().Start, start)
		expect(w, "leftovers", w.leftovers(), 0)
	}

	// The log start passes the end of the manifest, and lies inside a local segment.
	w.store.SetOutage(objstoretest.ErrInjected)
	all = b.segments(2)
	w.run(interval)
	w.must(b.log().SetLogStartOffset(records + 3))
	w.store.SetOutage(nil)
	w.run(time.Minute)
	w.expectRemote(all[3*batchBytes:])
}

func TestNewLeaderAdoptsTheLogStart(t *testing.T) {
	w := newWorld(t)
	old, next := w.broker(1).lead(0), w.broker(2).assign(1, 0, 1)
	all := old.segments(3)
	next.copy(all, 2)
	w.run(3 * interval)
	w.must(old.log().SetLogStartOffset(3))
	w.run(2 * interval)
	old.Remove(old.topic)
	next.lead(1)
	w.run(2 * interval)
	expect(w, "log start", next.log().LogStartOffset(), 3)
	w.expectRemote(all[2*batchBytes:])
}

func TestDisablingDeletesRemoteRecords(t *testing.T) {
	w := newWorld(t)
	b := w.broker(1).lead(0)
	b.segments(3)
	w.run(3 * interval)

	w.store.SetOutage(objstoretest.ErrInjected)
	w.config.Tiered, w.settings = false, Settings{DeleteOnDisable: true}
	b.configure()
	want := b.segments(2)
	w.run(interval)
	w.settings = Settings{} // does not stop the deletion
	b.configure()
	w.store.SetOutage(nil)
	w.run(time.Minute)
	expect(w, "log start", b.log().LogStartOffset(), 6)
	expect(w, "objects", len(w.store.Keys("")), 1)

	w.config.Tiered, w.settings = true, Settings{Enabled: true}
	b.configure()
	w.run(3 * interval)
	w.expectRemote(want)
}

func TestObjectsStayUnlessDeletionIsRequested(t *testing.T) {
	w := newWorld(t)
	b := w.broker(1).lead(0)
	want := b.segments(2)
	w.run(3 * interval)
	w.config.Tiered, w.settings = false, Settings{}
	b.configure()
	w.run(time.Minute)
	w.expectRemote(want)
}
