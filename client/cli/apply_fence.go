package cli

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"kserver/client"
	"kserver/security/acl"
)

// fence holds the values of --prefix, and decides what a team's file may change, although an administrator's job applies it. What the
// file may not list, --prune does not delete either. An empty fence allows everything. No method sends a request.
//
// Inside the fence are:
//
//   - the topics with a prefix, and their settings, none of which names another resource;
//   - the ACLs that allow any principal to use topics, groups and transactional ids with a prefix;
//   - the users with a prefix, except super users, and those who may manage something outside it;
//   - the files with a prefix in --password-dir.
//
// Denials are outside, because they could lock administrators out, and an administrator's denials must stay. So are all quotas.
type fence []string

// teamResources are the types of the resources that can have a team's prefix.
var teamResources = []string{"topic", "group", "transactional_id"}

// validate refuses prefixes that cannot be meant for a team, and values of --prune that are outside any fence.
func (f fence) validate(prune []string) error {
	if f.exists() && slices.Contains(prune, "quotas") {
		return client.Usagef("--prune quotas cannot be combined with --prefix: only an administrator sets quotas")
	}
	for _, prefix := range f {
		switch {
		case prefix == "": // such as a variable that is not set
			return client.Usagef("--prefix is empty, and would match all names")
		case strings.ContainsAny(prefix, "*,"):
			return client.Usagef("--prefix takes no pattern or list: give the beginning of the names, and repeat the flag for more")
		case coversInternalTopics(prefix):
			return client.Usagef("--prefix %s would cover internal topics or %s", prefix, schemasTopic)
		}
	}
	return nil
}

func coversInternalTopics(prefix string) bool {
	asKafkaCompares := strings.ReplaceAll(prefix, ".", "_") // a topic .schemas keeps _schemas from being created
	return strings.HasPrefix(asKafkaCompares, "__") || strings.HasPrefix(schemasTopic, asKafkaCompares)
}

// exists reports whether the fence restricts anything.
func (f fence) exists() bool { return len(f) > 0 }

// String returns the prefixes for a sentence.
func (f fence) String() string { return strings.Join(f, " or ") }

// check returns an error for each entry of the file that is outside the fence.
func (f fence) check(m *Manifest, passwordDir string) error {
	if !f.exists() {
		return nil
	}
	var outside tally
	refuse := func(where, what string, reason error) {
		if reason != nil {
			outside.add(fmt.Errorf("%s: %s: %w", where, visible(what), reason))
		}
	}
	for _, t := range m.Topics {
		refuse(t.Where, "topic "+t.Name, f.checkName(t.Name))
	}
	for _, u := range m.Users {
		refuse(u.where, "user "+u.Name, f.checkUser(u, passwordDir))
	}
	for _, entry := range m.ACLs {
		lines, _ := entry.lines() // ParseManifest has checked it
		for _, l := range lines {
			refuse(entry.where, l.String(), f.checkACL(l))
		}
	}
	for _, q := range m.Quotas {
		refuse(q.where, "quota of "+q.Entity.String(), errOutside("only an administrator sets quotas"))
	}
	if len(outside.errs) > 0 {
		outside.add(errors.New("nothing was changed"))
	}
	return outside.err()
}

func errOutside(format string, args ...any) error {
	return fmt.Errorf("outside --prefix: "+format, args...)
}

func (f fence) checkName(name string) error {
	if f.exists() && !hasAnyPrefix(name, f) {
		return errOutside("the name must begin with %s", f)
	}
	return nil
}

func (f fence) checkACL(l aclLine) error {
	switch {
	case !f.exists():
		return nil
	case !slices.Contains(teamResources, l.Resource):
		return errOutside("the resource must be a topic, a group or a transactional id")
	case l.Permission != "allow":
		return errOutside("only an administrator denies access")
	case l.Resource == "group" && (l.Operation == "alter_configs" || l.Operation == "all"):
		return errOutside("a group's settings can name another team's dead-letter topic; give read, describe or delete")
	}
	return f.checkName(l.Name) // no prefix has a *, so this refuses the wildcard too
}

// checkUser keeps the file from naming the other secrets of the job that applies it.
func (f fence) checkUser(u manifestUser, passwordDir string) error {
	switch {
	case u.PasswordEnv != nil:
		return errOutside("a password cannot come from a variable; give password_file")
	case u.PasswordFile == nil, u.inSecret && passwordDir == "": // nothing is read
	case passwordDir == "":
		return errOutside("password_file needs --password-dir")
	case !filepath.IsLocal(*u.PasswordFile) || f.checkName(filepath.Clean(*u.PasswordFile)) != nil:
		return errOutside("the password's file must be in --password-dir, and its name must begin with %s", f)
	}
	return f.checkName(u.Name)
}

// checkPrivileges refuses a user whose password would open the whole cluster, or may do so. The file may not even compare it.
func (f fence) checkPrivileges(name string, a *userAccess) error {
	switch {
	case !f.exists():
		return nil
	case a.superUsersUnknown != nil:
		return fmt.Errorf("--prefix sets no passwords here: %w", a.superUsersUnknown)
	case !a.deniesByDefault:
		return errors.New("--prefix sets no passwords here: without an authorizer, or with " + allowEveryoneKey +
			"=true, a user has access outside the prefix")
	case a.whyReserved(name) != "":
		return errOutside("%s", a.whyReserved(name))
	}
	return nil
}

// checkPermissions refuses a user who may do more outside the fence than use what others have shared with it. The team would get that
// with the password. Sharing must not count, or it would take the user away from its team.
func (f fence) checkPermissions(name string, a *userAccess) error {
	for _, l := range f.grantedOutside(name, a) {
		if !l.onlyShares() {
			return errOutside("only an administrator changes it, with kserver user, because of the ACL %s", visible(l.String()))
		}
	}
	return nil
}

// onlyShares reports whether the ACL lets clients use, but not manage, resources that may be one team's.
func (l aclLine) onlyShares() bool {
	uses := slices.Contains([]string{"read", "write", "describe", "describe_configs"}, l.Operation)
	return uses && slices.Contains(teamResources, l.Resource) && l.Name != acl.Wildcard && !coversInternalTopics(l.Name)
}

// grantedOutside returns the ACLs outside the fence that allow a user something.
func (f fence) grantedOutside(name string, a *userAccess) []aclLine {
	return slices.DeleteFunc(a.of(name).acls, func(l aclLine) bool { return l.Permission != "allow" || f.checkACL(l) == nil })
}

// checkNewUser refuses a user through which the team would escape the quotas of its other users.
func (f fence) checkNewUser(name string, a *userAccess) error {
	if !f.exists() {
		return nil
	}
	limited := false
	for _, q := range a.quotas {
		coversAllClients := q.Entity.ClientID == nil || *q.Entity.ClientID == defaultEntity
		if deref(q.Entity.User) == name && coversAllClients {
			return nil
		}
		user := deref(q.Entity.User)
		namedAfterTeam := func(prefix string) bool { return user == strings.TrimRight(prefix, "-._") } // shop for shop-
		limited = limited || hasAnyPrefix(user, f) || (user != "" && slices.ContainsFunc(f, namedAfterTeam))
	}
	if limited {
		return errOutside("other users of the team have quotas, so an administrator must first set one for this user")
	}
	return nil
}

func hasAnyPrefix(name string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}
