//go:build e2e

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client/cli"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore/filestore"
	"kserver/internal/testkit/testport"
)

// startOne starts a new cluster of one node on the bucket.
func (u *bucketUser) startOne(flags ...string) *process {
	nodes := singleProcess(u.t, "1")
	u.configure(nodes)
	nodes[0].args = slices.Concat(nodes[0].args, words("--offsets.topic.num.partitions 1"), flags)
	startAll(nodes...)
	return nodes[0]
}

// storeOrders creates the tiered topic "orders", and has each value uploaded in a segment of its own.
func (u *bucketUser) storeOrders(values ...string) {
	u.run(exitOK, words("topic create orders --config remote.storage.enable=true")...)
	for i, value := range values {
		u.run(exitOK, "produce", "orders", "--file", u.file(value+"\n"))
		u.awaitStored("orders", int64(i+1))
	}
}

// lose destroys the only node of a cluster.
func (u *bucketUser) lose(p *process) {
	p.destroy()
	u.ageHeartbeat()
}

// objects returns the content of the bucket's objects by path.
func (u *bucketUser) objects() map[string]string {
	found := map[string]string{}
	err := filepath.WalkDir(u.dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			var b []byte
			b, err = os.ReadFile(path)
			found[path] = string(b)
		}
		return err
	})
	if err != nil {
		u.t.Fatal(err)
	}
	return found
}

// leavesBucket checks that f changes no object.
func (u *bucketUser) leavesBucket(f func()) {
	u.t.Helper()
	before := u.objects()
	if f(); !maps.Equal(before, u.objects()) {
		u.t.Error("the bucket has changed")
	}
}

func (u *bucketUser) glob(pattern string) []string {
	u.t.Helper()
	paths, _ := filepath.Glob(filepath.Join(u.dir, pattern))
	if len(paths) == 0 {
		u.t.Fatalf("the bucket has no %s", pattern)
	}
	return paths
}

// flip changes the last bit of a file. Doing that again repairs the file.
func flip(t *testing.T, path string) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err == nil {
		b[len(b)-1] ^= 1
		err = os.WriteFile(path, b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// storeOpenTransaction leaves the bucket with a record "cut" at offset at, without the commit that follows it.
func (u *bucketUser) storeOpenTransaction(p *process, at int64) {
	cut := transact(u.t, p.address, "commits", "cut")
	u.awaitPendingPoint()
	transact(u.t, p.address, "hangs", "open")
	if err := cut.EndTransaction(u.t.Context(), kgo.TryCommit); err != nil {
		u.t.Fatal(err)
	}
	u.awaitStored("orders", at+1)
}

// abortOpenTransaction ends the transaction that storeOpenTransaction has left open, which holds back the recovery points.
func (u *bucketUser) abortOpenTransaction(p *process) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(p.address), kgo.TransactionalID("hangs"))
	u.must(err)
	defer cl.Close()
	_, _, err = cl.ProducerID(u.t.Context())
	u.must(err)
}

// committed returns the first n committed values of "orders".
func committed(t *testing.T, address string, n int) (values []string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for len(values) < n && ctx.Err() == nil {
		cl.PollRecords(ctx, n-len(values)).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}

// TestRestoreWithoutDescribe has exactly the documented permissions, so that the topic is in no listing.
func TestRestoreWithoutDescribe(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne("--override", "super.users=User:root", "--override", "allow.everyone.if.no.acl.found=true")
	u.storeOrders("a")
	u.storeOpenTransaction(node, 1)
	u.run(exitOK, words("acl add --user ANONYMOUS --topic orders create")...)
	u.run(exitOK, words("acl add --user ANONYMOUS --topic orders --deny describe")...)
	u.fails(exitFailed, "exists: there is nothing to restore", words("restore topic orders")...)
	stored, _ := os.ReadFile(u.glob("topics/*/0/manifest")[0])
	m, err := manifest.Decode(stored)
	if err != nil || len(m.Aborted) > 0 || u.has("backup/deleted/*", "orders") {
		t.Errorf("the restore has changed the objects of a live topic: %+v, %v", m, err)
	}

	u.abortOpenTransaction(node)
	u.run(exitOK, words("topic create gone --config cleanup.policy=compact")...)
	u.run(exitOK, "produce", "gone", "--key", "k", "--file", u.file("1\n"))
	u.awaitStored("gone", 1)
	u.run(exitOK, words("topic delete gone")...)
	u.await("the mark", func() bool { return u.has("backup/deleted/*", "gone") })
	u.run(exitOK, words("acl add --user ANONYMOUS --topic gone --deny describe")...)
	u.run(exitOK, words("acl add --user ANONYMOUS --cluster alter")...)
	u.fails(exitFailed, "Authorization failed", words("restore topic gone")...)
	if u.has("backup/deleted/*", "keepUntil") {
		t.Error("a refused restore has extended the grace period")
	}
	u.run(exitOK, words("acl add --user ANONYMOUS --topic gone create")...)
	u.says("Restored.", words("restore topic gone")...)
}

func TestRestoreChecksWhatTheClusterReads(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	old := u.startOne()
	u.storeOrders("a", "b")
	u.lose(old)

	other, duplicate := newBucketUser(t), newBucketUser(t)
	if err := os.CopyFS(duplicate.dir, os.DirFS(u.dir)); err != nil {
		t.Fatal(err)
	}
	for _, elsewhere := range []*bucketUser{other, duplicate} {
		node := elsewhere.startOne()
		u.environ[0] = cli.EnvBootstrap + "=" + node.address
		u.leavesBucket(func() { u.fails(exitFailed, "reads another bucket or prefix", words("restore cluster")...) })
		node.kill()
	}

	// The new cluster has first started on the wrong prefix, and made that its store.
	misled := newBucketUser(t)
	node := misled.startOne()
	misled.await("its backup", func() bool { return misled.has("backup/metadata/head", "cluster") })
	node.kill()
	u.configure([]*process{node})
	startAll(node)
	segments := u.glob("topics/*/0/*.log")
	u.must(os.Rename(segments[1], u.dir+".last"))
	u.fails(exitFailed, "leave the topic out", words("restore cluster --accept-damage")...)
	u.must(os.Rename(u.dir+".last", segments[1]))
	if err := os.Remove(segments[0]); err != nil { // as in a copy that took a while
		t.Fatal(err)
	}
	u.leavesBucket(func() { u.fails(exitFailed, filepath.Base(segments[0]), words("restore cluster")...) })
	flip(t, segments[1])
	u.fails(exitFailed, "orders-0 was created, but is not served up to offset 2", words("restore cluster --accept-damage --timeout 3s")...)
	u.fails(exitFailed, "delete it first", words("restore cluster --without orders")...)
	flip(t, segments[1])
	u.says("Restored in part.", words("restore cluster --accept-damage")...)
}

func TestRestoreVerify(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne()
	u.storeOrders("a", "b")
	u.run(exitOK, words("topic create prices --config cleanup.policy=compact")...)
	u.run(exitOK, "produce", "prices", "--key", "tea", "--file", u.file("1\n"))
	u.prints("a\n", words("consume orders --group billing -n 1")...)
	u.awaitStored("prices", 1)
	u.await("the group's offset", func() bool { return u.storedOffset("billing", true) == 1 })
	u.says("Verified.", "restore", "verify")
	node.kill()

	// The kill may have left parts that no head names.
	parts := slices.DeleteFunc(slices.Concat(u.glob("backup/topics/*/0/*-*"), u.glob("backup/metadata/*-*")), func(path string) bool {
		head, _ := os.ReadFile(filepath.Join(filepath.Dir(path), "head"))
		head, _, _ = bytes.Cut(head, []byte(`"earlier"`))
		sequence, digest, _ := strings.Cut(filepath.Base(path), "-")
		return !strings.Contains(string(head), `"sequence":`+sequence+`,"sha256":"`+digest)
	})
	for _, path := range slices.Concat(u.glob("topics/*/0/*"), u.glob("backup/topics/*/0/head"), u.glob("backup/points"), parts) {
		flip(t, path)
		u.fails(exitFailed, filepath.Base(path), "restore", "verify")
		flip(t, path)
	}
	for _, head := range u.glob("backup/topics/*/0/head") {
		u.must(os.Rename(head, u.dir+".head"))
		u.fails(exitFailed, "head: damaged object: it is lost", "restore", "verify")
		u.must(os.Rename(u.dir+".head", head))
	}
	u.leavesBucket(func() { u.says("Verified.", "restore", "verify") })
}

func TestRehearsal(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	production := u.startOne(noHistory...)
	u.storeOrders("a", "b")
	u.prints("a\n", words("consume orders --group billing -n 1")...)
	u.await("the group's offset", func() bool { return u.storedOffset("billing", true) == 1 })
	u.storeOpenTransaction(production, 2)
	u.fails(exitFailed, "needs a new cluster", words("restore cluster --rehearse")...)

	// Production is killed only so that any change of the bucket is the rehearsal's. Its heartbeat is fresh.
	production.kill()
	scratch := &bucketUser{user{t: t}, u.dir}
	var node *process
	u.leavesBucket(func() {
		node = scratch.startOne()
		scratch.contains(exitOK, "restore cluster --rehearse", "Rehearsed.", "Groups with offsets: 1.")
		scratch.run(exitOK, "produce", "orders", "--file", u.file("rehearsed\n"))
		scratch.prints("b\n", words("consume orders --group billing -n 1")...)
		if got := fmt.Sprint(committed(t, node.address, 3)); got != "[a b rehearsed]" {
			t.Errorf("the rehearsal serves %s", got)
		}
		scratch.fails(exitFailed, "This cluster is a rehearsal", words("restore cluster")...)
		scratch.fails(exitFailed, "has had a rehearsal", words("restore cluster --rehearse")...)
	})

	// Production goes on, and deletes a segment that the rehearsal has restored.
	u.ageHeartbeat()
	startAll(production)
	if got := fmt.Sprint(committed(t, production.address, 3)); got != "[a b cut]" {
		t.Errorf("production serves %s", got)
	}
	first := u.glob("topics/*/0/*.log")[0]
	u.abortOpenTransaction(production)
	deleteRecordsBefore(t, production.address, 1)
	u.await("the deletion", func() bool {
		_, err := os.Stat(first)
		return err != nil
	})
	node.kill()
	startAll(node)
	if got := fmt.Sprint(committed(t, node.address, 2)); got != "[b rehearsed]" {
		t.Errorf("after a restart, the rehearsal serves %s", got)
	}
}

func deleteRecordsBefore(t *testing.T, address string, offset int64) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	deleted, err := kadm.NewClient(cl).DeleteRecords(t.Context(), kadm.Offsets{"orders": {0: {Topic: "orders", At: offset}}})
	if err != nil || deleted.Error() != nil {
		t.Fatal(err, deleted.Error())
	}
}

func TestRestoreKeepsConfiguredPasswords(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	start := func(password string, flags ...string) *process {
		nodes := singleProcess(t, "1")
		u.configure(nodes)
		nodes[0].args = slices.Concat(nodes[0].args, flags, []string{
			"--listeners", "SASL_PLAINTEXT://" + nodes[0].address, "--override", "inter.broker.listener.name=SASL_PLAINTEXT",
			"--override", "super.users=User:node", "--override", "sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256",
			"--override", "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512", "--override",
			`sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="node" password="` + password + `";`,
		})
		startAll(nodes...)
		return nodes[0]
	}
	as := func(name, password, mechanism, command string) (user, []string) {
		return user{t, append(slices.Clone(u.environ), "KSERVER_PASSWORD="+password)}, words(command + " --user " + name + " --sasl " + mechanism)
	}
	old := start("old")
	for _, name := range []string{"node", "ann", "bob"} {
		node, args := as("node", "old", "scram-sha-512", "user add "+name+" --password-file "+u.file("old\n"))
		node.run(exitOK, args...)
	}
	u.await("the users", func() bool {
		m, err := backup.LoadMetadata(t.Context(), filestore.New(u.dir))
		return err == nil && len(m.Image.ScramCredentials()) == 6
	})
	u.says("Users: 3.", "restore", "list")
	u.lose(old)

	start("new", "--override", "cluster.initial.scram.users=SCRAM-SHA-512=[name=ann,password=new]")
	node, args := as("node", "new", "scram-sha-512", "restore cluster")
	node.says("user node: it is in the configuration", args...)
	for login, works := range map[string]bool{
		"node new 512": true, "node old 512": false, "ann new 512": true, "ann old 256": false, "bob old 256": true, "bob old 512": true,
	} {
		f := words(login)
		who, args := as(f[0], f[1], "scram-sha-"+f[2], "topic list")
		if code, _, stderr := who.execute(args...); (code == exitOK) != works {
			t.Errorf("%s: exit code %d: %s", login, code, stderr)
		}
	}
}

// register returns the answer of the registry at address to a new schema.
func register(t *testing.T, address, subject, avroType string) string {
	t.Helper()
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	body := strings.NewReader(`{"schema":"\"` + avroType + `\""}`)
	resp, err := web.Post("http://"+address+"/subjects/"+subject+"/versions", "application/json", body)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	answer, _ := io.ReadAll(resp.Body)
	return string(answer)
}

func TestRestoreOfSchemas(t *testing.T) {
	t.Parallel()
	u, registry := newBucketUser(t), testport.Address(t)
	flags := words("--override schema.registry.listeners=http://" + registry)
	expect := func(subject, avroType string, id int) {
		t.Helper()
		if answer := register(t, registry, subject, avroType); !strings.Contains(answer, fmt.Sprintf(`"id":%d,`, id)) {
			t.Errorf("%s: %s, want the id %d", subject, answer, id)
		}
	}
	node := u.startOne(flags...)
	expect("a", "int", 1)
	expect("b", "long", 2)
	u.await("the schemas", func() bool { return u.has("backup/topics/*/0/*-*", "long") && u.has("backup/metadata/*-*", "_schemas") })
	u.awaitStored("_schemas", 2)
	u.lose(node)

	node = u.startOne(flags...)
	expect("early", "string", 1)
	u.says("are discarded", "restore", "cluster")
	u.await("the reservation", func() bool { return u.has("backup/metadata/*-*", "reserved.schema.id") })
	expect("b", "long", 2)

	// This cluster is lost before it has backed up a schema of its own.
	saved, snapshots := t.TempDir(), filepath.Join(u.dir, "backup/topics")
	if err := os.CopyFS(saved, os.DirFS(snapshots)); err != nil {
		t.Fatal(err)
	}
	expect("c", "float", 1_000_003)
	expect(":.lost:d", "float", 1_000_003)
	u.lose(node)
	if err := errors.Join(os.RemoveAll(snapshots), os.Rename(saved, snapshots)); err != nil {
		t.Fatal(err)
	}
	u.startOne(flags...)
	u.run(exitOK, "restore", "cluster")
	expect("e", "double", 2_000_003)
}

// TestRetentionWaitsAfterARestore deletes and restores a topic, in a cluster whose default retention has passed its record.
func TestRetentionWaitsAfterARestore(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	u.startOne(append([]string{"--override", "log.retention.check.interval.ms=50"}, noHistory...)...)
	u.storeOrders("a")
	u.run(exitOK, words("topic delete orders")...)
	u.run(exitOK, words("config set broker default log.retention.ms=1")...)
	u.says("retention.ms deletes nothing from restored topics", words("restore topic orders")...)
	u.run(exitOK, "produce", "orders", "--file", u.file("b\n"))
	u.awaitStored("orders", 2) // retention runs before each upload
	u.prints("a\nb\n", words("consume orders --exit-at-end")...)

	u.run(exitOK, words("topic alter orders --config retention.ms=2")...) // more retention must not delete anything
	u.run(exitOK, words("produce orders -v c")...)
	u.awaitStored("orders", 3)
	u.prints("a\nb\nc\n", words("consume orders --exit-at-end")...)

	u.run(exitOK, words("topic alter orders --config retention.ms=1")...)
	u.await("the deletion", func() bool { return !u.has("topics/*/0/*.log", "") })
}
