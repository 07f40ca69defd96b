package main

import (
	"strings"
	"testing"
	"time"

	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/cmd/kserver/internal/restore"
	"kserver/engine/objstore/filestore"
)

// awaitPoint waits for a recovery point that is taken after the call, and returns the flag that selects it. Thinning keeps the first
// point of each second, so that one is after the call too.
func (u *bucketUser) awaitPoint() (at string) {
	u.t.Helper()
	now := time.Now().Truncate(time.Second).Add(time.Second)
	u.await("a recovery point", func() bool {
		points, err := backup.LoadPoints(u.t.Context(), filestore.New(u.dir)) // a new bucket has none
		if err == nil && points.Safe != nil && points.Safe.Taken.After(now) {
			at = " --at " + restore.PointTime(points.Safe.Taken)
		}
		return at != ""
	})
	return at
}

func TestMistakesAreUndoneManyPointsLater(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	u.startOne(words("--log.retention.check.interval.ms 50 --override log.initial.task.delay.ms=0")...)
	u.run(exitOK, words("topic create other --config remote.storage.enable=true")...)
	empty := u.awaitPoint()
	u.storeOrders("first", "second", "third")
	u.prints("first\n", words("consume orders --group billing -n 1")...)
	before := u.awaitPoint()
	u.run(exitOK, words("config set topic orders retention.ms=1")...)
	u.awaitListed("orders", 3, func(_ *restore.Report, t *restore.Topic) bool { return t.Start(0) == 3 })
	u.run(exitOK, words("config unset topic orders retention.ms")...)
	u.run(exitOK, words("produce orders --value fourth")...)
	u.run(exitOK, words("group reset-offsets billing --topic orders --to-latest --execute")...)
	for range 3 {
		u.awaitPoint()
	}

	u.contains(exitOK, "restore topic orders --as newest", "Older recovery points have records that this restore lacks: orders 3 (--at ")
	u.says("Restored.", words("restore topic orders --as old"+before)...)
	u.prints("first\nsecond\nthird\n", words("consume old --exit-at-end")...)
	u.prints("orders,0,1\n", words("restore offsets billing"+before)...)
	u.prints("orders,0,4\n", words("restore offsets billing")...)
	u.fails(exitFailed, "the oldest recovery point is that of", words("restore topic orders --as older --at 9h")...)
	u.contains(exitFailed, "restore topic orders --as older"+empty, "another recovery point has 3 deleted records of orders: --at ")
	u.fails(exitFailed, "nobody", words("restore offsets nobody"+before)...)
	u.fails(exitUsage, "--at needs --as", words("restore topic orders"+before)...)
	u.fails(exitUsage, "in the future", words("restore list --at 2200-01-01T00:00:00Z")...)

	// Only the older points need these objects, and verify reads them too.
	var id manifest.Partition
	u.awaitListed("orders", 4, func(_ *restore.Report, t *restore.Topic) bool { id.TopicID = t.ID; return true })
	segments := manifest.TopicPrefix(id.TopicID) + "0/*.log"
	oldest := u.glob(segments)[0]
	flip(t, oldest)
	u.run(exitFailed, "restore", "verify")
	flip(t, oldest)
	u.says("Verified.", "restore", "verify")

	u.run(exitOK, words("config set broker default remote.log.backup.retention.ms=0")...)
	u.await("the erasure", func() bool { return !u.has(segments, "first") && !u.has(segments, "third") })
	u.contains(exitOK, "restore list", "Recovery points: 1.")
	u.says("Verified.", "restore", "verify")
}

// TestRestoreClusterAtAnOlderPoint returns to the time before a deployment, but keeps the ACLs of today.
func TestRestoreClusterAtAnOlderPoint(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne()
	u.storeOrders("good")
	u.run(exitOK, words("topic create prices --config cleanup.policy=compact")...)
	u.run(exitOK, words("produce prices --key tea --value 1")...)
	u.run(exitOK, words("topic create table --config cleanup.policy=compact")...)
	u.run(exitOK, words("produce table --key k --value v")...)
	u.run(exitOK, words("acl add --user ann --topic orders read")...)
	u.prints("good\n", words("consume orders --group billing -n 1")...)
	u.await("the ACL", func() bool { return u.has("backup/metadata/*", "User:ann") })
	before := u.awaitPoint()

	u.run(exitOK, words("produce orders --value bad")...)
	u.prints("bad\n", words("consume orders --group billing -n 1")...)
	u.run(exitOK, words("topic delete prices")...)
	u.run(exitOK, words("topic create prices --config cleanup.policy=compact")...)
	u.run(exitOK, words("produce prices --key tea --value 2")...)
	u.run(exitOK, words("config set topic table cleanup.policy=delete remote.storage.enable=true")...)
	u.run(exitOK, words("acl remove --user ann --topic orders read")...)
	u.run(exitOK, words("acl add --user bob --topic orders read")...)
	u.await("the ACL", func() bool { return u.has("backup/metadata/*", "User:bob") })
	after := u.awaitPoint()
	u.lose(node)

	u.startOne()
	u.leavesBucket(func() {
		u.contains(exitOK, "restore cluster --dry-run"+before, "Later recovery points, which this restore gives up")
	})
	u.contains(exitOK, "restore cluster"+before, "topic prices was deleted and created again after the recovery point",
		"topic prices is back under today's ACLs", "topic table gets cleanup.policy=compact")
	u.prints("v\n", words("consume table --exit-at-end")...)
	u.prints("good\n", words("consume orders --exit-at-end")...)
	u.prints("1\n", words("consume prices --exit-at-end")...)
	u.run(exitOK, words("produce orders --value next")...)
	u.prints("next\n", words("consume orders --group billing -n 1")...)
	if acls, _ := u.run(exitOK, "acl", "list"); strings.Contains(acls, "ann") || !strings.Contains(acls, "bob") {
		t.Errorf("the ACLs are not the newest:\n%s", acls)
	}
	u.awaitPoint()
	if listed, _ := u.run(exitOK, "restore", "list"); strings.Contains(listed, strings.TrimPrefix(after, " --at ")) {
		t.Errorf("a point that was given up is listed:\n%s", listed)
	}
	u.says("Verified.", "restore", "verify")
}
