package tier

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine"
	"kserver/engine/objstore/objstoretest"
	"kserver/engine/producer"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

const (
	snapshotInterval = time.Minute
	megabyte         = 1 << 20
)

var offsetsID = metadata.UUID{9}

// backupWorld is a world with metadata, and topics of one partition.
type backupWorld struct {
	*world
	generation int64
}

func newBackupWorld(t *testing.T) *backupWorld {
	c := &backupWorld{world: newWorld(t), generation: 1}
	c.config.LocalRetentionBytes = -1 // local retention would seal the active segment
	c.tune = func(cfg *Config) {
		cfg.Generation = func() (int64, error) { return c.generation, nil }
		cfg.StoredMetadata = func() int64 { return c.image.Version }
		cfg.Protected = func(*metadata.Topic) bool { return true }
	}
	return c
}

// host makes b the leader of a topic, which is tiered if its name is t, and otherwise compacted. The others lose their replicas.
func (c *backupWorld) host(b *broker, name string, id metadata.UUID, epoch int32, others ...*broker) *replica.Partition {
	d := metadata.NewDelta(c.image)
	if _, exists := c.image.TopicByID(id); !exists {
		c.must(d.ApplyAll([]metadata.Record{&metadata.TopicRecord{Name: name, ID: id}}))
	}
	c.must(d.ApplyAll([]metadata.Record{&metadata.PartitionRecord{TopicID: id, Partition: metadata.Partition{
		Leader: b.id, LeaderEpoch: epoch, PartitionEpoch: epoch, Replicas: []int32{b.id}, ISR: []int32{b.id},
	}}}))
	c.image = d.Image()
	t, _ := c.image.TopicByID(id)
	cfg := c.config
	cfg.Tiered, cfg.Compact = name == "t", name != "t"
	settings := c.settings
	settings.Enabled = cfg.Tiered
	for _, each := range append(others, b) {
		c.must(each.replicas.Apply(t, replica.Settings{Log: cfg, MinISR: 1}, false))
		each.Apply(t, settings)
	}
	p, _ := b.replicas.Partition(name, 0)
	return p
}

func (c *backupWorld) delete(b *broker, id metadata.UUID) {
	t, _ := c.image.TopicByID(id)
	b.UploadRest(t)
	b.Remove(t)
	c.must(b.replicas.Remove(id))
}

// write appends a record, in a transaction unless producer is 0.
func (c *backupWorld) write(p *replica.Partition, producer int64, key, value []byte) recordbatch.Batch {
	var cfg recordbatch.BuilderConfig
	if producer != 0 {
		cfg = recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: producer}, Transactional: true}
	}
	builder := recordbatch.NewBuilder(cfg)
	builder.Append(c.clock.Now().UnixMilli(), key, value)
	batch, err := builder.Build()
	c.must(err)
	return c.append(p, batch)
}

func (c *backupWorld) append(p *replica.Partition, batch recordbatch.Batch) recordbatch.Batch {
	_, err := p.Append(batch, replica.AnyEpoch, false, engine.AppendOptions{Origin: engine.OriginCoordinator})
	c.must(err)
	c.run(0)
	return batch
}

// fill appends n records of half a megabyte.
func (c *backupWorld) fill(p *replica.Partition, n int) {
	for i := range n {
		c.write(p, 0, []byte{byte(i)}, make([]byte, megabyte/2))
	}
}

func (c *backupWorld) commit(offsets *replica.Partition, offset int64) {
	c.write(offsets, 0, (&kmsg.OffsetCommitKey{Version: 1, Group: "g", Topic: "in"}).AppendTo(nil),
		(&kmsg.OffsetCommitValue{Version: 4, Offset: offset}).AppendTo(nil))
}

// snapshot returns the verified snapshot of a topic, which is empty if there is none.
func (c *backupWorld) snapshot(id metadata.UUID) *backup.Archive {
	c.Helper()
	a, _ := backup.LoadSnapshot(c.Context(), c.store, manifest.Partition{TopicID: id})
	c.must(a.Read(c.Context(), c.store, 0, recordbatch.Batch.CheckCRC))
	return a
}

// uploadedAll reports whether the leader of the deleted topic has noted that it is done.
func (c *backupWorld) uploadedAll() bool {
	notes := backup.DeletionNotes{}
	c.must(notes.Refresh(c.Context(), c.store, backup.Topic{ID: topicID}))
	for _, n := range notes {
		return !n.Uploading && !n.Abandoned
	}
	return false
}

func TestSnapshotsObeyTheQuota(t *testing.T) {
	c := newBackupWorld(t)
	b := c.broker(1)
	b.SetRate(megabyte)
	c.fill(c.host(b, "c", topicID, 0), 24)
	c.run(snapshotInterval + 10*time.Second)
	expect(c.world, "the end of the snapshot after 10 of 12 seconds", c.snapshot(topicID).End, 0)
	expect(c.world, "the lag", b.Stats().SnapshotLag, snapshotInterval+10*time.Second)
	c.run(3 * time.Second)
	expect(c.world, "the end of the snapshot", c.snapshot(topicID).End, 24)
	expect(c.world, "the lag", b.Stats().SnapshotLag, 0)
	calls := c.calls()
	c.run(5 * snapshotInterval)
	expect(c.world, "calls without a change", c.calls()-calls, 0)
}

func TestLargeSnapshotDoesNotDelayTheOffsets(t *testing.T) {
	c := newBackupWorld(t)
	b := c.broker(1)
	b.SetRate(megabyte)
	c.fill(c.host(b, "c", topicID, 0), 40)
	c.commit(c.host(b, protocol.ConsumerOffsetsTopic, offsetsID, 0), 1)
	c.run(snapshotInterval - time.Second)
	expect(c.world, "the lag of the offsets", b.Stats().OffsetsLag, snapshotInterval-time.Second)
	c.run(6 * time.Second) // one part of the large snapshot
	expect(c.world, "the end of the large snapshot", c.snapshot(topicID).End, 0)
	expect(c.world, "the end of the offsets", c.snapshot(offsetsID).End, 1)
	expect(c.world, "the lag of the offsets", b.Stats().OffsetsLag, 0)
}

func TestSnapshotIsOfOneMoment(t *testing.T) {
	c := newBackupWorld(t)
	b := c.broker(1)
	b.SetRate(megabyte)
	p := c.host(b, "c", topicID, 0)
	c.fill(p, 24)
	c.write(p, 5, []byte("open"), nil)
	c.run(snapshotInterval + 5*time.Second)
	marker, _ := recordbatch.NewTxnMarker(0, 5, 0, recordbatch.TxnMarker{})
	c.append(p, marker)
	c.fill(p, 24)
	c.must(p.Log().Seal())
	c.must(b.logs.RunCompaction())
	c.store.SetOutage(objstoretest.ErrInjected)
	c.run(5 * time.Second)
	c.store.SetOutage(nil)
	c.run(30 * time.Second)
	a := c.snapshot(topicID)
	expect(c.world, "the end of the snapshot", a.End, 25)
	expect(c.world, "the snapshot has the values that the cleaner dropped meanwhile", a.Bytes() > 12*megabyte, true)
}

func TestSnapshotThatTheLogLacks(t *testing.T) {
	for name, allow := range map[string]func(*backupWorld){
		"an unclean election":     func(c *backupWorld) { c.unclean = true },
		"a claim":                 func(c *backupWorld) { c.generation++ },
		"a claim, without a head": func(c *backupWorld) { c.generation = c.clock.Now().Unix() },
	} {
		t.Run(name, func(t *testing.T) {
			c := newBackupWorld(t)
			old, b := c.broker(1), c.broker(2)
			c.fill(c.host(old, "c", topicID, 0), 3)
			c.run(snapshotInterval)
			old.Close(func() {})
			replaced := c.snapshot(topicID)
			if strings.HasSuffix(name, "head") {
				c.generation++ // a claim before the snapshot decides nothing
				c.must(c.store.Delete(t.Context(), "backup/topics/"+topicID.String()+"/0/head"))
			}
			before := c.snapshot(topicID).End
			c.fill(c.host(b, "c", topicID, 1), 1)
			c.run(2 * snapshotInterval)
			expect(c.world, "the end of the snapshot before the decision", c.snapshot(topicID).End, before)
			c.expectLogged("kserver restore claim")
			expect(c.world, "refused partitions", b.Stats().Refused, 1)

			allow(c)
			c.run(grace - time.Second)
			expect(c.world, "the end of the snapshot", c.snapshot(topicID).End, 1)
			expect(c.world, "refused partitions after the decision", b.Stats().Refused, 0)
			c.must(replaced.Read(t.Context(), c.store, 0, recordbatch.Batch.CheckCRC))
			c.run(2 * snapshotInterval)
			expect(c.world, "objects after the grace period", len(c.store.Keys("backup/")), 2)
		})
	}
}

func TestDeletionUploadsTheRest(t *testing.T) {
	c := newBackupWorld(t)
	old, b := c.broker(1), c.broker(2)
	c.host(old, "t", topicID, 0)
	want := old.segments(1)
	c.run(interval)
	old.Close(func() {})

	// The next leader has not yet read the manifest, which ends inside its first segment.
	c.store.SetOutage(objstoretest.ErrInjected)
	b.assign(1, 0, 1).copy(want, 10)
	p := c.host(b, "t", topicID, 1)
	want = append(want, b.segments(2)...)
	want = append(want, c.write(p, 5, nil, []byte("open"))...)
	want = append(want, b.produce(0, 1, c.clock.Now())...)
	c.delete(b, topicID)
	c.run(backup.DeletionTimeout / 2)
	c.store.SetOutage(nil)
	c.run(maxBackoff)
	c.expectRemote(want)
	expect(c.world, "the upload is noted", c.uploadedAll(), true)
	expect(c.world, "deletion marks", len(c.store.Keys("backup/deleted/")), 1)
	last, _ := c.manifest().Last()
	x, err := manifest.LoadIndex(t.Context(), c.store, first, last)
	c.must(err)
	producers := producer.NewState(math.MaxInt32)
	c.must(producers.Restore(x.Producers, last.End))
	expect(c.world, "transactions that a restore aborts", len(producers.OpenTxns()), 1)
}

func TestDeletionCompletesTheSnapshot(t *testing.T) {
	c := newBackupWorld(t)
	b := c.broker(1)
	p := c.host(b, "c", topicID, 0)
	c.fill(p, 10)
	c.run(snapshotInterval)
	c.fill(p, 10)
	b.SetRate(megabyte)
	c.delete(b, topicID)
	c.run(time.Second)
	expect(c.world, "the upload is noted as done while it runs", c.uploadedAll(), false)
	c.run(time.Minute)
	expect(c.world, "the end of the snapshot", c.snapshot(topicID).End, 20)
	expect(c.world, "the upload is noted", c.uploadedAll(), true)
}

func TestDeletionGivesUp(t *testing.T) {
	c := newBackupWorld(t)
	b := c.broker(1)
	c.host(b, "t", topicID, 0)
	b.produce(0, 1, c.clock.Now())
	c.store.SetFaults(func(_ objstoretest.Op, key string) objstoretest.Fault {
		if strings.HasSuffix(key, manifest.LogSuffix) {
			return objstoretest.FailBefore
		}
		return objstoretest.None
	})
	c.delete(b, topicID)
	c.run(backup.DeletionTimeout + 2*maxBackoff)
	c.expectLogged("gave up")
	expect(c.world, "deletions in progress", len(b.deletions), 0)
}

func TestDeletionFreesAFullDisk(t *testing.T) {
	c := newBackupWorld(t)
	c.logs = func(cfg *engine.Config) { cfg.DiskReserveBytes = megabyte }
	b := c.broker(1)
	c.fill(c.host(b, "t", topicID, 0), 4)
	b.SetRate(megabyte / 100)
	b.disk.SetCapacity(megabyte / 2)
	c.delete(b, topicID)
	c.run(fullDiskPatience + time.Second)
	c.expectLogged("the disk is nearly full")
	expect(c.world, "deletions in progress", len(b.deletions), 0)
	expect(c.world, "the upload is noted as done", c.uploadedAll(), false)
}

func TestNotesOfAnEarlierDeletion(t *testing.T) {
	c := newBackupWorld(t)
	c.must(backup.DeletionNote{Topic: backup.Topic{ID: topicID}, OfOffsets: true}.Write(t.Context(), c.store, c.clock.Now()))
	b := c.broker(1)
	c.fill(c.host(b, "t", topicID, backup.EpochMargin), 1)
	c.delete(b, topicID)
	c.run(time.Second)
	notes := backup.DeletionNotes{}
	c.must(notes.Refresh(t.Context(), c.store, backup.Topic{ID: topicID}))
	expect(c.world, "notes", len(notes), 1)
}

func TestSnapshotsShareTheDescriptors(t *testing.T) {
	c := newBackupWorld(t)
	c.logs = func(cfg *engine.Config) { cfg.MaxOpenFiles = 16 }
	b := c.broker(1)
	b.SetRate(megabyte)
	long := c.host(b, "long", topicID, 0)
	for i := range byte(20) {
		c.fill(c.host(b, fmt.Sprint("c", i), metadata.UUID{3, i}, 0), 4)
		c.write(long, 0, []byte{i}, make([]byte, megabyte/2))
		c.must(long.Log().Seal())
	}
	for range 2 * snapshotInterval / time.Second {
		c.run(time.Second)
		expect(c.world, "too many files are in use", b.logs.UsesFiles(17), false)
	}
	expect(c.world, "the lag", b.Stats().SnapshotLag, 0)
}

func TestDelayedUploadOfAnIdleTopic(t *testing.T) {
	w := newWorld(t)
	w.settings, w.config.LocalRetentionBytes = Settings{Enabled: true, CopyLagMs: 1000, CopyLagBytes: -1}, -1
	w.tune = func(c *Config) { c.TimeLimit = time.Minute }
	want := w.broker(1).lead(0).produce(0, 1, w.clock.Now())
	w.run(2 * time.Minute)
	w.expectRemote(want)
}
