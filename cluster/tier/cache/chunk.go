package cache

import (
	"io/fs"
	"sync"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine/vfs"
	"kserver/pagecache"
)

// Source locates a chunk in the store.
type Source struct {
	Object string
	manifest.Chunk
}

// Chunk is a verified local copy of a Source.
type Chunk struct {
	Source
	c *Cache
	e *entry
	// These fields do not change once the chunk is ready.
	name   string
	id     pagecache.FileID
	marks  []mark
	runs   []run
	window int

	// Cache.mu guards these fields.
	pins                 int
	heldUntil, keptUntil time.Time // see holdTime and keepTime

	// The file is open only while it is read or sent, so that a large cache needs few descriptors.
	mu    sync.Mutex
	file  vfs.File
	users int
}

// lookUp returns the entry of a chunk, or a new one that is not yet in the cache. mu is held.
func (c *Cache) lookUp(src Source, window int) *entry {
	key := Key{Object: src.Object, From: src.Position, To: src.Position + int64(src.Size)}
	e := c.entries[key]
	if e == nil {
		e = &entry{key: key}
		e.chunk = &Chunk{Source: src, c: c, e: e, window: window}
	}
	return e
}

// Chunk returns a chunk, which stays in the cache until the caller releases it.
//
// Errors: ErrPending, ErrDisk, manifest.ErrCorrupt, and those of the store.
func (c *Cache) Chunk(src Source, w Waiter) (*Chunk, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.lookUp(src, 0)
	if err := c.want(e, w); err != nil {
		return nil, err
	}
	c.files.MoveToBack(e.used)
	e.chunk.pins++
	e.chunk.keptUntil = c.cfg.Clock.Now().Add(keepTime)
	return e.chunk, nil
}

// ReadAhead downloads a chunk if an executor is free and there is room. window is the result of its
// Window method.
func (c *Cache) ReadAhead(src Source, window int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.lookUp(src, window); e.state == idle {
		c.enqueue(e, nil)
	}
}

// Window returns how many chunks were being read ahead when this one was requested.
func (k *Chunk) Window() int { return k.window }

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
	if k.e.used == nil { // it was dropped
		c.release(k.e)
	}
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

// openChunk is a Chunk as an engine.OutsideFile and a pagecache.File.
type openChunk Chunk

// Pin implements pagecache.File. It opens the file if nobody is using it.
func (o *openChunk) Pin() (fd int, err error) {
	o.c.mu.Lock()
	evicted := o.e.used == nil && o.pins == 0
	if !evicted {
		o.pins++
	}
	o.c.mu.Unlock()
	if evicted {
		return -1, fs.ErrNotExist
	}
	o.mu.Lock()
	if o.users == 0 {
		o.file, err = o.c.dir.open(o.name)
	}
	if err == nil {
		o.users++
	}
	o.mu.Unlock()
	if err != nil {
		(*Chunk)(o).Release()
		return -1, err
	}
	return o.file.Fd(), nil
}

// Unpin undoes Pin.
func (o *openChunk) Unpin() {
	o.mu.Lock()
	if o.users--; o.users == 0 {
		o.file.Close() // it was only read
		o.file = nil
	}
	o.mu.Unlock()
	(*Chunk)(o).Release()
}

// File implements engine.OutsideFile.
func (o *openChunk) File() vfs.File { return o.file }

// Ready implements engine.OutsideFile.
func (o *openChunk) Ready(off int64, n int, wake func()) bool {
	warm := o.c.cfg.Warm
	return warm == nil || warm.Ready(pagecache.Range{File: o, ID: o.id, FD: o.file.Fd(), Off: off, N: n, Size: int64(o.Size)}, wake)
}

// Missed implements engine.OutsideFile.
func (o *openChunk) Missed() {
	if warm := o.c.cfg.Warm; warm != nil {
		warm.Missed(o.id)
	}
}
