package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/security/acl"
)

// CreateACLs creates ACLs, each independently of the others. done gets one result per ACL, in request
// order: nil if the ACL is in effect, even if it already existed.
func (c *Controller) CreateACLs(timeout time.Duration, rules []acl.Binding, done func([]*protocol.Error)) {
	changeEach(c, timeout, false,
		func(image *metadata.MetadataImage) ([]*protocol.Error, []metadata.Record) {
			return c.planACLs(image, rules)
		},
		allFail(len(rules)), done)
}

func (c *Controller) planACLs(image *metadata.MetadataImage, rules []acl.Binding) ([]*protocol.Error, []metadata.Record) {
	results := make([]*protocol.Error, len(rules))
	planned := make(map[acl.Binding]bool)
	count, bytes := image.ACLs().Len(), image.ACLs().Bytes()
	errFull := protocol.Errorf(protocol.PolicyViolation,
		"A cluster holds at most %d ACLs, with a total size of %d bytes. Delete some, or use prefixed ACLs.", c.cfg.MaxACLs, c.cfg.MaxACLBytes)
	var records []metadata.Record
	for i, r := range rules {
		if results[i] = cmp.Or(checkACL(&r), checkSubnet(image, &r)); results[i] != nil || planned[r] || image.ACLs().Has(r) {
			continue
		}
		if count >= c.cfg.MaxACLs || bytes+r.Bytes() > c.cfg.MaxACLBytes {
			results[i] = errFull
			continue
		}
		id, err := metadata.NewUUID(c.cfg.Random)
		if err != nil {
			results[i] = asError(err)
			continue
		}
		planned[r], count, bytes = true, count+1, bytes+r.Bytes()
		records = append(records, &metadata.AccessControlEntryRecord{ID: id, Rule: r})
	}
	return results, records
}

// ACLLimitUsed returns the used fraction of the limits on ACLs. Any goroutine may call it, also while the controller is inactive.
func (c *Controller) ACLLimitUsed(image *metadata.MetadataImage) float64 {
	return max(float64(image.ACLs().Len())/float64(c.cfg.MaxACLs), float64(image.ACLs().Bytes())/float64(c.cfg.MaxACLBytes))
}

// checkACL rejects an invalid ACL.
func checkACL(r *acl.Binding) *protocol.Error {
	switch {
	case r.Resource == acl.Cluster && r.Name != acl.ClusterName:
		return protocol.Errorf(protocol.InvalidRequest, "The only valid name for the CLUSTER resource is %s", acl.ClusterName)
	case r.Name == "":
		return protocol.Errorf(protocol.InvalidRequest, "Invalid empty resource name")
	case r.Resource < acl.Topic || r.Resource > acl.User:
		return protocol.Errorf(protocol.InvalidRequest, "Invalid resourceType %s", r.Resource)
	case r.Pattern != acl.Literal && r.Pattern != acl.Prefixed:
		return protocol.Errorf(protocol.InvalidRequest, "Invalid patternType %s", r.Pattern)
	case r.Operation < acl.All || r.Operation > acl.TwoPhaseCommit:
		return protocol.Errorf(protocol.InvalidRequest, "Invalid operation %s", r.Operation)
	case r.Permission != acl.Deny && r.Permission != acl.Allow:
		return protocol.Errorf(protocol.InvalidRequest, "Invalid permissionType %s", r.Permission)
	case !strings.Contains(r.Principal, ":"):
		return protocol.Errorf(protocol.InvalidRequest, "Could not parse principal from `%s` (no colon is present separating the principal type from the principal name)", r.Principal)
	case r.Host == "":
		return protocol.Errorf(protocol.InvalidRequest, "Host pattern cannot be null or empty")
	}
	return nil
}

// checkSubnet rejects an ACL for a subnet that is invalid, or that older brokers would not enforce.
func checkSubnet(image *metadata.MetadataImage, r *acl.Binding) *protocol.Error {
	switch subnet := r.Hosts(); {
	case !r.ForSubnet():
		return nil
	case image.MetadataVersion() < metadata.SubnetACLLevel:
		return protocol.Errorf(protocol.UnsupportedVersion, "CIDR-based ACL host patterns require metadata version %s or higher.",
			metadata.LevelName(metadata.SubnetACLLevel))
	case !subnet.IsValid() || subnet.Addr().Is4In6():
		return protocol.Errorf(protocol.InvalidRequest, "Invalid CIDR notation '%s': use a form such as 10.0.0.0/8.", r.Host)
	}
	return nil
}

// DeletedACLs is the result for one filter: the ACLs that it matched, or an error.
type DeletedACLs struct {
	Rules []acl.Binding
	Err   *protocol.Error
}

const (
	// maxDeletedACLBytes limits the size of a DeleteACLs response. Each ACL counts as listedACLBytes
	// plus the length of its strings.
	maxDeletedACLBytes = 16 << 20
	listedACLBytes     = 64
)

// DeleteACLs atomically deletes the ACLs that match the filters. done gets one result per filter.
func (c *Controller) DeleteACLs(timeout time.Duration, filters []acl.Filter, done func([]DeletedACLs)) {
	fail := func(err error) []DeletedACLs { return slices.Repeat([]DeletedACLs{{Err: asError(err)}}, len(filters)) }
	changeEach(c, timeout, false,
		func(image *metadata.MetadataImage) ([]DeletedACLs, []metadata.Record) {
			results := make([]DeletedACLs, len(filters))
			for i := range filters {
				if !filters[i].Known() {
					results[i].Err = protocol.Errorf(protocol.InvalidRequest, "Unknown element in the filter.")
				}
			}
			var records []metadata.Record
			answer := 0 // response size in bytes; an ACL is listed once for each filter that matches it
			for id, r := range image.ACLs().All() {
				selected := false
				for i := range filters {
					if filters[i].Matches(r) {
						results[i].Rules = append(results[i].Rules, *r)
						selected, answer = true, answer+listedACLBytes+r.Bytes()
					}
				}
				if selected {
					records = append(records, &metadata.RemoveAccessControlEntryRecord{ID: id})
				}
				if len(records) > metadata.MaxRecordsPerBatch {
					return fail(errManyACLs), nil
				}
				if answer > maxDeletedACLBytes {
					return fail(errTooLarge), nil
				}
			}
			for i := range results {
				slices.SortFunc(results[i].Rules, acl.Binding.Compare)
			}
			return results, records
		}, fail, done)
}

var errManyACLs = protocol.Errorf(protocol.InvalidRequest, "%s", fmt.Sprintf("Cannot remove more than %d acls in a single delete operation.", metadata.MaxRecordsPerBatch))
