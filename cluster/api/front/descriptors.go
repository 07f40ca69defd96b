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
//
// A listener that other nodes use also has one spare descriptor. It lets a new client authenticate
// before an idle connection is closed for it.
type listenerShares struct {
	reserved int             // for each listener
	free     int             // shared descriptors that are not in use
	open     map[string]int  // reserved and shared descriptors in use, by listener
	spare    map[string]bool // whether the spare descriptor is free, for the listeners that have one
}

func newListenerShares(descriptors, listeners int, withSpare []string) listenerShares {
	s := listenerShares{reserved: descriptors / 4 / listeners, open: make(map[string]int, listeners), spare: make(map[string]bool)}
	for _, listener := range withSpare {
		s.spare[listener] = true
	}
	s.free = descriptors - listeners*s.reserved - len(s.spare)
	return s
}

// crowded reports whether a listener has no reserved or shared descriptor left.
func (s *listenerShares) crowded(listener string) bool {
	return s.open[listener] >= s.reserved && s.free <= 0
}

// full reports whether a listener has no descriptor for another connection.
func (s *listenerShares) full(listener string) bool { return s.crowded(listener) && !s.spare[listener] }

// acquire takes a descriptor for a listener that is not full, and reports whether it is the spare.
func (s *listenerShares) acquire(listener string) (spare bool) {
	if s.crowded(listener) {
		s.spare[listener] = false
		return true
	}
	if s.open[listener]++; s.open[listener] > s.reserved {
		s.free--
	}
	return false
}

// release undoes one acquire. It frees the spare first.
func (s *listenerShares) release(listener string) {
	if free, ok := s.spare[listener]; ok && !free {
		s.spare[listener] = true
	} else if s.open[listener]--; s.open[listener] >= s.reserved {
		s.free++
	}
}
