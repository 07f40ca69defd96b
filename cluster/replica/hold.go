package replica

import "kserver/internal/planted"

// Hold keeps this leader from acknowledging or exposing the records from offset end on, until Resume. Appends, syncs
// and replication go on. end must return the log end offset without blocking. The partition must be activated.
func (p *Partition) Hold(end func() int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if at := end(); !planted.Is(planted.PointNotHeld) {
		p.state.Hold(at)
	}
}

// Resume ends a Hold.
func (p *Partition) Resume() {
	p.mu.Lock()
	p.state.Resume()
	p.advanceAndUnlock()
}
