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

const (
	// allowEveryoneKey opens a resource to all users until it gets its first ACL.
	allowEveryoneKey = "allow.everyone.if.no.acl.found"
	// groupsClaimKey gives users the groups of their tokens.
	groupsClaimKey = "sasl.oauthbearer.groups.claim.name"
)

// warnOfNewACLs warns of ACLs that brokers accept, but that allow much more or much less than they seem to.
func (s *session) warnOfNewACLs(ctx context.Context, added []aclLine) {
	forGroup := func(l aclLine) bool { return strings.HasPrefix(l.Principal, groupPrefix) }
	lacksGroups := slices.ContainsFunc(added, forGroup) && s.cluster.lacksGroups(ctx)
	warned := make(map[string]bool)
	for _, l := range added {
		for _, warning := range l.warnings(lacksGroups) {
			if !warned[warning] {
				s.out.note("warning: %s", visible(warning))
			}
			warned[warning] = true
		}
	}
}

// lacksGroups reports whether the brokers are known to have no groupsClaimKey for all their listeners.
func (cc *clusterClient) lacksGroups(ctx context.Context) bool {
	ctx, cancel := cc.optional(ctx)
	defer cancel()
	claim, err := cc.brokerSetting(ctx, groupsClaimKey)
	return err == nil && claim == ""
}

func (l aclLine) warnings(lacksGroups bool) (warnings []string) {
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	if power := l.clusterWidePower(); power != "" {
		warn("%s on %s amounts to the whole cluster: %s can then %s", l.Operation, l.on(), l.Principal, power)
	}
	kind, name, _ := strings.Cut(l.Principal, ":")
	isGroup, lower := kind+":" == groupPrefix, strings.ToLower(name)
	looksLikePrincipal := strings.HasPrefix(lower, "user:") || strings.HasPrefix(lower, "group:")
	switch {
	case isGroup && lacksGroups:
		warn("%s matches nobody, unless the listeners have kserver's setting %s", l.Principal, groupsClaimKey)
	case !isGroup && kind+":" != userPrefix:
		warn("%s matches nobody: a principal begins with %s or %s", l.Principal, userPrefix, groupPrefix)
	case looksLikePrincipal, name != strings.TrimSpace(name):
		warn("%s matches only a %s whose name is %q", l.Principal, strings.ToLower(kind), name)
	}
	if l.Host != acl.Wildcard && !(&acl.Binding{Host: l.Host}).Hosts().IsValid() {
		warn("the host %s matches no client: brokers compare IP addresses", l.Host)
	}
	all := l.Name == acl.Wildcard && l.Pattern == "literal"
	if !all && strings.Contains(l.Name, acl.Wildcard) {
		warn("the * in %q is no wildcard here; give * alone, or the beginning of the names with --prefixed", l.Name)
	}
	return warnings
}

// wholeClusterOperations has the operations on the cluster with which a user can get every other permission, and says how.
var wholeClusterOperations = map[string]string{
	"all":            "set any password and add any ACL",
	"alter":          "set any password and add any ACL",
	"alter_configs":  "change the brokers' settings, including those of logins, and all quotas",
	"cluster_action": "act as a node, and read all records",
}

// clusterWidePower says what the ACL lets its principal do, if that amounts to the whole cluster. Otherwise it returns "".
func (l aclLine) clusterWidePower() string {
	createsTokens := l.Resource == "user" && (l.Operation == "create_tokens" || l.Operation == "all")
	onItself := l.Pattern == "literal" && l.Name == l.Principal
	switch {
	case l.Permission != "allow":
	case l.Resource == "cluster":
		return wholeClusterOperations[l.Operation]
	case createsTokens && !onItself:
		return "log in as another user with a delegation token"
	}
	return ""
}

// warnOfFirstACL is warnOfLockout for new ACLs on the resource of the flags.
func (s *session) warnOfFirstACL(ctx context.Context, a *aclFlags, added []aclLine) bool {
	ctx, cancel := s.cluster.optional(ctx)
	defer cancel()
	existing, err := s.cluster.describeACLs(ctx, a.describe())
	switch cause := client.Cause(err); { // after another error, no ACL is known to exist
	case errors.Is(cause, kerr.SecurityDisabled), errors.Is(cause, kerr.ClusterAuthorizationFailed): // none can be added
		return false
	}
	return s.warnOfLockout(ctx, existing, added)
}

// warnOfLockout warns if new ACLs may close a resource to its users, and reports whether it has warned.
func (s *session) warnOfLockout(ctx context.Context, existing, added []aclLine) bool {
	if len(added) == 0 || s.cluster.deniesByDefault(ctx) {
		return false
	}
	harmless := slices.Clone(existing)
	for _, l := range added {
		if l.allowsEverything() {
			harmless = append(harmless, l)
		}
	}
	first, found := firstUncovered(added, harmless)
	if found {
		s.out.note("warning: if this cluster has %s=true, as Amazon MSK has by default, the first ACL on %s can lock out your "+
			"applications and you: only super users and the users and groups of ACLs keep their access",
			allowEveryoneKey, visible(first.on()))
	}
	return found
}

// warnOfOpening warns if the removal of ACLs may open a resource to all users.
func (s *session) warnOfOpening(ctx context.Context, existing, removed []aclLine) {
	if len(removed) == 0 || s.cluster.deniesByDefault(ctx) {
		return
	}
	remaining := slices.DeleteFunc(slices.Clone(existing), func(l aclLine) bool { return slices.Contains(removed, l) })
	if last, found := firstUncovered(removed, remaining); found {
		s.out.note("warning: if this cluster has %s=true, removing the last ACL on %s gives all users access",
			allowEveryoneKey, visible(last.on()))
	}
}

// firstUncovered returns the first of lines that applies to a resource to which none of others applies.
func firstUncovered(lines, others []aclLine) (aclLine, bool) {
	for _, l := range lines {
		if !slices.ContainsFunc(others, l.within) {
			return l, true
		}
	}
	return aclLine{}, false
}

// within reports whether another ACL applies to every resource that l applies to.
func (l aclLine) within(other aclLine) bool {
	switch {
	case other.Resource != l.Resource:
		return false
	case other.Pattern == "prefixed":
		return l.Name != acl.Wildcard && strings.HasPrefix(l.Name, other.Name)
	}
	return other.Name == acl.Wildcard || (other.Name == l.Name && other.Pattern == l.Pattern)
}

func (l aclLine) allowsEverything() bool {
	return l.Permission == "allow" && l.Principal == userPrefix+acl.Wildcard && l.Host == acl.Wildcard && l.Operation == "all"
}

// deniesByDefault reports whether allowEveryoneKey is known to be false. Apache Kafka does not show its value.
func (cc *clusterClient) deniesByDefault(ctx context.Context) bool {
	value, err := cc.brokerSetting(ctx, allowEveryoneKey)
	return err == nil && value == "false"
}

// brokerSetting returns the value that one broker has for a key, or "" if it does not tell.
func (cc *clusterClient) brokerSetting(ctx context.Context, key string) (string, error) {
	m, err := cc.adm.BrokerMetadata(ctx)
	if err != nil {
		return "", err
	}
	entries, err := cc.describeConfig(ctx, resource{kmsg.ConfigResourceTypeBroker, fmt.Sprint(m.Controller)}, key)
	return configValues(entries)[key], err
}
