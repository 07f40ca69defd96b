package tier

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine"
)

const day = 24 * time.Hour

// historyWorld takes recovery points. It knows all records of the tiered topic, and what each point has had.
type historyWorld struct {
	*pointWorld
	records []byte
	// ledger has the tiered partition's end, which is also the group's offset, by the time of each step.
	ledger []ledgerEntry
}

type ledgerEntry struct {
	at  time.Time
	end int64
}

func newHistoryWorld(t *testing.T, retention time.Duration) *historyWorld {
	return newHistoryWorldOf(t, retention, snapshotInterval)
}

// newHistoryWorldOf takes a point in each interval, and polls little, so that days pass quickly.
func newHistoryWorldOf(t *testing.T, retention, interval time.Duration) *historyWorld {
	c := &historyWorld{pointWorld: newPointWorld(t, time.Hour, func(cfg *engine.Config) { cfg.RetentionCheckInterval = interval })}
	c.retention = &retention
	for _, b := range []*broker{c.taker, c.other} {
		b.cfg.Interval, b.cfg.SnapshotInterval = interval/5, interval
	}
	c.run(interval / 2)
	return c
}

// work writes a record and commits its offset before each of the next points.
func (c *historyWorld) work(d time.Duration) {
	for range d / c.taker.pointInterval() {
		c.records = append(c.records, c.other.produce(0, 1, c.clock.Now())...)
		c.commit(c.offsets, c.out.Log().LogEndOffset())
		c.ledger = append(c.ledger, ledgerEntry{c.clock.Now(), c.out.Log().LogEndOffset()})
		c.run(c.taker.pointInterval())
	}
}

func (c *historyWorld) points() *backup.Points {
	points, err := backup.LoadPoints(c.Context(), c.store)
	c.must(err)
	c.must(points.Damage)
	return points
}

// restored returns the records of the tiered partition at a point, from its first offset on.
func (c *historyWorld) restored(point *backup.Point) (records []byte) {
	c.Helper()
	m, err := c.manifest().At(c.Context(), c.store, point.Mark(first))
	c.must(err)
	for _, s := range m.Tail {
		records = append(records, c.store.Bytes(first.LogKey(s))...)
	}
	return records[(m.Start-m.Base())*batchBytes:]
}

// expectAllPoints compares each kept point with the ledger, and returns them.
func (c *historyWorld) expectAllPoints() []*backup.Point {
	c.Helper()
	kept := slices.Collect(c.points().Kept())
	for _, point := range kept {
		var end int64
		for _, e := range c.ledger {
			if e.at.Before(point.Taken) {
				end = e.end
			}
		}
		commits, err := point.GroupOffsets(c.Context(), c.store, 0)
		c.must(err)
		expect(c.world, "the group's offset", commits[0].Offset, end)
		want := c.records[point.Mark(first).Start*batchBytes : end*batchBytes]
		expect(c.world, "the point has its records", bytes.Equal(c.restored(point), want), true)
	}
	return kept
}

// size returns the number of objects in the store, and their bytes.
func (w *world) size() (objects, bytes int) {
	for _, key := range w.store.Keys("") {
		objects, bytes = objects+1, bytes+len(w.store.Bytes(key))
	}
	return objects, bytes
}

func (c *historyWorld) setRetention(ms int64) {
	c.config.RetentionMs = ms
	c.host(c.other, "t", topicID, c.out.Leadership().LeaderEpoch)
}

func TestRetentionOfZeroErasesTheHistory(t *testing.T) {
	c := newHistoryWorld(t, day)
	c.work(10 * time.Minute)
	c.must(c.out.Log().SetLogStartOffset(10))
	c.work(10 * time.Minute)
	expect(c.world, "the history keeps deleted records", c.leftovers() > 0, true)
	*c.retention = 0
	c.run(2 * pointTime)
	expect(c.world, "what is left", c.leftovers()+len(c.snapshot(offsetsID).Earlier)+len(c.store.Keys("backup/history/")), 0)
}

// The store of this test lacks the marker that a first owner writes, like one that an early release has begun.
func TestEveryBucketKeepsHistoryByDefault(t *testing.T) {
	c := &historyWorld{pointWorld: newPointWorld(t, time.Hour)}
	c.retention = nil
	c.run(snapshotInterval / 2)
	c.work(4 * grace)
	kept := c.expectAllPoints()
	expect(c.world, "there is a history", len(kept) > 1, true)
	expect(c.world, "it is no longer than the grace period", c.clock.Now().Sub(kept[0].Taken) <= grace+interval, true)
	expect(c.world, "segments are merged", c.manifest().Segments() < len(c.ledger)-1, true)
}

func TestHistoryOutlastsTheLossOfThePoints(t *testing.T) {
	c := newHistoryWorld(t, day)
	c.work(5 * time.Minute)
	oldest := c.points().History[0]
	c.must(c.out.Log().SetLogStartOffset(5))
	c.store.Remove("backup/points")
	c.work(5 * time.Minute)
	expect(c.world, "the oldest point", c.expectAllPoints()[0].Taken, oldest.Taken)
}

func TestHistoryOutlastsTheEndOfTiering(t *testing.T) {
	c := newHistoryWorld(t, time.Hour)
	c.work(5 * time.Minute)
	kept := c.expectAllPoints()
	topic, _ := c.image.TopicByID(topicID)
	c.other.Apply(topic, Settings{DeleteOnDisable: true})
	c.taker.cfg.Protected = func(t *metadata.Topic) bool { return t.ID != topicID }
	c.other.cfg.Protected = c.taker.cfg.Protected
	c.run(30 * time.Minute)
	last := kept[len(kept)-1]
	expect(c.world, "the records of the last point", int64(len(c.restored(last))), last.Mark(first).End*batchBytes)
	expect(c.world, "a deleted topic would stay", c.taker.PointNeeds(topicID), true)
	c.run(time.Hour)
	expect(c.world, "objects after the retention", c.leftovers(), 0)
	expect(c.world, "a deleted topic would stay", c.taker.PointNeeds(topicID), false)
}

func TestPiecesOfAnOldBucketAreMerged(t *testing.T) {
	c := &historyWorld{pointWorld: newPointWorld(t, time.Hour)}
	release := c.other.holdMerges()
	c.run(snapshotInterval / 2)
	c.work((2*manifest.PageSegments + 50) * snapshotInterval)
	expect(c.world, "pages before the merges", len(c.manifest().Pages), 2)
	release()
	c.run(pointTime)
	expect(c.world, "a segment for each page, and a few more", c.manifest().Segments() <= 2+minPieces, true)
	c.expectRemote(c.records)
	expect(c.world, "leftovers", c.leftovers(), 0)
}
