package catalog

import (
	"container/list"
	"sync"
)

const maxCacheBytes = 64 << 20

// cache holds the values that were used last, up to maxCacheBytes. It is safe for concurrent use.
type cache[K comparable, V any] struct {
	mu     sync.Mutex
	items  map[K]*list.Element
	recent list.List // of *cached, the last used first
	bytes  int64
	misses int64
}

type cached[K comparable, V any] struct {
	key   K
	value V
	bytes int64
}

func (c *cache[K, V]) get(key K) (value V, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	element := c.items[key]
	if element == nil {
		c.misses++
		return value, false
	}
	c.recent.MoveToFront(element)
	return element.Value.(*cached[K, V]).value, true
}

func (c *cache[K, V]) add(key K, value V, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.items == nil {
		c.items = map[K]*list.Element{}
	}
	if c.items[key] != nil {
		return
	}
	c.items[key] = c.recent.PushFront(&cached[K, V]{key, value, bytes})
	for c.bytes += bytes; c.bytes > maxCacheBytes && c.recent.Len() > 1; {
		oldest := c.recent.Remove(c.recent.Back()).(*cached[K, V])
		delete(c.items, oldest.key)
		c.bytes -= oldest.bytes
	}
}

func (c *cache[K, V]) size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}
