//go:build e2e

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kserver/client/cli"
	"kserver/cluster/configs"
)

func TestMirrorRefusesChanges(t *testing.T) {
	t.Parallel()
	source, address, _ := linkSource(t)
	own := startBroker(t)
	u := user{t, []string{cli.EnvBootstrap + "=" + own}}
	u.run(exitOK, words("link create prod --topics orders --source "+address)...)
	for line, says := range map[string]string{
		"produce orders -v d":                                           "read-only mirror",
		"topic delete-records orders --before 0":                        "mirror",
		"topic alter orders --partitions 2":                             "Add the partitions at its source",
		"config set topic orders retention.ms=1":                        "takes retention.ms from its source",
		"link alter prod --config retention.ms=1":                       "takes retention.ms from its source",
		"link alter prod --source " + own:                               "another cluster",
		"link create prod --topics x --source " + address:               "exists already",
		"link create self --topics x --source " + own:                   "the source is this cluster",
		"link create file --topics x --source-config ../old.properties": "without a directory",
	} {
		if code, stdout, stderr := u.execute(words(line)...); code == exitOK || !strings.Contains(stdout+stderr, says) {
			t.Errorf("%s: exit code %d, and not %q:\n%s%s", line, code, says, stdout, stderr)
		}
	}
	u.awaitMirrored(3)
	source.run(exitOK, words("topic delete orders")...)
	u.awaitOutput("no such topic", words("link status prod")...)
	source.run(exitOK, "produce", "orders", "--file", source.file("1\n2\n3\n4\n"))
	u.awaitOutput("created again", words("link status prod")...)
	u.prints("a\nb\nc\n", words("consume orders -e")...)
	u.run(exitOK, words("topic delete orders")...)
	u.awaitMirrored(4)
}

func TestLinkThereAndBack(t *testing.T) {
	t.Parallel()
	a, addressA, _ := linkSource(t)
	addressB := startBroker(t)
	b := user{t, []string{cli.EnvBootstrap + "=" + addressB}}
	b.run(exitOK, words("link create prod --topics .* --source "+addressA)...)
	b.prints("a\n", words("consume orders --group billing -n 1")...)
	a.prints("a\nb\n", words("consume orders --group billing -n 2")...)
	a.prints("a\n", words("consume users --group gone -n 1")...)
	b.contains(exitFailed, "link promote prod", "group billing: it has older offsets of its own")
	b.run(exitOK, words("group delete billing")...)
	a.run(exitOK, words("group delete gone")...)
	b.contains(exitOK, "link promote prod", "group gone: topic users: the source no longer shows")
	b.run(exitOK, "produce", "orders", "--file", b.file("d\ne\n"))
	b.prints("c\nd\n", words("consume orders --group billing -n 2")...)
	a.run(exitOK, words("produce users -k k -v late")...)
	b.awaitOutput("past the cut in 1 topic", words("link status prod")...)
	b.contains(exitFailed, "link verify prod", "orders 0 equal", "users 0 different")
	b.run(exitOK, words("link delete prod")...)

	back := "link create prod --topics .* --source " + addressB
	a.contains(exitOK, back+" --dry-run", "mirrors no topic")
	a.contains(exitOK, back+" --failback", "mirrors 1 topic: orders", "topic users: partition 0 of the local topic has the offsets 3 to 3")
	a.awaitMirrored(5)
	a.contains(exitFailed, "link promote prod --topics orders", "topic users: the offsets of all groups wait")
	a.run(exitOK, words("link alter prod --exclude-topics users")...)
	a.run(exitOK, words("link promote prod --topics orders")...)
	a.run(exitOK, words("produce orders -v f")...)
	a.prints("e\nf\n", words("consume orders --group billing -n 2")...)
	a.prints("a\nb\nc\nd\ne\nf\n", words("consume orders -e")...)
	a.prints("a\nb\nc\nlate\n", words("consume users -e")...)
}

func TestLinkWithALogin(t *testing.T) {
	t.Parallel()
	source, ann := adminAndAnn(t)
	_, home, _ := strings.Cut(ann.environ[0], "=")
	files, _ := filepath.Glob(filepath.Join(home, ".config/kserver/profiles/*"))
	audit := filepath.Join(t.TempDir(), "audit.log")
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t,
		configs.FlagSetting("cluster.link.config.dir", filepath.Dir(files[0])), configs.FlagSetting("audit.log", audit),
		configs.FlagSetting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		configs.FlagSetting("super.users", "User:ANONYMOUS"))}}
	source.run(exitOK, words("produce orders -v a")...)
	const create = "link create prod --source-config ann.properties --topics orders --acls"
	needs := func(code int, says, acl string) {
		t.Helper()
		u.contains(code, create+" --dry-run", says)
		source.run(exitOK, words("acl add --user ann "+acl)...)
	}
	needs(exitFailed, "may hide groups", "--group * describe")
	needs(exitFailed, "Describe on the cluster", "--cluster describe")
	needs(exitOK, "sees no topic", "--topic orders describe")
	needs(exitOK, "Read on the topic", "--topic orders read")
	needs(exitOK, "DescribeConfigs on the topic", "--topic orders describe_configs")
	for _, acl := range []string{
		"bob --topic ord --prefixed read", "both --topic orders read", "eve --topic x read", "eve --cluster alter",
		"spy --topic ordinary --deny read", "app --group g --prefixed read", "app --group gold --deny read",
	} {
		source.run(exitOK, words("acl add --user "+acl)...)
	}
	u.run(exitOK, words("acl add --user both --topic orders read")...)
	u.contains(exitOK, create, "not copied: the ACL ALLOW User:eve ALTER")
	u.awaitMirrored(1)
	hasACL := func(name string) bool {
		list, _ := u.run(exitOK, "acl", "list")
		return strings.Contains(list, name)
	}
	if !hasACL("bob") || !hasACL("spy") || hasACL("eve") {
		t.Error("the wrong ACLs were copied")
	}
	u.run(exitOK, words("link delete prod --delete-mirrors")...) // the next link takes over its ACLs
	source.run(exitOK, words("acl remove --user both --topic orders read")...)
	source.run(exitOK, words("acl remove --user bob --topic ord --prefixed read")...)
	u.run(exitOK, words(create)...)
	u.awaitMirrored(1)
	u.run(exitOK, words("link failover prod --topics orders")...)
	source.run(exitOK, words("acl remove --user app")...)
	u.awaitOutput("the removal of the ACL ALLOW User:app", words("link status prod")...)
	if hasACL("bob") || !hasACL("gold") {
		t.Error("a removal must be followed before the promotion, and not after it")
	}
	source.run(exitOK, words("acl remove --user ann --cluster describe")...)
	u.awaitOutput("cannot read the ACLs", words("link status prod")...)
	if !hasACL("both") || !hasACL("ann") {
		t.Error("the link has removed a local ACL, or took a refusal for an empty list")
	}
	if lines, _ := os.ReadFile(audit); !strings.Contains(string(lines), "create prod") || strings.Contains(string(lines), "secret") {
		t.Errorf("the audit log has:\n%s", lines)
	}
}

func TestLinkWithALateStart(t *testing.T) {
	t.Parallel()
	source, address, _ := linkSource(t)
	source.run(exitOK, "produce", "old", "-i", "json", "--file",
		source.file(`{"value":"a","timestamp":1000}{"value":"b","timestamp":2000}{"value":"c"}`))
	source.prints("a\n", words("consume old --group billing -n 1")...)
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, words("link create prod --topics old --start-time 1h --source "+address)...)
	u.awaitMirrored(3)
	u.contains(exitFailed, "link promote prod", "group billing: it has not read the records before --start-time")
	u.prints("c\n", words("consume old -e")...)
}

// The source is gone when the mirror restarts, so only the disk knows where the log starts.
func TestMirrorKeepsItsStartOverAKill(t *testing.T) {
	t.Parallel()
	source, address, stop := linkSource(t)
	u := newBucketUser(t)
	node := u.startOne()
	u.run(exitOK, words("link create prod --topics orders --source "+address)...)
	u.awaitMirrored(3)
	source.run(exitOK, words("topic delete-records orders --before 2")...)
	source.run(exitOK, words("produce orders -v d")...)
	u.awaitMirrored(4)
	u.run(exitOK, words("link promote prod")...)
	node.kill()
	stop()
	u.ageHeartbeat()
	startAll(node)
	u.run(exitOK, words("produce orders -v e")...)
	u.prints("2\tc\n3\td\n4\te\n", words("consume orders -e --columns offset,value")...)
}
