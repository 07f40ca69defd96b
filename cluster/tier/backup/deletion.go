package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
)

// DeletionTimeout is how long a broker keeps trying to upload the rest of a deleted topic while that fails, and so how
// long a restore waits for news of it.
const DeletionTimeout = 5 * time.Minute

// DeletionNote tells a restore what a broker has saved of a topic after its deletion. The leader of each of the topic's
// partitions writes one, and so does the leader of each partition of __consumer_offsets.
type DeletionNote struct {
	// Topic is the topic as it was deleted, and OffsetsPartitions the number of partitions of __consumer_offsets then.
	Topic             Topic `json:"topic"`
	OffsetsPartitions int32 `json:"offsetsPartitions"`
	// Partition is one of __consumer_offsets if OfOffsets is true, and otherwise one of the topic.
	Partition int32         `json:"partition"`
	OfOffsets bool          `json:"ofOffsets,omitempty"`
	Offsets   []GroupOffset `json:"offsets,omitempty"`
	// Uploading is true until the bucket has all records of the partition, or the upload is Abandoned. Meanwhile the note is
	// written again and again.
	Uploading bool      `json:"uploading,omitempty"`
	Abandoned bool      `json:"abandoned,omitempty"`
	Written   time.Time `json:"written"`
}

// GroupOffset is the committed offset of a group in a partition of a deleted topic.
type GroupOffset struct {
	Group     string `json:"group"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Metadata  []byte `json:"metadata,omitempty"`
}

func notesOf(topic metadata.UUID) string { return snapshotsOf(topic) + "deletion/" }

// Write writes the note. It first marks the topic as deleted, unless that has been done.
func (n DeletionNote) Write(ctx context.Context, store objstore.Store, now time.Time) error {
	var marked Deleted
	_, err := get(ctx, store, deletedKey(n.Topic.ID), &marked)
	switch {
	case marked.Removing:
		return errRemoving
	case manifest.Lost(err), marked.Unconfirmed, err == nil && marked.LeaderEpoch < n.Topic.LeaderEpoch: // a mark may be from before a restore
		err = mark(ctx, store, n.Topic, now, time.Time{})
	}
	if err != nil && !errors.Is(err, objstore.ErrConflict) { // another broker came first
		return err
	}
	kind := "records"
	if n.OfOffsets {
		kind = "offsets"
	}
	key := fmt.Sprintf("%s%s-%d", notesOf(n.Topic.ID), kind, n.Partition)
	version, err := get(ctx, store, key, new(json.RawMessage))
	if err != nil && !manifest.Lost(err) {
		return err
	}
	n.Written = now.UTC()
	_, err = put(ctx, store, key, n, version)
	return err
}

// DeletionNotes holds the notes of one topic, by their key.
type DeletionNotes map[string]*DeletionNote

// EpochMargin is what a restore adds to the last known leader epoch. Clients may have seen later elections than the
// bucket has, and they ignore a leader with a lower epoch.
const EpochMargin = 1000

// Refresh reads the notes that are new, or may have changed. A damaged note counts as missing, and so does one of a
// deletion before the topic's last restore.
func (notes DeletionNotes) Refresh(ctx context.Context, store objstore.Store, t Topic) error {
	for info, err := range list(ctx, store, notesOf(t.ID)) {
		if known := notes[info.Key]; known != nil && !known.Uploading {
			continue
		}
		n := &DeletionNote{}
		if err == nil {
			_, err = get(ctx, store, info.Key, n)
		}
		if err == nil {
			notes[info.Key] = n
		} else if !manifest.Lost(err) {
			return err
		}
	}
	for _, n := range notes {
		t.LeaderEpoch = max(t.LeaderEpoch, n.Topic.LeaderEpoch)
	}
	maps.DeleteFunc(notes, func(_ string, n *DeletionNote) bool { return n.Topic.LeaderEpoch < t.LeaderEpoch-EpochMargin/2 })
	return nil
}

// Delete deletes the notes of a topic that has been restored completely.
func (notes DeletionNotes) Delete(ctx context.Context, store objstore.Store) error {
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(notes)), listPage) {
		if err := store.Delete(ctx, keys...); err != nil {
			return err
		}
	}
	return nil
}
