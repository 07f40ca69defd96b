package group

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// member is one member of a classic group.
type member struct {
	id                 string
	instanceID         *string // static members (KIP-345)
	clientID           string
	clientHost         string
	rebalanceTimeoutMs int32
	sessionTimeoutMs   int32
	protocolType       string
	protocols          []memberProtocol // in order of preference
	assignment         []byte
	// isNew is set until the member's first join phase ends. A new member may expire even while its
	// request is parked, because nothing else detects that its client is gone.
	isNew bool
	// epoch is the member epoch from before a downgrade, which the member still sends as its
	// generation. It is 0 otherwise, and is reset when the member rejoins.
	epoch   int32
	join    joinReply // parked JoinGroup
	sync    syncReply // parked SyncGroup
	session session
}

// memberProtocol is one protocol a member offers.
type memberProtocol struct {
	name     string
	metadata []byte
}

type (
	joinReply func(*kmsg.JoinGroupResponse)
	syncReply func(*kmsg.SyncGroupResponse)
)

// metadata returns the member's metadata for the named protocol, or nil.
func (m *member) metadata(protocol string) []byte {
	for i := range m.protocols {
		if m.protocols[i].name == protocol {
			return m.protocols[i].metadata
		}
	}
	return nil
}

// offers reports whether the request lists exactly the member's protocols.
func (m *member) offers(protocols []kmsg.JoinGroupRequestProtocol) bool {
	return slices.EqualFunc(m.protocols, protocols, func(a memberProtocol, b kmsg.JoinGroupRequestProtocol) bool {
		return a.name == b.Name && bytes.Equal(a.metadata, b.Metadata)
	})
}

// awaitsCoordinator reports whether the member has a parked request. It cannot send heartbeats
// then, so its session does not expire. New members are excluded.
func (m *member) awaitsCoordinator() bool {
	return !m.isNew && (m.join != nil || m.sync != nil)
}

// copyProtocols copies the protocols out of the request buffer. As in Kafka, a duplicate name is ignored.
func copyProtocols(in []kmsg.JoinGroupRequestProtocol) []memberProtocol {
	out := make([]memberProtocol, 0, len(in))
	seen := make(map[string]bool, len(in))
	for i := range in {
		if seen[in[i].Name] {
			continue
		}
		seen[in[i].Name] = true
		out = append(out, memberProtocol{name: cloneString(in[i].Name), metadata: bytes.Clone(in[i].Metadata)})
	}
	return out
}
