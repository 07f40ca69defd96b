package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol"
)

// storedOffsets are the group offsets in a bucket.
type storedOffsets struct {
	points         *backup.Points     // empty if there are none
	checkpoint     *backup.Checkpoint // of an earlier release; nil if there is none, or a recovery point
	newest, safe   []backup.Commit    // safe are those of the recovery point or the checkpoint
	earlierRelease bool               // all were written by a release that took no checkpoints
	unknownTopics  bool               // the result of lacksTopics
	damage         error              // why some are missing
}

// asOf returns the time of the safe offsets, or zero if there are none.
func (s *storedOffsets) asOf() (taken time.Time) {
	if s.points.Safe != nil {
		return s.points.Safe.Taken
	} else if s.checkpoint != nil {
		return s.checkpoint.Taken
	}
	return taken
}

// loadOffsets reads the newest group offsets, and with safe the recovery point and its offsets too. A cluster may be replacing
// them meanwhile, so damage counts only if it stays the same.
func (r *Restorer) loadOffsets(ctx context.Context, m *backup.Metadata, safe bool) (*storedOffsets, error) {
	for previous := ""; ; {
		s := &storedOffsets{earlierRelease: true}
		err := s.load(ctx, r, m, safe)
		if err == nil && s.lacksTopics(m) { // the point was read later than the metadata
			var newer *backup.Metadata
			newer, err = r.loadMetadata(ctx)
			s.unknownTopics = err == nil && s.lacksTopics(newer)
		}
		if err != nil || s.damage == nil || s.damage.Error() == previous {
			return s, err
		}
		previous = s.damage.Error()
	}
}

func (s *storedOffsets) load(ctx context.Context, r *Restorer, m *backup.Metadata, safe bool) (err error) {
	atPoint := s
	if s.points = new(backup.Points); !safe {
		atPoint = new(storedOffsets) // whose damage does not count
	}
	if err := atPoint.loadPoint(ctx, r); err != nil {
		return err
	}
	// Before its first point, a restored cluster may not have backed up the offsets with which it began. Later ones replace these.
	if point := atPoint.points.Safe; point != nil && point.Cluster != m.Cluster {
		s.newest = slices.Clone(atPoint.safe)
	}
	t, ok := m.Image.Topic(protocol.ConsumerOffsetsTopic)
	if !ok {
		return nil
	}
	if safe && s.points.Safe == nil {
		s.checkpoint, err = backup.LoadCheckpoint(ctx, r.Store, m.Image)
		if err = s.tolerate(err); err != nil {
			return err
		}
	}
	for i := range int32(len(t.Partitions)) {
		if err := s.tolerate(s.loadPartition(ctx, r.Store, manifest.Partition{TopicID: t.ID, Index: i})); err != nil {
			return err
		}
	}
	return nil
}

// loadPoint reads the recovery point, if there is one, and its offsets.
func (s *storedOffsets) loadPoint(ctx context.Context, r *Restorer) (err error) {
	s.points, err = r.loadPoints(ctx)
	if err != nil || s.points.Safe == nil {
		return s.tolerate(err)
	}
	point := s.points.Safe
	for i := range int32(len(point.Topics[point.Offsets])) {
		commits, err := point.GroupOffsets(ctx, r.Store, i)
		if err == nil {
			s.safe = append(s.safe, commits...)
		} else if err := s.tolerate(err); err != nil {
			return err
		}
	}
	return nil
}

// tolerate notes the error of an object that is missing or damaged, and returns any other.
func (s *storedOffsets) tolerate(err error) error {
	if !manifest.Lost(err) {
		return err
	}
	s.damage = errors.Join(s.damage, fmt.Errorf("group offsets: %w", err))
	return nil
}

func (s *storedOffsets) loadPartition(ctx context.Context, store objstore.Store, p manifest.Partition) error {
	a, err := backup.FindSnapshot(ctx, store, p)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) { // no group has used the partition, or AsOf fails
		return err
	}
	s.earlierRelease = s.earlierRelease && a.Generation == 0
	var safe []backup.Commit
	then, err := a.AsOf(s.checkpoint, p.Index)
	if err == nil {
		safe, err = then.Commits(ctx, store)
	}
	if err != nil {
		safe = nil
	}
	if err := s.tolerate(err); err != nil {
		return err
	}
	newest, err := a.Commits(ctx, store)
	if err != nil {
		newest = safe
	}
	s.newest, s.safe = append(s.newest, newest...), append(s.safe, safe...)
	return err
}

// lacksTopics reports whether m is from before the creation of a topic that the recovery point or the checkpoint needs.
func (s *storedOffsets) lacksTopics(m *backup.Metadata) bool {
	var needed []metadata.UUID
	if p := s.points.Safe; p != nil && p.Cluster == m.Cluster && m.End <= p.MetadataOffset {
		needed = slices.DeleteFunc(slices.Collect(maps.Keys(p.Topics)), func(id metadata.UUID) bool { return p.Topics[id] == nil })
	} else if c := s.checkpoint; c != nil && m.End <= c.MetadataOffset {
		needed = slices.Collect(maps.Keys(c.Ends))
	}
	return !m.Disowned && slices.ContainsFunc(needed, func(id metadata.UUID) bool {
		_, known := m.Image.TopicByID(id)
		return !known
	})
}

// end returns the offset up to which the safe offsets need a partition's records.
func (s *storedOffsets) end(p manifest.Partition) int64 {
	if s.checkpoint != nil {
		return s.checkpoint.Ends[p.TopicID][p.Index]
	}
	return s.points.Safe.Mark(p).End
}

// check returns the damage, and gives up safe offsets whose records the topics lack, as in a copy of a bucket that was in use.
func (s *storedOffsets) check(m *backup.Metadata, topics []*Topic) error {
	var lacks error
	if s.unknownTopics {
		lacks = errors.New("the backup of the metadata lacks some of their topics")
	}
	for _, t := range topics {
		for i := range t.Partitions {
			if end := s.end(manifest.Partition{TopicID: t.ID, Index: i}); t.End(i) < end && protected(t, m) {
				lacks = fmt.Errorf("%s-%d ends at offset %d, and they need %d", t.Name, i, t.End(i), end)
			}
		}
	}
	if lacks == nil {
		return s.damage
	}
	s.points, s.checkpoint, s.safe = new(backup.Points), nil, nil
	return errors.Join(s.damage, fmt.Errorf("the group offsets are newer than the records: %w", lacks))
}
