package sim

import (
	"context"
	"io"

	"kserver/engine/objstore"
	"kserver/engine/objstore/objstoretest"
)

// mountPoint is the store of a node that has started before its share was mounted. It is empty until the fault ends.
type mountPoint struct {
	store *store
	node  int32
	empty objstore.Store // nil once the share is mounted
}

// mountOn returns the store that a node sees in its next life.
func (s *store) mountOn(m *machine) objstore.Store {
	if !s.unmounted[m.id] {
		return s
	}
	return &mountPoint{s, m.id, objstoretest.New(s.w.Now)}
}

func (p *mountPoint) forReading() objstore.Store {
	if !p.store.unmounted[p.node] || p.empty == nil {
		p.empty = nil
		return p.store
	}
	return p.empty
}

func (p *mountPoint) forWriting(keys ...string) objstore.Store {
	if p.forReading() == p.empty {
		p.store.w.failf("node %d writes %s into the mount point of the store", p.node, keys)
	}
	return p.store
}

// Get implements objstore.Store.
func (p *mountPoint) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, objstore.Info, error) {
	return p.forReading().Get(ctx, key, offset, length)
}

// List implements objstore.Store.
func (p *mountPoint) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Info, error) {
	return p.forReading().List(ctx, prefix, after, limit)
}

// Put implements objstore.Store.
func (p *mountPoint) Put(ctx context.Context, key string, body io.ReaderAt, size int64, only objstore.Condition) (string, error) {
	return p.forWriting(key).Put(ctx, key, body, size, only)
}

// Delete implements objstore.Store.
func (p *mountPoint) Delete(ctx context.Context, keys ...string) error {
	return p.forWriting(keys...).Delete(ctx, keys...)
}
