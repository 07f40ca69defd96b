package link

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kserver/internal/serial"
	"kserver/security/acl"
)

// A list of topics or transactional ids silently leaves out those that the link's user may not describe. Only a request for a name
// shows a denial. Names to which the same ACLs apply get the same response, so one of each kind stands for all.

// allNames is the permission for a name that has no ACL of its own.
const allNames = "all"

// probes has names to ask for, each with what the link's user needs Describe on if the source denies it.
type probes map[string]string

// probes returns a name of each kind. If it cannot read the ACLs, it also returns an error, and the names prove nothing.
func (s *source) probes(t *serial.Task) (topics, ids probes, _ error) {
	listed, err := s.acls(t, &omissions{})
	if errors.Is(err, errNoAuthorizer) {
		err = nil
	}
	for b := range listed {
		if b.Resource == acl.Topic && b.Permission == acl.Deny && expressions().MatchString(b.Name) {
			err = errors.New("one that denies seems to have a regular expression")
		}
	}
	if err != nil {
		err = fmt.Errorf("the source's ACLs may hide some: %w", err)
	}
	return probesFor(listed, acl.Topic), probesFor(listed, acl.TransactionalID), err
}

func probesFor(listed map[acl.Binding]bool, kind acl.Resource) probes {
	named, prefixes := probes{}, map[string]string{"": allNames}
	for b := range listed {
		switch {
		case b.Resource != kind:
		case b.Pattern == acl.Prefixed:
			prefixes[b.Name] = "the prefix " + b.Name
		case b.Name != acl.Wildcard:
			named[b.Name] = b.Name
		}
	}
	all := probes{"kserver.link.any": allNames} // a provider's own roles are not among the ACLs
	for prefix, needs := range prefixes {
		for _, c := range "_-0123456789abcdefghijklmnopqrstuvwxyz" {
			if name := prefix + string(c); named[name] == "" && prefixes[name] == "" { // so no more specific ACL applies to it
				all[name] = needs
				break
			}
		}
	}
	maps.Copy(all, named)
	return all
}

func (p probes) names() []string { return slices.Sorted(maps.Keys(p)) }

// check fails if the source denies any name, and says which permissions are missing.
func (p probes) check(hides string, denied func(name string) bool) error {
	var needs []string
	for name := range p {
		if denied(name) {
			needs = append(needs, p[name])
		}
	}
	switch {
	case len(needs) == 0:
		return nil
	case slices.Contains(needs, allNames):
		needs = []string{allNames}
	}
	slices.Sort(needs)
	return fmt.Errorf("the source %s from the link's user, which needs Describe on %s", hides, strings.Join(needs, ", "))
}
