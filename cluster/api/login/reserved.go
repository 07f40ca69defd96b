package login

import (
	"fmt"
	"slices"
	"strings"

	"kserver/cluster/configs"
	"kserver/protocol"
	"kserver/security/acl"
	"kserver/security/sasl"
)

// reservedNames keeps a token from becoming a super user or a node that logs in by other means. Whoever can choose a name at the
// identity provider would otherwise get the whole cluster. It cannot refuse every super user's name, because a super user may have
// nothing but a token. So it misses a name whose password or certificate only other nodes know.
type reservedNames struct {
	sasl.TokenVerifier
	logins *Logins
	cfg    *Config
}

// Verify implements sasl.TokenVerifier.
func (r reservedNames) Verify(token string) (sasl.Identity, error) {
	who, err := r.TokenVerifier.Verify(token)
	if err != nil {
		return who, err
	}
	owner := r.owner(who.User)
	if owner == "" {
		return who, nil
	}
	isNode, err := r.isOwnTokenUser(who.User)
	switch {
	case isNode:
		return who, nil
	case err != nil:
		return sasl.Identity{}, fmt.Errorf("%w: this node has no token of its own yet: %w", ErrUndecided, err)
	}
	return sasl.Identity{}, sasl.RefusePublicly("a token cannot log in as %s, because that is the name of %s", who.User, owner)
}

// owner describes who the name is reserved for, or returns "".
func (r reservedNames) owner(name string) string {
	super := r.logins.isSuperUser(name)
	switch {
	case super && name == protocol.Anonymous.Name:
		return "a super user who needs no login"
	case super && (r.inSettings(name) || r.cfg.Image().HasScramUser(name)):
		return "a super user with a password or a keytab"
	case super && strings.Contains(name, "=") && r.takesCertificates():
		return "a super user with a certificate"
	case r.cfg.NodePrincipals != nil && slices.Contains(r.cfg.NodePrincipals(), protocol.UserType+":"+name):
		return "a node"
	}
	return ""
}

func (l *Logins) isSuperUser(name string) bool {
	return slices.Contains(l.superUsers, acl.Principal{Type: protocol.UserType, Name: name})
}

// inSettings reports whether this node's settings have a password or a keytab for the name.
func (r reservedNames) inSettings(name string) bool {
	has := func(m configs.Mechanism) bool {
		_, plain := m.Passwords[name]
		keytab := m.Kerberos != nil && strings.HasPrefix(strings.Replace(m.Kerberos.Principal, "@", "/", 1)+"/", name+"/")
		return plain || keytab || m.Own.User == name
	}
	for _, s := range r.cfg.Security {
		if s.SASL != nil && slices.ContainsFunc(s.SASL.Mechanisms, has) {
			return true
		}
	}
	return false
}

func (r reservedNames) takesCertificates() bool {
	for _, s := range r.cfg.Security {
		if s.SASL == nil && s.ClientAuth() != "none" {
			return true
		}
	}
	return false
}

// isOwnTokenUser reports whether this node logs in to other nodes with tokens for that name. The operator has then chosen to trust the
// name, and the other nodes will send it too. The error says why the node has no token.
func (r reservedNames) isOwnTokenUser(name string) (_ bool, missing error) {
	for _, s := range r.cfg.Security {
		token, err := sasl.CurrentToken(s.Login)
		if err != nil {
			missing = err
		} else if own, err := r.TokenVerifier.Verify(token); err == nil && own.User == name {
			return true, nil
		}
	}
	return false, missing
}
