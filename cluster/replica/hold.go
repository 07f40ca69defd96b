package replica

import "kserver/internal/planted"

// Hold keeps this leader from acknowledging or exposing the records from offset end on, until Resume. Appends, syncs
// and replication go on. end must return the log end offset without blocking. The partition must be activated.
func (p *Partition) Hold(end func() int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if at := end(); !planted.Is(planted.PointNotHeld) {
		p.state.hold = at + 1
	}
}

// Resume ends a Hold.
func (p *Partition) Resume() {
	p.mu.Lock()
	p.state.hold = 0
	due := p.advance()
	p.mu.Unlock()
	p.notify(due)
}

// releasable returns the offset (exclusive) up to which this leader's own log allows an acknowledgement.
func (r *replication) releasable() int64 {
	if r.hold > 0 && r.leading {
		return min(r.durable, r.hold-1)
	}
	return r.durable
}
