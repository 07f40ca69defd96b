package link

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/security/acl"
)

// syncACLs makes the link's ACLs equal to those of the source that concern the sorted topics or their clients.
func (l *link) syncACLs(t *serial.Task, change metadata.LinkChange, topics []string) error {
	if !l.Settings.ACLs {
		return nil
	}
	listed, err := l.source.acls(t)
	if err != nil {
		return fmt.Errorf("cannot read the ACLs: %w", err)
	}
	weight := func(c metadata.ACLChange) int { return chunkBytes/recordsPerChange + c.Bytes() }
	for _, change.ACLs = range chunks(l.planACLs(listed, topics), chunkBytes, weight) {
		if _, err := l.m.change(t, &change); err != nil {
			return fmt.Errorf("cannot copy the ACLs: %w", err)
		}
	}
	return nil
}

// planACLs returns the changes in an order that never allows more than the state before or after them.
func (l *link) planACLs(listed map[acl.Binding]bool, topics []string) (changes []metadata.ACLChange) {
	image := l.m.image()
	for b := range listed {
		if l.concerns(&b, topics) && !image.ACLs().Has(b) {
			changes = append(changes, metadata.ACLChange{Binding: b})
		}
	}
	promoted := image.PromotedBy(&l.Link).Names() // operators stop the source's producers by removing their ACLs
	for id, b := range image.ACLs().All() {
		if !listed[*b] && id == l.ACLID(b) && (b.Resource != acl.Topic || !covers(b, promoted)) {
			changes = append(changes, metadata.ACLChange{Binding: *b, Remove: true})
		}
	}
	loosens := func(c metadata.ACLChange) int {
		if c.Remove == (c.Permission == acl.Deny) {
			return 1
		}
		return 0
	}
	slices.SortFunc(changes, func(a, b metadata.ACLChange) int { return cmp.Or(loosens(a)-loosens(b), a.Compare(b.Binding)) })
	return changes
}

// concerns reports whether an ACL is copied. The administrators of the source get no permission on this cluster.
func (l *link) concerns(b *acl.Binding, topics []string) bool {
	switch b.Resource {
	case acl.Topic:
		return covers(b, topics)
	case acl.Group:
		return b.Pattern == acl.Prefixed || b.Name == "*" || b.Permission == acl.Deny || l.selects.group(b.Name)
	case acl.Cluster:
		return b.Operation == acl.IdempotentWrite
	}
	return b.Resource == acl.TransactionalID
}

// covers reports whether an ACL applies to one of the sorted names.
func covers(b *acl.Binding, names []string) bool {
	i, found := slices.BinarySearch(names, b.Name)
	if b.Pattern == acl.Prefixed {
		return i < len(names) && strings.HasPrefix(names[i], b.Name)
	}
	return found || b.Name == "*" && len(names) > 0
}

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
			listed[acl.Binding{
				Resource: acl.Resource(r.ResourceType), Name: r.ResourceName, Pattern: acl.Pattern(r.ResourcePatternType),
				Principal: a.Principal, Host: a.Host, Operation: acl.Operation(a.Operation), Permission: acl.Permission(a.PermissionType),
			}] = true
		}
	}
	return listed, refusal(resp.ErrorCode, "Describe on the cluster")
}
