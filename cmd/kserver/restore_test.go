//go:build e2e

package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client/cli"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/bucket"
	"kserver/cluster/tier/manifest"
	"kserver/cmd/kserver/internal/restore"
	"kserver/engine/objstore/filestore"
	"kserver/internal/testkit"
	"kserver/protocol"
)

// bucketUser runs commands with the settings of a bucket in a directory.
type bucketUser struct {
	user
	dir string
}

func newBucketUser(t *testing.T) *bucketUser { return &bucketUser{user{t: t}, t.TempDir()} }

// start starts nodes on the bucket, with an authorizer, and connects to the first.
func (u *bucketUser) start(nodes []*process) {
	u.configure(nodes)
	startAll(nodes...)
}

func (u *bucketUser) configure(nodes []*process) {
	for _, p := range nodes {
		p.args = slices.Concat(p.args, words("--remote.log.storage.url file://"+u.dir+" --cluster.id MkU3OEVBNTcwNTJENDM2Qg "+
			"--remote.log.upload.max.delay.ms 200 --remote.log.manager.task.interval.ms 50 --remote.log.backup.interval.ms 50 "+
			"--authorizer.class.name org.apache.kafka.metadata.authorizer.StandardAuthorizer --override super.users=User:ANONYMOUS "+
			"--group.initial.rebalance.delay.ms 0 --transaction.state.log.num.partitions 1"))
	}
	u.environ = []string{cli.EnvBootstrap + "=" + nodes[0].address, "KSERVER_REMOTE_LOG_STORAGE_URL=file://" + u.dir}
}

func (u *bucketUser) await(what string, done func() bool) {
	u.t.Helper()
	defer func() {
		if u.t.Failed() {
			_, stdout, stderr := u.execute("restore", "list")
			u.t.Log(stdout, stderr)
		}
	}()
	testkit.Slow.WaitFor(u.t, what, done)
}

// awaitStored waits until a restore would have the first partition of a topic up to end.
func (u *bucketUser) awaitStored(topic string, end int64) {
	u.t.Helper()
	u.awaitListed(topic, end, func(r *restore.Report, t *restore.Topic) bool { return t.End(0) == end && !r.RecoveryPoint.IsZero() })
}

// awaitUploaded is awaitStored for a restore of the newest records.
func (u *bucketUser) awaitUploaded(topic string, end int64) {
	u.t.Helper()
	u.awaitListed(topic, end, func(_ *restore.Report, t *restore.Topic) bool { return t.End(0)+t.Newer() == end })
}

func (u *bucketUser) awaitListed(topic string, end int64, done func(*restore.Report, *restore.Topic) bool) {
	u.t.Helper()
	u.await(fmt.Sprint(topic, " up to ", end), func() bool {
		var report restore.Report
		_, stdout, _ := u.execute("restore", "list", "-o", "json")
		return json.Unmarshal([]byte(stdout), &report) == nil &&
			slices.ContainsFunc(report.Topics, func(t *restore.Topic) bool { return t.Name == topic && done(&report, t) })
	})
}

// has reports whether an object whose key matches the pattern contains text.
func (u *bucketUser) has(pattern, text string) bool {
	paths, _ := filepath.Glob(filepath.Join(u.dir, pattern))
	return slices.ContainsFunc(paths, func(path string) bool {
		b, _ := os.ReadFile(path)
		return strings.Contains(string(b), text)
	})
}

// storedOffset returns the offset in the bucket of a group that reads one partition, or -1: the newest, or the safe one.
func (u *bucketUser) storedOffset(group string, safe bool) int64 {
	ctx, store := u.t.Context(), filestore.New(u.dir)
	m, err := backup.LoadMetadata(ctx, store)
	if err != nil {
		return -1
	}
	if t, ok := m.Image.Topic(protocol.ConsumerOffsetsTopic); ok {
		a, _ := backup.LoadSnapshot(ctx, store, manifest.Partition{TopicID: t.ID})
		commits, err := a.Commits(ctx, store)
		if safe {
			points, _ := backup.LoadPoints(ctx, store)
			commits, err = cmp.Or(points.Safe, &backup.Point{}).GroupOffsets(ctx, store, 0)
		}
		if i := slices.IndexFunc(commits, func(c backup.Commit) bool { return c.Group == group }); err == nil && i >= 0 {
			return commits[i].Offset
		}
	}
	return -1
}

// ageHeartbeat spares a restore the wait for the old cluster.
func (u *bucketUser) ageHeartbeat() {
	store := filestore.New(u.dir)
	owner, version, err := bucket.ReadOwner(u.t.Context(), store)
	if err == nil {
		owner.Heartbeat = time.Unix(0, 0)
		_, err = bucket.WriteOwner(u.t.Context(), store, owner, version)
	}
	if err != nil {
		u.t.Fatal(err)
	}
}

func singleProcess(t *testing.T, id string) []*process {
	p := newProcesses(t)[0]
	p.args = []string{"--node.id", id, "--listeners", "PLAINTEXT://" + p.address, "--log.dirs", p.dir, "--num.network.threads", "1"}
	return []*process{p}
}

// transact writes one record in a transaction, which it leaves open.
func transact(t *testing.T, address, id, value string) *kgo.Client {
	t.Helper()
	return transactIn(t, address, "orders", id, value)
}

func transactIn(t *testing.T, address, topic, id, value string) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.TransactionalID(id))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	if err = cl.BeginTransaction(); err == nil {
		err = cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr()
	}
	if err != nil {
		t.Fatal(err)
	}
	return cl
}

// TestRestoreClusterAfterAllDisksAreLost restores three brokers into one with another id, and the same cluster id.
func TestRestoreClusterAfterAllDisksAreLost(t *testing.T) {
	t.Parallel()
	old, u := newProcesses(t), newBucketUser(t)
	for _, p := range old {
		p.args = append(p.args, "--override", "log.retention.hours=1000")
	}
	u.start(old)
	u.awaitOutput("created", words("topic create orders -r 3 --config remote.storage.enable=true --config retention.ms=123456789")...)
	u.run(exitOK, words("topic create prices -r 3 --config cleanup.policy=compact")...)
	u.run(exitOK, words("topic create local -r 3 --config remote.storage.enable=false")...)
	u.run(exitOK, words("acl add --user ann --topic orders read")...)
	u.run(exitOK, words("quota set --user ann producer_byte_rate=1048576")...)
	u.run(exitOK, "user", "add", "ann", "--password-file", u.file("secret\n"))
	u.run(exitOK, "produce", "orders", "--file", u.file("a\nb\nc\n"))
	u.run(exitOK, "produce", "prices", "--key", "tea", "--file", u.file("1\n2\n"))
	u.run(exitOK, "produce", "local", "--file", u.file("lost\n"))
	if err := transact(t, old[0].address, "aborts", "aborted").EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	u.awaitStored("orders", 5)
	u.prints("a\nb\n", words("consume orders --group billing -n 2")...)
	u.await("a recovery point", func() bool { return u.storedOffset("billing", true) == 2 })
	u.storeOpenTransaction(old[0], 5)
	u.prints("c\n", words("consume orders --group billing -n 1")...) // no recovery point follows: orders has an open transaction
	u.await("the newer offset", func() bool { return u.storedOffset("billing", false) > 2 })
	u.prints("lost\n", words("consume local --group ahead -n 1")...)
	u.awaitStored("prices", 2)
	u.await("the backups", func() bool {
		return u.has("backup/topics/*/0/*", "ahead\x00\x05local") && u.has("backup/metadata/*", "producer_byte_rate")
	})
	users, _ := u.run(exitOK, "user", "list")
	for _, p := range old {
		p.destroy()
	}
	u.ageHeartbeat()

	nodes := singleProcess(t, "7")
	u.start(nodes)
	u.run(exitOK, "produce", "prices", "--file", u.file("early\n")) // the broker takes a block of producer ids
	u.fails(exitFailed, "use kserver restore cluster", words("restore topic orders")...)
	u.fails(exitFailed, "delete prices first", words("restore cluster")...)
	u.run(exitOK, words("topic delete prices")...)
	u.run(exitOK, words("topic create payroll")...)
	u.fails(exitFailed, "not new: it has the topic payroll", words("restore cluster")...)
	u.run(exitOK, words("topic delete payroll")...)
	u.fails(exitFailed, "set log.retention.ms=3600000000 on all brokers", words("restore cluster")...)
	u.run(exitOK, words("config set broker default log.retention.ms=3600000000")...)

	// A restore that is killed before its last step can be repeated.
	backups, saved := filepath.Join(u.dir, "backup"), t.TempDir()
	u.must(os.CopyFS(saved, os.DirFS(backups)))
	u.contains(exitOK, "restore cluster --accept-empty", "restored without records: local.", "ACLs: 1. Users: 1. Quotas: 1.",
		"Groups with offsets: 2. Offsets that were moved back to the end of their partition: 1.")
	u.fails(exitFailed, "there is nothing to restore", words("restore cluster")...)
	nodes[0].kill()
	for _, name := range []string{"metadata", "points", "topics"} { // the new cluster replaces them after the last step
		u.must(os.RemoveAll(filepath.Join(backups, name)))
		u.must(os.Rename(filepath.Join(saved, name), filepath.Join(backups, name)))
	}
	u.ageHeartbeat()
	startAll(nodes...)
	u.contains(exitOK, "restore cluster --accept-empty", "Groups with offsets: 2.")

	u.run(exitOK, "produce", "orders", "--file", u.file("d\n"))
	u.run(exitOK, "produce", "local", "--file", u.file("new\n"))
	u.prints("c\nd\n", words("consume orders --group billing -n 2")...)
	u.prints("new\n", words("consume local --group ahead -n 1")...)
	u.prints("1\n2\n", words("consume prices -n 2")...)
	u.prints(users, "user", "list")
	u.says("123456789", words("topic describe orders")...)
	u.says("User:ann", words("acl list --topic orders")...)
	u.says("1048576", words("quota list")...)
	u.awaitStored("orders", 8) // the new cluster continues the remote log

	cl := transact(t, nodes[0].address, "new", "e")
	if id, _, err := cl.ProducerID(t.Context()); err != nil || id < 1<<32 {
		t.Errorf("producer id %d, %v: want one that the old cluster cannot have used", id, err)
	}
}

// TestRestoreDeletedTopic restores replicated topics, and reads them from other leaders than the first.
func TestRestoreDeletedTopic(t *testing.T) {
	t.Parallel()
	nodes, u := newProcesses(t), newBucketUser(t)
	u.start(nodes)
	for topic, setting := range map[string]string{"orders": "remote.storage.enable=true", "prices": "cleanup.policy=compact"} {
		u.awaitOutput("created", "topic", "create", topic, "-r", "3", "--config", setting)
		u.run(exitOK, "produce", topic, "--key", "k", "--file", u.file("a\nb\n"))
		u.awaitStored(topic, 2)
		u.fails(exitFailed, "exists: there is nothing to restore", "restore", "topic", topic)
		u.run(exitOK, "topic", "delete", topic)
		u.awaitOutput("Restored.", "restore", "topic", topic) // a broker may still list the topic
		u.run(exitOK, "produce", topic, "--key", "k", "--file", u.file("c\n"))
	}
	u.fails(exitFailed, "no deleted topic nothing", words("restore topic nothing")...)
	for _, topic := range []string{"orders", "prices"} {
		for _, leader := range []string{"2,3,1", "3,1,2"} {
			u.run(exitOK, "partition", "reassign", topic, "-p", "0", "--to", leader)
			u.run(exitOK, "partition", "elect", topic)
			u.prints("a\nb\nc\n", "consume", topic, "-n", "3")
		}
	}
}

// loseDisk is destroy for a node that is to rejoin its cluster.
func (p *process) loseDisk() {
	identity, err := os.ReadFile(filepath.Join(p.dir, "meta.properties"))
	if err != nil {
		p.t.Fatal(err)
	}
	p.destroy()
	p.args = append(p.args, "--lost.log.dirs", string(regexp.MustCompile(`directory.id=(\S+)`).FindSubmatch(identity)[1]))
}

// TestLostReplicasContinueFromTheBucket replaces the disk of a partition's only replica.
func TestLostReplicasContinueFromTheBucket(t *testing.T) {
	t.Parallel()
	nodes, u := newProcesses(t, "broker"), newBucketUser(t)
	u.start(nodes)
	u.awaitOutput("created", words("topic create orders -r 1 --config remote.storage.enable=true")...)
	u.run(exitOK, words("partition reassign orders -p 0 --to 4")...)
	u.run(exitOK, "produce", "orders", "--file", u.file("a\nb\n"))
	u.awaitStored("orders", 2)
	nodes[3].loseDisk()
	startAll(nodes[3])
	produceValues(t, nodes[0].address, "orders", kgo.AllISRAcks(), "c")
	u.prints("a\nb\nc\n", words("consume orders --exit-at-end")...)
}

// dedicatedProcesses returns a broker and its controller.
func dedicatedProcesses(t *testing.T) []*process {
	return processesOf(t, []string{testkit.Broker, testkit.Controller},
		"offsets.topic.replication.factor", "1", "broker.session.timeout.ms", "3000", "broker.heartbeat.interval.ms", "300")
}

// TestRestoreWithDedicatedController first loses the broker's disk, and then the controller's too.
func TestRestoreWithDedicatedController(t *testing.T) {
	t.Parallel()
	nodes, u := dedicatedProcesses(t), newBucketUser(t)
	start := func() {
		u.configure(nodes)
		nodes[1].start()
		startAll(nodes[0])
	}
	// The group has no members: those of a snapshot would hold its partitions until their sessions expire.
	advance := func(from, to int64) {
		t.Helper()
		cl, err := kgo.NewClient(kgo.SeedBrokers(nodes[0].address))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		fetched, err := kadm.NewClient(cl).FetchOffsets(t.Context(), "registry")
		if o, _ := fetched.Lookup("schemas", 0); from > 0 && (err != nil || o.At != from) {
			t.Fatalf("the group is at offset %d, %v, want %d", o.At, err, from)
		}
		if err := kadm.NewClient(cl).CommitAllOffsets(t.Context(), "registry", kadm.Offsets{"schemas": {0: {At: to}}}); err != nil {
			t.Fatal(err)
		}
		u.await("the group's offset", func() bool { return u.storedOffset("registry", true) == to })
	}
	start()
	u.awaitOutput("created", words("topic create schemas -r 1 --config cleanup.policy=compact")...)
	u.run(exitOK, "produce", "schemas", "--key", "id", "--file", u.file("1\n2\n"))
	u.awaitStored("schemas", 2)
	advance(0, 1)

	nodes[0].loseDisk()
	startAll(nodes[0])
	u.fails(exitFailed, "there is nothing to restore", words("restore cluster")...)
	u.run(exitOK, "produce", "schemas", "--key", "id", "--file", u.file("3\n"))
	u.prints("1\n2\n3\n", words("consume schemas --exit-at-end")...)
	u.awaitStored("schemas", 3)
	advance(1, 2)

	for _, p := range nodes {
		p.destroy()
	}
	u.ageHeartbeat()
	nodes = dedicatedProcesses(t)
	start()
	u.contains(exitOK, "restore cluster", "Groups with offsets: 1.")
	u.prints("3\n", words("consume schemas --group registry -n 1")...)
}

// TestRestoreNeedsPermissions restores a topic as a user who lacks one permission, and then the other.
func TestRestoreNeedsPermissions(t *testing.T) {
	t.Parallel()
	nodes, u := singleProcess(t, "1"), newBucketUser(t)
	u.configure(nodes)
	nodes[0].args = append(nodes[0].args, "--override", "super.users=User:root", "--override", "allow.everyone.if.no.acl.found=true")
	startAll(nodes...)
	u.run(exitOK, words("topic create prices --config cleanup.policy=compact")...)
	u.run(exitOK, "produce", "prices", "--key", "tea", "--file", u.file("1\n"))
	u.awaitStored("prices", 1)
	u.run(exitOK, words("topic delete prices")...)
	denied := func(command string) {
		t.Helper()
		if _, stderr := u.run(exitFailed, words(command)...); !strings.Contains(strings.ToLower(stderr), "authoriz") {
			t.Errorf("%s: %s", command, stderr)
		}
		if topics, _ := u.run(exitOK, "topic", "list"); strings.Contains(topics, "prices") {
			t.Fatalf("%s has restored the topic", command)
		}
	}
	u.run(exitOK, words("acl add --user ANONYMOUS --topic prices describe")...)
	u.run(exitOK, words("acl add --user ANONYMOUS --cluster alter describe")...)
	denied("restore topic prices")
	u.run(exitOK, words("acl add --user ANONYMOUS --topic prices create")...)
	u.awaitOutput("Restored.", words("restore topic prices")...)
	u.run(exitOK, words("acl add --user ANONYMOUS --topic prices delete")...)
	u.run(exitOK, words("topic delete prices")...)
	u.run(exitOK, words("acl add --user ANONYMOUS --cluster --deny alter")...)
	denied("restore topic prices")
	denied("restore cluster")
}

// TestLostReplicasContinueFromTheSnapshot replaces the disks of both replicas of a compacted partition.
func TestLostReplicasContinueFromTheSnapshot(t *testing.T) {
	t.Parallel()
	nodes, u := newProcesses(t, "broker", "broker"), newBucketUser(t)
	u.start(nodes)
	u.awaitOutput("created", words("topic create prices -r 2 --config cleanup.policy=compact")...)
	u.run(exitOK, words("partition reassign prices -p 0 --to 4,5")...)
	u.run(exitOK, "produce", "prices", "--key", "tea", "--file", u.file("1\n2\n"))
	u.awaitStored("prices", 2)
	nodes[3].loseDisk()
	nodes[4].loseDisk()
	startAll(nodes[3:]...)
	u.run(exitOK, words("partition elect prices --unclean")...)
	u.run(exitOK, "produce", "prices", "--key", "tea", "--file", u.file("3\n"))
	u.prints("1\n2\n3\n", words("consume prices --exit-at-end")...)
	u.awaitStored("prices", 3)
}

// awaitPendingPoint waits for a recovery point that was taken after the call. An open transaction must keep it pending.
func (u *bucketUser) awaitPendingPoint() {
	ctx, store, since := u.t.Context(), filestore.New(u.dir), time.Now()
	u.await("a point within the transaction", func() bool {
		points, _ := backup.LoadPoints(ctx, store)
		if points.Pending != nil && points.Pending.Taken.Before(since) { // it may or may not have the transaction
			points.Pending, points.Waiting = nil, nil
			_ = points.Write(ctx, store) // the next call tries again
		}
		return points.Pending != nil
	})
	u.awaitOutput("waiting for orders-0", "restore", "list")
}
