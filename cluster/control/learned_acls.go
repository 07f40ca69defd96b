package control

import (
	"sync"

	"kserver/cluster/peer"
	"kserver/protocol"
	"kserver/security/acl"
)

// learnedACLs is what a starting controller knows about the ACLs of the other controllers.
type learnedACLs struct {
	mu sync.Mutex
	// acls are the newest ACLs for the cluster resource received from another controller, or nil.
	// state describes the metadata that they reflect.
	acls  *acl.Set
	state protocol.MetadataState
	// states holds the last response of each controller, by node id.
	states map[int32]protocol.MetadataState
	// complete is set when the responses prove that this node has missed no ACL. It stays set even if
	// the other controllers' logs grow.
	complete bool
}

// newest returns the newer of two ACL sets: the learned ACLs, or acls from this node's log, whose
// state is own. It returns nil while the cluster may have committed even newer ACLs.
func (l *learnedACLs) newest(acls *acl.Set, own protocol.MetadataState, self int32, voters []peer.Node) *acl.Set {
	l.mu.Lock()
	defer l.mu.Unlock()
	newest := own
	if l.acls != nil && l.state.NewerThan(own) {
		acls, newest = l.acls, l.state
	}
	l.setState(self, own)
	if l.complete = l.complete || l.coveredBy(newest, voters); !l.complete {
		return nil
	}
	return acls
}

// coveredBy reports whether the metadata described by held contains everything that was committed
// before this node started. This is true if held is at least as new as the metadata of a controller
// that has caught up, of all voters, or of half of the voters (any half overlaps every majority). A
// voter with an empty log does not count towards the half, because it may have lost its disk.
func (l *learnedACLs) coveredBy(held protocol.MetadataState, voters []peer.Node) bool {
	for _, s := range l.states {
		if s.Current && !s.NewerThan(held) {
			return true
		}
	}
	covered, empty := 0, 0
	for _, v := range voters {
		switch s, responded := l.states[v.ID]; {
		case !responded || s.NewerThan(held):
		case s.Offset < 0:
			empty++
		default:
			covered++
		}
	}
	return len(voters) > 0 && (2*covered >= len(voters) || covered+empty == len(voters))
}

// setState is called with mu held.
func (l *learnedACLs) setState(node int32, s protocol.MetadataState) {
	if l.states == nil {
		l.states = map[int32]protocol.MetadataState{}
	}
	l.states[node] = s
}

// add records the response of a controller. acls is nil if the response has none.
func (l *learnedACLs) add(node int32, s protocol.MetadataState, acls *acl.Set) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.setState(node, s)
	if acls != nil && (l.acls == nil || s.NewerThan(l.state)) {
		l.acls, l.state = acls, s
	}
}
