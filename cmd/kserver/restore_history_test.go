//go:build e2e

package main

import (
	"encoding/json"
	"path/filepath"
	"regexp"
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

	u.says("Restored.", words("restore topic orders --as all")...)
	u.prints("first\nsecond\nthird\nfourth\n", words("consume all --exit-at-end")...)
	u.says("Restored.", words("restore topic orders --as old"+before)...)
	u.prints("first\nsecond\nthird\n", words("consume old --exit-at-end")...)
	u.prints("orders,0,1\n", words("restore offsets billing"+before)...)
	u.prints("orders,0,4\n", words("restore offsets billing")...)
	u.fails(exitFailed, "the oldest recovery point is that of", words("restore topic orders --as older --at 9h")...)
	u.contains(exitFailed, "restore topic orders --as older"+empty, "has no records of a topic orders")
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

// wayBack runs a command that loses records, and returns the restore that it prints, for a copy with the given name.
func (u *bucketUser) wayBack(mistake, name string) string {
	u.t.Helper()
	stdout, stderr := u.run(exitOK, words(mistake)...)
	match := regexp.MustCompile(`run kserver (restore topic \S+ --as) NAME( --at \S+)? before `).FindStringSubmatch(stdout + stderr)
	if match == nil {
		u.t.Fatalf("kserver %s names no way back:\n%s%s", mistake, stdout, stderr)
	}
	return match[1] + " " + name + match[2]
}

// awaitReported waits until the commands name a recovery point that is taken after the call.
func (u *bucketUser) awaitReported() {
	now := time.Now()
	u.await("a report of a recovery point", func() bool {
		var health struct {
			Backup struct {
				Point struct{ Taken time.Time } `json:"recovery_point"`
			}
		}
		_, stdout, _ := u.execute("cluster", "health", "-o", "json")
		return json.Unmarshal([]byte(stdout), &health) == nil && health.Backup.Point.Taken.After(now)
	})
}

func TestPrintedCommandsUndoMistakes(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne(words("--log.retention.check.interval.ms 50 --override log.initial.task.delay.ms=0 --log.cleaner.backoff.ms 50")...)
	u.storeOrders("first", "second")
	u.run(exitOK, words("topic create table -c cleanup.policy=compact -c min.compaction.lag.ms=3600000 -c segment.ms=1 "+
		"-c min.cleanable.dirty.ratio=0")...)
	for _, value := range []string{"1", "2", "3"} {
		u.run(exitOK, words("produce table --key k --value "+value)...)
	}
	u.awaitReported()
	trimmed := u.wayBack("topic delete-records orders --before 1", "trimmed")
	compacted := u.wayBack("topic alter table -c min.compaction.lag.ms=0", "uncompacted")
	u.await("the compaction", func() bool {
		stdout, _ := u.run(exitOK, words("consume table --exit-at-end")...)
		return !strings.Contains(stdout, "1")
	})
	u.awaitReported()
	expired := u.wayBack("topic alter orders -c retention.ms=1", "expired")
	u.awaitListed("orders", 2, func(_ *restore.Report, t *restore.Topic) bool { return t.Start(0) == 2 })

	// A record that is deleted before its upload leaves a gap.
	u.run(exitOK, words("config set topic orders retention.ms=-1 remote.log.copy.disable=true")...)
	u.run(exitOK, words("produce orders --value lost")...)
	deleteRecordsBefore(t, node.address, 3)
	u.run(exitOK, words("config unset topic orders remote.log.copy.disable")...)
	u.run(exitOK, words("produce orders --value last")...)
	u.awaitStored("orders", 4)

	for name, command := range map[string]string{"trimmed": trimmed, "expired": expired} {
		u.contains(exitOK, command, "Restored with gaps.", "the copy lacks 1 offsets before 4")
		u.prints("first\nsecond\nlast\n", words("consume "+name+" --exit-at-end")...)
	}
	u.contains(exitOK, compacted, "Restored.", "It is not compacted")
	u.contains(exitOK, "config get topic uncompacted min.compaction.lag.ms", "9223372036854775807")
	u.prints("1\n2\n3\n", words("consume uncompacted --exit-at-end")...)
	u.says("Verified.", "restore", "verify")
}

func TestLessBackupRetentionIsALoss(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	u.startOne()
	u.storeOrders("first")
	u.awaitReported()
	const lower = "config set broker default remote.log.backup.retention.ms=7"
	u.contains(exitOK, lower+" --dry-run", "The backup of all topics loses the deleted records and recovery points that are older than 7 ms")
	u.run(exitOK, words("topic protect orders")...)
	u.contains(exitFailed, lower, "Topic orders matches orders")
	u.run(exitOK, words("config set broker default remote.log.backup.retention.ms=604800000")...)
	u.contains(exitFailed, "config unset broker default remote.log.backup.retention.ms", "Topic orders matches orders")
}

func TestUnsetBackupRetentionFollowsTheGracePeriod(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	u.startOne(words("--remote.log.delete.grace.ms 2000")...)
	u.storeOrders("first")
	u.run(exitOK, words("config set broker default remote.log.backup.retention.ms=86400000")...)
	u.awaitOutput("older than 2", words("config unset broker default remote.log.backup.retention.ms --dry-run")...)
}

func TestCopyNamesWhatItLacks(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	u.startOne()
	u.storeOrders("first", "second")
	u.awaitPoint()
	u.run(exitOK, words("topic delete-records orders --before 1")...)
	u.awaitListed("orders", 2, func(_ *restore.Report, t *restore.Topic) bool { return t.Start(0) == 1 })
	later := restore.PointTime(time.Now().Truncate(time.Second).Add(30*time.Second + time.Millisecond))
	u.contains(exitOK, "restore topic orders --as copy --dry-run --at "+later, "the bucket has no recovery point of "+later)
	u.run(exitOK, words("topic delete orders")...)
	u.contains(exitOK, "restore topic orders --dry-run", "only --as NAME brings those back")
}

func TestRestoreAtAPointWithFewerPartitions(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne()
	u.storeOrders("early")
	before := u.awaitPoint()
	u.run(exitOK, words("topic alter orders --partitions 2")...)
	u.run(exitOK, words("produce orders -p 1 --value late")...)
	u.awaitListed("orders", 1, func(_ *restore.Report, t *restore.Topic) bool { return len(t.Stored) == 2 && t.End(1) == 1 })
	u.contains(exitOK, "restore topic orders --as copy"+before, "copy 1 tiered")
	u.lose(node)

	u.startOne()
	u.contains(exitOK, "restore cluster --without copy"+before, "topic orders has 1 partitions again", "orders 1 tiered")
	u.contains(exitOK, "restore newer orders", "late")
	u.run(exitOK, words("topic alter orders --partitions 2")...)
	u.awaitPoint() // the new partition holds none back
	u.run(exitOK, words("produce orders -p 1 --value again")...)
	u.prints("again\n", words("consume orders -p 1 --exit-at-end")...)
	u.awaitPoint()
	u.says("Verified.", "restore", "verify")
}

func TestHealthFailsOnAStoreThatHasNeverWorked(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	u.dir = filepath.Join(u.dir, "missing")
	u.startOne()
	u.await("a failed health check", func() bool {
		code, stdout, _ := u.execute("cluster", "health")
		return code == exitFailed && strings.Contains(stdout, "no_bucket")
	})
}
