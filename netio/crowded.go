package netio

import (
	"net/netip"
	"time"
)

// A socket that is admitted as Crowded is its listener's newcomer, until any connection of the listener
// closes. Once the newcomer has authenticated, the server closes one idle connection for it:
//
//	Conn.Authenticated -> makeRoom -> census.take, on each loop in turn -> census.evict
//	                         ^------------- nothing is idle yet ---------------+

// Authenticated tells the server that the client has authenticated, or does not have to. Before this
// call, no connection of a crowded listener is closed for c, and c is among the first to be closed.
func (c *Conn) Authenticated() {
	c.authenticated = true
	c.makeRoom()
}

// makeRoom closes an idle connection of c's listener if c is the newcomer. Any goroutine may call it.
func (c *Conn) makeRoom() {
	if s := c.loop.srv; s.isNewcomer(c) {
		n := &census{newcomer: c, clients: make(map[netip.Addr]unusedConns)}
		n.take(s.loops)
	}
}

func (s *Server) isNewcomer(c *Conn) bool {
	s.admissionMu.Lock()
	defer s.admissionMu.Unlock()
	return c.ln.newcomer == c.remote
}

// census finds the client that has the most unused connections on a listener. It belongs to one loop at a time.
type census struct {
	newcomer *Conn
	clients  map[netip.Addr]unusedConns // by address; all unauthenticated connections are under the zero address
}

// unusedConns describes a client's connections that are idle, or too new to tell.
type unusedConns struct {
	count   int
	longest *Conn     // the one that has been idle longest, or nil if all are new
	since   time.Time // when it became idle; not a duration, because the loops are counted at different times
}

func (u unusedConns) idleBefore(o unusedConns) bool {
	return u.longest != nil && (o.longest == nil || u.since.Before(o.since))
}

// take counts the connections of each loop, and then calls evict on the last.
func (n *census) take(loops []*Loop) {
	l := loops[0]
	l.Post(func() {
		for _, c := range l.conns {
			if c != nil && c.ln == n.newcomer.ln && c != n.newcomer {
				n.add(c)
			}
		}
		if len(loops) > 1 {
			n.take(loops[1:])
		} else {
			n.evict(l)
		}
	})
}

func (n *census) add(c *Conn) {
	timeout, idle := int64(c.loop.srv.cfg.CrowdedIdleTimeout), c.idleNs()
	var client netip.Addr
	if c.authenticated {
		if idle < timeout && c.loop.nowNs-c.openedNs >= timeout {
			return
		}
		client = c.remote.Addr()
	}
	u := n.clients[client]
	this := unusedConns{u.count, c, c.loop.now.Add(-time.Duration(idle))}
	if idle >= timeout && this.idleBefore(u) {
		u = this
	}
	u.count++
	n.clients[client] = u
}

// victim returns the longest idle connection of the unauthenticated clients or, if there are none, of the
// address with the most. It returns nil if that client has none yet: other clients do not pay for it.
func (n *census) victim() *Conn {
	most, unauthenticated := n.clients[netip.Addr{}]
	if !unauthenticated {
		for _, u := range n.clients {
			if u.count > most.count || u.count == most.count && u.idleBefore(most) {
				most = u
			}
		}
	}
	return most.longest
}

// evict closes the victim, or tries again later. It runs on l.
func (n *census) evict(l *Loop) {
	timeout, c := l.srv.cfg.CrowdedIdleTimeout, n.victim()
	if c == nil {
		l.After(timeout/4, n.newcomer.makeRoom)
		return
	}
	c.loop.Post(func() {
		if c.idleNs() < int64(timeout) || !l.srv.isNewcomer(n.newcomer) { // changed since the census
			n.newcomer.makeRoom()
			return
		}
		c.loop.stats.evicted.Add(1)
		c.Close(ErrCrowdedOut)
	})
}

// idleNs returns how long an open connection has had no request and no output, or 0 if it has some.
func (c *Conn) idleNs() int64 {
	if c.state != connOpen || c.inUse() || c.input.buffered() > 0 {
		return 0
	}
	return c.loop.nowNs - max(c.links[listIdle].at, c.answeredNs)
}
