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
		{"acl add --user bob --topic a read", "--cluster alter"},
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
