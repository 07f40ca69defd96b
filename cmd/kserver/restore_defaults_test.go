//go:build e2e

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// numbered returns a line for each number from first up to end.
func numbered(first, end int) string {
	var lines strings.Builder
	for i := first; i < end; i++ {
		fmt.Fprintln(&lines, i)
	}
	return lines.String()
}

func (u *bucketUser) client(node *process, options ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(node.address))...)
	u.must(err)
	u.t.Cleanup(cl.Close)
	return cl
}

// awaitStart waits until the first partition of a topic begins at an offset.
func (u *bucketUser) awaitStart(admin *kadm.Client, topic string, offset int64) {
	u.await(fmt.Sprint(topic, " to start at ", offset), func() bool {
		starts, _ := admin.ListStartOffsets(u.t.Context(), topic)
		start, _ := starts.Lookup(topic, 0)
		return start.Offset == offset
	})
}

func TestNewTopicsAreBackedUp(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne()
	u.run(exitOK, words("topic create plain")...)
	u.run(exitOK, words("topic create scratch -c remote.storage.enable=false")...)
	u.run(exitOK, words("topic create table")...)
	u.run(exitOK, words("topic create stream -c cleanup.policy=compact")...)
	topics := words("plain table stream automatic")
	produce := func(first, end int) {
		for _, topic := range topics {
			u.run(exitOK, "produce", topic, "--key", "k", "--file", u.file(numbered(first, end)))
			u.awaitStored(topic, int64(end))
		}
	}
	produce(0, 50)
	u.awaitReported()
	uncompacted := u.wayBack("topic alter table -c cleanup.policy=compact", "uncompacted")
	u.run(exitOK, words("topic alter stream -c cleanup.policy=delete")...)
	produce(50, 100)
	u.says("Restored.", words(uncompacted)...)
	u.prints(numbered(0, 100), words("consume uncompacted --exit-at-end")...)
	u.awaitReported()
	u.lose(node)

	u.startOne()
	u.leavesBucket(func() { u.fails(exitFailed, "would be empty: scratch\n", words("restore cluster")...) })
	u.says("Restored.", words("restore cluster --accept-empty")...)
	for _, topic := range topics {
		u.prints(numbered(0, 100), "consume", topic, "-n", "100")
	}
	// Only the bucket has the restored records.
	u.fails(exitFailed, "only supports topics with cleanup.policy=delete", words("topic alter plain -c cleanup.policy=compact")...)
}

func TestDefaultBackupIsNoTiering(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne(words("--log.retention.check.interval.ms 20 --override log.initial.task.delay.ms=0 " +
		"--override log.local.retention.ms=1 --log.cleaner.backoff.ms 20")...)
	admin := kadm.NewClient(u.client(node))
	tiering := func(topic string) string {
		described, err := admin.DescribeTopicConfigs(t.Context(), topic)
		u.must(err)
		for _, c := range described[0].Configs {
			if c.Key == "remote.storage.enable" {
				return fmt.Sprint(c.MaybeValue(), " ", c.Source == kmsg.ConfigSourceDefaultConfig)
			}
		}
		return ""
	}
	for _, topic := range words("plain tiered declined") {
		u.run(exitOK, "topic", "create", topic, "-c", "retention.bytes=1")
	}
	u.run(exitOK, words("topic alter tiered -c remote.storage.enable=true --unset retention.bytes")...)
	for i := range int64(3) {
		for _, topic := range words("plain tiered declined") {
			u.run(exitOK, "produce", topic, "--key", fmt.Sprint(i), "--value", fmt.Sprint(i))
			u.awaitStored(topic, i+1)
		}
	}
	u.await("local retention", func() bool { return !u.hasLocal(node, "tiered") })
	if !u.hasLocal(node, "plain") || tiering("plain") != "true true" || tiering("tiered") != "true false" {
		t.Fatal(u.hasLocal(node, "plain"), tiering("plain"), tiering("tiered"))
	}
	if exported, _ := u.run(exitOK, "export"); strings.Count(exported, "remote.storage.enable") != 1 {
		t.Errorf("another cluster may have no bucket:\n%s", exported)
	}
	u.fails(exitFailed, "only supports topics with cleanup.policy=delete", words("topic alter tiered -c cleanup.policy=compact")...)
	u.run(exitOK, words("topic alter declined -c remote.storage.enable=false")...)
	u.awaitHealth("declined")

	u.run(exitOK, words("topic protect plain")...)
	u.fails(exitFailed, "cannot get less retention", words("config set broker default log.cleanup.policy=compact")...)
	u.run(exitOK, words("topic unprotect plain")...)
	u.run(exitOK, words("config set broker default log.cleanup.policy=compact")...)
	u.await("compaction in place of the segments' backup", func() bool { return tiering("plain") == "false true" })
	u.prints("0\n1\n2\n", words("consume plain -n 3")...)
	u.prints("0\n1\n2\n", words("consume declined -n 3")...)
}

// hasLocal reports whether a node has the first segment of a topic.
func (u *bucketUser) hasLocal(node *process, topic string) bool {
	return (&bucketUser{dir: node.dir}).has(topic+"-0/00000000000000000000.log", "")
}

// betweenPoints starts a node whose topic orders has 200 records of one key. The recovery point has 100, and the next is far away.
func (u *bucketUser) betweenPoints(create string) *process {
	node := u.startOne(words("--log.retention.check.interval.ms 50 --override log.initial.task.delay.ms=0 --log.cleaner.backoff.ms 50")...)
	u.run(exitOK, words("topic create orders "+create)...)
	u.run(exitOK, "produce", "orders", "--key", "k", "--file", u.file(numbered(0, 100)))
	u.awaitStored("orders", 100)
	u.awaitReported()
	node.kill()
	u.ageHeartbeat()
	node.args = append(node.args, words("--remote.log.backup.interval.ms 3600000 --remote.log.upload.max.delay.ms 3600000")...)
	startAll(node)
	u.run(exitOK, "produce", "orders", "--key", "k", "--file", u.file(numbered(100, 200)))
	u.awaitOutput(" old", "cluster", "health")
	return node
}

const windowed = "-c cleanup.policy=compact,delete"

func TestUndoBetweenRecoveryPoints(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ create, mistake string }{
		"trim":                     {"", "topic delete-records orders --before 200"},
		"retention":                {"", "topic alter orders -c retention.ms=1"},
		"trim of a tiered topic":   {"-c remote.storage.enable=true", "topic delete-records orders --before 200"},
		"size of a tiered topic":   {"-c remote.storage.enable=true", "topic alter orders -c retention.bytes=0"},
		"trim of a changelog":      {windowed, "topic delete-records orders --before 200"},
		"retention of a changelog": {windowed, "topic alter orders -c retention.ms=1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := newBucketUser(t)
			node := u.betweenPoints(c.create)
			undo := u.wayBack(c.mistake, "saved")
			u.awaitStart(kadm.NewClient(u.client(node)), "orders", 200)
			u.says("Restored.", words(undo)...)
			u.prints(numbered(0, 200), words("consume saved --exit-at-end")...)
		})
	}
}

func TestUndoOfCompactionBetweenRecoveryPoints(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ create, mistake string }{
		"policy": {"", "cleanup.policy=compact"},
		"lag":    {"-c cleanup.policy=compact -c min.compaction.lag.ms=3600000", "min.compaction.lag.ms=0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := newBucketUser(t)
			u.betweenPoints(c.create)
			undo := u.wayBack("topic alter orders -c max.compaction.lag.ms=1 -c "+c.mistake, "saved")
			u.await("the compaction", func() bool {
				stdout, _ := u.run(exitOK, words("consume orders --exit-at-end")...)
				return stdout == "199\n"
			})
			u.awaitOutput(" 200 ", words(undo+" --dry-run")...)
			u.says("Restored.", words(undo)...)
			u.prints(numbered(0, 200), words("consume saved --exit-at-end")...)
		})
	}
}

func TestCopyAfterCompactionNamesAnEarlierPoint(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	u.startOne()
	u.run(exitOK, words("topic create orders")...)
	u.run(exitOK, words("produce orders --key k --value a")...)
	u.awaitReported()
	undo := u.wayBack("topic alter orders -c cleanup.policy=compact", "saved")
	u.awaitReported()
	u.run(exitOK, words("topic alter orders -c cleanup.policy=delete")...)
	u.awaitReported()
	u.contains(exitOK, undo, "lacks what was removed while the topic was compacted")
}

// The quota delays the upload of the deleted records by some seconds.
func TestUndoAfterARestart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		create, outcome string
		clean           bool
		records         int
	}{
		"clean":              {"", "Restored.", true, 200},
		"clean of changelog": {windowed, "Restored.", true, 200},
		"crash":              {"", "Restored with gaps.", false, 100},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const quota = "broker default remote.log.manager.copy.max.bytes.per.second"
			u := newBucketUser(t)
			node := u.betweenPoints(c.create)
			u.run(exitOK, words("config set "+quota+"="+map[bool]string{true: "400", false: "1"}[c.clean])...)
			undo := u.wayBack("topic delete-records orders --before 200", "saved")
			if c.clean {
				u.must(node.running.Terminate(time.Minute))
			} else {
				node.kill()
			}
			u.ageHeartbeat()
			node.args = append(node.args, words("--remote.log.backup.interval.ms 100")...)
			startAll(node)
			u.run(exitOK, words("config unset "+quota)...)
			u.says(c.outcome, words(undo)...)
			u.prints(numbered(0, c.records), words("consume saved --exit-at-end")...)
		})
	}
}

func TestShareGroupSkipsNothingAfterARestore(t *testing.T) {
	t.Parallel()
	u, flags := newBucketUser(t), words("--override share.coordinator.state.topic.num.partitions=1 "+
		"--override group.share.min.heartbeat.interval.ms=50 --override group.share.heartbeat.interval.ms=50")
	node := u.startOne(flags...)
	u.run(exitOK, words("topic create orders -c remote.storage.enable=true")...)
	// next joins the group, and produces until that gets a record.
	next := func() string {
		member, producer := u.client(node, kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders")), u.client(node)
		defer member.Close()
		var got []*kgo.Record
		u.await("a record", func() bool {
			u.must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("later")}).FirstErr())
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			got = member.PollFetches(ctx).Records()
			return len(got) > 0
		})
		return string(got[0].Value)
	}
	u.run(exitOK, "produce", "orders", "--file", u.file(numbered(0, 20)))
	if got := next(); got != "later" {
		t.Fatalf("a new group begins with %q", got)
	}
	u.run(exitOK, words("topic delete orders")...)
	u.awaitOutput("Restored.", words("restore topic orders")...)
	if got := next(); got != "0" {
		t.Errorf("after the restore of the topic, the group begins with %q", got)
	}
	u.awaitReported()
	u.lose(node)
	node = u.startOne(flags...)
	u.says("Restored.", words("restore cluster")...)
	if got := next(); got != "0" {
		t.Errorf("after the restore of the cluster, the group begins with %q", got)
	}
}

func TestMirrorsAreBackedUp(t *testing.T) {
	t.Parallel()
	source, address, _ := linkSource(t)
	source.run(exitOK, words("topic delete-records orders --before 3")...)
	u := newBucketUser(t)
	node := u.startOne()
	u.run(exitOK, words("link create prod --topics .* --source "+address)...)
	u.awaitStored("orders", 3)
	u.awaitStored("users", 3)
	source.run(exitOK, words("topic alter orders -c cleanup.policy=compact")...)
	source.run(exitOK, words("topic alter users -c cleanup.policy=delete")...)
	for _, topic := range words("orders users") {
		source.run(exitOK, "produce", topic, "-k", "k", "--value", "d")
	}
	u.awaitMirrored(8)
	u.run(exitOK, words("link promote prod")...)
	u.says("compact", words("topic describe orders")...)
	u.awaitReported()
	u.lose(node)
	u.startOne()
	u.says("Restored.", words("restore cluster")...)
	u.prints("d\n", words("consume orders --exit-at-end")...)
	u.prints("a\nb\nc\nd\n", words("consume users --exit-at-end")...)
}

func TestCompactionSparesRecordsThatOnlyTheBucketHas(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne()
	u.run(exitOK, words("topic create orders")...)
	u.run(exitOK, words("produce orders --key k --value a")...)
	u.awaitStored("orders", 1)
	node.kill()
	u.ageHeartbeat()
	u.must(os.RemoveAll(filepath.Join(node.dir, "orders-0")))
	u.must(os.Mkdir(filepath.Join(node.dir, "orders-0-delete"), 0o700))
	startAll(node)
	u.prints("a\n", words("consume orders -n 1")...)
	u.await("the refusal", func() bool {
		_, _, stderr := u.execute(words("topic alter orders -c cleanup.policy=compact --dry-run")...)
		return strings.Contains(stderr, "only in the bucket")
	})
	u.run(exitOK, words("config set broker default log.cleanup.policy=compact")...)
	u.awaitReported()
	u.prints("a\n", words("consume orders --exit-at-end")...)
	u.run(exitOK, words("topic alter orders -c remote.log.delete.on.disable=true")...)
}

func TestCompactionWaitsForOfflineLeaders(t *testing.T) {
	t.Parallel()
	nodes, u := newProcesses(t, "broker"), newBucketUser(t)
	u.start(nodes)
	u.awaitOutput("created", words("topic create orders -r 1")...)
	u.run(exitOK, words("partition reassign orders -p 0 --to 4")...)
	u.run(exitOK, words("produce orders --key k --value a")...)
	u.awaitStored("orders", 1)
	nodes[3].loseDisk()
	u.await("the refusal", func() bool {
		_, _, stderr := u.execute(words("topic alter orders -c cleanup.policy=compact --dry-run")...)
		return strings.Contains(stderr, "offline or starting")
	})
}
