package link

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/internal/lazy"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/security/acl"
)

var errNoAuthorizer = errors.New("the source has no authorizer")

// acls lists the source's ACLs in Kafka's form, and adds to o those that it has changed for that.
func (s *source) acls(t *serial.Task, o *omissions) (map[acl.Binding]bool, error) {
	resp, err := askAny[*kmsg.DescribeACLsResponse](t, s, "metadata", func() kmsg.Request {
		return &kmsg.DescribeACLsRequest{
			ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
			Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
		}
	})
	switch {
	case err != nil:
		return nil, err
	case protocol.ErrorCode(resp.ErrorCode) == protocol.SecurityDisabled:
		return nil, errNoAuthorizer
	}
	listed := map[acl.Binding]bool{}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			theirs := acl.Binding{
				Resource: acl.Resource(r.ResourceType), Name: r.ResourceName, Pattern: acl.Pattern(r.ResourcePatternType),
				Principal: a.Principal, Host: a.Host, Operation: acl.Operation(a.Operation), Permission: acl.Permission(a.PermissionType),
			}
			b := translateACL(theirs)
			if listed[b] = true; b != theirs && b.Resource != acl.Cluster {
				o.unselected.Add(operations.Reason{Reason: describeACL(&theirs) + ": it counts without its backslashes, as on Aiven"})
			}
		}
	}
	return listed, refusal(resp.ErrorCode, "Describe on the cluster")
}

// Aiven's authorizer matches regular expressions, and lists them as if they were names.
var (
	escapes     = lazy.Regexp(`\\([-.])`)
	expressions = lazy.Regexp(`\.[*+{]|\(\.\)|\\[dwS][*+]|\[.+\]`)
	topicName   = lazy.Regexp(`^([\w.-]+|\*)$`)
	plainStart  = lazy.Regexp(`^[\w-]*`)
)

// translateACL returns an ACL of any source in Kafka's form, as far as it has one.
func translateACL(b acl.Binding) acl.Binding {
	if b.Resource == acl.Cluster && b.Name == acl.Wildcard {
		b.Name = acl.ClusterName
	}
	for _, name := range []*string{&b.Name, &b.Principal} {
		if strings.Contains(*name, `\`) && !expressions().MatchString(*name) {
			*name = escapes().ReplaceAllString(*name, "$1")
		}
	}
	return b
}

// untranslatable says why an ACL may mean more at the source than it does here, or returns "". hasGroups says that the clients of
// this cluster get groups from their tokens.
func untranslatable(b *acl.Binding, hasGroups bool) string {
	forGroup := strings.HasPrefix(b.Principal, acl.GroupType+":")
	noTopicHasIt := b.Resource == acl.Topic && !topicName().MatchString(b.Name)
	switch {
	case forGroup && !hasGroups:
		return "this cluster knows no groups of users without " + configs.GroupsClaim
	case !forGroup && !strings.HasPrefix(b.Principal, "User:"):
		return "this cluster knows only users and their groups, and no roles"
	case noTopicHasIt || expressions().MatchString(b.Principal) || expressions().MatchString(b.Name):
		return "it seems to have a regular expression, which is plain text here"
	}
	return ""
}

// mayNarrow reports whether a denial that is untranslatable may apply to a user and a name that a permission allows.
func mayNarrow(denial, allowed *acl.Binding) bool {
	const everyone = "User:" + acl.Wildcard
	oneUser := denial.Principal != everyone && untranslatable(&acl.Binding{Principal: denial.Principal}, false) == ""
	anotherUser := allowed.Principal != denial.Principal && allowed.Principal != everyone && strings.HasPrefix(allowed.Principal, "User:")
	if denial.Resource != allowed.Resource || (oneUser && anotherUser) {
		return false
	}
	start := plainStart().FindString(denial.Name)
	start = start[:max(0, len(start)-1)] // a quantifier may follow the last character
	if at := strings.IndexAny(denial.Name, "()"); at >= 0 && denial.Name[at] == ')' {
		start = "" // Aiven has split the pattern at each |
	}
	return allowed.Name == acl.Wildcard || strings.HasPrefix(allowed.Name, start) ||
		(allowed.Pattern == acl.Prefixed && strings.HasPrefix(start, allowed.Name))
}
