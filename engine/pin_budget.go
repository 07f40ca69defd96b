package engine

import (
	"slices"
	"sync"
	"sync/atomic"
)

// pinBudget tracks what the pins of all logs cost. It has the rule that a backup yields before producers do: a pin that takes disk
// space ends as soon as its directory is nearly full.
type pinBudget struct {
	files atomic.Int64 // the most that the pins keep open

	mu     sync.Mutex // comes before Pinned.mu
	costly []*Pinned  // the pins with records that their logs would have freed
}

// takesSpace notes that a pin has records which its log is about to free.
func (b *pinBudget) takesSpace(p *Pinned) {
	b.mu.Lock()
	if p.Err() == nil && !slices.Contains(b.costly, p) {
		b.costly = append(b.costly, p)
	}
	b.mu.Unlock()
	if p.log.DiskNearlyFull() {
		b.yield()
	}
}

// remove forgets a pin that has ended.
func (b *pinBudget) remove(p *Pinned, files int64) {
	b.files.Add(-files)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.costly = slices.DeleteFunc(b.costly, func(other *Pinned) bool { return other == p })
}

// yield ends the pins that take space in a nearly full directory. It does not block. No viewMu is held.
func (b *pinBudget) yield() {
	b.mu.Lock()
	costly := slices.Clone(b.costly)
	b.mu.Unlock()
	for _, p := range costly {
		if l := p.log; l.DiskNearlyFull() {
			l.m.logger.Warn("giving up a backup, because it keeps deleted records on a nearly full disk",
				"topic", l.tp.Topic, "partition", l.tp.Partition)
			p.end(errPinYielded)
			l.dir().deletions.After(0, retention{l}.freeOverdue)
		}
	}
}
