//go:build e2e

package main

import (
	"io"
	"os"
	"strings"
	"testing"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/configs"
)

func openCluster(t *testing.T) user {
	return user{t, []string{cli.EnvBootstrap + "=" + startBroker(t, configs.FlagSetting(configs.AllowEveryone, "true"),
		configs.FlagSetting(configs.AuthorizerClass, "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))}}
}

func TestFirstACLWarns(t *testing.T) {
	t.Parallel()
	open := openCluster(t)
	closed, ann := adminAndAnn(t)
	for _, c := range []struct {
		user
		line  string
		warns bool
	}{
		{open, "link --topic a read --dry-run", true},
		{open, "link --topic a read", true},
		{open, "other --topic a read", false},
		{open, "link --topic a --prefixed read", true},
		{open, "link --topic ab read", false},
		{open, "link --topic * read", true},
		{open, "link --group a --deny read", true},
		{open, "* --cluster all", false},
		{open, "link --cluster describe", false},
		{closed, "ann --cluster alter", false},
		{ann, "link --topic * read", true}, // she may not read the setting
	} {
		if _, stderr := c.run(exitOK, words("acl add --user "+c.line)...); strings.Contains(stderr, "lock out") != c.warns {
			t.Errorf("%s: %q", c.line, stderr)
		}
	}
}

func TestApplyAndPurgeWarnOnAnOpenCluster(t *testing.T) {
	t.Parallel()
	u := openCluster(t)
	u.fails(exitOK, "lock out", "apply", "-f", u.file("acls: [{principal: 'User:ann', resource: topic, name: a, operations: [read]}]"))
	const opens = "the last ACL on topic a gives all users access"
	u.contains(client.ExitDrift, "apply --dry-run --prune acls -f "+u.file("acls: []"), opens)
	u.contains(exitOK, "user remove ann --purge", opens)
}

func TestFirstACLAsksOnATerminal(t *testing.T) {
	u := openCluster(t)
	defer func(in *os.File) { os.Stdin = in }(os.Stdin)
	for _, c := range []struct {
		topic, flag, typed string
		code               int
	}{{"declined", "", "n", exitFailed}, {"accepted", "", "y", exitOK}, {"forced", "--yes", "", exitOK}} {
		screen, terminal := openTerminal(t)
		if _, err := screen.WriteString(c.typed + "\n"); err != nil {
			t.Fatal(err)
		}
		os.Stdin = terminal
		code := run(words("acl add --user link read --topic "+c.topic+" "+c.flag), u.environ, terminal, terminal)
		terminal.Close()
		if text, _ := io.ReadAll(screen); code != c.code || strings.Contains(string(text), "Continue?") != (c.typed != "") {
			t.Errorf("%s: exit code %d: %s", c.topic, code, text)
		}
		if list, _ := u.run(exitOK, "acl", "list"); strings.Contains(list, c.topic) != (c.code == exitOK) {
			t.Errorf("%s: %s", c.topic, list)
		}
	}
}
