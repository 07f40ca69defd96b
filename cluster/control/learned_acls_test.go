package control

import (
	"testing"

	"kserver/cluster/peer"
	"kserver/protocol"
	"kserver/security/acl"
)

// A former leader's log can be the longest one and still lack ACL changes: its last records were never committed.
func TestLearnedACLsOfLaterEpochWin(t *testing.T) {
	voters := []peer.Node{{ID: 1}, {ID: 2}, {ID: 3}}
	longer, later := protocol.MetadataState{Offset: 110, Epoch: 1}, protocol.MetadataState{Offset: 103, Epoch: 2}
	current := later
	current.Current = true
	outdated, changed := new(acl.Set), new(acl.Set)
	names := map[*acl.Set]string{nil: "no", outdated: "the outdated", changed: "the changed"}
	for name, test := range map[string]struct {
		own, other               protocol.MetadataState
		ownACLs, otherACLs, want *acl.Set
	}{
		"former leader asks a current controller":  {longer, current, outdated, changed, changed},
		"former leader asks a starting controller": {longer, later, outdated, changed, changed},
		"former leader is denied":                  {longer, current, outdated, nil, nil},
		"former leader responds":                   {later, longer, changed, outdated, changed},
	} {
		var l learnedACLs
		l.add(2, test.other, test.otherACLs)
		if got := l.newest(test.ownACLs, test.own, 1, voters); got != test.want {
			t.Errorf("%s: %s ACLs apply, want %s ACLs", name, names[got], names[test.want])
		}
	}
}
