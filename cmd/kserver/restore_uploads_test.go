//go:build e2e

package main

import (
	"os"
	"strings"
	"testing"
)

// TestRestoreDirectlyAfterTheDeletion deletes topics of which nothing has been uploaded yet.
func TestRestoreDirectlyAfterTheDeletion(t *testing.T) {
	t.Parallel()
	nodes, u := singleProcess(t, "1"), newBucketUser(t)
	u.configure(nodes)
	nodes[0].args = append(nodes[0].args, words("--remote.log.upload.max.delay.ms 3600000 --remote.log.backup.interval.ms 3600000 "+
		"--offsets.topic.num.partitions 3")...)
	startAll(nodes...)
	u.await("the backup of the metadata", func() bool { return u.has("backup/metadata/head", "cluster") })
	for topic, setting := range map[string]string{"orders": "remote.storage.enable=true", "prices": "cleanup.policy=compact"} {
		u.run(exitOK, "topic", "create", topic, "--config", setting)
		for _, values := range []string{"a\nb\n", "c\nd\n"} { // the second deletion must not be taken for the first
			u.run(exitOK, "produce", topic, "--key", "k", "--file", u.file(values))
			u.run(exitOK, "consume", topic, "--group", topic, "-n", "1")
			u.run(exitOK, "topic", "delete", topic)
			u.await("the deletion", func() bool {
				topics, _ := u.run(exitOK, "topic", "list")
				return !strings.Contains(topics, topic)
			})
			if _, warnings := u.run(exitOK, "restore", "topic", topic); strings.Contains(warnings, "topic "+topic) {
				t.Errorf("warnings: %s", warnings)
			}
		}
		u.prints("a\nb\nc\nd\n", "consume", topic, "--exit-at-end")
		u.prints("c\nd\n", "consume", topic, "--group", topic, "--exit-at-end")
	}
}

// TestRestoreRepeatsWorkWhoseOutputIsLost has offsets in the bucket that are newer than the recovery point.
func TestRestoreRepeatsWorkWhoseOutputIsLost(t *testing.T) {
	t.Parallel()
	nodes, u := singleProcess(t, "1"), newBucketUser(t)
	nodes[0].args = append(nodes[0].args, "--offsets.topic.num.partitions", "1")
	u.start(nodes)
	u.run(exitOK, words("topic create in --config remote.storage.enable=true")...)
	u.run(exitOK, words("topic create orders --config remote.storage.enable=true")...)
	u.run(exitOK, "produce", "in", "--file", u.file("a\nb\nc\n"))
	u.awaitStored("in", 3)
	transact(t, nodes[0].address, "output", "A") // the bucket never gets its commit
	u.prints("a\nb\n", words("consume in --group app -n 2")...)
	u.awaitStored("orders", 0)
	u.await("the group's offset", func() bool { return u.storedOffset("app", false) == 2 })
	nodes[0].destroy()
	u.ageHeartbeat()

	u.start(singleProcess(t, "2"))
	stdout, stderr := u.run(exitOK, "restore", "cluster")
	u.prints("a\n", words("consume in --group app -n 1")...)
	if !strings.Contains(stderr, "only newer offsets") || !strings.Contains(stdout, "NEWEST") {
		t.Errorf("the output does not tell of the repeated work:\n%s%s", stdout, stderr)
	}
}

// TestRestoreFromACopyOfDifferentTimes has a copy tool take the output of an application before the offsets.
func TestRestoreFromACopyOfDifferentTimes(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne()
	u.run(exitOK, words("topic create in --config cleanup.policy=compact")...)
	u.run(exitOK, "produce", "in", "--key", "k", "--file", u.file("a\nb\nc\n"))
	u.storeOrders("A")
	manifest := u.glob("topics/*/0/manifest")[0]
	early, err := os.ReadFile(manifest)
	u.must(err)
	u.run(exitOK, "produce", "orders", "--file", u.file("B\n"))
	u.prints("a\nb\n", words("consume in --group app -n 2")...)
	u.await("the recovery point", func() bool { return u.storedOffset("app", true) == 2 })
	u.lose(node)
	u.must(os.WriteFile(manifest, early, 0o600))

	u.says("Verified", "restore", "verify") // the point does not depend on the manifest
	u.must(os.Remove(u.glob("topics/*/0/*.log")[1]))

	const lacks = "topic orders: partition 0: the bucket lacks records of its recovery point"
	u.fails(exitFailed, lacks, "restore", "verify")
	for flag, next := range map[string]string{"--accept-damage": "a\n", "--newest-offsets": "c\n"} {
		u.startOne()
		u.fails(exitFailed, lacks, words("restore cluster --rehearse")...)
		u.run(exitOK, "restore", "cluster", "--rehearse", flag)
		u.prints(next, words("consume in --group app -n 1")...)
	}
}

// TestRestoreOfATopicIsRepeated may not commit the group's offset at first.
func TestRestoreOfATopicIsRepeated(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	u.startOne("--override", "super.users=User:root", "--override", "allow.everyone.if.no.acl.found=true")
	u.storeOrders("a", "b")
	u.prints("a\n", words("consume orders --group app -n 1")...)
	u.run(exitOK, words("topic delete orders")...)
	u.run(exitOK, words("acl add --user ANONYMOUS --group app describe")...)
	if _, warnings := u.run(exitOK, "restore", "topic", "orders"); !strings.Contains(warnings, "orders-0 at 1") {
		t.Errorf("the warnings are %q", warnings)
	}
	u.run(exitOK, words("acl add --user ANONYMOUS --group app read")...)
	u.says("Restored.", words("restore topic orders")...)
	u.prints("b\n", words("consume orders --group app -n 1")...)
	u.fails(exitFailed, "nothing to restore", words("restore topic orders")...)
}
