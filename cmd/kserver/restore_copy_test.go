//go:build e2e

package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/cmd/kserver/internal/restore"
	"kserver/engine/objstore"
	"kserver/engine/objstore/filestore"
)

// noHistory are the flags of a broker that keeps only the newest recovery point.
var noHistory = []string{"--remote.log.backup.retention.ms", "0"}

var errInterrupted = errors.New("interrupted")

// interruptingStore lets a copy write the records of its first segment, and no more.
type interruptingStore struct{ objstore.Store }

func (s interruptingStore) Put(ctx context.Context, key string, body io.ReaderAt, size int64, only objstore.Condition) (string, error) {
	if strings.HasSuffix(key, manifest.IndexSuffix) {
		return "", errInterrupted
	}
	return s.Store.Put(ctx, key, body, size, only)
}

// interruptCopy leaves an unfinished copy of the topic "orders".
func (u *bucketUser) interruptCopy(p *process, name string) *backup.Copy {
	u.t.Helper()
	cl, err := kgo.NewClient(append(client.PrivateAPIs(), kgo.SeedBrokers(p.address))...)
	u.must(err)
	defer cl.Close()
	r := restore.Restorer{Store: interruptingStore{filestore.New(u.dir)}, Client: cl, Timeout: time.Minute, Progress: func(string) {}}
	if _, err := r.RestoreTopicAs(u.t.Context(), "orders", name); !errors.Is(err, errInterrupted) {
		u.t.Fatal(err)
	}
	return u.points().Copies[0]
}

func (u *bucketUser) points() *backup.Points {
	points, err := backup.LoadPoints(u.t.Context(), filestore.New(u.dir))
	u.must(err)
	return points
}

func TestRestoreAsAfterMistakenRetention(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne(noHistory...)
	u.storeOrders("first", "second")
	u.storeOpenTransaction(node, 2) // the point lies within a transaction, and the next one is held back
	u.run(exitOK, words("config set topic orders retention.ms=7 retention.bytes=1")...)
	u.awaitOutput("Deleted records that the recovery point still has: orders 3.", "restore", "list")
	if listed, _ := u.run(exitOK, "restore", "list"); strings.Contains(listed, " 0 B") {
		t.Error(listed)
	}
	u.fails(exitFailed, "--as NAME", words("restore topic orders")...)
	u.fails(exitFailed, "already exists", words("restore topic orders --as orders")...)
	u.says("Nothing was changed. saved would get", words("restore topic orders --as saved --dry-run")...)
	if n := len(u.points().Copies); n > 0 {
		t.Fatalf("%d copies have begun", n)
	}

	// The records outlast their point once the copy has begun. A later record shows when the leader has deleted all that it may.
	c := u.interruptCopy(node, "saved")
	segments := manifest.TopicPrefix(c.Source) + "0/*.log"
	u.abortOpenTransaction(node)
	u.await("a point without the records", func() bool {
		return u.points().Safe.Mark(manifest.Partition{TopicID: c.Source}).Start > 3 && !u.has(segments, "open")
	})
	u.contains(exitOK, "restore list", "--as saved has not finished")
	u.fails(exitFailed, "no deleted topic saved", words("restore topic saved")...)
	u.contains(exitOK, "restore topic orders --as saved", "Restored with gaps. saved has the records of orders up to the recovery point.",
		"partition 0: the offsets 3 to ")
	u.await("the deletion of the original", func() bool { return !u.has(segments, "first") })

	u.run(exitOK, words("produce saved --value third")...)
	u.awaitStored("saved", 5)
	node.kill()
	startAll(node)
	u.prints("first\nsecond\nthird\n", words("consume saved --exit-at-end")...)
	u.awaitListed("saved", 5, func(_ *restore.Report, t *restore.Topic) bool { return t.Configs["retention.ms"] == "-1" })
	u.says("Verified.", "restore", "verify")
}

func TestAbandonedCopyExpires(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	node := u.startOne(noHistory...)
	u.storeOrders("first")
	c := u.interruptCopy(node, "saved")
	deleteRecordsBefore(t, node.address, 1)
	u.await("a write of the points", func() bool {
		points := u.points()
		points.Copies[0].Until = time.Unix(0, 0)
		return points.Write(t.Context(), filestore.New(u.dir)) == nil
	})
	u.await("the deletion of the original", func() bool { return !u.has(manifest.TopicPrefix(c.Source)+"0/*.log", "first") })
	u.fails(exitFailed, "the backup has no records of the topic orders", words("restore topic orders --as saved")...)
	if _, err := os.Stat(filepath.Join(u.dir, "backup/deleted", c.ID.String())); err != nil || len(u.points().Copies) > 0 {
		t.Errorf("the mark that removes the copied objects: %v; copies: %v", err, u.points().Copies)
	}
}

func TestRestoreAsBesideLiveAndRecreatedTopics(t *testing.T) {
	t.Parallel()
	nodes, u := newProcesses(t), newBucketUser(t)
	u.start(nodes)
	for topic, setting := range map[string]string{"orders": "remote.storage.enable=true", "prices": "cleanup.policy=compact"} {
		u.awaitOutput("created", "topic", "create", topic, "-r", "3", "--partitions", "2", "--config", setting)
		u.run(exitOK, "produce", topic, "-p", "0", "--key", "a", "--value", "a")
		u.awaitStored(topic, 1)
		u.says("up to the recovery point", "restore", "topic", topic, "--as", topic+"-live")
		u.run(exitOK, "produce", topic, "-p", "0", "--key", "b", "--value", "b")
		u.run(exitOK, "topic", "delete", topic)
		u.awaitOutput("created", "topic", "create", topic)
		u.run(exitOK, "produce", topic, "--value", "new")
		u.contains(exitOK, "restore topic "+topic+" --as "+topic+"-old", "up to the last upload", "for the live topic of that name")
		for name, want := range map[string]string{topic: "new\n", topic + "-live": "a\n", topic + "-old": "a\nb\n"} {
			u.prints(want, "consume", name, "--exit-at-end")
		}
	}
	u.run(exitOK, words("config set topic orders-old retention.bytes=0")...)
	u.awaitListed("orders-old", 2, func(_ *restore.Report, t *restore.Topic) bool { return t.End(0) == 2 && t.Stored[0].Start == 2 })
	u.run(exitOK, words("topic delete prices-old")...)
	u.awaitOutput("Restored.", words("restore topic prices-old")...) // a copy is a topic like any other
	u.says("Verified.", "restore", "verify")

	u.fails(exitFailed, "schema registry", words("restore topic prices --as _schemas")...)
	u.run(exitOK, words("acl add --user ann --topic public read")...)
	u.fails(exitFailed, "User:ann may read the topic public, but not orders", words("restore topic orders --as public")...)
	u.run(exitOK, words("acl add --user ann --topic orders read")...)
	u.run(exitOK, words("restore topic orders --as public")...)
	u.prints("a\nb\n", words("consume public --exit-at-end")...)
}
