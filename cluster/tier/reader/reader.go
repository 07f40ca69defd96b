// Package reader finds records in the remote part of a log, by offset or by time. It implements
// replica.Remote. It does not know leadership, or which offsets a client may see.
//
//	offset or time -> manifest -> page -> index -> chunk -> range of a local file
//
// A lookup goes as far as the cache allows and keeps no state. At the first miss it returns
// replica.ErrRemotePending; the caller repeats it when its waiter is woken. A manifest that lacks an
// offset, or names an object that does not exist, is read again. Only read-ahead remembers earlier
// reads (read_ahead.go).
//
// A Reader is safe for concurrent use.
package reader

import (
	"context"
	"errors"
	"fmt"

	"kserver/cluster/replica"
	"kserver/cluster/tier/cache"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
)

// Manifests supplies the manifests of this broker's partitions. tier.Manager implements it.
type Manifests interface {
	// Manifest returns the last known manifest, or nil. It does not block.
	Manifest(manifest.Partition) *manifest.Manifest
	// Refresh reads the manifest again. It does not block.
	Refresh(p manifest.Partition, done func(*manifest.Manifest, error))
}

// Reader reads remote segments. Its exported fields are set once, before use.
type Reader struct {
	Manifests Manifests
	Cache     *cache.Cache

	sequences sequences
}

// Uploaded implements replica.Remote.
func (r *Reader) Uploaded(id replica.RemoteID) (end int64, ok bool) {
	m := r.Manifests.Manifest(partitionOf(id))
	if m == nil || m.Empty() {
		return 0, false
	}
	return m.End(), true
}

func partitionOf(id replica.RemoteID) manifest.Partition {
	return manifest.Partition{TopicID: id.Topic, Index: id.Partition}
}

// lookup is one attempt to find something in a partition.
type lookup struct {
	*Reader
	p manifest.Partition
	m *manifest.Manifest // nil if none is known
	w replica.RemoteWaiter
	// ahead is true in read-ahead. Other lookups too may lack a waiter.
	ahead bool
}

func (r *Reader) begin(id replica.RemoteID, w replica.RemoteWaiter) *lookup {
	p := partitionOf(id)
	return &lookup{Reader: r, p: p, m: r.Manifests.Manifest(p), w: w}
}

// errExpired is no fault: a follower can read a manifest before it learns the new log start offset.
var errExpired = errors.New("the offset is below the log start offset of the manifest")

// staleError means that the manifest does not agree with the local log.
type staleError struct{ error }

// Unwrap makes a manifest that stays stale count as a missing object.
func (staleError) Unwrap() error { return objstore.ErrNotFound }

func lacks(offset int64) error {
	return staleError{fmt.Errorf("no remote segment holds offset %d", offset)}
}

// failed returns the error of a lookup for package replica. It reads the manifest again if that may help.
func (l *lookup) failed(err error) error {
	if errors.As(err, new(staleError)) {
		err = l.refresh(err)
	} else if errors.Is(err, objstore.ErrNotFound) && errors.Is(l.refresh(err), cache.ErrPending) {
		err = cache.ErrPending
	}
	if errors.Is(err, cache.ErrPending) {
		return replica.ErrRemotePending
	}
	return err
}

// refresh reads the manifest again. That fails with cause if there is no newer manifest.
func (l *lookup) refresh(cause error) error {
	key := cache.Key{Object: l.p.ManifestKey(), From: -1}
	if l.m != nil {
		key.From, key.To = l.m.Sequence, l.m.Generation
	}
	return l.Cache.Run(key, l.w, func(done func(error)) {
		l.Manifests.Refresh(l.p, func(_ *manifest.Manifest, err error) {
			if m := l.Manifests.Manifest(l.p); m != nil && (l.m == nil || m.Compare(l.m) != 0) {
				err = nil
			} else if err == nil {
				err = fmt.Errorf("%s is current, but: %w", key.Object, cause)
			}
			done(err)
		})
	})
}

// The memory of a cached value, and of each of its elements, in bytes.
const (
	valueBytes   = 512
	segmentBytes = 128
	chunkBytes   = 40
	abortedBytes = 32
)

// segment returns the segment that holds an offset.
func (l *lookup) segment(offset int64) (s manifest.Segment, err error) {
	if l.m == nil {
		return s, lacks(offset)
	}
	if offset < l.m.Start {
		return s, errExpired
	}
	segments := l.m.Tail
	if page, ok := l.m.FindPage(offset); ok {
		if segments, err = l.page(page); err != nil {
			return s, err
		}
	}
	s, ok := manifest.Find(segments, offset)
	if !ok {
		return s, lacks(offset)
	}
	return s, nil
}

// page returns the segments of a page.
func (l *lookup) page(page manifest.Page) ([]manifest.Segment, error) {
	p := l.p
	key := cache.Key{Object: p.PageKey(page), From: page.Base, To: page.End}
	return cache.Value(l.Cache, key, l.w, func(ctx context.Context, store objstore.Store) ([]manifest.Segment, int64, error) {
		segments, err := manifest.LoadPage(ctx, store, p, page)
		return segments, valueBytes + int64(cap(segments))*segmentBytes, err
	})
}

// index returns the chunks and the aborted transactions of a segment. An index that is read ahead is followed by
// its first chunk, since the consumer may be waiting and make no further read.
func (l *lookup) index(s manifest.Segment) (*manifest.Index, error) {
	c, p, ahead := l.Cache, l.p, l.ahead
	key := cache.Key{Object: p.IndexKey(s)}
	return cache.Value(c, key, l.w, func(ctx context.Context, store objstore.Store) (*manifest.Index, int64, error) {
		x, err := manifest.LoadIndex(ctx, store, p, s)
		if err != nil {
			return nil, 0, err
		}
		if ahead {
			c.ReadAhead(source(p, s, x.Chunks[0]))
		}
		x.Epochs, x.Producers = nil, nil
		return x, valueBytes + int64(len(x.Chunks))*chunkBytes + int64(len(x.Aborted))*abortedBytes, nil
	})
}

func source(p manifest.Partition, s manifest.Segment, c manifest.Chunk) cache.Source {
	return cache.Source{Object: p.LogKey(s), Chunk: c, Partition: p}
}

// chunkEnd returns the offset after chunk i of an index.
func chunkEnd(x *manifest.Index, i int) int64 {
	if i+1 < len(x.Chunks) {
		return x.Chunks[i+1].Base
	}
	return x.End
}
