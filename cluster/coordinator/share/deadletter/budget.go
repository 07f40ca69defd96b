package deadletter

import "sync"

// maxMemory limits the bytes of all batches that are being built or produced, and so of a single batch.
const maxMemory = 64 << 20

// budget hands out maxMemory in the order of the requests. A share-partition has at most one request.
type budget struct {
	mu      sync.Mutex
	used    int
	waiting []reservation
}

type reservation struct {
	bytes   int
	granted func()
}

// acquire calls granted once bytes are reserved. bytes must not exceed maxMemory, and granted must not block.
func (b *budget) acquire(bytes int, granted func()) {
	b.mu.Lock()
	b.waiting = append(b.waiting, reservation{bytes, granted})
	b.mu.Unlock()
	b.release(0)
}

// release returns reserved bytes, and grants the reservations that now fit.
func (b *budget) release(bytes int) {
	b.mu.Lock()
	b.used -= bytes
	var granted []func()
	for len(b.waiting) > 0 && b.used+b.waiting[0].bytes <= maxMemory {
		b.used += b.waiting[0].bytes
		granted = append(granted, b.waiting[0].granted)
		b.waiting[0] = reservation{}
		b.waiting = b.waiting[1:]
	}
	b.mu.Unlock()
	for _, f := range granted {
		f()
	}
}
