package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol/operations"
)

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
	LastEpoch   int32  `json:"-"` // of the last record in tiered segments
	// KeptFrom is the first offset with the deleted records that a copy brings back.
	KeptFrom int64 `json:"-"`
	// HasRemoved is true if a copy of the newest snapshot also takes records from earlier ones. In the description of such a copy,
	// Spans is the time from the first of them to the last.
	HasRemoved bool          `json:"-"`
	Spans      time.Duration `json:"-"`
	// Compacted is a time at which a partition with tiered segments was compacted, or zero. It is the earliest that the bucket shows.
	Compacted time.Time `json:"-"`
	// Newer counts the offsets that the bucket has after End, if that is a recovery point. It includes transaction markers.
	Newer int64 `json:"newer,omitempty"`
	// Dropped counts the offsets from Start on that the partition has deleted since that point.
	Dropped int64 `json:"dropped,omitempty"`
	// Missed counts those from End on, which neither the point nor the partition has.
	Missed int64 `json:"-"`
	// Gaps counts the deleted offsets after Start that a copy lacks: they were never uploaded, or their objects are lost.
	Gaps int64 `json:"gaps,omitempty"`
}

// ErrPointLost means that the bucket lacks a state that its recovery point names.
var ErrPointLost = errors.New("the bucket lacks records of its recovery point")

// copies is what the bucket has of a partition. A topic that was once compacted and once tiered has both kinds.
type copies struct {
	archive  *Archive           // or nil
	manifest *manifest.Manifest // or nil
	version  string             // of the manifest's object
	rebuilt  bool               // the manifest is lost, and was rebuilt in memory
	// newest is what the bucket says, if these copies were rewound in memory.
	newest   *copies
	rewinder *manifest.Rewinder // of manifest; nil before its first use
}

// LoadStored looks for a partition's newest records. The result is nil if the bucket has none.
func LoadStored(ctx context.Context, store objstore.Store, p manifest.Partition) (*Stored, error) {
	return LoadStoredAt(ctx, store, p, nil)
}

// LoadStoredAt is LoadStored for the records at a mark, unless that is nil.
func LoadStoredAt(ctx context.Context, store objstore.Store, p manifest.Partition, at *operations.Mark) (*Stored, error) {
	c, err := loadCopies(ctx, store, p, rewindTo(at))
	if err != nil {
		return nil, err
	}
	return c.stored(), nil
}

// rewindTo returns the Rewind that takes any leader's copies to a mark. For nil, it leaves them as they are.
func rewindTo(at *operations.Mark) metadata.Rewind {
	if at == nil {
		return metadata.Rewind{}
	}
	return metadata.Rewind{Mark: *at, LeaderEpoch: math.MaxInt32}
}

// loadCopies reads the copies, and rewinds them if a leader before to.LeaderEpoch has written them.
func loadCopies(ctx context.Context, store objstore.Store, p manifest.Partition, to metadata.Rewind) (c *copies, err error) {
	defer func() {
		if err != nil {
			c, err = nil, fmt.Errorf("partition %d: %w", p.Index, err)
		}
	}()
	c = &copies{}
	if a, err := FindSnapshot(ctx, store, p); err == nil && a.Sequence > 0 {
		c.archive = a
	} else if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return nil, err
	}
	if c.manifest, c.version, err = manifest.Load(ctx, store, p); manifest.Lost(err) {
		c.manifest, err = manifest.Rebuild(ctx, store, p)
		c.rebuilt = c.manifest != nil
	}
	if cmp.Or(c.stored(), &Stored{}).LeaderEpoch < to.LeaderEpoch && (err == nil || c.rebuilt) { // a gap may lie outside of the mark
		if c, err = c.at(ctx, store, to.Mark); manifest.Lost(err) {
			err = fmt.Errorf("%w: %w", ErrPointLost, err)
		}
	}
	return c, err
}

// at returns the copies as they were at a mark. That of the other kind becomes empty.
func (c *copies) at(ctx context.Context, store objstore.Store, mark operations.Mark) (then *copies, err error) {
	then = &copies{version: c.version, rebuilt: c.rebuilt, newest: c}
	segments, snapshot := mark, operations.Mark{}
	if mark.Snapshot != 0 {
		segments, snapshot = snapshot, segments
	}
	if c.manifest == nil && segments.End > 0 || c.archive == nil && snapshot.End > 0 {
		return nil, objstore.ErrNotFound
	}
	if c.manifest != nil {
		c.rewinder = cmp.Or(c.rewinder, &manifest.Rewinder{Manifest: c.manifest, Store: store})
		then.manifest, err = c.rewinder.At(ctx, segments)
	}
	if c.archive != nil && err == nil {
		then.archive, err = c.archive.At(snapshot)
	}
	return then, err
}

// stored describes the copy that ends later. It returns nil if there is none.
func (c *copies) stored() (s *Stored) {
	if m := c.manifest; m != nil {
		s = &Stored{Start: m.Start, End: m.End(), Bytes: m.Bytes(), Topic: m.Topic, LeaderEpoch: m.LeaderEpoch}
		last, ok := m.Last()
		s.LastEpoch, s.KeptFrom = last.LastEpoch, m.Start
		if c.archive != nil {
			s.Compacted = c.archive.pieces()[0].At
		}
		if len(m.Deleted) > 0 {
			s.KeptFrom = m.Deleted[0].Start
		}
		if ok && last.MaxTimestamp >= 0 {
			s.Until = time.UnixMilli(last.MaxTimestamp).UTC()
		}
	}
	if a := c.archive; a != nil && (s == nil || a.End > s.End) {
		s = &Stored{Start: a.Start, End: a.End, Bytes: a.Bytes(), Until: a.Written, Snapshot: true, Topic: a.Topic, LeaderEpoch: a.LeaderEpoch}
		s.KeptFrom, s.HasRemoved = a.pieces()[0].Start, slices.ContainsFunc(a.Earlier, func(v Version) bool { return v.Removed != nil })
	}
	if s != nil && c.newest != nil {
		newest := c.newest.stored()
		s.Newer, s.LeaderEpoch = newest.After(s.End), max(s.LeaderEpoch, newest.LeaderEpoch)
		s.Compacted = newest.Compacted
		s.Dropped, s.Missed = max(0, min(newest.Start, s.End)-s.Start), max(0, newest.Start-s.End)
	}
	return s
}

// After counts the stored offsets from an offset on.
func (s *Stored) After(offset int64) int64 { return max(0, s.End-max(s.Start, offset)) }

// HistoryBytes returns the size of a partition's objects that its newest records do not need: those of the earlier snapshots, and
// the segments that retention has passed.
func HistoryBytes(ctx context.Context, store objstore.Store, p manifest.Partition) (n int64, _ error) {
	a, err := LoadSnapshot(ctx, store, p)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return 0, err
	}
	n = a.historyBytes()
	m, _, err := manifest.Load(ctx, store, p)
	if errors.Is(err, objstore.ErrNotFound) {
		return n, nil
	} else if err != nil {
		return 0, err
	}
	for info, err := range list(ctx, store, p.Prefix()) { // in the order of their offsets
		o, ok := p.ParseKey(info.Key)
		if err != nil || ok && o.Base >= m.Base() && !m.Empty() {
			return n, err
		} else if ok && o.Suffix != manifest.PageSuffix {
			n += info.Size
		}
	}
	return n, nil
}
