package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
)

const snapshotsPrefix = "backup/topics/"

func snapshotsOf(topic metadata.UUID) string { return snapshotsPrefix + topic.String() + "/" }

// LoadSnapshot reads the head of a compacted partition's archive.
func LoadSnapshot(ctx context.Context, store objstore.Store, p manifest.Partition) (*Archive, error) {
	return loadArchive(ctx, store, snapshotsOf(p.TopicID)+strconv.Itoa(int(p.Index))+"/")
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

// Stored describes the records of a partition that are in the bucket.
type Stored struct {
	// Start and End are offsets; End is exclusive.
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	Bytes int64 `json:"bytes"`
	// Until is the time of the snapshot, or the largest timestamp in the last segment. It is zero without records.
	Until time.Time `json:"until,omitzero"`
	// Snapshot is true for the archive of a compacted partition, and false for tiered segments.
	Snapshot    bool   `json:"snapshot"`
	Topic       string `json:"-"` // empty if the manifest is lost
	LeaderEpoch int32  `json:"-"`

	archive  *Archive
	manifest *manifest.Manifest
	version  string // of the manifest; empty if it is lost, and was rebuilt in memory
}

// LoadStored looks for a partition's records. If the topic was once compacted and once tiered, it takes
// the copy that ends later. The result is nil if the bucket has neither.
func LoadStored(ctx context.Context, store objstore.Store, p manifest.Partition) (s *Stored, _ error) {
	m, version, err := manifest.Load(ctx, store, p)
	if manifest.Lost(err) {
		version = ""
		m, err = manifest.Rebuild(ctx, store, p)
	}
	if err != nil {
		return nil, fmt.Errorf("partition %d: %w", p.Index, err)
	}
	if m != nil {
		s = &Stored{
			Start: m.Start, End: m.End(), Bytes: m.Bytes(), Topic: m.Topic, LeaderEpoch: m.LeaderEpoch, manifest: m, version: version,
		}
		if last, ok := m.Last(); ok && last.MaxTimestamp >= 0 {
			s.Until = time.UnixMilli(last.MaxTimestamp).UTC()
		}
	}
	switch a, err := FindSnapshot(ctx, store, p); {
	case err == nil && a.Sequence > 0 && (s == nil || a.End > s.End):
		s = &Stored{
			Start: a.Start, End: a.End, Bytes: a.Bytes(), Until: a.Written, Snapshot: true, Topic: a.Topic, LeaderEpoch: a.LeaderEpoch, archive: a,
		}
	case err != nil && !errors.Is(err, objstore.ErrNotFound):
		return nil, fmt.Errorf("partition %d: %w", p.Index, err)
	}
	return s, nil
}
