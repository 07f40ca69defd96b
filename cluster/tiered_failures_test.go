//go:build e2e

package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/bucket"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore/filestore"
)

// A single node keeps its leader epochs over a restart, so the epoch does not show that a replica was replaced.
func TestReplacedOnlyReplicaContinuesFromStore(t *testing.T) {
	t.Parallel()
	const remote = 20
	c := newRestartable(t, "PLAINTEXT", []string{"broker,controller"}, remoteSettings(t.TempDir())...)
	c.start(1)
	cl := client(t, c.nodes[0], kgo.RecordPartitioner(kgo.ManualPartitioner()))
	createOnNodes(t, c.nodes, cl, "t", 1, 1, remoteTopic())
	produceNumbered(t, cl, "t", 0, remote)
	awaitRemote(t, c.nodes[0], "t", 0)
	c.stop(1)
	dir := filepath.Join(c.config(1).Broker.Storage.Dirs[0], "t-0")
	if err := os.Rename(dir, dir+"-delete"); err != nil {
		t.Fatal(err)
	}
	c.start(1)
	r, err := client(t, c.nodes[0]).ProduceSync(testContext(t), &kgo.Record{Topic: "t"}).First()
	if err != nil || r.Offset != remote {
		t.Fatalf("the next record has offset %d, want %d: %v", r.Offset, remote, err)
	}
	consume(t, c.nodes[0], "t", remote+1)
}

// TestLostSchemaIDsAreNotGivenAgain loses the only replica of _schemas, which has schemas that its snapshot lacks.
func TestLostSchemaIDsAreNotGivenAgain(t *testing.T) {
	t.Parallel()
	root, saved := t.TempDir(), t.TempDir()
	snapshots := filepath.Join(root, "backup/topics")
	c := newRestartable(t, "PLAINTEXT", []string{"broker,controller"}, remoteSettings(root, "remote.log.backup.interval.ms", "20")...)
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(subject, name string, id int32) {
		t.Helper()
		if v := registerRecord(t, c.nodes[0], subject, name); v.ID != id {
			t.Fatalf("%s has the id %d, want %d", subject, v.ID, id)
		}
	}
	// A restoration that a new leader epoch interrupts reserves again. repeated is the sum of those further reservations.
	var repeated int32
	expectPastLoss := func(subject, name string, id int32) {
		t.Helper()
		got := registerRecord(t, c.nodes[0], subject, name).ID
		if got < id+repeated || (got-id)%1_000_000 != 0 {
			t.Fatalf("%s has the id %d, want %d or some millions more", subject, got, id+repeated)
		}
		repeated = got - id
	}
	awaitSnapshot := func(end int64) {
		t.Helper()
		waitFor(t, "the snapshot", func() bool {
			a, err := backup.LoadSnapshot(t.Context(), c.nodes[0].bucket, manifest.Partition{TopicID: c.nodes[0].topic(t, schemasTopic).ID})
			return err == nil && a.End >= end
		})
	}
	replaceReplica := func() {
		dir := filepath.Join(c.config(1).Broker.Storage.Dirs[0], schemasTopic+"-0")
		store := filestore.New(root)
		owner, version, err := bucket.ReadOwner(t.Context(), store)
		must(err, os.Rename(dir, dir+"-delete"))
		owner.Heartbeat = time.Unix(0, 0) // spares the broker the wait for another copy of the cluster
		_, err = bucket.WriteOwner(t.Context(), store, owner, version)
		must(err)
		c.start(1)
	}
	c.start(1)
	expect("a", "A", 1)
	awaitSnapshot(1)
	c.stop(1)
	must(os.CopyFS(saved, os.DirFS(snapshots)))
	c.start(1)
	expect("b", "B", 2)
	expect(":.lost:b", "B", 1)
	awaitSnapshot(3)
	c.stop(1)
	must(os.RemoveAll(snapshots), os.CopyFS(snapshots, os.DirFS(saved)))

	c.set(1, "remote.log.backup.interval.ms", "3600000")
	replaceReplica()
	expect("a", "A", 1)
	expectPastLoss("c", "C", 1_000_002)
	expect(":.lost:c", "C", 1_000_002+repeated)
	awaitSnapshot(4) // long before the interval
	c.stop(1)
	replaceReplica()
	expectPastLoss("d", "D", 2_000_003)

	// Without a snapshot, all schemas are newer than the backup.
	c.stop(1)
	must(os.RemoveAll(snapshots))
	replaceReplica()
	repeated = 0
	expectPastLoss("e", "E", 1_000_001)
}

// TestUploadsResumeFromAnIntactReplica damages a segment on the leader. Only the upload reads it.
func TestUploadsResumeFromAnIntactReplica(t *testing.T) {
	t.Parallel()
	for name, minISR := range map[string]string{"repair": "1", "repair waits": "2"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const records = 10
			nodes := startNodes(t, 2, remoteSettings(t.TempDir(), "log.scrub.interval.ms", "-1")...)
			cl := client(t, nodes[0], kgo.RecordPartitioner(kgo.ManualPartitioner()))
			createOnNodes(t, nodes, cl, "t", 1, 2, map[string]*string{"remote.storage.enable": new("true"), "min.insync.replicas": &minISR})
			produceNumbered(t, cl, "t", 0, records)
			inSync(t, nodes[0], "t")
			topic := nodes[0].topic(t, "t")
			damaged := topic.Partitions[0].Leader
			flipRecord(t, nodes[damaged-1], records-1)
			for _, b := range nodes {
				log, _ := b.logs.Log(repairedPartition)
				if err := log.Seal(); err != nil {
					t.Fatal(err)
				}
			}
			waitFor(t, "the upload", func() bool {
				stored, err := backup.Verify(t.Context(), nodes[0].bucket, manifest.Partition{TopicID: topic.ID}, nil, backup.Downloaded)
				return err == nil && stored != nil && stored.End == records
			})
			if minISR == "1" {
				awaitRepairs(t, nodes[damaged-1:damaged], 1)
			}
			consume(t, nodes[0], "t", records)
		})
	}
}
