//go:build e2e

package main

import (
	"strings"
	"testing"
)

// The commands that an authorization error suggests make the denied command work.
func TestAuthorizationErrorsSuggestTheACL(t *testing.T) {
	t.Parallel()
	admin, ann := adminAndAnn(t)
	admin.run(exitOK, "topic", "create", "a", "b", "c", "d", "e")
	admin.run(exitOK, "produce", "c", "-v", "x")
	for _, c := range []struct{ line, want string }{
		{"topic create new", "--topic new create"},
		{"topic describe a", "--topic a describe describe_configs"},
		{"topic describe a b", "--topic b describe describe_configs"},
		{"produce a -v x", "--topic a write"},
		{"consume c -e", "--topic c read"},
		{"consume c -e -g readers", "--group readers read"},
		{"group delete readers --dry-run", "--group readers delete"},
		{"config set topic d retention.ms=1", "--topic d alter_configs"},
		{"topic delete-records a --before end --dry-run", "--topic a delete"},
		{"topic delete e", "--topic e delete"},
		{"quota list", "--cluster describe_configs"},
		{"acl list", "--cluster describe"},
	} {
		_, stderr := ann.run(exitFailed, strings.Fields(c.line)...)
		grant := "acl add --user ann " + c.want
		if !strings.HasSuffix(stderr, "kserver "+grant+"\n") || strings.Count(stderr, "acl add") != 1 {
			t.Errorf("%s: %s", c.line, stderr)
		}
		admin.run(exitOK, strings.Fields(grant)...)
		ann.run(exitOK, strings.Fields(c.line)...)
	}
}

func TestNobodyIsAdvisedToAskForTheWholeCluster(t *testing.T) {
	t.Parallel()
	admin, ann := adminAndAnn(t)
	admin.setPassword("bob", "secret")
	admin.run(exitOK, words("acl add --user ann --cluster describe describe_configs")...)
	acls := ann.file("acls: [{principal: 'User:bob', resource: topic, name: a, operations: [read]}]")
	passwords := ann.file("users: [{name: bob, password_file: " + ann.file("secret") + "}]")
	for _, line := range []string{
		"acl add --user bob --topic a read", "acl remove --user ann", "user remove bob", "user add eve --dry-run",
		"quota set --user ann producer_byte_rate=1", "config set broker default log.retention.ms=1", "topic protect a",
		"apply -f " + acls, "apply --dry-run -f " + acls, "apply -f " + passwords, "apply --dry-run -f " + passwords,
	} {
		_, stderr := ann.run(exitFailed, words(line)...)
		if !strings.Contains(stderr, "ask an administrator to run this command") || strings.Contains(stderr, "kserver acl add") {
			t.Errorf("%s: %s", line, stderr)
		}
	}
}

func TestGrantOfTheWholeClusterWarns(t *testing.T) {
	t.Parallel()
	u, _ := adminAndAnn(t)
	apply := func(resource string) string {
		return "apply -f " + u.file("acls: [{principal: 'User:bob', "+resource+"}]")
	}
	for line, warns := range map[string]bool{
		"acl add --user bob --cluster describe alter":                        true,
		"acl add --user bob --cluster alter_configs":                         true,
		"acl add --user Group:ops --cluster cluster_action":                  true,
		apply("resource: cluster, operations: [all]"):                        true,
		apply("resource: user, name: '*', operations: [create_tokens]"):      true,
		apply("resource: user, name: User:bob, operations: [create_tokens]"): false,
		"acl add --user bob --cluster --deny alter":                          false,
		"acl add --user bob --cluster describe create":                       false,
		"acl add --user bob --topic t alter":                                 false,
	} {
		for _, flag := range []string{" --dry-run", ""} {
			if _, _, stderr := u.execute(words(line + flag)...); strings.Contains(stderr, "amounts to the whole cluster") != warns {
				t.Errorf("%s%s: %q", line, flag, stderr)
			}
		}
	}
}
