package handlers

import (
	"fmt"
	"strings"

	"kserver/cluster/configs"
	"kserver/protocol/operations"
	"kserver/security/acl"
)

// maxReasons limits the ACLs that are named for one operation.
const maxReasons = 10

// explainPermissions says for each operation of a resource whether the client may perform it, and why.
func (r *Request) explainPermissions(kind acl.Resource, name string) (list []operations.Permission) {
	for op := range kind.Supported().All {
		p := r.explain(op, kind, name)
		if kind == acl.Topic && op == acl.Create { // as in mayCreateTopic
			if onCluster := r.explain(op, acl.Cluster, acl.ClusterName); onCluster.Allowed && !p.Allowed {
				p = onCluster
			}
		}
		list = append(list, p)
	}
	return list
}

func (r *Request) explain(op acl.Operation, kind acl.Resource, name string) operations.Permission {
	b, caller := r.access.broker, r.requester()
	if b == nil {
		return operations.Permission{Operation: lower(op), Allowed: true, Reasons: []string{"the broker has no authorizer"}}
	}
	v := b.Configs.Authorizer.Explain(b.ACLs(r.Key), &caller, op, kind, name)
	return operations.Permission{Operation: lower(op), Allowed: v.Allowed, Reasons: reasons(v)}
}

func reasons(v acl.Verdict) (list []string) {
	switch {
	case v.SuperUser != nil:
		return []string{"super.users has " + v.SuperUser.String()}
	case len(v.ACLs) == 0 && v.Allowed:
		return []string{"the resource has no ACL, and " + configs.AllowEveryone + " is true"}
	case len(v.ACLs) == 0:
		return []string{"no ACL allows it"}
	}
	for _, b := range v.ACLs[:min(len(v.ACLs), maxReasons)] {
		text := fmt.Sprintf("%s %s %s on %s %s", lower(b.Permission), clipped(b.Principal), lower(b.Operation), lower(b.Resource), b.Name)
		if b.Pattern == acl.Prefixed {
			text += " (prefixed)"
		}
		if b.Host != acl.Wildcard {
			text += " from " + b.Host
		}
		list = append(list, text)
	}
	if more := len(v.ACLs) - maxReasons; more > 0 {
		list = append(list, fmt.Sprintf("and %d more", more))
	}
	return list
}

// lower spells a name of Kafka's as the commands do.
func lower(name fmt.Stringer) string { return strings.ToLower(name.String()) }
