package link

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kserver/cluster/metadata"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/security/acl"
)

// syncACLs makes the copied ACLs equal to those of the source that concern the mirrors or their clients.
func (l *link) syncACLs(t *serial.Task, change metadata.LinkChange, c *catalog, s *survey) error {
	if !l.Settings.ACLs {
		s.notice("", "", "any ACLs of the source: --acls copies them")
		return nil
	}
	listed, err := l.source.acls(t, &s.omissions)
	if err != nil {
		return fmt.Errorf("cannot read the ACLs: %w (--acls=false does without them)", err)
	}
	l.noteUnseen(listed, c, s)
	noteUncovered(listed, s)
	weight := func(c metadata.ACLChange) int { return chunkBytes/recordsPerChange + c.Bytes() }
	hasGroups := l.m.cfg.Settings().Network.HasGroups()
	changes := l.withhold(l.planACLs(listed, s), noteUntranslated(listed, hasGroups, s), s)
	for _, change.ACLs = range chunks(changes, chunkBytes, weight) {
		if _, err := l.m.change(t, &change); err != nil {
			return fmt.Errorf("cannot copy the ACLs: %w (--acls=false does without them)", err)
		}
	}
	return nil
}

// noteUnseen names the selected topics and prefixes that only their ACLs show. The source may hide them from the link's user.
func (l *link) noteUnseen(listed map[acl.Binding]bool, c *catalog, s *survey) {
	const reason = "it has ACLs at the source, but the link's user does not see it: if it exists, allow Read and DescribeConfigs on it"
	unseen, visible := map[string]bool{}, slices.Sorted(maps.Keys(c.topics))
	for b := range listed {
		if b.Resource == acl.Topic && b.Name != acl.Wildcard && !covers(&b, visible) {
			unseen[b.Name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(unseen)) {
		if l.selects.topic(name) && !protocol.IsInternalTopic(name) {
			s.notice(name, "", reason)
		}
	}
}

// noteUncovered names the mirrors without any ACL. Kafka does not show whether it lets everyone use those.
func noteUncovered(listed map[acl.Binding]bool, s *survey) {
	const reason = "it has no ACL: if the source has allow.everyone.if.no.acl.found=true, add ACLs here for its clients and their groups"
	covering := map[acl.Binding]bool{}
	for b := range listed {
		if b.Resource == acl.Topic {
			covering[acl.Binding{Name: b.Name, Pattern: b.Pattern}] = true
		}
	}
	for _, name := range s.mirrored {
		covered := covering[acl.Binding{Name: name, Pattern: acl.Literal}] || covering[acl.Binding{Name: acl.Wildcard, Pattern: acl.Literal}]
		for i := 1; i <= len(name) && !covered; i++ {
			covered = covering[acl.Binding{Name: name[:i], Pattern: acl.Prefixed}]
		}
		if !covered && name != protocol.SchemasTopic {
			s.unselected.Add(operations.Reason{Topic: name, Reason: reason})
		}
	}
}

// noteUntranslated names the ACLs that cannot be translated. It returns those that deny.
func noteUntranslated(listed map[acl.Binding]bool, hasGroups bool, s *survey) (denials []acl.Binding) {
	for _, b := range slices.SortedFunc(maps.Keys(listed), acl.Binding.Compare) {
		switch reason := untranslatable(&b, hasGroups); {
		case reason == "":
		case b.Permission == acl.Deny:
			denials, s.aclsDiffer = append(denials, b), true
			s.notice("", "", describeACL(&b)+": "+reason+"; replace it at the source, or copy the permissions yourself")
		default:
			s.notice("", "", describeACL(&b)+": "+reason+"; add ACLs here for the users and names that it means")
		}
	}
	return denials
}

func describeACL(b *acl.Binding) string {
	return fmt.Sprintf("the ACL %s %.200s %s on %s %s %.200s", b.Permission, b.Principal, b.Operation, b.Pattern, b.Resource, b.Name)
}

func restricts(c metadata.ACLChange) bool { return c.Remove != (c.Permission == acl.Deny) }

// planACLs returns the changes in an order that never allows more than the state before or after them.
// It names the resources whose ACLs it leaves out.
func (l *link) planACLs(listed map[acl.Binding]bool, s *survey) []metadata.ACLChange {
	var changes []metadata.ACLChange
	// Only the brokers write these topics here, so they count as local, even before they exist.
	local := []string{protocol.ConsumerOffsetsTopic, protocol.TransactionStateTopic, protocol.ShareGroupStateTopic, protocol.SchemasTopic}
	mirrored := slices.DeleteFunc(slices.Clone(s.mirrored), func(name string) bool { return slices.Contains(local, name) })
	image, named := l.m.image(), map[operations.Reason]bool{}
	for t := range image.Topics() {
		local = append(local, t.Name)
	}
	slices.Sort(local)
	for _, b := range slices.SortedFunc(maps.Keys(listed), acl.Binding.Compare) {
		if image.ACLs().Has(b) {
			continue
		}
		if l.concerns(&b, mirrored, local) {
			changes = append(changes, metadata.ACLChange{Binding: b})
		} else if r := omittedACL(&b); !named[r] {
			named[r] = true
			s.unselected.Add(r)
		}
	}
	for id, b := range image.ACLs().All() {
		if !listed[*b] && id == l.ACLID(b) {
			changes = append(changes, metadata.ACLChange{Binding: *b, Remove: true})
		}
	}
	rank := map[bool]int{false: 1}
	slices.SortFunc(changes, func(a, b metadata.ACLChange) int {
		return cmp.Or(rank[restricts(a)]-rank[restricts(b)], a.Compare(b.Binding))
	})
	return changes
}

// omittedACL names the resource of an ACL on topics or groups.
func omittedACL(b *acl.Binding) operations.Reason {
	reason := fmt.Sprintf("%s ACLs on this name, which the link does not follow: add them here if they are needed", b.Pattern)
	if b.Resource == acl.Group {
		return operations.Reason{Group: b.Name, Reason: reason}
	}
	return operations.Reason{Topic: b.Name, Reason: reason}
}

// concerns reports whether clients of the mirrors may need an ACL. Any that denies may narrow a wildcard that allows.
// Both lists of topics are sorted.
func (l *link) concerns(b *acl.Binding, mirrored, local []string) bool {
	switch {
	case b.Permission == acl.Deny:
		return true
	case b.Resource == acl.Topic:
		forExcluded := b.Pattern == acl.Prefixed && l.selects.notTopics.mayMatchPrefix(b.Name)
		forFutureTopic := l.selects.topic(b.Name) && !covers(b, local) && !forExcluded
		return covers(b, mirrored) || forFutureTopic
	case b.Resource == acl.Group:
		return b.Pattern == acl.Prefixed || b.Name == "*" || l.selects.group(b.Name)
	}
	return true
}

// withhold moves the changes that an operator must decide to the notices. The source's administrators get no permission on this
// cluster. And once an application has moved here, taking its permissions away at the source must not lock it out.
// untranslated holds the denials that have no effect here.
func (l *link) withhold(changes []metadata.ACLChange, untranslated []acl.Binding, s *survey) []metadata.ACLChange {
	var moved []string
	image := l.m.image()
	// A missing denial must keep everything from widening, and a permission that stays must keep the denials that narrow it.
	undenied, unrevoked := map[acl.Resource]bool{}, map[acl.Resource]bool{}
	for t := range image.Topics() {
		if m := image.Mirror(t); m.SourceCluster == l.SourceCluster && m.State != operations.Mirroring {
			moved = append(moved, t.Name)
		}
	}
	return slices.DeleteFunc(changes, func(c metadata.ACLChange) bool {
		what := describeACL(&c.Binding)
		if c.Remove {
			what = "the removal of " + what
		}
		forClients := c.Resource == acl.Topic || c.Resource == acl.Group || c.Resource == acl.TransactionalID
		switch shared := len(moved) > 0 && (c.Resource != acl.Topic || covers(&c.Binding, moved)); {
		case !forClients && c.Operation != acl.IdempotentWrite:
			what += ": add it here if it is needed"
		case !restricts(c) && slices.ContainsFunc(untranslated, func(d acl.Binding) bool { return mayNarrow(&d, &c.Binding) }):
			s.fault("", "", errors.New(what+": a denial that cannot be translated may narrow it; replace that, or make this change yourself"))
			return true
		case restricts(c) && shared || !restricts(c) && (undenied[c.Resource] || c.Remove && unrevoked[c.Resource]):
			undenied[c.Resource], unrevoked[c.Resource] = undenied[c.Resource] || !c.Remove, true
			what, s.aclsDiffer = what+": applications have moved here, so make the change yourself if it is meant for them too", true
		default:
			return false
		}
		s.notice("", "", what)
		return true
	})
}

// covers reports whether an ACL applies to one of the sorted names.
func covers(b *acl.Binding, names []string) bool {
	i, found := slices.BinarySearch(names, b.Name)
	if b.Pattern == acl.Prefixed {
		return i < len(names) && strings.HasPrefix(names[i], b.Name)
	}
	return found || b.Name == "*" && len(names) > 0
}
