package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// Point describes a kept recovery point.
type Point struct {
	Taken  time.Time    `json:"taken"`
	Topics []PointTopic `json:"topics"`
}

// PointTopic has the first offsets and the end offsets of a topic's partitions in a point.
type PointTopic struct {
	Name   string        `json:"name"`
	ID     metadata.UUID `json:"id"`
	Starts []int64       `json:"starts"`
	Ends   []int64       `json:"ends"`
	// Dropped counts the offsets that the next point no longer has.
	Dropped int64 `json:"dropped"`
}

// pointAt returns the newest of the points, which are in order, that was taken at or before r.At.
func (r *Restorer) pointAt(points []*backup.Point) (*backup.Point, error) {
	for _, point := range slices.Backward(points) {
		if !point.Taken.Truncate(time.Millisecond).After(r.At) { // as precise as it is printed
			return point, nil
		}
	}
	if len(points) == 0 {
		return nil, errors.New("--at: the bucket has no recovery point")
	}
	return nil, fmt.Errorf("--at %s: the oldest recovery point is that of %s; %s says how long points are kept",
		operations.PointTime(r.At), operations.PointTime(points[0].Taken), configs.BackupRetention)
}

// warnOfOtherPoint warns if r.At is in milliseconds, as the printed time of a point has, and selects an earlier point.
func (r *Restorer) warnOfOtherPoint(point *backup.Point, report *Report) {
	inMilliseconds := r.At.Nanosecond() != 0 && r.At.Equal(r.At.Truncate(time.Millisecond))
	if inMilliseconds && point.Taken.Before(r.At) {
		report.warnf("the bucket has no recovery point of %s: this is the one before it, which lacks later records", operations.PointTime(r.At))
	}
}

// returnToAt makes the point that r.At selects the safe one, if that is set.
func (r *Restorer) returnToAt(points *backup.Points) error {
	if r.At.IsZero() {
		return nil
	}
	point, err := r.pointAt(slices.Collect(points.Kept()))
	if err == nil {
		points.ReturnTo(point.Taken)
	}
	return err
}

// giveUpLater removes the points after the one to which the cluster returns from the bucket.
func (r *Restorer) giveUpLater(ctx context.Context, point *backup.Point) error {
	if r.At.IsZero() || r.Rehearse {
		return nil
	}
	return r.updatePoints(ctx, func(points *backup.Points) error {
		if !points.ReturnTo(point.Taken) {
			return errors.New("the recovery point has just been removed: repeat the restore")
		}
		return nil
	})
}

// describePoints lists the kept points, with the topics of the report.
func (r *Report) describePoints(points *backup.Points) {
	kept := slices.Collect(points.Kept())
	for i, point := range kept {
		described := Point{Taken: point.Taken, Topics: []PointTopic{}}
		for _, t := range r.Topics {
			in := PointTopic{Name: t.Name, ID: t.ID}
			for _, m := range point.Topics[t.ID] {
				in.Starts, in.Ends = append(in.Starts, m.Start), append(in.Ends, m.End)
			}
			if i+1 < len(kept) {
				in.Dropped = deletedBetween(point.Topics[t.ID], kept[i+1].Topics[t.ID])
			}
			if in.Ends != nil {
				described.Topics = append(described.Topics, in)
			}
		}
		r.Points = append(r.Points, described)
	}
}

// deletedBetween counts the offsets of a topic's earlier marks that its later ones lack.
func deletedBetween(earlier, later []operations.Mark) (n int64) {
	for i, m := range earlier {
		if i < len(later) {
			m.End = min(m.End, later[i].Start)
		}
		n += max(0, m.End-m.Start)
	}
	return n
}

// withOffsets returns the topics, and __consumer_offsets if the backup has it.
func withOffsets(topics []*Topic, m *backup.Metadata) []*Topic {
	if t, ok := m.Image.Topic(protocol.ConsumerOffsetsTopic); ok {
		return append(slices.Clip(topics), &Topic{Topic: backup.TopicOf(t)})
	}
	return topics
}

// measureHistory sets HistoryBytes, or warns.
func (r *Restorer) measureHistory(ctx context.Context, m *backup.Metadata, report *Report) {
	var mu sync.Mutex
	var sum int64
	var failure error
	eachPartition(withOffsets(report.Topics, m), func(_ int, p manifest.Partition) {
		n, err := backup.HistoryBytes(ctx, r.Store, p)
		mu.Lock()
		defer mu.Unlock()
		sum, failure = sum+n, cmp.Or(failure, err)
	})
	if failure != nil {
		report.warnf("the size of the older recovery points is unknown: %v", failure)
	} else {
		report.HistoryBytes = &sum
	}
}

// olderMarks returns a partition's marks in the history.
func olderMarks(points *backup.Points, p manifest.Partition) (marks []operations.Mark) {
	for _, point := range points.History {
		marks = append(marks, point.Mark(p))
	}
	return slices.Compact(marks)
}

// topicsAt turns the topics of the backup into those of a restore to an older point. A topic that was deleted since is back, also
// in the place of a later one of its name. _schemas stays as it is, because clients may have the ids of later schemas.
func (r *Restorer) topicsAt(ctx context.Context, m *backup.Metadata, point *backup.Point, report *Report) {
	for _, t := range r.deleted(ctx, report) {
		i := slices.IndexFunc(report.Topics, func(other *Topic) bool { return other.Name == t.Name })
		switch t.Deleted, t.Unconfirmed = (time.Time{}), false; {
		case point.Topics[t.ID] == nil || t.Name == protocol.SchemasTopic:
			continue
		case i < 0:
			report.Topics = append(report.Topics, t)
		case report.Topics[i].ID != t.ID:
			report.warnf("topic %s was deleted and created again after the recovery point: the later one, %s, stays in the bucket",
				t.Name, report.Topics[i].ID)
			report.Topics[i] = t
		}
		if report.ACLs > 0 { // the backup does not have those of the point
			report.warnf("topic %s is back under today's ACLs for its name, which may be meant for another topic: check kserver acl list "+
				"--topic %[1]s before you admit clients, or leave it out with --without", t.Name)
		}
	}
	for _, t := range report.Topics {
		if n := int32(len(point.Topics[t.ID])); n > 0 && n < t.Partitions {
			report.warnf("topic %s has %d partitions again, as at the recovery point, and not %d", t.Name, n, t.Partitions)
			t.added = t.Partitions - n
		}
		hasSegments := func(m operations.Mark) bool { return m.Snapshot == 0 && m.Start < m.End }
		if !configs.Tiered(t.Configs) && slices.ContainsFunc(point.Topics[t.ID], hasSegments) {
			report.warnf("topic %s is tiered again, as it was at the recovery point", t.Name)
			t.Configs = withPolicy(t.Configs, true)
		}
		hasSnapshot := func(m operations.Mark) bool { return m.Snapshot != 0 }
		if !configs.Compacts(t.Configs, m.Defaults != nil && m.Defaults.Compact) && slices.ContainsFunc(point.Topics[t.ID], hasSnapshot) {
			report.warnf("topic %s gets cleanup.policy=compact, because it was compacted at the recovery point", t.Name)
			t.Configs = withPolicy(t.Configs, false)
		}
	}
}

// fitRetention raises retention.bytes where it would at once delete what an older point has brought back.
func (r *Report) fitRetention(m *backup.Metadata) {
	for _, t := range r.Topics {
		limit, err := strconv.ParseInt(t.Configs["retention.bytes"], 10, 64)
		if err != nil {
			limit = cmp.Or(m.Defaults, &backup.Defaults{RetentionBytes: -1}).RetentionBytes
		}
		var largest int64
		for _, s := range t.Stored {
			if s != nil && s.Dropped > 0 {
				largest = max(largest, s.Bytes)
			}
		}
		if limit >= 0 && largest > limit {
			r.warnf("topic %s: retention.bytes is raised from %d to %d, so that it keeps the restored records", t.Name, limit, largest)
			raised := map[string]string{}
			maps.Copy(raised, t.Configs)
			raised["retention.bytes"], t.Configs = strconv.FormatInt(largest, 10), raised
		}
	}
}
