package cache

import (
	"container/list"
	"strconv"
	"time"

	"kserver/engine/vfs"
	"kserver/pagecache"
)

const (
	// holdTime is how long a chunk that a reader has waited for is safe from eviction, unless it is read
	// to its end. Without it, readers that outnumber the chunks could evict each other's before reading.
	holdTime = 2 * time.Second
	// keepTime is how long after its download or last read an unfinished chunk is safe from read-ahead.
	keepTime = 30 * time.Second
	// stallTime is how long after the last lookup of a chunk the responses that pin it count as stalled. It
	// is the default request.timeout.ms of consumers.
	stallTime = 30 * time.Second
	// minValues is the number of pages and indexes that stay whatever their size. A lookup keeps no state, so
	// it needs all of its values at once: two for a read, and four for a search by time.
	minValues = 4
	// maxFiles bounds the memory that many small chunks take.
	maxFiles = 1 << 16
	// spaceInterval is the time between two checks of the disk's free space while the cache has files.
	spaceInterval = time.Second
)

// charge returns the disk space that a chunk takes.
func charge(k *Chunk) int64 {
	return (int64(k.Size) + vfs.BlockBytes - 1) / vfs.BlockBytes * vfs.BlockBytes
}

// reserve makes room for the chunk of e and names its file. It reports whether there is room. mu is held.
func (c *Cache) reserve(e *entry, now time.Time) bool {
	need := charge(e.chunk)
	if need > c.cfg.Bytes {
		return false
	}
	fits := func() bool { return c.Metrics.FileBytes.Load()+need <= c.cfg.Bytes && c.files.Len() < maxFiles }
	c.evictUntil(fits, func(k *Chunk) bool { return !now.Before(k.keptUntil) })
	if !e.ahead {
		c.evictUntil(fits, func(k *Chunk) bool { return !now.Before(k.heldUntil) })
		c.revokeUntil(fits, now)
	}
	if !fits() {
		return false
	}
	c.serial++
	e.chunk.name, e.chunk.id, e.bytes = strconv.FormatInt(c.serial, 10)+fileSuffix, pagecache.NewFileID(), need
	c.Metrics.FileBytes.Add(need)
	return true
}

// evictUntil evicts the unpinned files that may go, least recently used first, until there is enough
// room. mu is held.
func (c *Cache) evictUntil(enough func() bool, may func(*Chunk) bool) {
	var next *list.Element
	for at := c.files.Front(); at != nil && !enough(); at = next {
		next = at.Next()
		if e := at.Value.(*entry); e.chunk.pins == 0 && may(e.chunk) {
			c.evict(e)
		}
	}
}

// revokeUntil empties the files that stalled responses pin, least recently used first, until there is enough
// room. The connection of such a response is closed when it reaches the file, and its consumer fetches again.
// mu is held.
func (c *Cache) revokeUntil(enough func() bool, now time.Time) {
	var next *list.Element
	for at := c.files.Front(); at != nil && !enough(); at = next {
		next = at.Next()
		if e := at.Value.(*entry); e.chunk.pins > 0 && e.chunk.unasked(now) {
			c.evict(e)
		}
	}
}

// unasked reports whether the chunk has had no lookup for stallTime. mu is held.
func (k *Chunk) unasked(now time.Time) bool { return now.Sub(k.askedAt) >= stallTime }

// evict gives up a ready chunk. A pinned file is emptied, and deleted when its last pin is released. mu is held.
func (c *Cache) evict(e *entry) {
	c.Metrics.Evictions.Add(1)
	c.unlist(e)
	if e.chunk.pins == 0 {
		c.release(e)
		return
	}
	c.dir.revoke(e.chunk.name)
	c.Metrics.FileBytes.Add(-e.bytes)
	e.bytes = 0
}

// shrink evicts half of the files, because something else needs their disk.
func (c *Cache) shrink() {
	c.mu.Lock()
	defer c.mu.Unlock()
	half := c.Metrics.FileBytes.Load() / 2
	c.evictUntil(func() bool { return c.Metrics.FileBytes.Load() <= half }, func(*Chunk) bool { return true })
}

// watchSpace schedules checkSpace if the cache has files. mu is held.
func (c *Cache) watchSpace() {
	if !c.watched && c.cfg.Reserve != nil && c.files.Len() > 0 && c.ctx.Err() == nil {
		c.watched = true
		c.cfg.Clock.AfterFunc(spaceInterval, func() { c.chores.Post(c.checkSpace) })
	}
}

// checkSpace gives up files if logs have used up the disk's reserve, also when nothing is being downloaded.
func (c *Cache) checkSpace() {
	if c.ctx.Err() == nil && c.checkReserve(0) != nil {
		c.shrink()
		c.sweep()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watched = false
	c.watchSpace()
}

// addFile lists a downloaded chunk. mu is held.
func (c *Cache) addFile(e *entry) {
	now := c.cfg.Clock.Now()
	e.used, e.chunk.keptUntil = c.files.PushBack(e), now.Add(keepTime)
	if !e.ahead {
		e.chunk.heldUntil = now.Add(holdTime)
	}
	c.watchSpace()
	c.watchExpiry()
}

// unlist hides a ready chunk from lookups. mu is held.
func (c *Cache) unlist(e *entry) {
	c.files.Remove(e.used)
	e.used = nil
	delete(c.entries, e.key)
}

// release gives up the file of e. No download writes before it is deleted. mu is held.
func (c *Cache) release(e *entry) {
	c.closeFile(e.chunk)
	e.chunk.verified.Close()
	c.dir.discard(e.chunk.name)
	c.watchExpiry()
	c.Metrics.FileBytes.Add(-e.bytes)
}

// addValue lists a loaded value and evicts older ones. mu is held.
func (c *Cache) addValue(e *entry) {
	e.used = c.values.PushBack(e)
	c.Metrics.ValueBytes.Add(e.bytes)
	c.evictValues()
}

// evictValues evicts the least recently used values that exceed the limit. mu is held.
func (c *Cache) evictValues() {
	for c.Metrics.ValueBytes.Load() > c.cfg.ValueBytes && c.values.Len() > minValues {
		oldest := c.values.Remove(c.values.Front()).(*entry)
		delete(c.entries, oldest.key)
		c.Metrics.ValueBytes.Add(-oldest.bytes)
	}
}
