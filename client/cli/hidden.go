package cli

import (
	"slices"
	"strings"

	"kserver/client"
	"kserver/security/acl"
)

// probeNames returns names of a kind of resource, with what each stands for. A caller that may describe these may describe all:
// there is one for each ACL, and unnamed, which only a wildcard matches. No longer prefix matches any of them.
func probeNames(acls []aclLine, kind string) (probes map[string]string, unnamed string, err error) {
	acls = slices.DeleteFunc(slices.Clone(acls), func(l aclLine) bool {
		return l.Resource != kind || l.Pattern != "prefixed" && l.Name == acl.Wildcard
	})
	var names []string
	for _, l := range acls {
		names = append(names, l.Name)
	}
	slices.Sort(names)
	extend := func(prefix string) string {
		for _, c := range "-0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" {
			longer := prefix + string(c)
			if at, _ := slices.BinarySearch(names, longer); at == len(names) || !strings.HasPrefix(names[at], longer) {
				return longer + "probe"
			}
		}
		return ""
	}
	unnamed = extend("")
	probes = map[string]string{unnamed: strings.ReplaceAll(kind, "_", " ") + "s that no ACL names"}
	for _, l := range acls {
		if l.Pattern == "prefixed" {
			probes[extend(l.Name)] = l.on()
		} else {
			probes[l.Name] = l.on()
		}
	}
	if _, failed := probes[""]; failed {
		return nil, "", client.Failf(client.ExitFailed, "cannot tell whether ACLs hide names: their prefixes leave no name to test")
	}
	return probes, unnamed, nil
}
