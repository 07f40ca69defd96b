//go:build e2e

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kserver/protocol"
)

func TestRestoreDryRuns(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne()
	u.storeOrders("a")
	u.run(exitOK, words("topic delete orders")...)
	u.awaitOutput("could be restored", words("restore topic orders --dry-run")...)
	u.prints("[]\n", words("topic list orders* -o json")...)
	u.says("Restored.", words("restore topic orders")...)
	u.await("the backup of the metadata", func() bool {
		list, _ := u.run(exitOK, words("restore list -o json")...)
		return strings.Contains(list, `"orders"`) && !strings.Contains(list, `"deleted"`)
	})
	u.lose(node)

	u.startOne()
	u.leavesBucket(func() { u.says("could be restored", words("restore cluster --dry-run")...) })
	u.prints("[]\n", words("topic list orders* -o json")...)
	u.says("Restored.", words("restore cluster")...)
}

func TestRestoreWarnsOfALostSnapshotOfSchemas(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne()
	u.run(exitOK, "topic", "create", protocol.SchemasTopic, "--config", "cleanup.policy=compact")
	u.run(exitOK, "produce", protocol.SchemasTopic, "--key", `{"keytype":"NOOP","magic":0}`, "--value", "{}")
	u.awaitStored(protocol.SchemasTopic, 1)
	u.lose(node)
	for _, part := range u.glob("backup/topics/*/0/*-*") {
		u.must(os.RemoveAll(filepath.Join(filepath.Dir(part), "head")))
	}
	u.startOne()
	u.fails(exitOK, "the ids of the lost schemas are unknown", "restore", "cluster", "--without", protocol.SchemasTopic)
}
