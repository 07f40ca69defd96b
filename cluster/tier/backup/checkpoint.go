package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine/objstore"
	"kserver/protocol"
)

// Checkpoint names a snapshot of each partition of __consumer_offsets that is no newer than the records in the bucket.
// Releases before the recovery points wrote it, and a restore uses it until the bucket has a point.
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

// LoadCheckpoint reads the checkpoint of an image's __consumer_offsets. It returns nil if there is none.
func LoadCheckpoint(ctx context.Context, store objstore.Store, image *metadata.MetadataImage) (*Checkpoint, error) {
	offsets, ok := image.Topic(protocol.ConsumerOffsetsTopic)
	if !ok {
		return nil, nil
	}
	var stored struct {
		Safe *Checkpoint `json:"safe"`
	}
	if _, err := get(ctx, store, snapshotsOf(offsets.ID)+"checkpoints", &stored); err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return nil, err
	}
	return stored.Safe, nil
}

// AsOf returns the snapshot of a partition of __consumer_offsets as it was at a checkpoint, which may be nil, or
// before it. The result is empty if the partition had none then, and the error is objstore.ErrNotFound if a has lost it.
func (a *Archive) AsOf(c *Checkpoint, partition int32) (*Archive, error) {
	then := &Archive{prefix: a.prefix}
	if c == nil || int(partition) >= len(c.Sequences) || c.Sequences[partition] == 0 {
		return then, nil
	}
	for _, v := range slices.Backward(a.versions()) {
		if then.Parts = v.Parts; v.Sequence > 0 && v.Sequence <= c.Sequences[partition] {
			return then, nil
		}
	}
	return nil, fmt.Errorf("%s%s: its version %d: %w", a.prefix, headName, c.Sequences[partition], objstore.ErrNotFound)
}
