package cli

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client/command"
	"kserver/security/acl"
)

// planACLs shows which rules would be added or removed, and which rights that wins and loses. Kafka has no dry run for
// this.
func (s *session) planACLs(ctx context.Context, rules []aclLine, add bool) error {
	if err := s.mayAlterCluster(ctx); err != nil {
		return err
	}
	all, err := s.describeACLs(ctx, (&aclFlags{}).describe())
	if err != nil {
		return err
	}
	done := "could be added"
	if !add {
		done = "could be removed"
	}
	part := command.NewPart("acl", "", done)
	changed := 0
	after := slices.Clone(all)
	for _, r := range rules {
		at := slices.Index(after, r)
		switch {
		case add && at >= 0:
			part.Changes = append(part.Changes, command.Change{What: r.String(), Old: new("a rule"), New: new("a rule"), Note: "there already"})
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
	part.Title = fmt.Sprintf("%s %s", count(changed, "rule"), done)
	rights := command.NewPart("rights", "", "would change")
	rights.Title = "what the rules allow then"
	rights.Changes = append(rights.Changes, compareRights(rules, all, after)...)
	plan := command.Plan{part}
	if len(rights.Changes) > 0 {
		plan = append(plan, rights)
	}
	return s.showPlan(plan, plan)
}

// String says a rule in words.
func (l aclLine) String() string {
	text := l.Permission + " " + l.Principal
	if l.Host != acl.Wildcard {
		text += " at " + l.Host
	}
	return text + " " + l.Operation + " on " + l.on()
}

// on names the resource of a rule.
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

// compareRights says what all rules together allow those whom the changed ones are for, before and after. Super users and
// allow.everyone.if.no.acl.found do not count: brokers do not tell of them.
func compareRights(rules, before, after []aclLine) []command.Change {
	var a acl.Authorizer
	old, now := ruleSet(before), ruleSet(after)
	var changes []command.Change
	seen := make(map[string]bool)
	for _, l := range rules {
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
		host, _ := netip.ParseAddr(l.Host) // of no host when the rule is for all
		who := acl.Asker{Type: kind, Name: name, Host: host}
		c := command.Change{What: what, Old: rights(a.Permitted(&old, &who, r.Resource, r.Name), r.Resource), New: rights(a.Permitted(&now, &who, r.Resource, r.Name), r.Resource)}
		if deref(c.Old) == deref(c.New) {
			c.Note = "the same: other rules decide"
		}
		changes = append(changes, c)
	}
	return changes
}

// rights names the operations that are allowed, nil when none is.
func rights(allowed acl.Operations, kind acl.Resource) *string {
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

// ruleSet makes rules ready for questions.
func ruleSet(lines []aclLine) (set acl.Set) {
	for i, l := range lines {
		var id acl.ID
		binary.BigEndian.PutUint64(id[:], uint64(i))
		set = set.With(id, l.rule())
	}
	return set
}

// rule is the rule that a line shows. What kserver does not know is a rule that decides nothing.
func (l aclLine) rule() acl.Rule {
	kind, _ := kmsg.ParseACLResourceType(l.Resource)
	pattern, _ := kmsg.ParseACLResourcePatternType(l.Pattern)
	op, _ := kmsg.ParseACLOperation(l.Operation)
	permission, _ := kmsg.ParseACLPermissionType(l.Permission)
	return acl.Rule{
		Resource: acl.Resource(kind), Name: l.Name, Pattern: acl.Pattern(pattern), Principal: l.Principal, Host: l.Host,
		Operation: acl.Operation(op), Permission: acl.Permission(permission),
	}
}
