package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol/operations"
)

const pointsKey = "backup/points"

// Point is a recovery point: a state of the cluster's partitions in which no record depends on one that is missing. Package tier
// says how it is taken.
type Point struct {
	// Taken identifies the point, and Interval is the time after which the next one was due.
	Taken    time.Time     `json:"taken"`
	Interval time.Duration `json:"interval"`
	// Cluster and Generation identify the owner of the bucket, and MetadataOffset is the version of its metadata that the point needs.
	Cluster        string `json:"cluster"`
	Generation     int64  `json:"generation"`
	MetadataOffset int64  `json:"metadataOffset"`
	// Topics has the marks of each topic's partitions, or nil for a topic whose records did not reach the bucket.
	Topics map[metadata.UUID][]operations.Mark `json:"topics"`
	// Offsets is the id of __consumer_offsets, or zero.
	Offsets metadata.UUID `json:"offsets,omitzero"`
	// Commits has the producers whose commit was decided, but whose markers may lie after the marks.
	Commits []int64 `json:"commits,omitempty"`
	// Spare allows thinning. The broker that replaces the point sets it, if it knows that no change of settings has lowered what
	// a snapshot keeps since the point was taken.
	Spare bool `json:"spare,omitempty"`
}

// Is reports whether p, which may be nil, is the point that was taken at a time.
func (p *Point) Is(taken time.Time) bool { return p != nil && p.Taken.Equal(taken) }

// Mark returns the mark of a partition, or the zero value if p is nil or has none.
func (p *Point) Mark(of manifest.Partition) operations.Mark {
	if p == nil || int(of.Index) >= len(p.Topics[of.TopicID]) {
		return operations.Mark{}
	}
	return p.Topics[of.TopicID][of.Index]
}

// Only returns a point with just the marks of one topic, under the id as. It returns nil if p is nil.
func (p *Point) Only(topic, as metadata.UUID) *Point {
	if p == nil {
		return nil
	}
	part := *p
	part.Topics = map[metadata.UUID][]operations.Mark{as: p.Topics[topic]}
	return &part
}

// GroupOffsets returns the offsets that are in effect at the point in one partition of __consumer_offsets.
func (p *Point) GroupOffsets(ctx context.Context, store objstore.Store, partition int32) ([]Commit, error) {
	id := manifest.Partition{TopicID: p.Offsets, Index: partition}
	if p.Mark(id).End == 0 {
		return nil, nil
	}
	a, err := LoadSnapshot(ctx, store, id)
	if err == nil {
		a, err = a.At(p.Mark(id))
	}
	if err != nil {
		return nil, err
	}
	return a.Commits(ctx, store, p.Commits...)
}

// Points has the recovery points to which a restore can return, and the next one.
type Points struct {
	// Safe is the newest complete point, and History has the earlier ones that are kept, oldest first.
	Safe    *Point   `json:"safe,omitempty"`
	History []*Point `json:"-"`
	// Damage says which points are missing from History, because their objects are missing or damaged.
	Damage error `json:"-"`
	// Pending becomes Safe when the bucket has all that it needs. Waiting has the partitions whose leaders have not yet said
	// so, by their topic. The mark of such a partition is zero, or the target up to which its leaders are to upload.
	Pending *Point                    `json:"pending,omitempty"`
	Waiting map[metadata.UUID][]int32 `json:"waiting,omitempty"`
	// Failure says why the last attempt since Safe has failed, or is nil.
	Failure *operations.Obstacle `json:"failure,omitempty"`
	// Copies are in this object so that a leader which sees a point replaced also sees the copies that still need it.
	Copies []*Copy `json:"copies,omitempty"`

	version string
	retired *Point // the one that Publish has added to History
}

// LoadPoints reads the points. If they are missing or damaged, it returns the error together with ones that a writer can
// replace. Those have only the history that it finds.
func LoadPoints(ctx context.Context, store objstore.Store) (*Points, error) {
	return ReloadPoints(ctx, store, nil)
}

// ReloadPoints is LoadPoints, but does not read the history that known, which may be nil, has.
func ReloadPoints(ctx context.Context, store objstore.Store, known *Points) (*Points, error) {
	for previous := ""; ; {
		p := &Points{}
		version, lost := get(ctx, store, pointsKey, p)
		times, err := p.takeHistory(), lost
		switch p.version = version; {
		case !manifest.Lost(lost):
		case known != nil && known.version == version && known.Safe == nil && len(known.History) == 0: // it has searched before
			err = nil
		default:
			times, err = listHistory(ctx, store)
		}
		if err == nil {
			err = p.loadHistory(ctx, store, times, known)
		}
		if err != nil || p.Damage == nil || version == previous {
			return p, cmp.Or(err, lost)
		}
		previous, known = version, p // a broker may have removed a point meanwhile
	}
}

// Has reports whether a point or a copy has records of a topic.
func (p *Points) Has(topic metadata.UUID) bool {
	all := slices.AppendSeq([]*Point{p.Pending}, p.Kept())
	for _, c := range p.Copies {
		all = append(all, c.Point)
	}
	return slices.ContainsFunc(all, func(point *Point) bool { return point != nil && point.Topics[topic] != nil })
}

// Write replaces the points, unless they have changed since they were read.
func (p *Points) Write(ctx context.Context, store objstore.Store) error {
	if p.retired != nil && slices.Contains(p.History, p.retired) {
		if _, err := put(ctx, store, historyKey(p.retired.Taken), p.retired, ""); err != nil && !errors.Is(err, objstore.ErrConflict) {
			return err
		}
	}
	_, err := put(ctx, store, pointsKey, p.withHistory(), p.version)
	return err
}

// Obstacle returns what the next point waits for, or nil if nothing is known.
func (p *Points) Obstacle(image *metadata.MetadataImage) *operations.Obstacle {
	if p.Pending == nil {
		return p.Failure
	}
	for t := range image.Topics() {
		if waiting := p.Waiting[t.ID]; len(waiting) > 0 {
			return operations.PartitionObstacle(t.Name, waiting[0], "not uploaded yet (it has a backlog or an open transaction, or is offline)")
		}
	}
	return &operations.Obstacle{What: "metadata", Why: "its backup is not written yet"}
}
