package upload

import (
	"slices"
	"sync"
	"sync/atomic"

	"kserver/engine/internal/partlog"
)

// Budget tracks what the pins of all logs cost. It has the rule that a backup yields before producers do: a pin that takes disk
// space ends as soon as its directory is nearly full.
type Budget struct {
	env          *partlog.Env
	maxOpenFiles int

	files atomic.Int64 // the most that the pins keep open

	mu     sync.Mutex // comes before Pinned.mu
	costly []*Pinned  // the pins with records that their logs would have freed
}

// NewBudget returns the budget of a node whose logs may keep maxOpenFiles open.
func NewBudget(env *partlog.Env, maxOpenFiles int) *Budget {
	return &Budget{env: env, maxOpenFiles: maxOpenFiles}
}

// Reader returns the reader of a log, whose pins count against the budget.
func (b *Budget) Reader(l *partlog.Log) Reader { return Reader{partlog.UploadingOf(l), b} }

// takesSpace notes that a pin has records which its log is about to free.
func (b *Budget) takesSpace(p *Pinned) {
	b.mu.Lock()
	if p.Err() == nil && !slices.Contains(b.costly, p) {
		b.costly = append(b.costly, p)
	}
	b.mu.Unlock()
	if p.reader.log.DiskNearlyFull() {
		b.Yield()
	}
}

// remove forgets a pin that has ended.
func (b *Budget) remove(p *Pinned, files int64) {
	b.files.Add(-files)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.costly = slices.DeleteFunc(b.costly, func(other *Pinned) bool { return other == p })
}

// Yield ends the pins that take space in a nearly full directory. It does not block. No viewMu is held.
func (b *Budget) Yield() {
	b.mu.Lock()
	costly := slices.Clone(b.costly)
	b.mu.Unlock()
	for _, p := range costly {
		if l := p.reader.log; l.DiskNearlyFull() {
			l.Logger().Warn("giving up a backup, because it keeps deleted records on a nearly full disk")
			p.end(errPinYielded)
			l.FreeOverdue()
		}
	}
}
