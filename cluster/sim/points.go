package sim

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strconv"

	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// exposure is the time, in Unix milliseconds, at which a replica first had the batch at an offset below its high watermark.
type exposure struct{ offset, at int64 }

// pointPartitions are the partitions whose marks are checked.
var pointPartitions = append(slices.Clone(tieredPartitions), partition{compactedTopic, 0})

// marked is a partition in a recovery point.
type marked struct {
	operations.Mark
	name  partition
	id    manifest.Partition
	known *committedLog
}

// recoveryPoint checks that the store has the objects of all kept points, and, once, that the newest is consistent.
func (c *checks) recoveryPoint() {
	before := c.point
	if object := c.w.store.Bytes("backup/points"); !bytes.Equal(object, c.pointsObject) {
		points, err := backup.ReloadPoints(context.Background(), c.w.store, c.points)
		c.w.must(errors.Join(err, points.Damage))
		c.points, c.point, c.pointsObject = points, points.Safe, object
	}
	if c.point == nil || c.mayHaveLost() {
		return
	}
	var all []marked
	for _, name := range pointPartitions {
		if t, ok := c.newest.Topic(name.topic); ok {
			id := manifest.Partition{TopicID: t.ID, Index: name.index}
			all = append(all, marked{c.point.Mark(id), name, id, c.logNamed(name)})
		}
	}
	published := !before.Is(c.point.Taken)
	for _, p := range all {
		if !published && !c.w.store.deleted || len(c.w.store.altered) > 0 {
			break
		}
		var older []operations.Mark
		for _, point := range c.points.History {
			older = append(older, point.Mark(p.id))
		}
		if _, err := backup.Verify(context.Background(), c.w.store, p.id, &p.Mark, backup.Listed, older...); err != nil {
			c.w.failf("%s: %w", p.name, err)
		}
	}
	if c.w.store.deleted = false; published {
		c.pointIsCausal(all)
		c.pointIsAtomic(all)
		c.pointHasTables(all)
	}
}

// mayHaveLost reports whether any partition may have lost committed records.
func (c *checks) mayHaveLost() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(c.logs)), func(l *committedLog) bool { return l.lost || l.mayLose })
}

// pointIsCausal checks that no record in the point was made when a client could know one after the point.
func (c *checks) pointIsCausal(all []marked) {
	for _, outer := range all {
		i := slices.IndexFunc(outer.known.exposed, func(e exposure) bool { return e.offset >= outer.End })
		if i < 0 {
			continue
		}
		for _, p := range all {
			for _, b := range p.known.between(0, p.End) {
				if after := outer.known.exposed[i]; !b.IsControl() && b.MaxTimestamp() > after.at {
					c.w.failf("the recovery point has offset %d of %s, which may depend on offset %d of %s, but lacks that",
						b.BaseOffset(), p.name, after.offset, outer.name)
				}
			}
		}
	}
}

// committedIn returns the transactional batches that are committed after a restore of batches.
func (c *checks) committedIn(batches []recordbatch.Batch) (committed []recordbatch.Batch) {
	commits := map[int64]bool{}
	for _, producer := range c.point.Commits {
		commits[producer] = true
	}
	for _, b := range slices.Backward(batches) {
		if marker, ok := b.TxnMarker(); ok {
			commits[b.ProducerID()] = marker.Commit
		} else if !b.IsControl() && commits[b.ProducerID()] {
			committed = append(committed, b)
		}
	}
	slices.Reverse(committed)
	return committed
}

// pointIsAtomic checks that the point has all or none of the records and offsets of each transaction.
func (c *checks) pointIsAtomic(all []marked) {
	written, inside := map[string]int{}, map[string]int{}
	for _, p := range all {
		if p.name.topic == txnTopic {
			countByTxn(written, p.known.batches)
			countByTxn(inside, c.committedIn(p.known.between(0, p.End)))
		}
	}
	offsets := map[string]int64{}
	for i := range int32(len(c.point.Topics[c.point.Offsets])) {
		commits, err := c.point.GroupOffsets(context.Background(), c.w.store, i)
		c.w.must(err)
		for _, commit := range commits {
			offsets[commit.Group] = commit.Offset
		}
	}
	for _, txn := range slices.Sorted(maps.Keys(written)) {
		number, _ := strconv.ParseInt(path.Base(txn), 10, 64)
		has, offset := inside[txn] > 0, offsets[path.Dir(txn)]
		if has && inside[txn] < written[txn] || has && c.moved[txn] && offset < number || !has && offset == number {
			c.w.failf("the recovery point has %d of the %d records of the transaction %s, and the offset %d", inside[txn], written[txn], txn, offset)
		}
	}
}

// countByTxn counts records by the name of their transaction, with which their values begin.
func countByTxn(counts map[string]int, batches []recordbatch.Batch) {
	for _, b := range batches {
		for r := range b.Records(0) {
			if b.IsTransactional() && !b.IsControl() {
				counts[path.Dir(string(r.Value))]++
			}
		}
	}
}

// pointHasTables checks that the snapshots give the values that their keys had at the point.
func (c *checks) pointHasTables(all []marked) {
	for _, p := range all {
		if p.Snapshot == 0 {
			continue
		}
		a, err := backup.LoadSnapshot(context.Background(), c.w.store, p.id)
		c.w.must(err)
		a, err = a.At(p.Mark)
		c.w.must(err)
		var stored []recordbatch.Batch
		c.w.must(a.Read(context.Background(), c.w.store, 0, func(b recordbatch.Batch) error {
			stored = append(stored, b)
			return nil
		}))
		if got, want := c.tableOf(c.committedIn(stored), nil), c.tableOf(c.committedIn(p.known.between(0, p.End)), nil); !maps.Equal(got, want) {
			c.w.failf("%s: the recovery point has the table %v, expected %v", p.name, got, want)
		}
	}
}

// expectRecoveryPoint waits for a point, unless a loss may have made a leader refuse the bucket.
func (w *world) expectRecoveryPoint() {
	before := w.checks.point
	w.expect("no recovery point is published", func() string {
		if now := w.checks.point; now != nil && !before.Is(now.Taken) || w.checks.mayHaveLost() {
			return ""
		}
		return "the bucket has " + string(w.checks.pointsObject)
	})
}
