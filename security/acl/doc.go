// Package acl authorizes operations with the semantics of Kafka's StandardAuthorizer. It knows nothing
// of files, sockets or requests: a Binding is one ACL, a Set is an immutable collection of ACLs, and an
// Authorizer evaluates a Set.
//
// # How a decision is made
//
// A super user may do everything. For other clients, an ACL applies if it matches the resource (by
// name, prefix or "*"), the client (by its principal, User:* or one of its Groups) and the host (address,
// subnet or "*"). Deny takes precedence over allow. An operation that no ACL allows is denied, unless the
// resource has no ACL at all and Authorizer.Open is set.
//
// Read, Write, Delete and Alter imply Describe, and AlterConfigs implies DescribeConfigs. This holds
// for allow ACLs only.
//
// # How ACLs are found
//
// A Set keeps ACLs in a radix tree, keyed by resource type, principal and name. All ACLs for a name
// and its prefixes lie on one path from the root. A decision follows two such paths: one for the
// client's principal and one for User:*. Its cost therefore does not depend on the number of ACLs, and
// it allocates nothing. A change copies the nodes on its path and shares the rest.
//
// The ACLs of groups and of User:* are also in a tree that is keyed by name alone. For a client with groups,
// the second path is in that tree, however many groups it has. Where many groups share a name, the client's
// Groups remembers the result.
package acl
