package restore

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client/recordtext"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol/recordbatch"
)

// noteNewer notes in the bucket where the records after the recovery point are, before the new leaders cut them off. After an
// interrupted restore, it takes the counts of the partitions that have been cut from that note.
func (r *Restorer) noteNewer(ctx context.Context, m *backup.Metadata, point *backup.Point, report *Report) error {
	if point == nil || r.Rehearse {
		return nil
	}
	newer, err := backup.LoadNewer(ctx, r.Store, m, point)
	if err != nil {
		return err
	}
	var mu sync.Mutex
	var failure error
	eachPartition(report.Topics, func(n int, p manifest.Partition) {
		t := report.Topics[n]
		s := cmp.Or(t.Stored[p.Index], &backup.Stored{})
		var keys []string
		var err error
		if s.Newer > 0 {
			keys, err = backup.KeysAfter(ctx, r.Store, p, s.End)
		}
		mu.Lock()
		defer mu.Unlock()
		switch {
		case manifest.Lost(err):
			report.warnf("topic %s: its records after the recovery point cannot be read: %v", t.Name, err)
		case err != nil:
			failure = err
		case s.Newer > 0:
			newer.Add(t.Name, p.Index, backup.NewerRecords{From: s.End, Count: s.Newer, Keys: keys})
		default:
			s.Newer = newer.Topics[t.Name][p.Index].Count
		}
	})
	if failure != nil {
		return failure
	}
	report.sumNewer()
	return newer.Write(ctx, r.Store)
}

func (r *Report) sumNewer() {
	r.NewerRecords = 0
	for _, t := range r.Topics {
		r.NewerRecords += t.Newer()
	}
}

// checkUncut fails if an unfinished restore to the recovery point has begun to cut off the newer records.
func (r *Restorer) checkUncut(ctx context.Context, m *backup.Metadata) error {
	points, err := backup.LoadPoints(ctx, r.Store)
	if manifest.Lost(err) {
		return r.mentionLastCut(ctx)
	} else if err != nil || points.Safe == nil {
		return err
	}
	newer, err := backup.LoadNewer(ctx, r.Store, m, points.Safe)
	if err == nil && len(newer.Topics) > 0 {
		return errors.New("an earlier attempt has begun to return the bucket to its recovery point: finish that restore, " +
			"and get the newer records with kserver restore newer")
	}
	return err
}

// mentionLastCut tells of the records that the last restore has cut off. Without the points, it is unknown whether that one has finished.
func (r *Restorer) mentionLastCut(ctx context.Context) error {
	newer, err := backup.FindNewer(ctx, r.Store, 0)
	if err != nil && !manifest.Lost(err) {
		return err
	}
	if err != nil || newer != nil && len(newer.Topics) > 0 {
		r.Progress("The recovery points cannot be read. If an earlier restore was interrupted, the records that it has cut off will be " +
			"missing: get them with kserver restore newer TOPIC, before remote.log.delete.grace.ms has passed.")
	}
	return nil
}

// PrintNewer prints the committed records of a topic that a restore has left out, as JSON lines: those of the last restore, or of
// the one so many restores earlier.
func (r *Restorer) PrintNewer(ctx context.Context, out *bufio.Writer, topic string, earlier uint) error {
	newer, err := backup.FindNewer(ctx, r.Store, earlier)
	if newer == nil || err != nil {
		return cmp.Or(err, errors.New("the bucket has had no such restore to a recovery point"))
	}
	partitions := newer.Topics[topic]
	if len(partitions) == 0 {
		return fmt.Errorf("that restore has left out no records of a topic %s", topic)
	}
	for _, i := range slices.Sorted(maps.Keys(partitions)) {
		err := partitions[i].ReadCommitted(ctx, r.Store, newer.Commits, func(b recordbatch.Batch) error { return printBatch(out, topic, i, b) })
		if errors.Is(err, objstore.ErrNotFound) {
			return fmt.Errorf("%w: the bucket keeps these records only for remote.log.delete.grace.ms after the restore", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func printBatch(out *bufio.Writer, topic string, partition int32, b recordbatch.Batch) error {
	for stored, err := range b.Records(0) {
		if err != nil {
			return err
		}
		record := &kgo.Record{
			Topic: topic, Partition: partition, Offset: b.BaseOffset() + int64(stored.OffsetDelta),
			Timestamp: time.UnixMilli(b.Timestamp(&stored)), Key: stored.Key, Value: stored.Value,
		}
		for h := range stored.Headers() {
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
		}
		line, err := recordtext.AppendJSON(out.AvailableBuffer(), record)
		if err == nil {
			_, err = out.Write(line)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
