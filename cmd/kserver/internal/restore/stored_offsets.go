package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol"
)

// storedOffsets are the group offsets in a bucket.
type storedOffsets struct {
	checkpoint     *backup.Checkpoint // nil if there is none
	newest, safe   []backup.Commit    // safe are those of the checkpoint
	earlierRelease bool               // all were written by a release that took no checkpoints
	unknownTopics  bool               // the result of lacksTopics
	damage         error              // why some are missing
}

// loadCheckpoint returns the safe checkpoint, or nil.
func (r *Restorer) loadCheckpoint(ctx context.Context, m *backup.Metadata) (*backup.Checkpoint, error) {
	t, ok := m.Image.Topic(protocol.ConsumerOffsetsTopic)
	if !ok {
		return nil, nil
	}
	checkpoints, err := backup.LoadCheckpoints(ctx, r.Store, t.ID)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil
	}
	return checkpoints.Safe, err
}

// loadOffsets reads all group offsets. A cluster may be replacing them meanwhile, so damage counts only if it stays the same.
func (r *Restorer) loadOffsets(ctx context.Context, m *backup.Metadata) (*storedOffsets, error) {
	for previous := ""; ; {
		s := &storedOffsets{earlierRelease: true}
		err := s.load(ctx, r, m, !r.NewestOffsets)
		if err == nil && s.checkpoint != nil && s.earlierRelease && len(s.newest) > 0 { // the cluster was rolled back
			s = &storedOffsets{earlierRelease: true}
			err = s.load(ctx, r, m, false)
		}
		if err == nil && s.lacksTopics(m) { // the checkpoint was read later than the metadata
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

func (s *storedOffsets) load(ctx context.Context, r *Restorer, m *backup.Metadata, checkpoint bool) (err error) {
	t, ok := m.Image.Topic(protocol.ConsumerOffsetsTopic)
	if !ok {
		return nil
	}
	if checkpoint {
		s.checkpoint, err = r.loadCheckpoint(ctx, m)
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

// lacksTopics reports whether m is from before the creation of a topic that the checkpoint needs.
func (s *storedOffsets) lacksTopics(m *backup.Metadata) bool {
	if s.checkpoint == nil || m.Disowned || m.End > s.checkpoint.MetadataOffset {
		return false
	}
	for id := range s.checkpoint.Ends {
		if _, known := m.Image.TopicByID(id); !known {
			return true
		}
	}
	return false
}

// check returns the damage, and gives up a checkpoint whose records the topics lack, as in a copy of a bucket that was in use.
func (s *storedOffsets) check(m *backup.Metadata, topics []*Topic) error {
	if s.checkpoint == nil {
		return s.damage
	}
	var lacks error
	if s.unknownTopics {
		lacks = errors.New("the backup of the metadata lacks some of its topics")
	}
	compacts := m.Defaults != nil && m.Defaults.Compact
	for _, t := range topics {
		ends := s.checkpoint.Ends[t.ID]
		for _, i := range slices.Sorted(maps.Keys(ends)) {
			if configs.ProtectionOf(t.Configs, compacts) == configs.Protected && i < t.Partitions && t.End(i) < ends[i] {
				lacks = fmt.Errorf("%s-%d ends at offset %d, and the checkpoint needs %d", t.Name, i, t.End(i), ends[i])
			}
		}
	}
	if lacks == nil {
		return s.damage
	}
	s.checkpoint, s.safe = nil, nil
	return errors.Join(s.damage, fmt.Errorf("the checkpoint of the group offsets is newer than the records: %w", lacks))
}
