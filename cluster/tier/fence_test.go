package tier

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/manifest"
	"kserver/engine/index"
	"kserver/engine/objstore"
	"kserver/engine/objstore/objstoretest"
)

// The old leader never learns of the election. It tries to upload, to delete by retention, and to sweep.
func TestNewLeaderFencesTheOldOne(t *testing.T) {
	w := newWorld(t)
	old, next := w.broker(1).lead(0), w.broker(2).assign(1, 0, 1)
	want := old.segments(2)
	w.run(2 * interval)
	want = append(want, old.produce(0, 1, w.clock.Now())...)
	next.copy(want, 5) // its only segment ends after the manifest
	want = append(want, next.lead(1).segments(1)...)
	w.run(2 * interval)
	w.expectRemote(want)

	old.segments(1)
	w.must(old.log().SetLogStartOffset(2))
	w.run(time.Minute)
	w.expectRemote(want)
	expect(w, "local start of the old leader", old.log().LocalLogStartOffset(), 4)
	w.expectLogged("a later leader has written the manifest")
}

func TestDeposedLeaderDoesNotSweep(t *testing.T) {
	w := newWorld(t)
	old, next := w.broker(1).lead(0), w.broker(2).assign(1, 0, 1)
	w.run(interval)
	old.lead(1) // a sweep is due soon
	w.run(interval)
	want := next.lead(2).segments(2)
	w.run(2 * sweepTime)
	w.expectRemote(want)
}

func TestUncleanElectionCutsTheManifest(t *testing.T) {
	w := newWorld(t)
	w.unclean = true
	old, next := w.broker(1).lead(0), w.broker(2).assign(1, 0, 1)
	all := old.segments(manifest.PageSegments + manifest.MinTail + 2)
	w.run(2 * interval)
	old.Remove(old.topic)
	next.copy(all[:7*batchBytes], 100) // ends inside a segment of the page
	want := slices.Concat(all[:7*batchBytes], next.lead(1).segments(2))
	w.run(grace - interval)
	w.expectRemote(want)
	expect(w, "cuts", next.Stats().Cuts, 1)
	expect(w, "objects kept", w.leftovers(), 2*(manifest.PageSegments+manifest.MinTail+2-3)+1)
	w.run(3 * interval)
	expect(w, "objects after the grace period", w.leftovers(), 0)
	w.expectRemote(want)
}

// The store has the first record of a transaction, and the election has lost its marker.
func TestUncleanLeaderKeepsAnOpenTransaction(t *testing.T) {
	w := newWorld(t)
	w.unclean, w.config.LocalRetentionBytes = true, 1
	old, next := w.broker(1).lead(0), w.broker(2).assign(1, 0, 1)
	_, err := next.log().AppendAsFollower(old.beginTxn(), 0)
	w.must(err)
	next.copy(slices.Concat(old.segments(1), old.produce(0, 1, w.clock.Now())), 2)
	old.abortTxn(0)
	w.run(time.Minute)
	expect(w, "local start of the follower", next.log().LocalLogStartOffset(), 0)
	old.Remove(old.topic)
	next.lead(1)
	w.run(time.Minute)
	expect(w, "local start of the leader", next.log().LocalLogStartOffset(), 0)
	next.abortTxn(1)
	w.run(time.Minute)
	expect(w, "deleted after the marker", next.log().LocalLogStartOffset() >= 3, true)
}

// The second election returns to the first leader, which no longer has the records that the first one cut.
func TestSecondUncleanElectionRecoversCutSegments(t *testing.T) {
	w := newWorld(t)
	w.unclean = true
	a, b := w.broker(1).lead(0), w.broker(2).assign(1, 0, 1)
	want := a.segments(3)
	w.run(3 * interval)
	a.Remove(a.topic)
	b.copy(want[:2*batchBytes], 2)
	b.lead(1).segments(4)
	w.run(3 * interval)
	b.Remove(b.topic)
	want = append(want, a.lead(2).segments(1)...)
	w.run(3 * interval)
	w.expectRemote(want)
}

// Without an unclean election, a leader that lacks uploaded records has an old disk, or has seen a wrong store.
func TestShortLogKeepsRemoteRecords(t *testing.T) {
	for _, manifestLost := range []bool{false, true} {
		w := newWorld(t)
		old, next := w.broker(1).lead(0), w.broker(2).assign(1, 0, 1)
		all := old.segments(5)
		w.run(2 * interval)
		old.Remove(old.topic)
		if manifestLost {
			w.store.Remove(first.ManifestKey())
		}
		objects := strings.Join(w.store.Keys(""), " ")
		next.copy(all[:2*batchBytes], 2)
		next.lead(1).segments(6)
		w.run(3 * grace)
		expect(w, "objects", strings.Join(w.store.Keys(""), " "), objects)
		w.expectLogged("no unclean election explains that")
	}
}

// After a claim, the log has the same leader epochs as the store, and other records.
func TestClaimReplacesRecordsOfTheOtherCopy(t *testing.T) {
	w := newWorld(t)
	original := w.broker(1).lead(0)
	original.segments(3)
	w.run(2 * interval)
	original.Remove(original.topic)
	w.tune = func(cfg *Config) { cfg.Generation = func() (int64, error) { return 2, nil } }
	want := w.broker(2).lead(0).segments(4)
	w.run(time.Minute)
	w.expectRemote(want)
}

func TestEmptyLeaderKeepsRemoteRecords(t *testing.T) {
	w := newWorld(t)
	old := w.broker(1).lead(0)
	want := old.segments(2)
	w.run(2 * interval)
	old.Remove(old.topic)
	w.broker(2).lead(1)
	w.run(2 * grace)
	w.expectRemote(want)
}

func TestLostObjectsAreRebuilt(t *testing.T) {
	page := func(w *world) string { return first.PageKey(w.manifest().Pages[0]) }
	for name, damage := range map[string]func(*world) bool{
		"deleted manifest":   func(w *world) bool { return w.store.Remove(first.ManifestKey()) },
		"altered manifest":   func(w *world) bool { return w.store.Alter(first.ManifestKey(), 100) },
		"truncated manifest": func(w *world) bool { return w.store.Truncate(first.ManifestKey(), 0) },
		"deleted page":       func(w *world) bool { return w.store.Remove(page(w)) },
		"altered page":       func(w *world) bool { return w.store.Alter(page(w), 100) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			b := w.broker(1).lead(0)
			want := b.segments(manifest.PageSegments + manifest.MinTail)
			w.run(3 * interval)
			expect(w, "damaged", damage(w), true)
			want = append(want, b.lead(1).segments(1)...)
			w.run(sweepTime)
			w.expectRemote(want)
			expect(w, "rebuilds", b.Stats().Rebuilds, 1)
		})
	}
}

// An index that was uploaded before a restore lacks the transactions that the restore has aborted.
func TestRebuildFindsTransactionsThatARestoreAborted(t *testing.T) {
	for name, markerUploaded := range map[string]bool{"local marker": false, "uploaded marker": true} {
		t.Run(name, func(t *testing.T) {
			w, ctx := newWorld(t), context.Background()
			w.config.LocalRetentionBytes = 1
			b := w.broker(1).lead(0)
			b.beginTxn()
			b.segments(1)
			b.abortTxn(0)
			if markerUploaded {
				b.segments(1)
			}
			b.produce(0, 1, w.clock.Now())
			w.run(time.Minute)
			s := w.manifest().Tail[0]
			x, err := manifest.LoadIndex(ctx, w.store, first, s)
			w.must(err)
			x.Aborted = nil
			_, older := x.Encode(s.Name)
			_, err = w.store.Put(ctx, first.IndexKey(s), bytes.NewReader(older), int64(len(older)), objstore.Condition{})
			w.must(err)
			w.store.Remove(first.ManifestKey())
			b.lead(1)
			w.run(time.Minute)
			if got, want := w.manifest().Aborted, []index.AbortedTxn{{ProducerID: 7, LastOffset: 2}}; !slices.Equal(got, want) {
				t.Errorf("the manifest has the aborted transactions %v, expected %v", got, want)
			}
		})
	}
}

func TestRefreshMakesTheLeaderRebuild(t *testing.T) {
	w := newWorld(t)
	b := w.broker(1).lead(0)
	want := b.segments(2)
	w.run(3 * interval)
	w.store.Remove(first.ManifestKey())
	var got error
	b.Refresh(first, func(_ *manifest.Manifest, err error) { got = err })
	w.run(2 * interval)
	expect(w, "not found", errors.Is(got, objstore.ErrNotFound), true)
	w.expectRemote(want)
}

func TestGapStopsThePartitionUntilItIsDeleted(t *testing.T) {
	w := newWorld(t)
	b := w.broker(1).lead(0)
	b.segments(3)
	w.run(3 * interval)
	w.store.Remove(first.LogKey(w.manifest().Tail[1]))
	w.store.Remove(first.ManifestKey())
	objects := len(w.store.Keys(""))
	want := b.lead(1).segments(1)
	w.run(2 * grace)
	w.expectLogged("delete the records before offset 6")
	expect(w, "objects", len(w.store.Keys("")), objects)
	expect(w, "local start", b.log().LocalLogStartOffset(), 6)
	w.must(b.log().SetLogStartOffset(6))
	w.run(maxBackoff + interval)
	w.expectRemote(want)
}

func TestForeignManifestIsLeftAlone(t *testing.T) {
	newer := (&manifest.Manifest{Partition: first}).Encode()
	newer[5] = 2
	binary.BigEndian.PutUint32(newer[len(newer)-4:], manifest.UpdateCRC(0, newer[:len(newer)-4]))
	for text, stored := range map[string][]byte{
		"format of a later release": newer,
		"belongs to cluster other":  (&manifest.Manifest{Partition: first, Cluster: "other", Generation: 1}).Encode(),
		"a later leader":            (&manifest.Manifest{Partition: first, Cluster: "other", Generation: 2}).Encode(),
	} {
		w := newWorld(t)
		_, err := w.store.Put(context.Background(), first.ManifestKey(), bytes.NewReader(stored), int64(len(stored)), objstore.Condition{})
		w.must(err)
		w.broker(1).lead(5).segments(1)
		w.run(time.Minute)
		w.expectLogged(text)
		expect(w, "writes", w.store.Calls(objstoretest.Put), 1)
	}
}

func TestFollowerDeletesOnlyWhatItsLeaderHasUploaded(t *testing.T) {
	w := newWorld(t)
	leader, follower := w.broker(1).lead(0), w.broker(2).assign(1, 0, 1)
	follower.copy(slices.Concat(leader.segments(2), leader.produce(0, 1, w.clock.Now())), 1)
	w.store.SetFaults(func(op objstoretest.Op, key string) objstoretest.Fault {
		if op == objstoretest.Put && strings.HasPrefix(key, first.Prefix()+"00000000000000000004") {
			return objstoretest.FailBefore
		}
		return objstoretest.None
	})
	w.run(time.Minute)
	expect(w, "local start", follower.log().LocalLogStartOffset(), 4)
}

func TestFollowerDistrustsOtherManifests(t *testing.T) {
	w := newWorld(t)
	w.unclean = true
	w.config.LocalRetentionBytes = -1
	old, next := w.broker(1).lead(0), w.broker(2).assign(1, 0, 1)
	records := old.segments(3)
	w.run(2 * interval)
	old.Remove(old.topic)

	w.config.LocalRetentionBytes = 0
	old.assign(2, 1, 1)
	w.run(time.Minute)
	expect(w, "local start before the new leader has written", old.log().LocalLogStartOffset(), 0)

	next.copy(records[:2*batchBytes], 2)
	next.lead(1).segments(2)
	w.run(time.Minute)
	expect(w, "end of the manifest", w.manifest().End(), 6)
	expect(w, "local start of a follower that has diverged", old.log().LocalLogStartOffset(), 2)
}

// Otherwise local retention would leave offsets in the log that the store does not have.
func TestLeaderAdoptsTheStartWhenItsHighWatermarkAllows(t *testing.T) {
	w := newWorld(t)
	old, next := w.broker(1).lead(0), w.broker(2).assign(1, 0, 1)
	records := old.segments(3)
	w.run(2 * interval)
	w.must(old.log().SetLogStartOffset(4))
	w.run(2 * interval)
	old.Remove(old.topic)
	_, err := next.log().AppendAsFollower(records, 0) // it learns neither the high watermark nor the start
	w.must(err)
	next.topic = &metadata.Topic{Name: "t", ID: topicID, Partitions: []*metadata.Partition{
		{Leader: 2, LeaderEpoch: 1, PartitionEpoch: 1, Replicas: []int32{1, 2, 3}, ISR: []int32{2, 3}},
	}}
	next.configure()
	w.run(2 * interval)
	expect(w, "writer of the manifest", w.manifest().LeaderEpoch, 1)
	expect(w, "high watermark", next.log().HighWatermark(), 0)
	next.log().UpdateHighWatermark(6)
	w.run(3 * interval)
	expect(w, "local start", next.log().LocalLogStartOffset(), 6)
	expect(w, "log start", next.log().LogStartOffset(), 4)
}

// The advice to delete records must not be the only one: a wrong URL looks like lost objects.
func TestGapSuggestsCheckingTheURL(t *testing.T) {
	w := newWorld(t)
	b := w.broker(1).lead(0)
	b.segments(1)
	w.run(3 * interval)
	for _, key := range w.store.Keys("") {
		w.store.Remove(key)
	}
	b.lead(1)
	w.run(interval)
	w.expectLogged("check remote.log.storage.url")
}
