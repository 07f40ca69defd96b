package cluster

import (
	"cmp"
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/quorum"
	"kserver/protocol"
	"kserver/security/acl"
)

// A controller accepts connections before it has the cluster's metadata, because the metadata
// arrives over them. Logins and ACLs therefore depend on how far the start has come:
//
//	               SCRAM credentials     ACLs
//	not current    the node's own log    none: only super users, as in Kafka
//	current        committed metadata    committed metadata
//	published      the published image   the published image
//
// One request is an exception. Kafka's followers pull the metadata log, while our leader pushes it
// with RaftMessages. A node that is not current authorizes that request by the ACLs in its own log,
// or else controllers that are not super users could never form a quorum.

// storedImage returns the metadata that a controller's own log leads to, committed or not.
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

// guardsControllerListeners reports whether a listener for controllers needs ACLs or credentials.
// If none does, a start need not read the metadata log for them.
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
	if image, current := b.accessImage(); current || key == protocol.KeyRaftMessages {
		return image.ACLs()
	}
	return nil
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
