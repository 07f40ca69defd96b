//go:build e2e

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/tier/backup"
	"kserver/engine/objstore/filestore"
)

// lostAfterItsPoint loses a cluster whose application has gone on after the last recovery point: it has read and purged its input,
// and written its state and a new topic. An open transaction holds the next point back.
func lostAfterItsPoint(t *testing.T) *bucketUser {
	u := newBucketUser(t)
	node := u.startOne()
	u.run(exitOK, words("topic create state --config cleanup.policy=compact")...)
	u.storeOrders("a", "b", "c")
	u.run(exitOK, words("produce state --key count --value 1")...)
	u.prints("a\n", words("consume orders --group app -n 1")...)
	u.await("the recovery point", func() bool { return u.storedOffset("app", true) == 1 })
	transact(t, node.address, "output", "open")
	u.prints("b\n", words("consume orders --group app -n 1")...)
	u.run(exitOK, words("produce state --key count --value 2")...)
	deleteRecordsBefore(t, node.address, 2)
	u.run(exitOK, words("topic create late --config remote.storage.enable=true")...)
	u.run(exitOK, words("produce late --value x --header h=v")...)
	u.await("the offset", func() bool { return u.storedOffset("app", false) == 2 })
	u.awaitUploaded("state", 2)
	u.awaitUploaded("late", 1)
	u.says("recovery point: ", "cluster", "health")
	u.lose(node)
	return u
}

func TestRestoreReturnsToOnePoint(t *testing.T) {
	t.Parallel()
	u := lostAfterItsPoint(t)
	for _, command := range []string{"restore cluster --rehearse", "restore cluster"} {
		u.startOne()
		u.fails(exitFailed, "would be empty: late\n", words(command)...)
		u.contains(exitOK, command+" --accept-empty", "Recovery point: ", "waiting for orders-0", "2 (late 1, state 1)")
		u.prints("b\nc\n", words("consume orders --group app -n 2")...)
		u.prints("1\n", words("consume state --exit-at-end")...)
		u.prints("", words("consume late --exit-at-end")...)
	}
	for topic, want := range map[string]string{"state": "1 \nnew \n2 \n", "late": "new \nx h=v\n"} {
		u.run(exitOK, "produce", topic, "--key", "k", "--value", "new")
		u.awaitStored(topic, int64(strings.Count(want, "\n")-1))
		newer, _ := u.run(exitOK, "restore", "newer", topic)
		u.run(exitOK, "produce", topic, "-i", "json", "--keep-partitions", "--file", u.file(newer))
		u.prints(want, "consume", topic, "--exit-at-end", "--format", `%s %h\n`)
	}
	u.fails(exitFailed, "no such restore", words("restore newer state --earlier 1")...)
	u.fails(exitFailed, "no records of a topic orders", words("restore newer orders")...)
}

func TestRestoreOfTheNewestRecords(t *testing.T) {
	t.Parallel()
	u := lostAfterItsPoint(t)
	u.startOne()
	if _, warnings := u.run(exitOK, words("restore cluster --newest")...); !strings.Contains(warnings, "Debezium") {
		t.Errorf("the warnings are %q", warnings)
	}
	u.prints("1\n2\n", words("consume state --exit-at-end")...)
	u.prints("x\n", words("consume late --exit-at-end")...)
}

func TestRestoreAsksBeforeItReturnsToAnOldPoint(t *testing.T) {
	t.Parallel()
	u := lostAfterItsPoint(t)
	store := filestore.New(u.dir)
	points, err := backup.LoadPoints(t.Context(), store)
	u.must(err)
	points.Safe.Taken = time.Unix(-3600, 0) // an hour before the last heartbeat
	u.must(points.Write(t.Context(), store))
	u.startOne()
	u.fails(exitFailed, "1h0m0s after its last recovery point (held back by orders-0", words("restore cluster")...)
	u.says("Restored.", words("restore cluster --accept-old-point --accept-empty")...)
}

func TestCloneOfAStoppedClusterLeavesTheBucketAlone(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne()
	u.storeOrders("a")
	u.must(node.running.Terminate(time.Minute))
	clone := singleProcess(t, "1")
	u.must(os.CopyFS(clone[0].dir, os.DirFS(node.dir)))
	u.start(clone)
	u.run(exitOK, words("config set topic orders retention.ms=1")...)
	u.await("the refusal", func() bool {
		_, stdout, _ := u.execute("cluster", "health")
		return strings.Contains(stdout, "none of its brokers ran at")
	})
	u.start([]*process{node})
	u.run(exitOK, words("produce orders --value b")...)
	u.awaitStored("orders", 2)
	u.prints("a\nb\n", words("consume orders --exit-at-end")...)
}

// The point lies within a transaction, and another one holds the next one back.
func TestNewerRecordsAreWholeTransactions(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne()
	u.run(exitOK, words("topic create slow -c remote.storage.enable=true")...)
	u.storeOrders("a")
	cl := transact(t, node.address, "transfer", "debit")
	u.awaitPendingPoint()
	transactIn(t, node.address, "slow", "open", "x")
	u.must(cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("credit")}).FirstErr())
	u.must(cl.EndTransaction(t.Context(), kgo.TryCommit))
	u.awaitStored("orders", 2)
	u.awaitUploaded("orders", 4)
	u.lose(node)
	u.startOne()
	u.run(exitOK, "restore", "cluster")
	if newer, _ := u.run(exitOK, words("restore newer orders")...); !regexp.MustCompile(`^.*debit.*\n.*credit.*\n$`).MatchString(newer) {
		t.Errorf("the newer records are:\n%s", newer)
	}
}

// The restored cluster is lost before its first recovery point.
func TestSecondRestoreOfOnePoint(t *testing.T) {
	t.Parallel()
	u := lostAfterItsPoint(t)
	for _, command := range []string{"restore cluster", "restore cluster", "restore cluster --newest"} {
		node := u.startOne(words("--remote.log.manager.task.interval.ms 3600000 --remote.log.backup.interval.ms 3600000 " +
			"--remote.log.upload.max.delay.ms -1")...)
		u.says("Restored.", words(command+" --accept-empty")...)
		u.prints("1\n", words("consume state --exit-at-end")...)
		u.prints("b\nc\n", words("consume orders --group app -n 2")...)
		u.lose(node)
	}
	u.says(`"x"`, words("restore newer late --earlier 1")...)
}

// The restored cluster has backed up its metadata, but neither its group offsets nor a point.
func TestGroupsOutlastASecondLoss(t *testing.T) {
	t.Parallel()
	u := lostAfterItsPoint(t)
	path := filepath.Join(u.dir, "backup/points")
	first, err := os.ReadFile(path)
	u.must(err)
	for _, flag := range []string{"", "--newest", "--newest-offsets"} {
		node := u.startOne()
		u.run(exitOK, words("restore cluster --accept-empty "+flag)...)
		u.prints("b\n", words("consume orders --group app -n 1")...)
		u.await("the recovery point", func() bool { return u.storedOffset("app", true) == 2 || t.Failed() })
		u.lose(node)
		points, err := backup.LoadPoints(t.Context(), filestore.New(u.dir))
		u.must(err)
		u.must(os.RemoveAll(filepath.Join(u.dir, "backup/topics", points.Safe.Offsets.String())))
		u.must(os.WriteFile(path, first, 0o600))
	}
}
