package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
)

const snapshotsPrefix = "backup/topics/"

func snapshotsOf(topic metadata.UUID) string { return snapshotsPrefix + topic.String() + "/" }

func snapshotPrefix(p manifest.Partition) string {
	return snapshotsOf(p.TopicID) + strconv.Itoa(int(p.Index)) + "/"
}

// LoadSnapshot reads the head of a compacted partition's archive.
func LoadSnapshot(ctx context.Context, store objstore.Store, p manifest.Partition) (*Archive, error) {
	return loadArchive(ctx, store, snapshotPrefix(p))
}

// FindSnapshot is LoadSnapshot, but returns objstore.ErrNotFound only if there are no parts either.
func FindSnapshot(ctx context.Context, store objstore.Store, p manifest.Partition) (*Archive, error) {
	a, missing := LoadSnapshot(ctx, store, p)
	if !errors.Is(missing, objstore.ErrNotFound) {
		return a, missing
	}
	parts, err := store.List(ctx, a.prefix, "", 1)
	if err != nil || len(parts) == 0 {
		return a, cmp.Or(err, missing)
	}
	if a, err = LoadSnapshot(ctx, store, p); errors.Is(err, objstore.ErrNotFound) { // a writer may have just begun
		err = fmt.Errorf("%s%s: %w: it is lost; to give up the snapshot, delete the objects beside it", a.prefix, headName, manifest.ErrCorrupt)
	}
	return a, err
}

// Topic is what a restore needs to know of a topic.
type Topic struct {
	Name              string            `json:"name"`
	ID                metadata.UUID     `json:"id"`
	Partitions        int32             `json:"partitions"`
	ReplicationFactor int16             `json:"replicationFactor"` // -1 if unknown
	LeaderEpoch       int32             `json:"leaderEpoch"`       // the highest of its partitions
	Configs           map[string]string `json:"configs,omitempty"`
}

// TopicOf describes a topic of the metadata.
func TopicOf(t *metadata.Topic) Topic {
	out := Topic{Name: t.Name, ID: t.ID, Partitions: int32(len(t.Partitions)), Configs: t.Configs}
	for _, p := range t.Partitions {
		out.ReplicationFactor = max(out.ReplicationFactor, int16(len(p.Replicas)-len(p.Removing)))
		out.LeaderEpoch = max(out.LeaderEpoch, p.LeaderEpoch)
	}
	return out
}
