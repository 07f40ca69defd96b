package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
)

// Checkpoints says which snapshots of __consumer_offsets are no newer than the records in the bucket. It compares no
// clocks. A broker first names the current snapshots in Pending, and lists all protected partitions in Waiting. The
// leader of each partition reads that, so its log then has every record that was acknowledged before those offsets were
// committed. When the bucket has these records and the ends of their transactions, the leader removes the partition from
// Waiting. When none is left, and the backup of the metadata has their topics, Pending becomes Safe.
//
// There is one pending checkpoint at a time. A partition whose uploads are stuck therefore keeps Safe as it is.
type Checkpoints struct {
	Safe    *Checkpoint `json:"safe,omitempty"`
	Pending *Checkpoint `json:"pending,omitempty"`
	// Waiting has the partitions by their topic.
	Waiting map[metadata.UUID][]int32 `json:"waiting,omitempty"`
	// Generation is that of the writer of Pending.
	Generation int64 `json:"generation"`

	key, version string
}

// Checkpoint names a snapshot of each partition of __consumer_offsets.
type Checkpoint struct {
	// Taken identifies the checkpoint.
	Taken time.Time `json:"taken"`
	// Sequences has the Archive.Sequence of each partition, or 0 if it had no snapshot.
	Sequences []int64 `json:"sequences"`
	// MetadataOffset is the version of the metadata of its writer. A broker with older metadata may not know all its topics.
	MetadataOffset int64 `json:"metadataOffset"`
	// Ends has the offsets up to which the bucket had the partitions that are not empty, by topic. The objects in a copy of
	// a bucket can be of different times.
	Ends map[metadata.UUID]map[int32]int64 `json:"ends"`
}

// Require notes that the checkpoint is safe only with the records of a partition below the offset end.
func (c *Checkpoint) Require(p manifest.Partition, end int64) {
	if end == 0 {
		return
	}
	if c.Ends[p.TopicID] == nil {
		c.Ends[p.TopicID] = map[int32]int64{}
	}
	c.Ends[p.TopicID][p.Index] = end
}

// LoadCheckpoints reads the checkpoints of the topic __consumer_offsets that has the given id. If they are missing or
// damaged, it returns the error together with empty ones, which a writer can replace.
func LoadCheckpoints(ctx context.Context, store objstore.Store, offsets metadata.UUID) (c *Checkpoints, err error) {
	c = &Checkpoints{key: snapshotsOf(offsets) + "checkpoints"}
	c.version, err = get(ctx, store, c.key, c)
	return c, err
}

// Write replaces the checkpoints, unless they have changed since they were read.
func (c *Checkpoints) Write(ctx context.Context, store objstore.Store) error {
	_, err := put(ctx, store, c.key, c, c.version)
	return err
}

// NewCheckpoint names the current snapshots of __consumer_offsets.
func NewCheckpoint(ctx context.Context, store objstore.Store, offsets *metadata.Topic, now time.Time) (*Checkpoint, error) {
	c := &Checkpoint{Taken: now.UTC(), Ends: map[metadata.UUID]map[int32]int64{}}
	for i := range offsets.Partitions {
		a, err := LoadSnapshot(ctx, store, manifest.Partition{TopicID: offsets.ID, Index: int32(i)})
		if err != nil && !manifest.Lost(err) {
			return nil, err
		}
		c.Sequences = append(c.Sequences, a.Sequence)
	}
	return c, nil
}

// find returns the index of the newest of a partition's versions that is no newer than c, or -1. c may be nil.
func (c *Checkpoint) find(partition int32, versions []Version) int {
	if c != nil && int(partition) < len(c.Sequences) {
		for i, v := range slices.Backward(versions) {
			if v.Sequence <= c.Sequences[partition] {
				return i
			}
		}
	}
	return -1
}

// AsOf returns the snapshot of a partition of __consumer_offsets as it was at a checkpoint, which may be nil, or
// before it. The result is empty if the partition had none then, and the error is objstore.ErrNotFound if a has lost it.
func (a *Archive) AsOf(c *Checkpoint, partition int32) (*Archive, error) {
	then, versions := &Archive{prefix: a.prefix}, a.versions()
	if c == nil || int(partition) >= len(c.Sequences) || c.Sequences[partition] == 0 {
		return then, nil
	}
	i := c.find(partition, versions)
	if i < 0 || versions[i].Sequence == 0 {
		return nil, fmt.Errorf("%s%s: its version %d: %w", a.prefix, headName, c.Sequences[partition], objstore.ErrNotFound)
	}
	then.Parts = versions[i].Parts
	return then, nil
}
