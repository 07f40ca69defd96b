package cluster

import (
	"cmp"
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/quorum"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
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
// with RaftMessages. A node that is not current authorizes that request by the newest ACLs it can get,
// or else controllers that are not super users could never form a quorum. These are the ACLs in its own
// log, or those with which the other controllers answer when it asks for the cluster.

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
	image, current := b.accessImage()
	if current {
		return image.ACLs()
	}
	answered, learned := b.control.loggedIn.Load(), b.control.learned.Load()
	switch {
	case key != protocol.KeyRaftMessages:
		return nil
	case learned != nil && learned.offset > image.Version:
		return &learned.acls
	case image.Version < 0 && !answered: // an empty disk does not mean that the cluster has no ACLs
		return nil
	}
	return image.ACLs()
}

// learnedACLs are the ACLs for the cluster resource at an offset of the metadata log.
type learnedACLs struct {
	offset int64
	acls   acl.Set
}

// clusterACLs encodes this node's ACLs for the cluster resource for another controller. It returns nil if
// the node has no authorizer or no metadata, or if they do not fit into one batch.
func (b *Node) clusterACLs() []byte {
	image, _ := b.accessImage()
	if b.cfg.Broker.Authorizer == nil || image.Version < 0 {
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
	batch.SetBaseOffset(image.Version)
	return batch
}

// learnACLs keeps the clusterACLs of another controller if they are the newest so far.
func (b *Node) learnACLs(from quorum.Member, encoded []byte) {
	if encoded == nil || b.control.stored.Load() == nil {
		return
	}
	var decoded metadata.Committed
	batch, _, err := recordbatch.Next(encoded)
	if err == nil {
		decoded, err = metadata.DecodeBatch(batch)
	}
	if err != nil {
		b.logger.Warn("the ACLs of another controller cannot be read", "node", from.ID, "err", err)
		return
	}
	learned := &learnedACLs{offset: decoded.BaseOffset}
	for _, r := range decoded.Records {
		if entry, ok := r.(*metadata.AccessControlEntryRecord); ok {
			learned.acls = learned.acls.With(entry.ID, entry.Rule)
		}
	}
	for {
		known := b.control.learned.Load()
		if known != nil && known.offset >= learned.offset || b.control.learned.CompareAndSwap(known, learned) {
			return
		}
	}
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
