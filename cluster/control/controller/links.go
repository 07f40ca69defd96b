package controller

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"maps"
	"math"
	"reflect"
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
	"kserver/security/acl"
)

// The brokers run the cluster links (package link). The controller stores their state, and refuses what rests on outdated metadata.

const (
	maxLinks = 32
	// producerIDSpread is how far the next producer id may jump. It leaves room for about 2,000 links.
	producerIDSpread = 1 << 51
)

var errLinkChanged = protocol.Errorf(protocol.InvalidUpdateVersion, "The link or its topics have changed meanwhile. Try again.")

// changeLink handles LinkNodes, whose arguments are a metadata.LinkChange.
func (c *Controller) changeLink(req *protocol.LinkNodesRequest, done func(*protocol.LinkNodesResponse)) {
	fail := func(err *protocol.Error) {
		done(&protocol.LinkNodesResponse{ErrorCode: int16(err.Code), ErrorMessage: new(err.Text())})
	}
	var change metadata.LinkChange
	if err := json.Unmarshal(req.Arguments, &change); err != nil {
		fail(protocol.Errorf(protocol.InvalidRequest, "Invalid arguments: %v.", err))
		return
	}
	result := metadata.LinkChanged{Forwards: len(change.Link.Settings.Forward) > 0, Commits: change.Commits}
	var refused *protocol.Error
	c.execute(operations.LinkTimeout, func(image *metadata.MetadataImage) (records []metadata.Record) {
		if records, result.Refused, refused = c.planLinkChange(image, &change); change.ValidateOnly {
			records = nil
		}
		result.Offset = image.Version + int64(len(records))
		return records
	}, func(err error) {
		switch {
		case err != nil:
			fail(asError(err))
		case refused != nil:
			fail(refused)
		default:
			encoded, _ := json.Marshal(result) // plain values always encode
			done(&protocol.LinkNodesResponse{Result: encoded})
		}
	})
}

func (c *Controller) planLinkChange(image *metadata.MetadataImage, change *metadata.LinkChange) (
	records []metadata.Record, refused []operations.Reason, err *protocol.Error,
) {
	l, next := &change.Link, change.Link
	next.Revision++
	lacksCommits := change.Commits && image.CommitsRevision(l.ID) != l.Revision // then another change has written the same link
	switch stored, exists := image.Link(l.Name); {
	case change.Write && reflect.DeepEqual(stored, next) && !lacksCommits, change.Delete && !exists:
		return nil, nil, nil
	case l.Revision == 0 && change.Write:
		err = checkNewLink(image, l)
	case !exists || stored.ID != l.ID || stored.Revision != l.Revision:
		err = errLinkChanged
	case change.Delete:
		records, err = planLinkRemoval(image, l)
		return records, nil, err
	}
	if err == nil && change.Write {
		records = planUniqueProducerIDs(image, l)
		err = cmp.Or(c.checkLinkConfigs(l), checkLinkEnd(image, change))
	}
	acls, aclErr := c.planLinkACLs(image, l, change.ACLs)
	steps, stepErr := c.planMirrorSteps(image, l, change.Steps)
	if err = cmp.Or(err, aclErr, stepErr); err != nil {
		return nil, nil, err
	}
	if needsSchemaGap(image, change) {
		records = append(records, image.SchemaGapRecord(l))
	}
	topics, refused := c.planMirrors(image, l, change.Topics)
	records = slices.Concat(records, acls, topics, steps)
	if change.Commits {
		records = append(records, l.CommitsRecord())
	}
	if change.Write {
		records = append(records, next.Record()) // last, because many notes may take several batches
	}
	return records, refused, nil
}

// planUniqueProducerIDs moves the next producer id to a random one of those that no other cluster has, so that a link can forward
// this cluster's producers. Each new link moves it again, because the source may be a restored copy of this cluster.
func planUniqueProducerIDs(image *metadata.MetadataImage, l *metadata.Link) []metadata.Record {
	next := image.NextProducerID
	if next >= math.MaxInt64/2-producerIDSpread || (next >= recordbatch.FirstUniqueProducerID && l.Revision > 0) {
		return nil
	}
	jump := int64(binary.BigEndian.Uint64(l.ID[8:]) % producerIDSpread)
	return metadata.ProducerIDsRestored(max(next, recordbatch.FirstUniqueProducerID) + 1 + jump)
}

// needsSchemaGap reports whether a change creates a link, fails over, or ends it. A planned promotion of some topics counts only
// for a stored link without a gap: a thousand of them would use up the ids.
func needsSchemaGap(image *metadata.MetadataImage, change *metadata.LinkChange) bool {
	return change.Link.Revision == 0 || slices.ContainsFunc(change.Steps, func(s metadata.MirrorStep) bool {
		return s.To == operations.MirrorStopping && (s.Failover || change.Link.State == operations.LinkEnded || image.SchemaGap() == 0)
	})
}

func checkNewLink(image *metadata.MetadataImage, l *metadata.Link) *protocol.Error {
	switch _, exists := image.Link(l.Name); {
	case exists:
		return protocol.Errorf(protocol.DuplicateResource, "The link %s exists already.", l.Name)
	case l.ID.Reserved():
		return protocol.Errorf(protocol.InvalidRequest, "The id of the link is not valid.")
	case slices.ContainsFunc(image.Brokers(), (*metadata.Broker).RunsKafka):
		return protocol.Errorf(protocol.UnsupportedVersion, "A broker runs Apache Kafka, which cannot lead a mirror. Replace it first.")
	case len(image.Links()) >= maxLinks:
		return protocol.Errorf(protocol.PolicyViolation, "A cluster has at most %d links.", maxLinks)
	}
	return image.CheckOwnFeatures(protocol.UnsupportedVersion, "A link")
}

func (c *Controller) checkLinkConfigs(l *metadata.Link) *protocol.Error {
	for _, key := range configs.MirroredKeys {
		if _, set := l.Settings.Configs[key]; set {
			return errMirroredKey(key)
		}
	}
	own := map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"} // no local default applies
	maps.Copy(own, l.Settings.Configs)
	return asError(c.cfg.ValidateTopic(own))
}

// checkLinkEnd refuses to end a link that would be left with a topic to copy.
func checkLinkEnd(image *metadata.MetadataImage, change *metadata.LinkChange) *protocol.Error {
	stopping := map[metadata.UUID]bool{}
	for _, s := range change.Steps {
		stopping[s.Topic] = s.To == operations.MirrorStopping
	}
	for t, m := range image.Mirrors(&change.Link) {
		if change.Link.State == operations.LinkEnded && m.State == operations.Mirroring && !stopping[t.ID] {
			return errLinkChanged
		}
	}
	return nil
}

func planLinkRemoval(image *metadata.MetadataImage, l *metadata.Link) ([]metadata.Record, *protocol.Error) {
	for _, m := range image.Mirrors(l) {
		if m.ReadOnly() {
			return nil, protocol.Errorf(protocol.PolicyViolation,
				"The link still has mirrors. Keep them with kserver link promote or failover, or delete them with --delete-mirrors.")
		}
	}
	return l.Removal(image), nil
}

// planLinkACLs fails as a whole, so that no ACL that allows is copied without one that denies.
func (c *Controller) planLinkACLs(image *metadata.MetadataImage, l *metadata.Link, changes []metadata.ACLChange) (
	records []metadata.Record, _ *protocol.Error,
) {
	var added []acl.Binding
	for _, change := range changes {
		id := l.ACLID(&change.Binding)
		if _, own := image.ACLs().Get(id); !change.Remove {
			added = append(added, change.Binding)
		} else if own {
			records = append(records, &metadata.RemoveAccessControlEntryRecord{ID: id})
		}
	}
	errs, created := c.planACLs(image, added)
	for _, r := range created {
		entry := r.(*metadata.AccessControlEntryRecord)
		entry.ID = l.ACLID(&entry.Rule)
	}
	return append(records, created...), cmp.Or(errs...)
}
