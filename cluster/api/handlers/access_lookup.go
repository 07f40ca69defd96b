package handlers

import (
	"iter"
	"slices"

	"kserver/cluster/coordinator/group"
	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/replica/session"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/security/acl"
)

// Lookups that authorize. Each resolves a name or id once and returns the resource that it
// authorized, so the handler cannot act on a different resource.

var errUnknownTopicID = protocol.Errorf(protocol.UnknownTopicID, "%s", protocol.UnknownTopicID.Message())

// topic finds a topic for an operation, by id or by name.
func (r *Request) topic(b *Broker, op acl.Operation, byID bool, name string, id [16]byte) (*replica.Topic, *protocol.Error) {
	if !byID {
		if !r.mayTopic(op, name) {
			return nil, errRefusedTopic
		}
		return b.Replicas.Topic(name)
	}
	t, err := b.Replicas.TopicByID(id)
	if err == nil && !r.mayTopic(op, t.Name) {
		return nil, errRefusedTopic
	}
	return t, err
}

// topic finds a topic of a Fetch. A consumer needs Read on it, and a follower ClusterAction.
func (f *delayedFetch) topic(key *session.Key) (*replica.Topic, *protocol.Error) {
	byID := f.r.Version >= 13
	switch {
	case f.req.ReplicaID < 0:
		return f.r.topic(f.b, acl.Read, byID, key.Topic, key.ID)
	case !f.r.mayCluster(acl.ClusterAction):
		return nil, errRefusedTopic
	case byID:
		return f.b.Replicas.TopicByID(key.ID)
	}
	return f.b.Replicas.Topic(key.Topic)
}

// isFollower reports whether a Fetch has a replica id and the permission to use one.
func (f *delayedFetch) isFollower() bool {
	return f.req.ReplicaID >= 0 && f.r.maySee(acl.ClusterAction, acl.Cluster, acl.ClusterName)
}

// beginSession finds or opens the session of a Fetch. A client that may read none of the requested
// topics gets no session, and only a follower can use or close a session with a replica id.
func (f *delayedFetch) beginSession() *protocol.Error {
	switch h := &f.head; {
	case f.r.access.broker == nil:
	case f.req.ReplicaID >= 0 && !f.isFollower():
		if h.SessionID = protocol.NoSession; h.SessionEpoch == protocol.InitialSessionEpoch {
			h.SessionEpoch = protocol.FinalSessionEpoch
		}
	case f.req.ReplicaID < 0 && h.SessionEpoch == protocol.InitialSessionEpoch && !f.mayReadAny():
		h.SessionEpoch = protocol.FinalSessionEpoch
	}
	return f.b.Sessions.Begin(&f.head, &f.ctx)
}

// mayReadAny reports whether a consumer may read one of the topics in its request.
func (f *delayedFetch) mayReadAny() bool {
	return slices.ContainsFunc(f.req.Topics, func(t protocol.FetchTopic) bool {
		if len(t.Partitions) == 0 {
			return false
		}
		if f.r.Version < 13 {
			return f.r.maySee(acl.Read, acl.Topic, string(t.Name))
		}
		known, ok := f.b.Image().TopicByID(t.ID)
		return ok && f.r.maySee(acl.Read, acl.Topic, known.Name)
	})
}

// mayTransact reports whether the client may write the transactional records of the request, if there
// are any.
func (d *delayedProduce) mayTransact() bool {
	id := d.req.TransactionID
	if id == nil || d.r.access.broker == nil || d.r.may(acl.Write, acl.TransactionalID, string(id)) {
		return true
	}
	for i := range d.req.Topics {
		for j := range d.req.Topics[i].Partitions {
			if transactional(d.req.Topics[i].Partitions[j].Records) {
				return false
			}
		}
	}
	return true
}

// checkTopicID authorizes an operation on a topic by id. An id never changes its name, so the
// decision still holds when the id is resolved later. An unknown id is rejected, because a topic with
// that id could appear meanwhile.
func (r *Request) checkTopicID(op acl.Operation, id [16]byte) *protocol.Error {
	if r.access.broker == nil {
		return nil
	}
	switch t, ok := r.access.broker.Image().TopicByID(id); {
	case !ok:
		return errUnknownTopicID
	case !r.mayTopic(op, t.Name):
		return errRefusedTopic
	}
	return nil
}

// visibleTopics leaves out the topics that the client may not describe.
func (r *Request) visibleTopics(topics iter.Seq[*metadata.Topic]) iter.Seq[*metadata.Topic] {
	return func(yield func(*metadata.Topic) bool) {
		for t := range topics {
			if r.maySee(acl.Describe, acl.Topic, t.Name) && !yield(t) {
				return
			}
		}
	}
}

// visibleTopic looks up a topic to describe; t is nil if it does not exist. refused does not reveal
// whether the topic exists.
func (r *Request) visibleTopic(image *metadata.MetadataImage, name string) (t *metadata.Topic, refused bool) {
	if !r.mayTopic(acl.Describe, name) {
		return nil, true
	}
	t, _ = image.Topic(name)
	return t, false
}

// visibleTopicByID is like visibleTopic, but looks the topic up by id.
func (r *Request) visibleTopicByID(image *metadata.MetadataImage, id metadata.UUID) (t *metadata.Topic, refused bool) {
	t, ok := image.TopicByID(id)
	if ok && !r.mayTopic(acl.Describe, t.Name) {
		return nil, true
	}
	return t, false
}

// visibleUsageTopic returns the topic of an operations.UsageRow as the client may see it.
func (r *Request) visibleUsageTopic(name string) string {
	if name == "" || name == operations.UsageOthers || r.maySee(acl.Describe, acl.Topic, name) {
		return name
	}
	return operations.UsageHidden
}

// mayCreateTopic reports whether the client may create a topic, explicitly or by auto-creation.
func (r *Request) mayCreateTopic(name string) bool {
	return r.maySee(acl.Create, acl.Cluster, acl.ClusterName) || r.mayTopic(acl.Create, name)
}

// mayRestoreTopic reports whether the client may create a topic and, if that replaces another, delete it.
func (r *Request) mayRestoreTopic(name string, replaces bool) bool {
	return r.mayCreateTopic(name) && (!replaces || r.mayTopic(acl.Delete, name))
}

// checkNoNewReader refuses to copy a topic to a name that somebody may read who may not read the original.
func (r *Request) checkNoNewReader(from, to string) *protocol.Error {
	if b := r.access.broker; b != nil {
		if who, found := b.Configs.Authorizer.Gains(b.ACLs(r.Key), acl.Read, acl.Topic, from, to); found {
			return protocol.Errorf(protocol.PolicyViolation,
				"%s may read the topic %s, but not %s. Choose another name, or change the ACLs first.", who, clipped(to), clipped(from))
		}
	}
	return nil
}

// visibleTokens returns the delegation tokens that the client holds or may describe.
func (r *Request) visibleTokens(image *metadata.MetadataImage) iter.Seq[*metadata.DelegationToken] {
	return func(yield func(*metadata.DelegationToken) bool) {
		for _, t := range image.DelegationTokens() {
			visible := slices.Contains(tokenViewers(t), r.Client.Principal.String()) ||
				r.maySee(acl.Describe, acl.DelegationToken, t.ID) || r.maySee(acl.DescribeTokens, acl.User, t.Owner)
			if visible && !yield(t) {
				return
			}
		}
	}
}

// groupClient returns the client information that the group coordinator needs for a member.
func groupClient(r *Request) group.Client {
	c := group.Client{ID: r.ClientIDString(), Host: r.ClientHost()}
	if b := r.access.broker; b != nil {
		caller, key := r.requester(), r.Key // a search may outlast the request, and so the client's login
		c.MaySee = func(topic string) bool {
			return b.Configs.Authorizer.Permitted(b.ACLs(key), &caller, acl.Topic, topic).Has(acl.Describe)
		}
		c.MayCreate = r.mayCreateTopic
	}
	return c
}
