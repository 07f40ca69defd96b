package control

import (
	"cmp"
	"slices"
	"sync/atomic"

	"kserver/cluster/configs"
	"kserver/cluster/control/loader"
	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
	"kserver/security/acl"
)

// Access selects the ACLs and SCRAM credentials that apply to a request.
//
// A controller accepts connections before it has the cluster metadata, because the metadata arrives
// over them. Logins and ACLs therefore depend on the startup phase. A node is current once it has
// caught up with the metadata that the cluster had when the node started.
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
//
// DescribeLogs and DescribeTakeover are needed exactly when there is no quorum, so the ACLs in the node's own
// log apply to them.
type Access struct {
	cfg    *Config
	quorum *QuorumView
	loader *loader.MetadataLoader
	log    *engine.Log // the metadata log
	// stored has the ACLs and credentials of this node's own log. It is nil once the node has caught up.
	stored atomic.Pointer[metadata.MetadataImage]
	// storedEpoch is the leader epoch of the last record in stored. It is set before the node starts.
	storedEpoch int32
	// learned holds the ACLs that other controllers sent while this node was catching up.
	learned learnedACLs
	// loggedIn is set once another controller has responded, which proves that it accepts this
	// node's credentials.
	loggedIn atomic.Bool
}

func newAccess(cfg *Config, view *QuorumView, l *loader.MetadataLoader, log *engine.Log) *Access {
	a := &Access{cfg: cfg, quorum: view, loader: l, log: log}
	a.stored.Store(metadata.NewImage(""))
	return a
}

// ACLs returns the ACLs for requests with the given API key, or nil while only super users may send them.
func (a *Access) ACLs(key int16) *acl.Set {
	image, current := a.image()
	if current || key == protocol.KeyDescribeLogs || key == protocol.KeyDescribeTakeover {
		return image.ACLs()
	}
	if key != protocol.KeyRaftMessages {
		return nil
	}
	return a.learned.newest(image.ACLs(), a.stateOf(image, current), a.cfg.Broker.NodeID, a.quorum.expectedVoters())
}

// Credentials returns the image that has the SCRAM credentials, and the dynamic settings of certificates.
func (a *Access) Credentials() *metadata.MetadataImage {
	image, _ := a.image()
	return image
}

// Current reports whether Credentials has caught up with the cluster.
func (a *Access) Current() bool {
	_, current := a.image()
	return current
}

// OwnPasswordIsNewer reports whether this node's configured password overrides the password in its own
// log. The password may have changed while the node was down. Another controller must have accepted
// the configured password first.
func (a *Access) OwnPasswordIsNewer() bool {
	return a.loggedIn.Load() && a.stored.Load() != nil
}

// image returns the image that logins and ACLs are taken from, and whether it is current.
func (a *Access) image() (image *metadata.MetadataImage, current bool) {
	if image = a.loader.Image(); image.Version >= 0 {
		return image, true
	}
	if stored := a.stored.Load(); stored != nil {
		return stored, false
	}
	return a.loader.Latest(), true
}

// metadataState describes this controller's metadata, for a node of the given cluster.
// It returns nil if there is nothing to report.
func (a *Access) metadataState(clusterID string) *protocol.MetadataState {
	if known := a.cfg.Logs.ClusterID(); a.quorum.raft == nil || known != "" && clusterID != "" && clusterID != known {
		return nil
	}
	image, current := a.image()
	if !current && !guardsControllerListeners(a.cfg.Broker) { // the log has not been read
		return nil
	}
	return new(a.stateOf(image, current))
}

// stateOf converts a result of the image method to a protocol.MetadataState.
func (a *Access) stateOf(image *metadata.MetadataImage, current bool) protocol.MetadataState {
	s := protocol.MetadataState{Offset: image.Version, Epoch: a.storedEpoch, Current: current}
	if current && image.Version >= 0 {
		if s.Epoch = a.log.EpochForOffset(image.Version); s.Epoch < 0 { // the record is only in a snapshot
			s.Epoch = a.quorum.raft.Status().LogEpoch
		}
	}
	return s
}

// clusterACLs encodes this node's ACLs for the cluster resource, to send them to another controller.
// It returns nil if the node has no metadata, or if the ACLs do not fit into one batch.
func (a *Access) clusterACLs() []byte {
	image, _ := a.image()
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
func (a *Access) learnACLs(from quorum.Member, resp *protocol.RaftMessagesResponse) {
	if a.stored.Load() == nil || resp.Metadata == nil {
		return
	}
	acls, err := decodeClusterACLs(resp.ClusterACLs)
	if err != nil {
		a.cfg.Logger.Warn("cannot decode the ACLs sent by another controller", "node", from.ID, "err", err)
	}
	a.learned.add(from.ID, *resp.Metadata, acls)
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

// storedImage returns the image built from a controller's own log, including uncommitted records.
func storedImage(q *quorum.Quorum) (*metadata.MetadataImage, error) {
	d := metadata.NewDelta(metadata.NewImage(""))
	var failed error
	err := q.Stored(func(snapshot *metadata.MetadataImage) { d = metadata.NewDelta(snapshot) }, func(batch metadata.Committed) {
		if failed == nil {
			_, failed = d.Replay(batch) // the loader reports the records that are skipped
		}
	})
	return d.Image(), cmp.Or(err, failed)
}

// guardsControllerListeners reports whether a controller listener needs ACLs, credentials or certificates. If
// none does, startup need not read them from the metadata log.
func guardsControllerListeners(b *configs.Broker) bool {
	return b.Authorizer != nil || slices.ContainsFunc(b.Network.Controller, func(l configs.Listener) bool {
		s := b.Network.Security[l.Name]
		return s.SASL != nil || s.TLS != nil
	})
}
