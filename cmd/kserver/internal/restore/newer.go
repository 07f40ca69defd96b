package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol/recordbatch"
)

// noteNewer notes in the bucket where the records after the recovery point are, before the new leaders cut them off. After an
// interrupted restore, it takes the counts of the partitions that have been cut from that note.
func (r *Restorer) noteNewer(ctx context.Context, report *Report) error {
	if report.RecoveryPoint.IsZero() || r.Rehearse {
		return nil
	}
	newer, err := backup.LoadNewer(ctx, r.Store)
	if err != nil && !manifest.Lost(err) {
		return err
	}
	if !newer.Point.Equal(report.RecoveryPoint) {
		newer.Point, newer.Topics = report.RecoveryPoint, map[string]map[int32]backup.NewerRecords{}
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
			report.NewerRecords += s.Newer
		}
	})
	if failure != nil {
		return failure
	}
	return newer.Write(ctx, r.Store)
}

// ReadNewer passes the committed records of a topic that the last restore has left out to f. A record is valid until f returns.
func (r *Restorer) ReadNewer(ctx context.Context, topic string, f func(*kgo.Record) error) error {
	newer, err := backup.LoadNewer(ctx, r.Store)
	if errors.Is(err, objstore.ErrNotFound) {
		return errors.New("the bucket has not been restored to a recovery point")
	} else if err != nil {
		return err
	}
	partitions := newer.Topics[topic]
	if len(partitions) == 0 {
		return fmt.Errorf("the last restore has left out no records of a topic %s", topic)
	}
	for _, i := range slices.Sorted(maps.Keys(partitions)) {
		err := partitions[i].ReadCommitted(ctx, r.Store, func(b recordbatch.Batch) error { return eachRecord(topic, i, b, f) })
		if errors.Is(err, objstore.ErrNotFound) {
			return fmt.Errorf("%w: the bucket keeps these records only for remote.log.delete.grace.ms after the restore", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func eachRecord(topic string, partition int32, b recordbatch.Batch, f func(*kgo.Record) error) error {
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
		if err := f(record); err != nil {
			return err
		}
	}
	return nil
}
