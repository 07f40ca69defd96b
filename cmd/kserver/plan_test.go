//go:build e2e

package main

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/configs"
)

// plans runs a command line twice with --dry-run: it has to print want both times, because it changes nothing.
func (u user) plans(want string, args ...string) {
	u.t.Helper()
	for range 2 {
		u.prints(want, append(args, "--dry-run")...)
	}
}

// TestPlans checks that --dry-run prints what a command would change, and changes nothing.
func TestPlans(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.plans("topic t could be created, 2 partitions, 1 replica each\n  retention.ms  604800000 -> 1000\n", "topic", "create", "t", "-p", "2", "-c", "retention.ms=1000")
	u.fails(client.ExitFailed, "no_such_key", "topic", "create", "t", "-c", "no_such_key=1", "--dry-run")
	u.run(exitOK, "topic", "create", "t", "-p", "2", "-c", "retention.ms=1000")
	u.run(exitOK, "produce", "t", "-p", "0", "--file", u.file("1\n2\n3\n"))

	u.plans("topic t could be altered\n  partitions        2 -> 5\n  compression.type  producer -> zstd   (from: default)\n  retention.ms      1000 -> 604800000  (from: default)\n"+
		"  New records may go to another partition than earlier ones with the same key.\n",
		"topic", "alter", "t", "-p", "5", "-c", "compression.type=zstd", "--unset", "retention.ms")
	u.fails(client.ExitFailed, "topic t", "topic", "alter", "t", "-p", "1", "--dry-run")
	u.plans("topic t: 1 setting could be changed\n  retention.ms  1000 -> 2000\n", "config", "set", "topic", "t", "retention.ms=2000")
	u.plans("topic t: 1 setting could be changed\n  retention.ms  1000 -> 604800000  (from: default)\n", "config", "unset", "topic", "t", "retention.ms")

	u.plans("user ann: 1 quota could be changed\n  producer_byte_rate  none -> 5000\n", "quota", "set", "--user", "ann", "producer_byte_rate=5000")
	u.run(exitOK, "quota", "set", "--user", "ann", "producer_byte_rate=5000")
	u.plans("user ann: 1 quota could be changed\n  producer_byte_rate  5000 -> none\n", "quota", "unset", "--user", "ann", "producer_byte_rate")
}

func TestPlansOfGroups(t *testing.T) {
	t.Parallel()
	address := startBroker(t)
	u := user{t, []string{cli.EnvBootstrap + "=" + address}}
	u.run(exitOK, "produce", "t", "--file", u.file("1\n2\n3\n"))
	u.run(exitOK, "consume", "t", "-g", "g", "-n", "2")
	u.plans("group g could be deleted\n  offsets of t  1 partition -> none\n  Consumers that join the group later start according to their auto.offset.reset.\n"+
		"  To be able to undo this, first save the output of kserver group reset-offsets g --all-topics --to-current --export.\n",
		"group", "delete", "g")
	u.fails(client.ExitNotFound, "there is no group nope", "group", "delete", "nope", "--dry-run")

	cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if fetches := cl.PollRecords(t.Context(), 1); fetches.Err() != nil {
		t.Fatal(fetches.Err())
	}
	u.fails(client.ExitFailed, "group g has members; stop them first", "group", "delete", "g", "--dry-run")
	if _, stderr := u.run(exitOK, "group", "reset-offsets", "g", "--topic", "t", "--to-earliest"); !strings.Contains(stderr, "the change would be refused now: group g is Stable with 1 member") {
		t.Error(stderr)
	}
	if _, stderr := u.run(exitOK, words("group reset-offsets new --topic t --to-latest")...); !strings.Contains(stderr, "skips 3 records") {
		t.Error(stderr)
	}
	text, _ := u.run(exitOK, "topic", "delete", "t", "--dry-run")
	if !strings.HasPrefix(text, "topic t could be deleted\n  partitions          1 -> none\n  records             3 -> none\n") ||
		!strings.Contains(text, "  offsets of group g  1 partition -> none\n  Group g is consuming the topic with 1 member.\n") {
		t.Error(text)
	}
	u.plans("topic nope does not exist\n", "topic", "delete", "nope", "--if-exists")
	u.fails(client.ExitNotFound, "there is no topic nope", "topic", "delete", "nope", "--dry-run")
}

func TestPlansOfRights(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t,
		configs.FlagSetting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		configs.FlagSetting("super.users", "User:ANONYMOUS"))}}
	u.plans("1 ACL could be added\n  allow User:ann write on topic orders  none -> a rule\neffective permissions\n  User:ann on topic orders  none -> write, describe\n",
		"acl", "add", "--user", "ann", "--topic", "orders", "write")
	u.run(exitOK, "acl", "add", "--user", "ann", "--topic", "orders", "write")
	u.run(exitOK, "acl", "add", "--user", "*", "--topic", "ord", "--prefixed", "write")
	u.plans("1 ACL could be removed\n  allow User:ann write on topic orders  a rule -> none\n"+
		"effective permissions\n  User:ann on topic orders  write, describe -> write, describe  (unchanged because of other ACLs)\n", "acl", "remove", "--user", "ann")
	u.plans("1 ACL could be added\n  deny User:ann all on all topics  none -> a rule\neffective permissions\n  User:ann on all topics  none -> none  (unchanged because of other ACLs)\n",
		"acl", "add", "--user", "ann", "--topic", "*", "--deny", "all")
	u.plans("0 ACLs could be removed\n", "acl", "remove", "--user", "bob")
	u.plans("user ann could log in\n  SCRAM-SHA-256  none -> the new password, hashed 8192 times\n  SCRAM-SHA-512  none -> the new password, hashed 8192 times\n", "user", "add", "ann")
	u.fails(client.ExitNotFound, "there is no user ann", "user", "remove", "ann", "--dry-run")
}

func TestPlansOfNodes(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.plans("0 features could be changed\n", "cluster", "features", "--latest")
	u.plans("1 feature could be changed\n  group.version  1 -> 0\n", "cluster", "features", "group.version=0", "--downgrade")
	u.plans("node 1 is already a voter\n", "cluster", "add", "1")
	u.fails(client.ExitFailed, "no other running broker", "cluster", "drain", "1", "--dry-run")
	u.fails(client.ExitFailed, "is still running", "cluster", "remove", "1", "--dry-run")
	u.fails(client.ExitNotFound, "the cluster has no node 7", "cluster", "remove", "7", "--dry-run")
	u.prints("node 7 is not registered as a broker\n", "cluster", "remove", "7", "--keep-voter")
}
