package configs

import (
	"fmt"
	"slices"
	"strings"

	"kserver/security/acl"
)

// GroupsClaim is the key that names the claim of an OAuth token with the user's groups.
const GroupsClaim = "sasl.oauthbearer.groups.claim.name"

// claimPath refuses JSONPath, which other products take. It would match no claim, and so give nobody a group.
type claimPath struct{}

func (claimPath) String() string { return "names joined by dots" }

func (claimPath) check(key string, v any) string {
	path := v.(string)
	if strings.HasPrefix(path, "$") || strings.ContainsAny(path, `[]"'*,`) || (path != "" && slices.Contains(strings.Split(path, "."), "")) {
		return invalidValue(key, path, "Give the name of one claim, or names joined by dots, such as realm_access.roles")
	}
	return ""
}

// oauth returns the listener's settings for tokens, or nil if it takes none.
func (s Security) oauth() *OAuth {
	if s.SASL != nil {
		for _, m := range s.SASL.Mechanisms {
			if m.OAuth != nil {
				return m.OAuth
			}
		}
	}
	return nil
}

// GroupsClaims returns the distinct values of GroupsClaim on those of the listeners that take tokens, in order. "" stands for none.
func (n *Network) GroupsClaims(listeners []Listener) (claims []string) {
	for _, l := range listeners {
		if o := n.Security[l.Name].oauth(); o != nil {
			claims = append(claims, o.GroupsClaim)
		}
	}
	slices.Sort(claims)
	return slices.Compact(claims)
}

// HasGroups reports whether a client of this node can have groups.
func (n *Network) HasGroups() bool {
	return slices.ContainsFunc(n.GroupsClaims(n.Listeners), func(claim string) bool { return claim != "" })
}

// checkGroups refuses listeners that take the same tokens but find other groups in them: a user could choose the listener on which a
// denial does not apply.
func (p *parser) checkGroups(b *Broker) {
	n, first := &b.Network, map[string]string{} // by issuer
	for _, l := range slices.Concat(n.Listeners, n.Controller) {
		o := n.Security[l.Name].oauth()
		if o == nil {
			continue
		}
		other, seen := first[o.Issuer]
		if !seen {
			first[o.Issuer] = l.Name
		} else if n.Security[other].oauth().GroupsClaim != o.GroupsClaim {
			p.fail(GroupsClaim, fmt.Sprintf("differs between the listeners %s and %s, which take tokens of the same issuer", other, l.Name),
				"set it once, without the prefix of a listener")
		}
	}
	isGroup := func(s acl.Principal) bool { return s.Type == acl.GroupType }
	if b.Roles.Broker && !p.withoutSecrets && !n.HasGroups() && slices.ContainsFunc(b.SuperUsers, isGroup) {
		p.noticeOnce("super.users names a group, but no client has one: that needs OAUTHBEARER and %s", GroupsClaim)
	}
}
