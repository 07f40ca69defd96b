package cache

import (
	"container/list"
	"time"

	"kserver/cluster/tier/manifest"
)

// expiryInterval is the time between two runs of expire while the directory has files.
const expiryInterval = 10 * time.Second

// watchExpiry schedules expire. mu is held.
func (c *Cache) watchExpiry() {
	if !c.expiring && c.cfg.LogStart != nil && c.ctx.Err() == nil {
		c.expiring = true
		c.cfg.Clock.AfterFunc(expiryInterval, func() { c.chores.Post(c.expire) })
	}
}

// expire deletes the chunks that begin below their log's start offset, once nobody has asked for them for
// stallTime. That spares the responses in flight, and a chunk whose later records are being read. It also
// deletes the discarded files that no download has swept.
func (c *Cache) expire() {
	if c.ctx.Err() != nil {
		return
	}
	starts := c.logStarts()
	c.mu.Lock()
	now := c.cfg.Clock.Now()
	var next *list.Element
	for at := c.files.Front(); at != nil; at = next {
		next = at.Next()
		e := at.Value.(*entry)
		if k := e.chunk; k.Base < starts[k.Partition] && k.unasked(now) {
			c.evict(e)
		}
	}
	c.expiring = false
	if c.files.Len() > 0 {
		c.watchExpiry()
	}
	c.mu.Unlock()
	c.sweep()
}

// logStarts returns the log start offsets of the partitions that have files. mu must not be held: a log may block.
func (c *Cache) logStarts() map[manifest.Partition]int64 {
	starts := map[manifest.Partition]int64{}
	c.mu.Lock()
	for at := c.files.Front(); at != nil; at = at.Next() {
		starts[at.Value.(*entry).chunk.Partition] = 0
	}
	c.mu.Unlock()
	for p := range starts { // the order has no effect
		starts[p] = c.cfg.LogStart(p)
	}
	return starts
}

// sweep deletes the discarded files. After a failure, expire tries again.
func (c *Cache) sweep() {
	if err := c.dir.sweep(); err != nil {
		c.report(c.cfg.Dir, c.diskError(err))
		c.mu.Lock()
		defer c.mu.Unlock()
		c.watchExpiry()
	}
}
