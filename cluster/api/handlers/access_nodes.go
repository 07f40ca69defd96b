package handlers

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/security/acl"
)

// misconfiguredNode is the rate limit key for warnings about a misconfigured peer node.
type misconfiguredNode struct {
	host, principal string
	node            int32
}

// exchangeIdentity records another node's identity from its ApiVersions request, and adds this node's
// identity to the response.
func (b *Broker) exchangeIdentity(r *Request, req *kmsg.ApiVersionsRequest, resp *kmsg.ApiVersionsResponse) {
	other, ok := protocol.NodeIdentityIn(&req.UnknownTags)
	if !ok {
		return
	}
	r.Client.IsNode, r.Client.NodeID = true, other.NodeID
	if r.use.client != nil && r.outsideQuotas() {
		r.use.client = nil
	}
	own := protocol.NodeIdentity{NodeID: b.Configs.NodeID, ClusterID: b.ClusterID(), SASL: r.Client.Login != nil}
	own.AddTo(&resp.UnknownTags)
	if own.SASL != other.SASL && b.nodeWarnings.Allow(misconfiguredNode{host: r.Client.Host, node: other.NodeID}, time.Now()) {
		r.Logger.Warn("another node uses a different security protocol for this listener", append(r.Client.logAttrs(),
			"sasl_here", own.SASL, "sasl_there", other.SASL,
			"fix", "give the listener the same protocol in listener.security.protocol.map of all nodes")...)
	}
}

// logAttrs names the client in a log line.
func (c *Client) logAttrs() []any {
	attrs := []any{"peer", c.Addr, "listener", c.Listener, "principal", c.Principal.String()}
	if c.IsNode {
		attrs = append(attrs, "node", c.NodeID)
	}
	return attrs
}

// logRefusedNode logs a denial if the client is another node or the operation is ClusterAction.
func (r *Request) logRefusedNode(op acl.Operation) {
	b, c := r.access.broker, r.Client
	if op != acl.ClusterAction && !c.IsNode {
		return
	}
	principal := c.Principal.String()
	if !b.nodeWarnings.Allow(misconfiguredNode{c.Host, principal, c.NodeID}, time.Now()) {
		return
	}
	fix := "if it is a node of this cluster, add " + principal + " to super.users on all nodes, or allow it ClusterAction on the cluster"
	if b.ACLs(r.Key) == nil {
		fix += "; ACLs apply only once this node has caught up with the quorum"
	}
	r.Logger.Warn("request from another node is not authorized", append(c.logAttrs(), "request", protocol.APIName(r.Key), "fix", fix)...)
}

// readsMetadataLog reports whether the client may fetch the metadata log on this connection, as brokers do.
// It can then learn everything that DescribeStatus would hide.
func (r *Request) readsMetadataLog() bool {
	return r.Client.From == Controllers && r.maySee(acl.ClusterAction, acl.Cluster, acl.ClusterName)
}

// mayReadSecrets reports whether the client is known to be a node, or as trusted as one. Metadata that ordinary
// clients may be able to change is no evidence of that: a delegation token, or an ACL where all is allowed by default.
func (r *Request) mayReadSecrets(b *Broker) bool {
	p, caller, a := r.Client.Principal, r.requester(), b.Configs.Authorizer
	switch {
	case p.TokenAuthenticated, p == protocol.Anonymous:
		return false
	case r.Client.Listener != b.Configs.Network.InterBroker && r.anyoneMayChangeLogins(b):
		return false
	case (&acl.Authorizer{SuperUsers: b.Configs.SuperUsers}).IsSuperUser(&caller): // also without an authorizer
		return true
	case b.NodePrincipals != nil && slices.Contains(b.NodePrincipals(), p.String()):
		return true
	}
	return !r.anyoneMayChangeLogins(b) && a.PermittedByName(b.ACLs(r.Key), &caller, acl.ClusterAction, acl.Cluster, acl.ClusterName)
}

// anyoneMayChangeLogins reports whether all users may set passwords, ACLs or trust stores, and so pose as another user.
// With allow.everyone.if.no.acl.found they can do so despite an ACL on the cluster, through a delegation token.
func (r *Request) anyoneMayChangeLogins(b *Broker) bool {
	if b.Configs.Authorizer == nil || b.Configs.Authorizer.Open {
		return true
	}
	acls, anyone := b.ACLs(r.Key), acl.Requester{Type: protocol.UserType, Name: acl.Wildcard, Host: r.requester().Host}
	may := b.Configs.Authorizer.Permitted(acls, &anyone, acl.Cluster, acl.ClusterName)
	return acls == nil || may.Has(acl.Alter) || may.Has(acl.AlterConfigs)
}

// checkDescribeStatus requires Describe on the cluster, except from a broker that asks the controller.
func checkDescribeStatus(r *Request, req kmsg.Request) kmsg.Response {
	if r.readsMetadataLog() || r.mayCluster(acl.Describe) {
		return nil
	}
	return failed(req, protocol.ClusterAuthorizationFailed)
}

// restrictStatus removes the names of the topics that the client may not describe.
func (r *Request) restrictStatus(s *operations.Status) {
	if !r.readsMetadataLog() {
		s.Restrict(func(topic string) bool { return r.maySee(acl.Describe, acl.Topic, topic) })
	}
}

// outsideQuotas reports whether a request is part of a first login or of the traffic between nodes, which no quota may
// delay. The request in an Envelope is charged to its client.
func (r *Request) outsideQuotas() bool {
	if login := r.Client.Login; login != nil && !login.Done() { // logins have their own limits
		return true
	}
	return r.claimsNode() && r.maySee(acl.ClusterAction, acl.Cluster, acl.ClusterName)
}

// claimsNode reports whether a request looks like a node's. Without an authorizer, any client can make that claim. So on a
// broker listener it counts only for the requests that nodes send there, and never for a client's records or mutations.
func (r *Request) claimsNode() bool {
	c := r.Client
	switch kmsg.Key(r.Key) {
	case kmsg.Fetch: // for followers, see exempt
		return c.From == Controllers
	case kmsg.AddPartitionsToTxn:
		return r.Version >= 4
	case kmsg.Produce: // dead letters
		return c.IsNode && r.access.broker != nil
	case kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.ListTransactions,
		kmsg.DescribeCluster:
		return c.IsNode || c.From == Controllers
	}
	return Lookup(r.Key).Operation == acl.ClusterAction || c.From == Controllers && (c.IsNode || c.Own)
}

// restrictLinks removes the topics and groups that the client may not describe.
func (r *Request) restrictLinks(links *operations.Links) {
	links.Restrict(func(topic string) bool { return r.maySee(acl.Describe, acl.Topic, topic) },
		func(group string) bool { return r.maySee(acl.Describe, acl.Group, group) })
}

// mayReadSource reports whether the client may read the source of a mirror.
func (r *Request) mayReadSource(topic string) bool { return r.mayTopic(acl.Read, topic) }
