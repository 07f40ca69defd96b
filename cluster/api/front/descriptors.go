package front

// Descriptors is the share of the process's file descriptors that a Front may use.
type Descriptors struct {
	// Connections limits the connections of all listeners together.
	Connections int
	// Pending limits the descriptors that are not connections: the second descriptor of each TLS
	// handshake, and rejected sockets whose close is delayed.
	Pending int
}

// listenerShares divides the descriptors for connections among the listeners. A quarter of them is
// reserved, in equal parts, so that one listener cannot lock out the others. The rest is shared.
type listenerShares struct {
	reserved int            // for each listener
	free     int            // shared descriptors that are not in use
	open     map[string]int // connections, by listener
}

func newListenerShares(descriptors, listeners int) listenerShares {
	reserved := descriptors / 4 / listeners
	return listenerShares{reserved: reserved, free: descriptors - listeners*reserved, open: make(map[string]int, listeners)}
}

// full reports whether a listener has no descriptor for another connection.
func (s *listenerShares) full(listener string) bool {
	return s.open[listener] >= s.reserved && s.free <= 0
}

// acquire takes a descriptor for a listener that is not full.
func (s *listenerShares) acquire(listener string) {
	if s.open[listener]++; s.open[listener] > s.reserved {
		s.free--
	}
}

// release undoes one acquire.
func (s *listenerShares) release(listener string) {
	if s.open[listener]--; s.open[listener] >= s.reserved {
		s.free++
	}
}
