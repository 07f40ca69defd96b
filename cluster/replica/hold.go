package replica

import "kserver/internal/planted"

// Hold keeps this leader from acknowledging or exposing the records from offset end on, until Resume. Appends, syncs
// and replication go on. end must return the log end offset without blocking. The partition must be activated.
func (p *Partition) Hold(end func() int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.held, p.state.heldAt = !planted.Is(planted.PointNotHeld), end()
}

// Resume ends a Hold.
func (p *Partition) Resume() {
	p.mu.Lock()
	p.state.held = false
	due := p.advance()
	p.mu.Unlock()
	p.notify(due)
}

// releasable returns the offset (exclusive) up to which this leader's own log allows an acknowledgement.
func (r *replication) releasable() int64 {
	if r.held && r.leading {
		return min(r.durable, r.heldAt)
	}
	return r.durable
}
