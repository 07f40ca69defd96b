package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol/operations"
)

// CopyTime is how long an unfinished Copy can be continued.
const CopyTime = 24 * time.Hour

// Copy is an unfinished restore of a topic under another name. The new topic gets its own id and its own objects, so
// that neither topic can delete the other's records.
type Copy struct {
	// Name and ID are those of the new topic.
	Name   string        `json:"name"`
	ID     metadata.UUID `json:"id"`
	Source metadata.UUID `json:"source"`
	// Point has only the marks of Source, whose leaders keep those records, and the deleted ones. It is nil for a copy of
	// the newest records.
	Point *Point `json:"point,omitempty"`
	// Until is when the brokers give the copy up.
	Until time.Time `json:"until"`
}

// DropExpiredCopies removes the copies whose time is over, and reports whether there were any.
func (p *Points) DropExpiredCopies(now time.Time) bool {
	before := len(p.Copies)
	p.Copies = slices.DeleteFunc(p.Copies, func(c *Copy) bool { return now.After(c.Until) })
	return len(p.Copies) < before
}

// MarkUnfinished must precede the first object. It marks the new topic as deleted, so that the brokers remove its objects
// unless it is created in time. The mark has no name, so nobody can restore a part of a copy.
func (c *Copy) MarkUnfinished(ctx context.Context, store objstore.Store, now time.Time) error {
	return mark(ctx, store, Topic{ID: c.ID}, now, c.Until.Add(staleMargin))
}

// Stored describes what the copy takes of a partition. The result is nil if the bucket has no records of it.
func (c *Copy) Stored(ctx context.Context, store objstore.Store, index int32) (*Stored, error) {
	_, stored, err := c.load(ctx, store, index)
	return stored, err
}

// load reads the source of a partition, with the deleted records that the bucket still has.
func (c *Copy) load(ctx context.Context, store objstore.Store, index int32) (*copies, *Stored, error) {
	from := manifest.Partition{TopicID: c.Source, Index: index}
	var at *operations.Mark
	if c.Point != nil {
		at = new(c.Point.Mark(from))
	}
	source, err := loadCopies(ctx, store, from, rewindTo(at))
	if err != nil {
		return nil, nil, err
	}
	if s := source.stored(); s == nil || s.Snapshot {
		if c.joins(s) {
			source.archive.withRemoved(s)
		}
		return source, s, nil
	}
	all, gaps, err := source.manifest.Undeleted(ctx, store)
	if err != nil {
		return nil, nil, err
	}
	for i := 1; i < len(all.Tail); i++ {
		gaps += all.Tail[i].Base - all.Tail[i-1].End
	}
	source = &copies{manifest: all, newest: cmp.Or(source.newest, source)}
	stored := source.stored()
	stored.Gaps = gaps
	return source, stored, nil
}

// joins reports whether the copy of a partition consists of several snapshots. That of a point is exactly its snapshot.
func (c *Copy) joins(s *Stored) bool { return s != nil && s.HasRemoved && c.Point == nil }

// WritePartition copies the objects of a partition that an earlier attempt has not copied. The manifest or the head comes
// last, and never replaces one: that may be a leader's.
func (c *Copy) WritePartition(ctx context.Context, store objstore.Store, index int32, random io.Reader) error {
	for previous := ""; ; {
		err := c.writePartition(ctx, store, index, random)
		if !errors.Is(err, objstore.ErrNotFound) || err.Error() == previous {
			return err
		}
		previous = err.Error() // the source's leader may have merged the segment
	}
}

func (c *Copy) writePartition(ctx context.Context, store objstore.Store, index int32, random io.Reader) error {
	to := manifest.Partition{TopicID: c.ID, Index: index}
	source, stored, err := c.load(ctx, store, index)
	switch {
	case err != nil || stored == nil:
	case c.joins(stored):
		err = c.writePieces(ctx, store, source.archive, stored, to)
	case stored.Snapshot:
		err = c.writeSnapshot(ctx, store, source.archive, to)
	default:
		err = c.writeSegments(ctx, store, source.manifest, to, random)
	}
	if errors.Is(err, objstore.ErrConflict) {
		return nil
	}
	return err
}

func (c *Copy) writeSnapshot(ctx context.Context, store objstore.Store, from *Archive, to manifest.Partition) error {
	a := *from
	a.Topic, a.Earlier, a.prefix = c.Name, nil, snapshotPrefix(to)
	var objects []copiedObject
	for _, part := range a.Parts {
		objects = append(objects, copiedObject{from.partKey(part), a.partKey(part), part.Bytes})
	}
	if err := copyObjects(ctx, store, a.prefix, objects); err != nil {
		return err
	}
	_, err := put(ctx, store, a.prefix+headName, &a, "")
	return err
}

func (c *Copy) writeSegments(ctx context.Context, store objstore.Store, from *manifest.Manifest, to manifest.Partition,
	random io.Reader,
) error {
	var segments []manifest.Segment
	var objects []copiedObject
	for i, s := range from.Tail {
		if i > 0 && from.Tail[i-1].End < s.Base {
			closing, err := closeGap(ctx, store, from.Partition, to, from.Tail[i-1], s)
			if err != nil {
				return err
			}
			segments = append(segments, closing...)
			objects = append(objects, copiedObject{from.Partition.LogKey(s), to.LogKey(closing[len(closing)-1]), s.Bytes})
			continue
		}
		segments = append(segments, s)
		objects = append(objects, copiedObject{from.Partition.LogKey(s), to.LogKey(s), s.Bytes},
			copiedObject{from.Partition.IndexKey(s), to.IndexKey(s), s.IndexBytes})
	}
	if err := copyObjects(ctx, store, to.Prefix(), objects); err != nil {
		return err
	}
	m := *from
	m.Partition, m.Topic, m.KeepUntil, m.Pages, m.Tail = to, c.Name, 0, nil, segments
	if err := m.WritePages(ctx, store, random); err != nil {
		return err
	}
	b := m.Encode()
	_, err := store.Put(ctx, to.ManifestKey(), bytes.NewReader(b), int64(len(b)), objstore.Condition{Absent: true})
	return err
}

type copiedObject struct {
	from, to string
	bytes    int64
}

// copyObjects copies the objects that are not yet under prefix.
func copyObjects(ctx context.Context, store objstore.Store, prefix string, objects []copiedObject) error {
	sizes, err := sizesUnder(ctx, store, prefix)
	if err != nil {
		return err
	}
	for _, o := range objects {
		if sizes[o.to] == o.bytes {
			continue
		}
		body := &objectReader{ctx: ctx, store: store, key: o.from}
		_, err := store.Put(ctx, o.to, body, o.bytes, objstore.Condition{})
		if body.close(); err != nil {
			return err
		}
	}
	return nil
}

// objectReader streams an object into a Put, because a segment may not fit in memory. Consecutive reads share one download.
type objectReader struct {
	ctx   context.Context
	store objstore.Store
	key   string

	mu   sync.Mutex
	body io.ReadCloser // or nil
	next int64         // the position of body, or -1 after an error
}

// ReadAt implements io.ReaderAt.
func (r *objectReader) ReadAt(p []byte, offset int64) (n int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.body == nil || offset != r.next {
		r.closeBody()
		if r.body, _, err = r.store.Get(r.ctx, r.key, offset, -1); err != nil {
			return 0, err
		}
	}
	n, err = io.ReadFull(r.body, p)
	if r.next = offset + int64(n); err != nil {
		r.next = -1
	}
	return n, err
}

func (r *objectReader) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closeBody()
}

func (r *objectReader) closeBody() {
	if r.body != nil {
		_ = r.body.Close() // the reads have reported its errors
		r.body = nil
	}
}
