package configs

import (
	"fmt"
	"strings"

	"kserver/security/acl"
)

// SuperUsers is the key of the principals that may do everything.
const SuperUsers = "super.users"

// permissionKeys are the broker keys of principals and authorization.
var permissionKeys = []*Def{
	obeyed(String, "authorizer.class.name", "", notNull{}, ReadOnly,
		"Authorizer to use: "+standardAuthorizer+" enforces the ACLs stored in the cluster metadata. Empty disables authorization, so every request is allowed."),
	inert(Class, "principal.builder.class", defaultPrincipalBuilder, nil, PerBroker, notePrincipal,
		"Java class that builds the principal of a connection."),
}

// authorizerTable holds the keys that Kafka's authorizer reads. They are not broker keys in Kafka,
// so DescribeBroker omits them.
var authorizerTable = newTable([]*Def{
	obeyed(String, "super.users", "", notNull{}, ReadOnly,
		"Principals that are allowed every operation, as Type:Name separated by semicolons: User:admin;User:broker;Group:platform. Include the principals that brokers and controllers use to connect to each other."),
	obeyed(Boolean, "allow.everyone.if.no.acl.found", "false", nil, ReadOnly,
		"Whether all principals are allowed every operation on a resource that has no ACL."),
})

const (
	standardAuthorizer      = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	defaultPrincipalBuilder = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"
)

var zooKeeperAuthorizers = []string{"kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer"}

// buildAuthorizer returns the authorizer, or nil if every request is allowed.
func (p *parser) buildAuthorizer(superUsers []acl.Principal) *acl.Authorizer {
	switch p.text("authorizer.class.name") {
	case standardAuthorizer:
	case "":
		for _, d := range authorizerTable.sorted {
			if v, ok := p.values[d.Name]; ok {
				notice := fmt.Sprintf("%s: %s has no effect without authorizer.class.name=%s",
					v.setting.Where, v.setting.shown(false), standardAuthorizer)
				if d.Name == "super.users" {
					notice += ", except in kserver cluster recover"
				}
				p.notices = append(p.notices, notice)
			}
		}
		return nil
	default:
		p.fail("authorizer.class.name", "is not supported", "kserver cannot load Java classes; the only authorizer is "+standardAuthorizer)
		return nil
	}
	a := &acl.Authorizer{SuperUsers: superUsers}
	a.Open, _ = p.values["allow.everyone.if.no.acl.found"].parsed.(bool)
	return a
}

// buildSuperUsers reads super.users. Without an authorizer, an invalid entry names nobody, and does not stop the node.
func (p *parser) buildSuperUsers() (users []acl.Principal) {
	for text := range strings.SplitSeq(p.text("super.users"), ";") {
		if text = strings.TrimSpace(text); text == "" {
			continue
		}
		if principal, err := acl.ParsePrincipal(text); err == nil {
			users = append(users, principal)
		} else if p.text("authorizer.class.name") == standardAuthorizer {
			p.fail("super.users", "names "+err.Error(), "correct it")
		}
	}
	return users
}
