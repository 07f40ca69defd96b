package tier

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/internal/retention"
	"kserver/protocol/recordbatch"
)

// copyOf does what kserver restore topic --as does with the bucket, and returns the first partition of the copy.
func (c *historyWorld) copyOf(source metadata.UUID, point *backup.Point) manifest.Partition {
	c.Helper()
	copied := &backup.Copy{Name: "copy", ID: metadata.UUID{7, byte(len(c.store.Keys("")))}, Source: source, Point: point.Only(source, source)}
	c.must(copied.WritePartition(c.Context(), c.store, 0, rand.NewChaCha8([32]byte{})))
	p := manifest.Partition{TopicID: copied.ID}
	_, err := backup.Verify(c.Context(), c.store, p, nil, backup.Downloaded)
	c.must(err)
	return p
}

// copiedRecords returns the records of a copy of the tiered topic.
func (c *historyWorld) copiedRecords() (records []byte) {
	c.Helper()
	p := c.copyOf(topicID, nil)
	m, _, err := manifest.Load(c.Context(), c.store, p)
	c.must(err)
	segments, err := m.SegmentsAfter(c.Context(), c.store, m.Start)
	c.must(err)
	for _, s := range segments {
		records = append(records, c.store.Bytes(p.LogKey(s))...)
	}
	return records[(m.Start-m.Base())*batchBytes:]
}

// Each mistake lasts for a random time, and the leader changes meanwhile. The copy is made at the last moment that a command promises.
func TestDeletedRecordsStayForTheRetention(t *testing.T) {
	const kept, step = 6 * time.Hour, 5 * time.Minute
	for seed := range uint64(4) {
		random := rand.New(rand.NewPCG(seed, 0))
		c := newHistoryWorldOf(t, kept, step)
		c.work(time.Duration(2+random.IntN(30)) * step)
		c.run(time.Duration(random.Int64N(int64(step))))
		mistake := c.clock.Now()
		if seed%2 == 0 {
			c.setRetention((2 * step).Milliseconds())
		} else {
			c.must(c.out.Log().SetLogStartOffset(c.manifest().End()))
		}
		c.work(time.Duration(1+random.IntN(30)) * step)
		c.host(c.other, "t", topicID, 1)
		c.work(time.Duration(1+random.IntN(30)) * step)
		c.run(mistake.Add(kept).Sub(c.clock.Now()) - time.Millisecond)
		expect(c.world, "records were deleted", c.manifest().Start > 0, true)
		expect(c.world, fmt.Sprint("seed ", seed, ": the copy has all records"), bytes.Equal(c.copiedRecords(), c.records), true)
		expect(c.world, "the metric counts them", c.other.Stats().HistoryBytes > 0, true)

		c.run(kept/deletionSlots + 4*step)
		expect(c.world, "the first record is gone afterwards", len(c.store.Keys(first.Prefix()+"00000000000000000000")), 0)
	}
}

func TestCopyPassesRecordsThatWereNeverUploaded(t *testing.T) {
	c := newHistoryWorld(t, day)
	c.out.Log().BeforeDeletion(func(int64) {}) // as if the leader stopped each time
	var want []byte
	for range 3 {
		from := len(c.records)
		c.work(2 * snapshotInterval)
		want = append(want, c.records[from:]...)
		c.records = append(c.records, c.other.produce(0, 2, c.clock.Now())...)
		c.run(0)
		c.must(c.out.Log().SetLogStartOffset(c.out.HighWatermark()))
		c.run(snapshotInterval)
	}
	expect(c.world, "the copy has the uploaded records", bytes.Equal(c.copiedRecords(), want), true)
	stored, err := (&backup.Copy{Source: topicID}).Stored(c.Context(), c.store, 0)
	c.must(err)
	expect(c.world, "the offsets that it lacks, within and after it", [2]int64{stored.Gaps, stored.Missed}, [2]int64{4, 2})

	c.store.Remove(c.store.Keys(first.Prefix())[0])
	stored, err = (&backup.Copy{Source: topicID}).Stored(c.Context(), c.store, 0)
	c.must(err)
	expect(c.world, "the start and the gaps after a loss", [2]int64{stored.Start, stored.Gaps}, [2]int64{4, 4})
}

// abortedInCopy returns the offsets at which a copy of the tiered topic has abort markers, and those that its indexes name.
func (c *historyWorld) abortedInCopy() (markers, listed []int64) {
	p := c.copyOf(topicID, nil)
	m, _, err := manifest.Load(c.Context(), c.store, p)
	c.must(err)
	for _, s := range m.Tail {
		x, err := manifest.LoadIndex(c.Context(), c.store, p, s)
		c.must(err)
		for _, t := range x.Aborted {
			listed = append(listed, t.FirstOffset, t.LastOffset)
		}
		for rest := c.store.Bytes(p.LogKey(s)); len(rest) > 0; {
			var batch recordbatch.Batch
			batch, rest, err = recordbatch.Next(rest)
			c.must(err)
			if batch.IsControl() {
				markers = append(markers, batch.BaseOffset())
			}
		}
	}
	return markers, listed
}

// The transaction is deleted while it is open, and a point waits for it. Its marker is deleted before any upload.
func TestCopyKeepsAnAbortedTransactionAborted(t *testing.T) {
	c := newHistoryWorld(t, day)
	c.work(snapshotInterval)
	c.other.beginTxn()
	c.run(snapshotInterval)
	c.must(c.out.Log().SetLogStartOffset(2))
	c.run(snapshotInterval / 4)
	c.other.abortTxn(0)
	c.run(snapshotInterval / 4)
	c.must(c.out.Log().SetLogStartOffset(3))
	c.work(3 * snapshotInterval)
	markers, listed := c.abortedInCopy()
	expect(c.world, "the markers", fmt.Sprint(markers), "[2]")
	expect(c.world, "the aborted transaction in its segment and in the marker's", fmt.Sprint(listed), "[1 2 1 2]")
}

func TestDeletedRecordsOutlastTheManifestAndTiering(t *testing.T) {
	c := newHistoryWorld(t, day)
	c.work(5 * snapshotInterval)
	c.must(c.out.Log().SetLogStartOffset(2))
	c.run(snapshotInterval)
	c.store.Remove(first.ManifestKey())
	c.work(5 * snapshotInterval)
	expect(c.world, "the copy after a rebuild", bytes.Equal(c.copiedRecords(), c.records), true)

	topic, _ := c.image.TopicByID(topicID)
	c.other.Apply(topic, Settings{DeleteOnDisable: true})
	c.taker.cfg.Protected = func(t *metadata.Topic) bool { return t.ID != topicID }
	c.other.cfg.Protected = c.taker.cfg.Protected
	c.run(time.Hour)
	expect(c.world, "the copy after the end of tiering", bytes.Equal(c.copiedRecords(), c.records), true)
}

// The mistake is corrected before the next point, so no two points differ in their settings.
func TestLastPointBeforeMoreCompactionStays(t *testing.T) {
	const kept, step = 6 * time.Hour, 5 * time.Minute
	tableID := metadata.UUID{2}
	for seed := range uint64(4) {
		random := rand.New(rand.NewPCG(seed, 0))
		c := newHistoryWorldOf(t, kept, step)
		setLag := func(ms int64) {
			c.config.MinCompactionLagMs, c.settings.Limits = ms, retention.Limits{CompactionLagMs: ms}
			c.host(c.taker, "table", tableID, 0, c.other)
		}
		setLag(day.Milliseconds())
		table, _ := c.taker.replicas.Partition("table", 0)
		work := func(steps int) {
			for range steps {
				c.write(table, 0, []byte("key"), []byte("value"))
				c.work(step)
			}
		}
		work(3 + random.IntN(30))
		named := c.points().Safe
		setLag(0)
		c.must(table.Log().Seal())
		c.must(c.taker.logs.RunCompaction())
		setLag(day.Milliseconds())
		work(50)
		c.run(named.Taken.Add(kept).Sub(c.clock.Now()) - time.Millisecond)

		points := c.points()
		expect(c.world, "the other points are thinned out", len(points.History) < 12+6+6, true)
		expect(c.world, fmt.Sprint("seed ", seed, ": the point is kept"), points.ReturnTo(named.Taken), true)
		a, err := backup.LoadSnapshot(c.Context(), c.store, c.copyOf(tableID, points.Safe))
		c.must(err)
		var records int64
		c.must(a.Read(c.Context(), c.store, 0, func(b recordbatch.Batch) error {
			records += int64(b.Count())
			return nil
		}))
		expect(c.world, "the records of the copy", records, table.Log().LogEndOffset()-50)
	}
}

func TestSnapshotsCostWhatHasChanged(t *testing.T) {
	c := newHistoryWorld(t, day)
	table := c.host(c.taker, "table", metadata.UUID{2}, 0)
	c.fill(table, 7)
	c.work(2 * snapshotInterval)
	_, before := c.size()
	for range 30 {
		c.write(table, 0, []byte("key"), make([]byte, 100))
		c.work(snapshotInterval)
	}
	_, after := c.size()
	expect(c.world, fmt.Sprint("the bucket has grown little: by ", after-before), after-before < megabyte/4, true)
	expect(c.world, "the snapshot has few parts", len(c.snapshot(metadata.UUID{2}).Parts) <= 6, true)
}

// Records are deleted just after they were written, as Kafka Streams does with its repartition topics.
func TestRecordsAreUploadedAfterTheirDeletion(t *testing.T) {
	for outage, saved := range map[time.Duration]bool{0: true, backup.DeletionTimeout / 2: true, 2 * backup.DeletionTimeout: false} {
		c := newHistoryWorld(t, day)
		c.work(2 * snapshotInterval)
		if outage > 0 {
			c.store.SetOutage(errors.New("down"))
		}
		for range 3 {
			c.records = append(c.records, c.other.produce(0, 2, c.clock.Now())...)
			c.run(0)
			c.must(c.out.Log().SetLogStartOffset(c.out.HighWatermark() - 1))
		}
		c.run(outage)
		c.store.SetOutage(nil)
		c.work(5 * snapshotInterval)
		expect(c.world, fmt.Sprint("after ", outage, ", the copy has all records"), bytes.Equal(c.copiedRecords(), c.records), saved)
		expect(c.world, "the manifest follows the log", c.manifest().Start, c.out.Log().LogStartOffset())
		expect(c.world, "points are taken", c.points().Safe.Mark(first).End, c.out.HighWatermark())
		if !saved {
			c.expectLogged("gave up the upload of deleted records")
		}
	}
}

func TestBackupLeavesRollsAndRetentionToTheLog(t *testing.T) {
	w := newWorld(t)
	w.tune = func(cfg *Config) { cfg.TimeLimit = 10 * interval }
	w.settings.BackupOnly, w.config.LocalRetentionBytes, w.config.RetentionMs = true, -1, (100 * interval).Milliseconds()
	b := w.broker(1).lead(0)
	var records []byte
	for range 10 {
		records = append(records, b.produce(0, 1, w.clock.Now())...)
		w.run(30 * interval)
		w.expectRemote(records)
	}
	expect(w, "the segments and the start", [2]int64{int64(len(b.log().Segments())), b.log().LogStartOffset()}, [2]int64{1, 0})
	w.run(100 * interval)
	expect(w, "the start in the store", w.manifest().Start, 10)
}

// changelog is a compacted topic whose records are deleted too.
type changelog struct {
	*historyWorld
	table *replica.Partition
}

var changelogID = metadata.UUID{2}

func newChangelog(t *testing.T) changelog {
	c := newHistoryWorld(t, time.Hour)
	return changelog{c, c.host(c.taker, "table", changelogID, 0, c.other)}
}

func (c changelog) add(records int) {
	for range records {
		c.write(c.table, 0, []byte("key"), []byte("value"))
	}
}

func (c changelog) deleteBefore(offset int64) { c.must(c.table.Log().SetLogStartOffset(offset)) }

// expectCopy checks the offsets of a copy, and how many it says are missing.
func (c changelog) expectCopy(want string, missing int64) {
	c.Helper()
	a, err := backup.LoadSnapshot(c.Context(), c.store, c.copyOf(changelogID, nil))
	c.must(err)
	var offsets []int64
	c.must(a.Read(c.Context(), c.store, 0, func(b recordbatch.Batch) error {
		offsets = append(offsets, b.BaseOffset())
		return nil
	}))
	expect(c.world, "the offsets of the copy", fmt.Sprint(offsets), want)
	stored, err := (&backup.Copy{Source: changelogID}).Stored(c.Context(), c.store, 0)
	c.must(err)
	expect(c.world, "the missing offsets", stored.Gaps+stored.Missed, missing)
}

func TestSnapshotsKeepDeletedRecordsForTheRetention(t *testing.T) {
	c := newChangelog(t)
	c.add(2)
	c.work(2 * snapshotInterval)
	c.store.SetOutage(errors.New("down"))
	for _, start := range []int64{3, 6, 7} {
		c.add(2)
		c.deleteBefore(start)
	}
	c.run(backup.DeletionTimeout / 2)
	c.store.SetOutage(nil)
	c.work(50 * time.Minute)
	c.expectCopy("[0 1 2 3 4 5 6 7]", 0)
	c.work(15 * time.Minute)
	c.expectCopy("[7]", 0)
}

func TestOrdinaryRetentionTakesNoSnapshot(t *testing.T) {
	c := newChangelog(t)
	c.add(5)
	c.work(2 * snapshotInterval)
	before := c.snapshot(changelogID).Sequence
	for start := range int64(5) {
		c.add(1)
		c.deleteBefore(start + 1)
		c.run(0)
	}
	expect(c.world, "the snapshot", c.snapshot(changelogID).Sequence, before)
	c.work(2 * snapshotInterval)
	c.expectCopy("[0 1 2 3 4 5 6 7 8 9]", 0)
}

func TestFormerLeaderUploadsTheDeletedRecordsOfASnapshot(t *testing.T) {
	c := newChangelog(t)
	c.add(2)
	c.work(2 * snapshotInterval)
	c.add(2)
	c.deleteBefore(4)
	c.host(c.taker, "table", changelogID, 1)
	c.work(2 * snapshotInterval)
	c.expectCopy("[0 1 2 3]", 0)
}

// The marker of the transaction at offset 1 may have been in the gap, so a later one must not decide it.
func TestCopyOfSnapshotsCountsItsGaps(t *testing.T) {
	c := newChangelog(t)
	c.table.Log().BeforeDeletion(func(int64) {}) // as if the leader crashed
	c.add(1)
	c.write(c.table, 7, []byte("key"), []byte("open"))
	c.work(2 * snapshotInterval)
	c.add(2)
	c.deleteBefore(4)
	c.work(2 * snapshotInterval)
	c.expectCopy("[0 1]", 2)
	c.add(1)
	c.work(2 * snapshotInterval)
	c.expectCopy("[0 4]", 2)
}
