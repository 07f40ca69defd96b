package link

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/lazy"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/security/acl"
)

func (s *source) acls(t *serial.Task) (map[acl.Binding]bool, error) {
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
		return nil, errors.New("the source has no authorizer")
	}
	listed := map[acl.Binding]bool{}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			listed[translateACL(acl.Binding{
				Resource: acl.Resource(r.ResourceType), Name: r.ResourceName, Pattern: acl.Pattern(r.ResourcePatternType),
				Principal: a.Principal, Host: a.Host, Operation: acl.Operation(a.Operation), Permission: acl.Permission(a.PermissionType),
			})] = true
		}
	}
	return listed, refusal(resp.ErrorCode, "Describe on the cluster")
}

// Aiven's authorizer matches regular expressions, and lists them as if they were names.
var (
	escapes     = lazy.Regexp(`\\([-.])`)
	expressions = lazy.Regexp(`\.[*+]|\(\.\)|\\[dw]\b|\[.+\]`)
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

// untranslatable says why an ACL may mean more at the source than it does here, or returns "".
func untranslatable(b *acl.Binding) string {
	switch {
	case !strings.HasPrefix(b.Principal, "User:"):
		return "this cluster knows only users, and no roles or groups of them"
	case expressions().MatchString(b.Principal) || expressions().MatchString(b.Name):
		return "it seems to have a regular expression, which is plain text here"
	}
	return ""
}
