package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/security/acl"
)

// allowEveryoneKey opens a resource to all users until it gets its first ACL.
const allowEveryoneKey = "allow.everyone.if.no.acl.found"

// warnOfLockout warns if new ACLs on one resource may close it to its users, and reports whether it has warned.
func (s *session) warnOfLockout(ctx context.Context, a *aclFlags, added []aclLine) bool {
	ctx, cancel := s.cluster.optional(ctx)
	defer cancel()
	existing, err := s.cluster.describeACLs(ctx, a.describe())
	if errors.Is(client.Cause(err), kerr.SecurityDisabled) { // after another error, no ACL is known to exist
		return false
	}
	covered := slices.ContainsFunc(existing, added[0].within)
	if covered || slices.ContainsFunc(added, aclLine.allowsEverything) || s.cluster.deniesByDefault(ctx) {
		return false
	}
	s.out.note("warning: if this cluster has %s=true, as Amazon MSK has by default, the first ACL on %s can lock out "+
		"your applications and you: only super users and the users of ACLs keep their access", allowEveryoneKey, visible(added[0].on()))
	return true
}

// within reports whether another ACL of the same resource type applies to every name that l applies to.
func (l aclLine) within(other aclLine) bool {
	if other.Pattern == "prefixed" {
		return l.Name != acl.Wildcard && strings.HasPrefix(l.Name, other.Name)
	}
	return other.Name == acl.Wildcard || (other.Name == l.Name && other.Pattern == l.Pattern)
}

func (l aclLine) allowsEverything() bool {
	return l.Permission == "allow" && l.Principal == userPrefix+acl.Wildcard && l.Host == acl.Wildcard && l.Operation == "all"
}

// deniesByDefault reports whether allowEveryoneKey is known to be false. Apache Kafka does not show its value.
func (cc *clusterClient) deniesByDefault(ctx context.Context) bool {
	m, err := cc.adm.BrokerMetadata(ctx)
	if err != nil {
		return false
	}
	entries, err := cc.describeConfig(ctx, resource{kmsg.ConfigResourceTypeBroker, fmt.Sprint(m.Controller)}, allowEveryoneKey)
	return err == nil && configValues(entries)[allowEveryoneKey] == "false"
}
