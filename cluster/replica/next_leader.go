package replica

import "time"

// leaderChangeWait is how long a request waits for this broker to become the leader. A leader change
// reaches all brokers at about the same time.
const leaderChangeWait = 20 * time.Millisecond

// earlyClients holds the requests that reach this broker as the leader while it is still a follower.
// Their clients learned of the leader change from another broker before this broker did. An error
// would cost them a retry backoff, often 100 ms.
//
//	MayLead --> AwaitLead --> the leader changes, or leaderChangeWait expires
type earlyClients struct {
	since   time.Time // when the first request arrived; requests that arrive leaderChangeWait later do not wait
	waiting []func()
}

// MayLead reports whether a client that treats this broker as the leader may have newer metadata than
// the broker. It is false on the previous leader, where the client's metadata is stale.
func (p *Partition) MayLead() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mayLead()
}

func (p *Partition) mayLead() bool {
	if p.state.Leads() || p.state.WasReplaced() || p.failed != nil {
		return false
	}
	early := p.early()
	return early == nil || p.m.cfg.Clock.Now().Sub(early.since) < leaderChangeWait
}

// early returns the early clients since the last leader change, or nil.
func (p *Partition) early() *earlyClients {
	if early, ok := p.m.early.Load(p); ok {
		return early.(*earlyClients)
	}
	return nil
}

// takeEarly removes and returns the early clients, which resets the state for the next leader change.
func (p *Partition) takeEarly() *earlyClients {
	if early, ok := p.m.early.LoadAndDelete(p); ok {
		return early.(*earlyClients)
	}
	return nil
}

// AwaitLead calls done when the metadata names another leader, or after leaderChangeWait. If there is
// nothing to wait for, it returns false and does not call done.
func (p *Partition) AwaitLead(done func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.mayLead() {
		return false
	}
	early := p.early()
	if early == nil {
		early = &earlyClients{since: p.m.cfg.Clock.Now()}
		p.m.early.Store(p, early)
		p.m.cfg.Clock.AfterFunc(leaderChangeWait, func() { p.resumeEarly(early) })
	}
	early.waiting = append(early.waiting, done)
	return true
}

// resumeEarly resumes the waiting requests of early.
func (p *Partition) resumeEarly(early *earlyClients) {
	if early == nil {
		return
	}
	p.mu.Lock()
	waiting := early.waiting
	early.waiting = nil
	p.mu.Unlock()
	for _, done := range waiting {
		done()
	}
}
