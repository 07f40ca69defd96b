//go:build e2e

package main

import (
	"strings"
	"testing"

	"kserver/cluster/configs"
)

func TestPrintedPrincipalsAreInput(t *testing.T) {
	t.Parallel()
	u, ann := adminAndAnn(t)
	u.run(exitOK, words("topic create t")...)
	u.run(exitOK, words("acl add --user * --topic t all")...)
	u.run(exitOK, words("acl add --user User:ann --host /127.0.0.1 --topic t --deny all")...)
	ann.run(exitFailed, words("topic describe t")...)
	rule := func(principal string) {
		u.run(exitOK, "apply", "-f", u.file("acls: [{principal: '"+principal+"', resource: topic, name: t, operations: [read]}]"))
	}
	for _, principal := range []string{"User:User:ann", "Group:ops", "User:*"} {
		rule(principal)
		u.contains(exitOK, "acl remove --user "+principal, " "+principal)
	}
	rule("User:User:ann")
	u.contains(exitOK, "acl remove --dry-run --user User:ann all", "1 ACL", " User:ann")
	u.contains(exitOK, "acl remove --dry-run --user User:ann", "1 ACL")
	u.contains(exitOK, "acl remove --user User:ann", " User:User:ann", "1 other ACL")
	u.contains(exitOK, "acl remove --user User:ann", " User:ann")
	u.prints("[]\n", words("acl list -o json")...)
	u.contains(exitOK, "acl add --user urn:a --host shop --topic t read", "User:urn:a", "matches no client")
	u.contains(exitOK, "acl add --user ann --topic pay.* --deny all", "--prefixed")
	u.run(exitUsage, words("acl add --user User: --topic t read")...)

	u.contains(exitOK, "quota set --user User:ann producer_byte_rate=1", "user ann:")
	u.prints("", "apply", "-f", u.file("quotas: [{user: 'User:ann', limits: {producer_byte_rate: 1}}]"))
	u.contains(exitOK, "quota set --user User:User:ann producer_byte_rate=2", "user User:ann:")
	file, _ := u.run(exitOK, "export")
	u.prints("", "apply", "-f", u.file(file), "--prune", "quotas")
	u.prints("", "apply", "-f", u.file(strings.Replace(file, "User:User:", "User:", 1)), "--prune", "quotas") // as 0.5.0 exports it
	u.contains(exitOK, "quota unset --user User:ann producer_byte_rate", "user User:ann:")
	u.contains(exitOK, "quota unset --user User:ann producer_byte_rate", "user ann:")
	u.contains(exitOK, "quota set --user * producer_byte_rate=1", "<default>")

	for _, name := range []string{"bob", "User:bob"} {
		u.contains(exitOK, "user add User:"+name+" --password-file "+u.file("secret"), "user "+name+" can")
	}
	u.contains(exitOK, "user remove User:bob", "user User:bob removed")
	u.contains(exitOK, "user remove User:bob", "user bob removed")
}

func TestACLTableShowsWhatApplies(t *testing.T) {
	t.Parallel()
	u, _ := adminAndAnn(t)
	for _, rule := range []string{
		"ann --topic pay. --prefixed read", "* --topic * describe", "ann --topic pay.ledger --host 10.0.0.1 write",
		"bob --topic pay.ledger delete", "ann --topic pay.ledger --host 10.0.0.2 delete", "ann --topic other delete",
	} {
		u.run(exitOK, words("acl add --user "+rule)...)
	}
	const selected = " --topic pay.ledger --user ann --host 10.0.0.1"
	if table, _ := u.run(exitOK, words("acl list"+selected)...); strings.Count(table, "allow") != 3 || strings.Contains(table, "delete") {
		t.Error(table)
	}
	if list, _ := u.run(exitOK, words("acl list -o json"+selected)...); strings.Count(list, "allow") != 1 {
		t.Error(list)
	}
	u.contains(exitOK, "acl list --topic pay.led --prefixed", "read", "describe")
	u.contains(exitOK, "acl remove"+selected, "write", "2 other ACLs")
}

func TestGroupPrincipals(t *testing.T) {
	t.Parallel()
	u, _ := adminAndAnn(t)
	u.contains(exitOK, "acl add --user Group:ops --topic t --deny read", "Group:ops matches nobody, unless")
	u, _ = adminAndAnn(t, configs.FlagSetting(configs.GroupsClaim, "groups"))
	const group = "Group:/eu/data science, ops: night"
	if _, stderr := u.run(exitOK, "acl", "add", "--user", group, "--topic", "t", "read"); stderr != "" {
		t.Error(stderr)
	}
	u.says("allow "+group+" write", "acl", "add", "--user", group, "--topic", "t", "write", "--dry-run")
	u.says(group, "acl", "list", "--user", group)
	file, _ := u.run(exitOK, "export")
	u.prints("", "apply", "-f", u.file(file), "--prune", "acls")
	u.says(group, "acl", "remove", "--user", group)
	u.says(group, "apply", "-f", u.file(file))

	u.contains(exitOK, "acl add --user group:ops --topic t read", `only a user whose name is "group:ops"`)
	u.contains(exitOK, "quota set --user Group:ops producer_byte_rate=1", "groups have no quotas")
	u.run(exitUsage, words("acl add --user Group: --topic t read")...)
}
