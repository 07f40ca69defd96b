package cache

import (
	"fmt"
	"slices"
	"time"

	"kserver/internal/serial"
	"kserver/internal/throttle"
)

const (
	// roomTimeout is how long downloads wait for room in a full cache before they fail.
	roomTimeout = 10 * time.Second
	// recheckInterval is the longest time for which a download waits for room or quota without a new check.
	recheckInterval = 100 * time.Millisecond
)

// pool holds the queued loads and the executors that run them. Cache.mu guards it.
type pool struct {
	free    []serial.Executor
	running int
	// The queues, by falling priority: the pages and indexes that readers wait for, the chunks that they wait
	// for, and all that is read ahead.
	values, wanted, ahead []*entry
	// overflow holds the waiters whose load did not fit in its queue.
	overflow    waiters
	reservation throttle.Reservation // when the quota allows the next download
	fullAt      time.Time            // since when wanted[0] has had no room; zero if it has
	timed       bool                 // a timer will call dispatch
}

// queueOfWanted returns the queue for an entry that a reader waits for.
func (p *pool) queueOfWanted(e *entry) *[]*entry {
	if e.chunk == nil {
		return &p.values
	}
	return &p.wanted
}

// enqueue queues the load of an idle entry. If the queue is full, w is woken when it has room. mu is held.
func (c *Cache) enqueue(e *entry, w Waiter) {
	p := &c.pool
	queue := p.queueOfWanted(e)
	switch {
	case e.task != nil:
		queue = nil
	case w == nil:
		queue = &p.ahead
	}
	if queue != nil && len(*queue) >= c.cfg.MaxQueued {
		if w != nil {
			c.Metrics.QueueFull.Add(1)
			p.overflow.add(w)
		}
		return
	}
	c.entries[e.key] = e
	e.attempts++
	e.state, e.ahead = queued, w == nil
	if queue == nil {
		e.state = loading
		c.wakes.Post(func() { e.task(func(err error) { c.finish(e, nil, err) }) })
		return
	}
	if queue == &p.wanted {
		c.Metrics.Misses.Add(1)
	}
	*queue = append(*queue, e)
	c.dispatch()
}

// promote records that a reader now waits for an entry that was read ahead. mu is held.
func (c *Cache) promote(e *entry) {
	e.ahead = false
	if e.chunk != nil {
		c.Metrics.Misses.Add(1)
	}
	p := &c.pool
	queue := p.queueOfWanted(e)
	if i := slices.Index(p.ahead, e); i >= 0 && len(*queue) < c.cfg.MaxQueued {
		p.ahead, *queue = slices.Delete(p.ahead, i, i+1), append(*queue, e)
		c.dispatch()
	}
}

// dispatch starts the loads that can run now. mu is held.
func (c *Cache) dispatch() {
	p := &c.pool
	for p.running < c.cfg.Threads && c.ctx.Err() == nil {
		e := c.next()
		if e == nil {
			break
		}
		on := p.free[len(p.free)-1]
		p.free, e.state = p.free[:len(p.free)-1], loading
		p.running++
		on.Post(func() {
			var err error
			if e.chunk != nil {
				err = c.download(e.chunk)
			} else {
				e.value, e.bytes, err = e.load(c.ctx, c.cfg.Store) // nobody else uses these fields of a loading entry
			}
			c.finish(e, on, err)
		})
	}
	if max(len(p.values), len(p.wanted)) <= c.cfg.MaxQueued/2 {
		c.wake(&p.overflow)
	}
}

// next takes the next load from the queues, or returns nil. Read-ahead leaves one executor free for
// readers that wait. mu is held.
func (c *Cache) next() *entry {
	p := &c.pool
	if len(p.values) > 0 {
		return shift(&p.values)
	}
	for len(p.wanted) > 0 || len(p.ahead) > 0 && (p.running+1 < c.cfg.Threads || c.cfg.Threads == 1) {
		now := c.cfg.Clock.Now()
		if pause := c.quota.Until(p.reservation, now); pause > 0 {
			if c.dispatchAfter(pause) {
				c.Metrics.Throttled.Add(1)
			}
			return nil
		}
		queue := &p.wanted
		if len(p.wanted) == 0 {
			queue = &p.ahead
		}
		e := (*queue)[0]
		if e.chunk == nil {
			return shift(queue)
		}
		if c.reserve(e, now) {
			p.reservation, p.fullAt = c.quota.Reserve(int(e.chunk.Size), now), time.Time{}
			return shift(queue)
		}
		if queue == &p.ahead {
			delete(c.entries, shift(queue).key)
			c.wake(&e.waiters)
			continue
		}
		if p.fullAt.IsZero() {
			p.fullAt = now
		}
		if charge(e.chunk) <= c.cfg.Bytes && now.Sub(p.fullAt) < roomTimeout {
			c.dispatchAfter(recheckInterval)
			return nil
		}
		c.fail(shift(queue), fmt.Errorf("%w: no room for %d bytes: the limit is %d bytes, and responses that are being sent use %d",
			ErrDisk, e.chunk.Size, c.cfg.Bytes, c.Metrics.FileBytes.Load()))
	}
	p.fullAt = time.Time{}
	return nil
}

// dispatchAfter sets the timer for dispatch, and reports whether there was none. mu is held.
func (c *Cache) dispatchAfter(d time.Duration) bool {
	if c.pool.timed {
		return false
	}
	c.pool.timed = true
	c.after(min(d, recheckInterval), func() {
		c.pool.timed = false
		c.dispatch()
	})
	return true
}

// finish ends a load, and returns its executor, if any, to the pool.
func (c *Cache) finish(e *entry, on serial.Executor, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.succeed(e)
	} else {
		if e.chunk != nil {
			c.release(e)
		}
		c.fail(e, err)
	}
	if on != nil {
		c.pool.free = append(c.pool.free, on)
		c.pool.running--
		c.dispatch()
	}
}

func shift(queue *[]*entry) *entry {
	e := (*queue)[0]
	*queue = slices.Delete(*queue, 0, 1)
	return e
}
