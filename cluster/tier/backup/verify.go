package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path"

	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// Depth says how closely Verify examines the objects of a partition.
type Depth int

const (
	// Listed checks that the store lists each object with its size. It downloads no records.
	Listed Depth = iota
	// Downloaded also reads every object, those after the mark included, and compares it with its checksums.
	// It holds one index or one part in memory.
	Downloaded
)

// ErrIncomplete means that a manifest names an object that is missing or damaged, but a restore could serve the others.
var ErrIncomplete = errors.New("the backup is incomplete")

var errRebuilt = fmt.Errorf("%w or missing; a restore would rebuild it from the segments", manifest.ErrCorrupt)

// Verify is LoadStored, but also checks the objects that hold the records. With ErrIncomplete it still returns the
// description. A cluster may be writing meanwhile. If at is not nil, it describes the partition at that mark.
// It also checks the records at the older marks, which are in the order of their points.
func Verify(ctx context.Context, store objstore.Store, p manifest.Partition, at *operations.Mark, depth Depth, older ...operations.Mark) (
	*Stored, error,
) {
	v := verifier{ctx: ctx, store: store, p: p, depth: depth, done: map[string]bool{}}
	for previous := ""; ; {
		v.sizes = map[string]map[string]int64{}
		c, err := loadCopies(ctx, store, p, rewindTo(at))
		if err != nil {
			return nil, err
		}
		s := c.stored()
		if s == nil {
			return nil, v.older(c, older)
		}
		if err = v.copies(c); err == nil && depth == Downloaded && c.newest != nil {
			err = v.copies(c.newest)
		}
		if err == nil {
			err = v.older(cmp.Or(c.newest, c), older)
		}
		if err == nil && depth == Downloaded && !s.Snapshot && c.rebuilt {
			err = fmt.Errorf("%s: %w", p.ManifestKey(), errRebuilt)
		}
		switch {
		case err == nil:
			return s, nil
		case errors.Is(err, objstore.ErrNotFound) && err.Error() != previous:
			previous = err.Error() // retention, a merge or a new snapshot may have removed the object since
		case manifest.Lost(err) && !s.Snapshot && v.hasLast(c.manifest):
			return s, fmt.Errorf("partition %d: %w: %w", p.Index, ErrIncomplete, err)
		default:
			return nil, fmt.Errorf("partition %d: %w", p.Index, err)
		}
	}
}

type verifier struct {
	ctx   context.Context
	store objstore.Store
	p     manifest.Partition
	depth Depth
	sizes map[string]map[string]int64 // of the listed objects, by prefix and key
	done  map[string]bool             // the keys of the records that have passed
}

func (v *verifier) list(prefix string) (err error) {
	if v.sizes[prefix] == nil {
		v.sizes[prefix], err = sizesUnder(v.ctx, v.store, prefix)
	}
	return err
}

func (v *verifier) listed(key string, bytes int64) error {
	switch size, ok := v.sizes[path.Dir(key)+"/"][key]; {
	case !ok:
		return fmt.Errorf("%s: %w", key, objstore.ErrNotFound)
	case size != bytes:
		return fmt.Errorf("%s: %w: it has %d bytes, expected %d", key, manifest.ErrCorrupt, size, bytes)
	}
	return nil
}

func (v *verifier) older(newest *copies, marks []operations.Mark) error {
	for _, mark := range marks {
		if mark.Start == mark.End {
			continue
		}
		then, err := newest.at(v.ctx, v.store, mark)
		if err == nil {
			err = v.copies(then)
		}
		if err != nil {
			return fmt.Errorf("an older recovery point, with the offsets %d to %d: %w", mark.Start, mark.End-1, err)
		}
	}
	return nil
}

func (v *verifier) copies(c *copies) error {
	if c.stored().Snapshot {
		return v.snapshot(c.archive)
	}
	return v.segments(c.manifest)
}

func (v *verifier) snapshot(a *Archive) error {
	if err := v.list(a.prefix); err != nil {
		return err
	}
	for _, part := range a.Parts {
		key := a.partKey(part)
		if v.done[key] {
			continue
		}
		err := v.listed(key, part.Bytes)
		if err == nil && v.depth == Downloaded {
			err = (&Archive{prefix: a.prefix, Parts: []Part{part}}).Read(v.ctx, v.store, 0, func(recordbatch.Batch) error { return nil })
		}
		if err != nil {
			return err
		}
		v.done[key] = true
	}
	return nil
}

func (v *verifier) segments(m *manifest.Manifest) error {
	if err := v.list(v.p.Prefix()); err != nil {
		return err
	}
	for _, page := range m.Pages {
		segments, err := manifest.LoadPage(v.ctx, v.store, v.p, page)
		if err == nil {
			err = v.each(segments)
		}
		if err != nil {
			return err
		}
	}
	return v.each(m.Tail)
}

// hasLast reports whether the last segment is listed. A restored log continues from it.
func (v *verifier) hasLast(m *manifest.Manifest) bool {
	last, ok := m.Last()
	return ok && v.listedSegment(last) == nil
}

func (v *verifier) listedSegment(s manifest.Segment) error {
	return errors.Join(v.listed(v.p.LogKey(s), s.Bytes), v.listed(v.p.IndexKey(s), s.IndexBytes))
}

func (v *verifier) each(segments []manifest.Segment) error {
	for _, s := range segments {
		if v.done[s.Name] {
			continue
		}
		err := v.listedSegment(s)
		if err == nil && v.depth == Downloaded {
			err = v.download(s)
		}
		if err != nil {
			return err
		}
		v.done[s.Name] = true
	}
	return nil
}

func (v *verifier) download(s manifest.Segment) error {
	x, err := manifest.LoadIndex(v.ctx, v.store, v.p, s)
	if err != nil {
		return err
	}
	key := v.p.LogKey(s)
	body, _, err := v.store.Get(v.ctx, key, 0, -1)
	if err != nil {
		return err
	}
	defer body.Close()
	for _, c := range x.Chunks {
		crc := crc32.New(castagnoli)
		if _, err := io.CopyN(crc, body, int64(c.Size)); err != nil {
			return fmt.Errorf("reading %s: %w", key, err)
		}
		if crc.Sum32() != c.CRC {
			return fmt.Errorf("%s: %w: the records from offset %d on do not match their checksum", key, manifest.ErrCorrupt, c.Base)
		}
	}
	return nil
}
