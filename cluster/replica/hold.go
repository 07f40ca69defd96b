package replica

import (
	"math"

	"kserver/internal/planted"
)

const noCeiling = math.MaxInt64

// Hold keeps this leader from acknowledging or exposing the records from offset end on, until Resume. Appends, syncs
// and replication go on. end must return the log end offset without blocking. The partition must be activated.
func (p *Partition) Hold(end func() int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if at := end(); p.state.leading && !planted.Is(planted.PointNotHeld) {
		p.state.ceiling = at
	}
}

// Resume ends a Hold.
func (p *Partition) Resume() {
	p.mu.Lock()
	if p.state.leading {
		p.state.ceiling = noCeiling
	}
	due := p.advance()
	p.mu.Unlock()
	p.notify(due)
}
