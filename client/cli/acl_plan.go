package cli

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client/command"
	"kserver/security/acl"
)

// planACLs shows which ACLs would be added or removed, and how the effective permissions change. Kafka
// has no dry run for this.
func planACLs(ctx context.Context, cc *clusterClient, acls []aclLine, add bool) (command.Plan, error) {
	if err := cc.mayAlterCluster(ctx); err != nil {
		return nil, err
	}
	all, err := cc.describeACLs(ctx, (&aclFlags{}).describe())
	if err != nil {
		return nil, err
	}
	done := "could be added"
	if !add {
		done = "could be removed"
	}
	part := command.NewPart("acl", "", done)
	changed := 0
	after := slices.Clone(all)
	for _, r := range acls {
		at := slices.Index(after, r)
		switch {
		case add && at >= 0:
			part.Changes = append(part.Changes, command.Change{What: r.String(), Old: new("a rule"), New: new("a rule"), Note: "already exists"})
			continue
		case at < 0 && !add:
			continue // named twice
		case add:
			after = append(after, r)
			part.Add(r.String(), "a rule")
		default:
			after = slices.Delete(after, at, at+1)
			part.Remove(r.String(), "a rule")
		}
		changed++
	}
	part.Title = fmt.Sprintf("%s %s", count(changed, "ACL"), done)
	effective := command.NewPart("rights", "", "would change")
	effective.Title = "effective permissions"
	effective.Changes = append(effective.Changes, comparePermissions(acls, all, after)...)
	plan := command.Plan{part}
	if len(effective.Changes) > 0 {
		plan = append(plan, effective)
	}
	return plan, nil
}

// String describes the ACL in words.
func (l aclLine) String() string {
	text := l.Permission + " " + l.Principal
	if l.Host != acl.Wildcard {
		text += " at " + l.Host
	}
	return text + " " + l.Operation + " on " + l.on()
}

// sortACLs sorts ACLs by their descriptions.
func sortACLs(lines []aclLine) {
	slices.SortFunc(lines, func(a, b aclLine) int { return strings.Compare(a.String(), b.String()) })
}

// on returns a description of the ACL's resource.
func (l aclLine) on() string {
	kind := strings.ReplaceAll(l.Resource, "_", " ")
	switch {
	case l.Resource == "cluster":
		return "the cluster"
	case l.Pattern == "prefixed":
		return kind + "s that begin with " + l.Name
	case l.Name == acl.Wildcard:
		return "all " + kind + "s"
	}
	return kind + " " + l.Name
}

// comparePermissions returns the effective permissions before and after, for the principals and
// resources of the changed ACLs. It ignores super users and allow.everyone.if.no.acl.found, which
// Kafka does not report.
func comparePermissions(acls, before, after []aclLine) []command.Change {
	var a acl.Authorizer
	old, now := ruleSet(before), ruleSet(after)
	var changes []command.Change
	seen := make(map[string]bool)
	for _, l := range acls {
		what := l.Principal
		if l.Host != acl.Wildcard {
			what += " at " + l.Host
		}
		if what += " on " + l.on(); seen[what] {
			continue
		}
		seen[what] = true
		r := l.rule()
		kind, name, _ := strings.Cut(r.Principal, ":")
		host := r.Hosts().Addr() // the zero address if the ACL is for all hosts
		caller := acl.Requester{Type: kind, Name: name, Host: host}
		c := command.Change{What: what, Old: permissions(a.Permitted(&old, &caller, r.Resource, r.Name), r.Resource), New: permissions(a.Permitted(&now, &caller, r.Resource, r.Name), r.Resource)}
		if deref(c.Old) == deref(c.New) {
			c.Note = "unchanged because of other ACLs"
		}
		changes = append(changes, c)
	}
	return changes
}

// permissions lists the allowed operations. It returns nil if there are none.
func permissions(allowed acl.Operations, kind acl.Resource) *string {
	var names []string
	all := true
	for op := acl.Read; op <= acl.TwoPhaseCommit; op++ {
		if !kind.Supported().Has(op) {
			continue
		}
		if allowed.Has(op) {
			names = append(names, strings.ToLower(op.String()))
		} else {
			all = false
		}
	}
	switch {
	case len(names) == 0:
		return nil
	case all:
		return new("all")
	}
	return new(strings.Join(names, ", "))
}

// ruleSet converts ACLs for the authorizer.
func ruleSet(lines []aclLine) (set acl.Set) {
	for i, l := range lines {
		var id acl.ID
		binary.BigEndian.PutUint64(id[:], uint64(i))
		set = set.With(id, l.rule())
	}
	return set
}

// creation converts the ACL for a request.
func (l aclLine) creation() kmsg.CreateACLsRequestCreation {
	r := l.rule()
	return kmsg.CreateACLsRequestCreation{
		ResourceType: kmsg.ACLResourceType(r.Resource), ResourceName: r.Name, ResourcePatternType: kmsg.ACLResourcePatternType(r.Pattern),
		Principal: r.Principal, Host: r.Host,
		Operation: kmsg.ACLOperation(r.Operation), PermissionType: kmsg.ACLPermissionType(r.Permission),
	}
}

// rule converts the ACL for the authorizer. An ACL with values that kserver does not know has no
// effect.
func (l aclLine) rule() acl.Binding {
	kind, _ := kmsg.ParseACLResourceType(l.Resource)
	pattern, _ := kmsg.ParseACLResourcePatternType(l.Pattern)
	op, _ := kmsg.ParseACLOperation(l.Operation)
	permission, _ := kmsg.ParseACLPermissionType(l.Permission)
	return acl.Binding{
		Resource: acl.Resource(kind), Name: l.Name, Pattern: acl.Pattern(pattern), Principal: l.Principal, Host: l.Host,
		Operation: acl.Operation(op), Permission: acl.Permission(permission),
	}
}
