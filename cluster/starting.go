package cluster

import (
	"cmp"
	"slices"
	"sync"

	"kserver/cluster/configs"
	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
	"kserver/security/acl"
)

// A controller accepts connections before it has the cluster metadata, because the metadata arrives
// over them. Logins and ACLs therefore depend on the startup phase:
//
//	               SCRAM credentials     ACLs
//	not current    the node's own log    none: only super users, as in Kafka
//	current        committed metadata    committed metadata
//	published      the published image   the published image
//
// RaftMessages is an exception. Kafka's followers pull the metadata log, while our leader pushes it
// with this request. A node that is not current must authorize it by ACLs, or controllers that are
// not super users could never form a quorum. The node uses the newest ACLs from its own log or from
// the responses of other controllers, once the responses prove that it has missed none.

// storedImage returns the image built from a controller's own log, including uncommitted records.
func storedImage(q *quorum.Quorum) (*metadata.MetadataImage, error) {
	d := metadata.NewDelta(metadata.NewImage(""))
	var failed error
	err := q.Stored(func(snapshot *metadata.MetadataImage) { d = metadata.NewDelta(snapshot) }, func(batch metadata.Committed) {
		if failed == nil {
			_, failed = d.Replay(batch) // the follower reports the records that are skipped
		}
	})
	return d.Image(), cmp.Or(err, failed)
}

// guardsControllerListeners reports whether a controller listener needs ACLs or credentials. If
// none does, startup need not read them from the metadata log.
func guardsControllerListeners(b *configs.Broker) bool {
	return b.Authorizer != nil ||
		slices.ContainsFunc(b.Network.Controller, func(l configs.Listener) bool { return b.Network.Security[l.Name].SASL != nil })
}

// accessImage returns the image that logins and ACLs are taken from, and whether it is current.
func (b *Node) accessImage() (image *metadata.MetadataImage, current bool) {
	if image = b.image(); image.Version >= 0 {
		return image, true
	}
	if stored := b.control.stored.Load(); stored != nil {
		return stored, false
	}
	return b.control.follower.Latest(), true
}

// acls returns the ACLs for requests with an API key, nil while only super users may send them.
func (b *Node) acls(key int16) *acl.Set {
	image, current := b.accessImage()
	if current {
		return image.ACLs()
	}
	if key != protocol.KeyRaftMessages {
		return nil
	}
	return b.control.learned.newest(image, b.cfg.Broker.NodeID, b.expectedVoters())
}

// learnedACLs is what a starting controller knows about the ACLs of the other controllers.
type learnedACLs struct {
	mu sync.Mutex
	// acls are the newest ACLs for the cluster resource received from another controller, or nil.
	// offset is the metadata offset that they reflect.
	acls   *acl.Set
	offset int64
	// states holds the last response of each controller, by node id.
	states map[int32]protocol.MetadataState
	// complete is set when no ACL can have been missed. It stays set while the other controllers'
	// logs grow.
	complete bool
}

// newest returns the newer of the learned ACLs and those in own, the image of this node's log. It
// returns nil while the cluster may have committed later ones.
func (l *learnedACLs) newest(own *metadata.MetadataImage, self int32, voters []peer.Node) *acl.Set {
	l.mu.Lock()
	defer l.mu.Unlock()
	acls, offset := own.ACLs(), own.Version
	if l.acls != nil && l.offset > offset {
		acls, offset = l.acls, l.offset
	}
	l.setState(self, protocol.MetadataState{Offset: own.Version})
	if l.complete = l.complete || l.coveredBy(offset, voters); !l.complete {
		return nil
	}
	return acls
}

// coveredBy reports whether the metadata up to offset contains everything committed before this
// start. That is so if it is as new as the metadata of a current controller, of all voters, or of
// half of the voters, since a half overlaps every majority. A voter with an empty log does not
// count towards the half: it may have lost its disk.
func (l *learnedACLs) coveredBy(offset int64, voters []peer.Node) bool {
	for _, s := range l.states {
		if s.Current && s.Offset <= offset {
			return true
		}
	}
	covered, empty := 0, 0
	for _, v := range voters {
		switch s, answered := l.states[v.ID]; {
		case !answered || s.Offset > offset:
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
	if acls != nil && (l.acls == nil || s.Offset > l.offset) {
		l.acls, l.offset = acls, s.Offset
	}
}

// clusterACLs encodes this node's ACLs for the cluster resource for another controller. It returns nil if
// the node has no metadata, or if they do not fit into one batch.
func (b *Node) clusterACLs() []byte {
	image, _ := b.accessImage()
	if image.Version < 0 {
		return nil
	}
	records := []metadata.Record{metadata.NoOpRecord{}} // a batch cannot be empty
	for id, rule := range image.ACLs().All() {
		if rule.Resource == acl.Cluster {
			records = append(records, &metadata.AccessControlEntryRecord{ID: id, Rule: *rule})
		}
	}
	if len(records) > metadata.MaxRecordsPerBatch {
		return nil
	}
	batch, err := metadata.EncodeBatch(records, 0)
	if err != nil {
		return nil
	}
	return batch
}

// learnACLs records the ACLs in another controller's response to a request with Ask set.
func (b *Node) learnACLs(from quorum.Member, answer *protocol.RaftMessagesResponse) {
	if b.control.stored.Load() == nil {
		return
	}
	state := answer.Metadata
	if state == nil {
		if answer.ErrorCode != 0 {
			return
		}
		// An earlier release reports only whether it has metadata, which means at least the first record.
		if state = (&protocol.MetadataState{Offset: -1}); answer.Holds {
			state.Offset = 0
		}
	}
	acls, err := decodeClusterACLs(answer.ClusterACLs)
	if err != nil {
		b.logger.Warn("the ACLs of another controller cannot be read", "node", from.ID, "err", err)
	}
	b.control.learned.add(from.ID, *state, acls)
}

// decodeClusterACLs reads the result of clusterACLs. It returns nil for nil.
func decodeClusterACLs(encoded []byte) (*acl.Set, error) {
	if encoded == nil {
		return nil, nil
	}
	batch, _, err := recordbatch.Next(encoded)
	if err != nil {
		return nil, err
	}
	decoded, err := metadata.DecodeBatch(batch)
	if err != nil {
		return nil, err
	}
	var acls acl.Set
	for _, r := range decoded.Records {
		if entry, ok := r.(*metadata.AccessControlEntryRecord); ok {
			acls = acls.With(entry.ID, entry.Rule)
		}
	}
	return &acls, nil
}

// credentials returns the image that has the SCRAM credentials.
func (b *Node) credentials() *metadata.MetadataImage {
	image, _ := b.accessImage()
	return image
}

// ownPasswordIsNewer reports whether the configured password of this node overrides the one in its
// own log, which may have changed while the node was down. Another controller must have accepted it.
func (b *Node) ownPasswordIsNewer() bool {
	return b.control.loggedIn.Load() && b.control.stored.Load() != nil
}
