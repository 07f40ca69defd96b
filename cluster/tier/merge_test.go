package tier

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore/objstoretest"
)

// newMergeWorld has a leader that is its partition's only replica, and no recovery points.
func newMergeWorld(t *testing.T) (*backupWorld, *broker) {
	c := newBackupWorld(t)
	c.config.LocalRetentionBytes = 0
	b := c.broker(1)
	c.host(b, "t", topicID, 0)
	return c, b
}

// holdMerges occupies all the workers that may merge.
func (b *broker) holdMerges() (release func()) {
	workers := int32(b.cfg.Workers)
	b.merging.Add(workers)
	return func() { b.merging.Add(-workers) }
}

func TestMergeKeepsRecordsAndAborts(t *testing.T) {
	c, b := newMergeWorld(t)
	c.run(2 * interval)
	b.beginTxn()
	b.segments(minPieces - 1)
	b.abortTxn(0)
	b.segments(1)
	want, err := b.log().ReadBatches(0, 1)
	c.must(err)
	c.run(2 * interval)
	m := c.manifest()
	expect(c.world, "segments", m.Segments(), 1)
	x, err := manifest.LoadIndex(c.Context(), c.store, first, m.Tail[0])
	c.must(err)
	expect(c.world, "aborted transactions", len(x.Aborted), 1)
	records, _ := c.remote()
	expect(c.world, "the first batch", slices.Equal(records[:len(want)], want), true)
	expect(c.world, "the end, and leftovers", [2]int64{m.End(), int64(c.leftovers())}, [2]int64{2*minPieces + 2, 0})
}

func TestMergesUnderFaultsOfTheStore(t *testing.T) {
	for seed := range uint64(10) {
		c, b := newMergeWorld(t)
		random := rand.New(rand.NewPCG(seed, 0))
		faults := func(objstoretest.Op, string) objstoretest.Fault {
			return []objstoretest.Fault{objstoretest.FailBefore, objstoretest.FailAfter, 15: objstoretest.None}[random.IntN(16)]
		}
		var want []byte
		for epoch := range int32(8) {
			c.store.SetFaults(faults)
			c.host(b, "t", topicID, epoch)
			want = append(want, b.segments(5)...)
			c.run(time.Minute)
			c.store.SetFaults(nil)
			records, _ := c.remote()
			expect(c.world, "the store has the first records", slices.Equal(records, want[:len(records)]), true)
		}
		c.run(2 * time.Minute)
		c.expectRemote(want)
		expect(c.world, "merged", c.manifest().Segments() < 2*minPieces, true)
		expect(c.world, "leftovers", c.leftovers(), 0)
	}
}

func TestDamagedPieceStopsNoOtherMerge(t *testing.T) {
	c, b := newMergeWorld(t)
	b.segments(2)
	c.run(2 * interval)
	c.store.Remove(first.LogKey(c.manifest().Tail[1]))
	b.segments(minPieces)
	c.run(sweepTime)
	expect(c.world, "segments", c.manifest().Segments(), 3)
	c.expectLogged("operation=merge")
}

// Without the manifest, the last segment of the latest leader counts as the end of the partition.
func TestMergeByALaterLeaderHidesNoRecords(t *testing.T) {
	c, b := newMergeWorld(t)
	release := b.holdMerges()
	b.segments(minPieces)
	c.config.SegmentMs = time.Minute.Milliseconds()
	c.run(time.Minute)
	b.segments(1)
	c.run(2 * interval)
	release()
	c.host(b, "t", topicID, 1)
	c.run(3 * interval)
	expect(c.world, "segments", c.manifest().Segments(), 2)
	rebuilt, err := manifest.Rebuild(c.Context(), c.store, first)
	c.must(err)
	expect(c.world, "the end", rebuilt.End(), c.manifest().End())
}

func TestOldDiskContinuesInsideAMergedSegment(t *testing.T) {
	c, b := newMergeWorld(t)
	want := b.segments(3)
	c.run(3 * interval)
	expect(c.world, "the local log start", b.log().LocalLogStartOffset(), 6)
	old := b.disk.Kill()
	b.segments(minPieces - 3)
	c.run(3 * interval)
	expect(c.world, "segments", c.manifest().Segments(), 1)
	b.Close(func() {})

	c.generation++
	b = c.brokerOn(1, old)
	c.host(b, "t", topicID, 1)
	c.run(3 * interval)
	want = append(want, b.segments(1)...)
	c.run(3 * interval)
	c.expectRemote(want)
}

// Two copies of a cluster give the same leader epoch to different records.
func TestClaimReplacesTheOtherRecordsOfAMergedSegment(t *testing.T) {
	c, b := newMergeWorld(t)
	want := b.segments(3)
	c.run(3 * interval)
	old := b.disk.Kill()
	b.segments(minPieces - 3)
	c.run(3 * interval)
	b.Close(func() {})

	c.store.SetOutage(objstoretest.ErrInjected)
	b = c.brokerOn(1, old)
	c.host(b, "t", topicID, 0)
	want = append(want, b.segments(minPieces)...)
	c.generation++
	c.store.SetOutage(nil)
	c.run(time.Minute)
	c.expectRemote(want)
}
