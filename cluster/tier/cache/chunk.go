package cache

import (
	"container/list"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine/vfs"
	"kserver/pagecache"
)

// Source locates a chunk in the store.
type Source struct {
	Object string
	manifest.Chunk
	Partition manifest.Partition
}

// Chunk is a verified local copy of a Source.
type Chunk struct {
	Source
	c *Cache
	e *entry
	// These fields do not change once the chunk is ready.
	name  string
	id    pagecache.FileID
	marks []mark
	runs  []run
	// verified tells which of the file's cached bytes can be sent unread. It lasts while the file is closed.
	verified *pagecache.Marks

	// Cache.mu guards these fields.
	pins                 int
	heldUntil, keptUntil time.Time     // see holdTime and keepTime
	askedAt              time.Time     // of the last lookup
	file                 vfs.File      // nil while it is closed; a pin keeps it open
	opened               *list.Element // in Cache.opened while the file is open
}

// lookUp returns the entry of a chunk, or a new one that is not yet in the cache. mu is held.
func (c *Cache) lookUp(src Source) *entry {
	key := Key{Object: src.Object, From: src.Position, To: src.Position + int64(src.Size)}
	e := c.entries[key]
	if e == nil {
		e = &entry{key: key}
		e.chunk = &Chunk{Source: src, c: c, e: e}
	}
	return e
}

// Chunk returns a chunk, which stays in the cache until the caller releases it.
//
// Errors: ErrPending, ErrDisk, manifest.ErrCorrupt, and those of the store.
func (c *Cache) Chunk(src Source, w Waiter) (*Chunk, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.lookUp(src)
	if err := c.want(e, w); err != nil {
		return nil, err
	}
	c.files.MoveToBack(e.used)
	e.chunk.pins++
	e.chunk.askedAt = c.cfg.Clock.Now()
	e.chunk.keptUntil = e.chunk.askedAt.Add(keepTime)
	return e.chunk, nil
}

// ReadAhead downloads a chunk if an executor is free and there is room.
func (c *Cache) ReadAhead(src Source) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.lookUp(src); e.state == idle {
		c.enqueue(e, nil)
	}
}

// finish tells the cache that a reader needs no more of the chunk, which may therefore be evicted.
func (k *Chunk) finish() {
	k.c.mu.Lock()
	defer k.c.mu.Unlock()
	k.heldUntil, k.keptUntil = time.Time{}, time.Time{}
}

// Release undoes Cache.Chunk. Ranges of the chunk stay readable.
func (k *Chunk) Release() {
	c := k.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if k.pins--; k.pins > 0 {
		return
	}
	if k.e.used == nil { // it was dropped or revoked
		c.release(k.e)
	}
	c.closeIdleFiles()
	if !c.pool.fullAt.IsZero() {
		c.dispatch()
	}
}

// drop removes a pinned chunk whose file cannot be read, so that the next lookup downloads it again.
func (k *Chunk) drop(cause error) error {
	c := k.c
	c.mu.Lock()
	if k.e.used != nil {
		c.unlist(k.e)
	}
	c.mu.Unlock()
	err := c.diskError(cause)
	c.report(k.Object, err)
	return err
}
