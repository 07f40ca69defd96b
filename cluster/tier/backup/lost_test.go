package backup

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/tier/manifest"
	"kserver/engine"
	"kserver/engine/objstore"
	"kserver/engine/objstore/objstoretest"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// lead makes the broker the leader of a topic's only partition. The topic is tiered or compacted.
func (b *broker) lead(topic string, leaderEpoch int32, tiered bool) *replica.Partition {
	if _, exists := b.image.Topic(topic); !exists {
		b.apply(&metadata.TopicRecord{Name: topic, ID: topicID})
	}
	b.apply(&metadata.PartitionRecord{TopicID: topicID, Partition: ledInEpoch(leaderEpoch)})
	t, _ := b.image.Topic(topic)
	settings := replica.Settings{Log: engine.DefaultLogConfig(), MinISR: 1, Image: b.image}
	settings.Log.Tiered, settings.Log.Compact = tiered, !tiered
	b.must(b.replicas.Apply(t, settings, b.restarted))
	p, _ := b.replicas.Partition(topic, 0)
	b.must(p.Activate())
	return p
}

// register gives the broker a new registration, to which the controller has added what it knows of the last run.
func (b *broker) register(declared ...metadata.FeatureRange) {
	b.apply(&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 1, Features: append(declared, metadata.DeclareStore())}})
}

// afterLoss returns a broker with an empty disk. The bucket has a snapshot of the topic, with records of leader epoch 2.
func afterLoss(t *testing.T, topic string, batches int) *broker {
	old := newWorld(t).newBroker()
	p := old.lead(topic, 2, false)
	old.clock.Advance(interval)
	old.produce(p, batches)
	old.clock.Advance(interval)
	old.service.Close()
	return old.newBroker()
}

func TestEmptyLeaderContinuesItsSnapshot(t *testing.T) {
	b := afterLoss(t, "t", 3)
	b.store.SetOutage(objstoretest.ErrInjected)
	p := b.lead("t", 3, false)
	if b.clock.Advance(2 * interval); !p.Restoring() {
		t.Fatal("the partition serves without its records")
	}
	b.store.SetOutage(nil)
	b.clock.Advance(maxFillBackoff)
	b.produce(p, 4)
	if b.clock.Advance(interval); b.snapshotEnd() != 7 {
		t.Errorf("the snapshot ends at %d, want 3 old and 4 new records", b.snapshotEnd())
	}
}

func TestNextLeaderFinishesTheCopy(t *testing.T) {
	b := afterLoss(t, "t", 10)
	a, err := LoadSnapshot(t.Context(), b.store, partition)
	b.must(err)
	b.store.SetFaults(func(_ objstoretest.Op, key string) objstoretest.Fault {
		if key == a.partKey(a.Parts[1]) {
			return objstoretest.FailBefore
		}
		return objstoretest.None
	})
	p := b.lead("t", 3, false)
	b.clock.Advance(interval)
	b.lead("t", 4, false)
	if b.clock.Advance(interval); !p.Restoring() || p.Log().LogEndOffset() != 8 {
		t.Fatalf("with %d of 10 records, the partition waits: %v", p.Log().LogEndOffset(), p.Restoring())
	}
	b.store.SetFaults(nil)
	b.clock.Advance(maxFillBackoff)
	b.store.SetOutage(objstoretest.ErrInjected)
	if b.lead("t", 9, false); p.Restoring() || p.Log().LogEndOffset() != 10 {
		t.Errorf("with %d of 10 records, the partition waits: %v", p.Log().LogEndOffset(), p.Restoring())
	}
}

// TestSchemasWaitForTheirReservation ends a leader between the copy and the reservation.
func TestSchemasWaitForTheirReservation(t *testing.T) {
	for _, nextEpoch := range []int32{3, 4} { // a sole broker keeps its epoch over a restart
		b := afterLoss(t, protocol.SchemasTopic, 3)
		b.service.cfg.ReserveSchemaIDs = func(*engine.Log) ([]byte, error) { return nil, engine.ErrStorage }
		p := b.lead(protocol.SchemasTopic, 3, false)
		if b.clock.Advance(interval); !p.Restoring() || p.Log().LogEndOffset() != 3 {
			t.Fatalf("with %d of 3 records and no reservation, the partition waits: %v", p.Log().LogEndOffset(), p.Restoring())
		}
		b.restart()
		b.service.cfg.ReserveSchemaIDs = func(*engine.Log) ([]byte, error) {
			return batchOf(recordbatch.BuilderConfig{}, []byte("reserved"), nil), nil
		}
		p = b.lead(protocol.SchemasTopic, nextEpoch, false)
		if b.clock.Advance(interval); p.Restoring() || p.Log().LogEndOffset() != 4 {
			t.Errorf("epoch %d: with %d of 4 records, the partition waits: %v", nextEpoch, p.Log().LogEndOffset(), p.Restoring())
		}
	}
}

// TestOtherLogKeepsTheSnapshot elects a replica that lacks committed records, and lets its log grow past the snapshot.
func TestOtherLogKeepsTheSnapshot(t *testing.T) {
	for name, batches := range map[string]int{"a short log": 1, "records that were never committed": 3} {
		b := afterLoss(t, "t", 3)
		p := b.lead("t", 0, false)
		b.produce(p, batches)
		b.lead("t", 3, false)
		for range 4 {
			b.produce(p, 1)
			if b.clock.Advance(interval); b.snapshotEnd() != 3 {
				t.Fatalf("%s: the snapshot was replaced", name)
			}
		}
		if b.service.Failures() == 0 {
			t.Errorf("%s: no failure is reported", name)
		}
		b.must(b.store.Delete(t.Context(), snapshotsOf(topicID)+"0/"+headName))
		if b.clock.Advance(interval); len(b.store.Keys(snapshotsOf(topicID))) != 1 {
			t.Errorf("%s: the part without a head was replaced", name)
		}
		b.must(b.store.Delete(t.Context(), b.store.Keys(snapshotsOf(topicID))...))
		if b.clock.Advance(interval); b.snapshotEnd() != p.Log().LogEndOffset() {
			t.Errorf("%s: backups do not resume after the snapshot was given up", name)
		}
	}
}

// TestLostGroupOffsetsWaitForTheStore has each way in which an empty partition may have had records.
func TestLostGroupOffsetsWaitForTheStore(t *testing.T) {
	const topic = protocol.ConsumerOffsetsTopic
	var epoch int32
	for name, lose := range map[string]func(*broker){
		"an old copy of a disk": func(b *broker) {
			b.lead(topic, 0, false)
			b.restart()
			b.register(metadata.DeclareInDoubt())
		},
		"an election at kserver.version 0": func(b *broker) {
			b.apply(&metadata.FeatureLevelRecord{Name: metadata.KServerFeature, Level: 0})
			b.lead(topic, 0, false)
		},
		"a missing log": (*broker).restart,
		"a log that the last start has created again": func(b *broker) {
			b.restart()
			b.lead(topic, 3, false)
			b.restart()
		},
		"a quorum recovery at kserver.version 0": func(b *broker) {
			b.apply(&metadata.FeatureLevelRecord{Name: metadata.KServerFeature, Level: 0})
			b.lead(topic, 2, false)
			epoch += metadata.RecoveryEpochGap
		},
		"an unclean election": func(b *broker) {
			b.lead(topic, 0, false)
			b.apply(metadata.UncleanElectionRecord(metadata.PartitionID{TopicID: topicID}, 3))
		},
	} {
		b := afterLoss(t, topic, 3)
		b.store.SetOutage(objstoretest.ErrInjected)
		epoch = 3
		lose(b)
		p := b.lead(topic, epoch, false)
		if b.clock.Advance(10 * interval); !p.Restoring() {
			t.Errorf("%s: the partition serves without its offsets", name)
		}
		b.store.SetOutage(nil)
		if b.clock.Advance(maxFillBackoff); p.Restoring() || p.Log().LogEndOffset() != 3 {
			t.Errorf("%s: with %d of 3 records, the partition waits: %v", name, p.Log().LogEndOffset(), p.Restoring())
		}
	}
}

func TestUnusedPartitionIsElectedWithoutTheStore(t *testing.T) {
	for _, tiered := range []bool{false, true} {
		b := newWorld(t).newBroker()
		b.restart()
		b.lead("t", 1, tiered)
		b.clock.Advance(interval)
		b.store.SetOutage(objstoretest.ErrInjected)
		p := b.lead("t", 5, tiered)
		if b.clock.Advance(time.Second); p.Restoring() {
			t.Errorf("tiered %v: the partition waits", tiered)
		}
	}
}

func TestCleanRestartDoesNotAskTheBucket(t *testing.T) {
	for _, tiered := range []bool{false, true} {
		b := newWorld(t).newBroker()
		b.lead("t", 0, tiered)
		b.store.SetOutage(objstoretest.ErrInjected)
		b.restart()
		if b.lead("t", 1, tiered).Restoring() {
			t.Errorf("tiered %v: the partition waits", tiered)
		}
	}
}

// An old copy of a running broker's disk looks like a crash.
func TestCrashedBrokerAsksTheBucketBriefly(t *testing.T) {
	for name, c := range map[string]struct {
		outage time.Duration
		end    int64
	}{"no outage": {0, 3}, "a short outage": {maxSilence / 2, 3}, "a long outage": {2 * maxSilence, 0}} {
		b := afterLoss(t, "t", 3)
		b.store.SetOutage(objstoretest.ErrInjected)
		b.lead("t", 0, false)
		b.restart()
		b.register(metadata.DeclareInDoubt(), metadata.DeclareReportsLosses())
		p := b.lead("t", 3, false)
		b.clock.AfterFunc(c.outage, func() { b.store.SetOutage(nil) })
		if b.clock.Advance(maxSilence); p.Restoring() || p.Log().LogEndOffset() != c.end {
			t.Errorf("%s: with %d of %d records, the partition waits: %v", name, p.Log().LogEndOffset(), c.end, p.Restoring())
		}
	}
}

// A second start finds the new log, and must not take it for that of an unused partition.
func TestMissingLogWaitsAfterACleanRestart(t *testing.T) {
	for _, tiered := range []bool{false, true} {
		b := newWorld(t).newBroker()
		b.store.SetOutage(objstoretest.ErrInjected)
		for epoch := range int32(2) {
			b.restart()
			p := b.lead("t", 3+epoch, tiered)
			if b.clock.Advance(interval); !p.Restoring() {
				t.Errorf("tiered %v, start %d: the partition serves", tiered, epoch+1)
			}
		}
		b.store.SetOutage(nil)
		b.clock.Advance(maxFillBackoff)
		b.store.SetOutage(objstoretest.ErrInjected)
		b.restart()
		if b.lead("t", 5, tiered).Restoring() {
			t.Errorf("tiered %v: the partition waits, although the bucket has had none of its records", tiered)
		}
	}
}

func TestGroupOffsetsWaitForADamagedSnapshot(t *testing.T) {
	b := afterLoss(t, protocol.ConsumerOffsetsTopic, 3)
	b.must(b.store.Delete(t.Context(), snapshotsOf(topicID)+"0/"+headName))
	p := b.lead(protocol.ConsumerOffsetsTopic, 3, false)
	if b.clock.Advance(2 * interval); !p.Restoring() {
		t.Error("the partition serves without its offsets")
	}
}

func TestEmptyLeaderFencesItsPredecessor(t *testing.T) {
	for _, tiered := range []bool{false, true} {
		b := afterLoss(t, "t", 3)
		b.apply(&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 2}})
		if m := (&manifest.Manifest{Partition: partition, Generation: 1, LeaderEpoch: 2, Start: 5}).Encode(); tiered {
			_, err := b.store.Put(t.Context(), partition.ManifestKey(), bytes.NewReader(m), int64(len(m)), objstore.Condition{})
			b.must(err)
		}
		p := b.lead("t", 3, tiered)
		b.clock.Advance(time.Second)
		stored, err := LoadStored(t.Context(), b.store, partition)
		if b.must(err); p.Restoring() || stored.LeaderEpoch != 3 {
			t.Errorf("tiered %v: the partition waits: %v; the bucket takes writes of epoch %d", tiered, p.Restoring(), stored.LeaderEpoch)
		}
	}
}

func TestGroupsDoNotGetPartOfTheirBackup(t *testing.T) {
	b := afterLoss(t, protocol.ConsumerOffsetsTopic, 10)
	a, err := LoadSnapshot(t.Context(), b.store, partition)
	b.must(err)
	b.store.SetFaults(func(_ objstoretest.Op, key string) objstoretest.Fault {
		if key == a.partKey(a.Parts[1]) {
			return objstoretest.FailBefore
		}
		return objstoretest.None
	})
	p := b.lead(protocol.ConsumerOffsetsTopic, 3, false)
	if b.clock.Advance(2 * interval); !p.Restoring() {
		t.Fatalf("the partition serves %d of 10 records", p.Log().LogEndOffset())
	}
	b.store.SetFaults(nil)
	if b.clock.Advance(maxFillBackoff); p.Restoring() || p.Log().LogEndOffset() != 10 {
		t.Errorf("with %d of 10 records, the partition waits: %v", p.Log().LogEndOffset(), p.Restoring())
	}
}

// slowExecutor is busy until a time, which its tasks move when they wait for the store.
type slowExecutor struct {
	*slowClock
	busyUntil time.Time
}

// slowClock shows each slowExecutor the time up to which it has waited.
type slowClock struct {
	*clock.Manual
	running *slowExecutor
}

func (c *slowClock) Now() time.Time {
	if c.running != nil {
		return c.running.busyUntil
	}
	return c.Manual.Now()
}

func (e *slowExecutor) Post(f func()) {
	e.AfterFunc(max(e.busyUntil.Sub(e.Manual.Now()), 0), func() {
		if e.busyUntil.After(e.Manual.Now()) {
			e.Post(f)
			return
		}
		e.running, e.busyUntil = e, e.Manual.Now()
		f()
		e.running = nil
	})
}

// TestGroupsDoNotQueueForAStoreThatHangs has many empty partitions, and calls that fail only at their deadline.
func TestGroupsDoNotQueueForAStoreThatHangs(t *testing.T) {
	b := newWorld(t).newBroker()
	b.service.Close()
	cfg, slow := b.service.cfg, &slowClock{Manual: b.clock}
	cfg.Clock, cfg.Executor = slow, func() serial.Executor { return &slowExecutor{slowClock: slow} }
	b.service = New(cfg)
	b.store.SetFaults(func(objstoretest.Op, string) objstoretest.Fault {
		slow.running.busyUntil = slow.running.busyUntil.Add(30 * time.Second)
		return objstoretest.FailBefore
	})
	const partitions = 50
	lead := func(name string, id metadata.UUID, epoch int32) {
		if _, exists := b.image.Topic(name); !exists {
			b.apply(&metadata.TopicRecord{Name: name, ID: id})
		}
		for index := range int32(partitions) {
			b.apply(&metadata.PartitionRecord{TopicID: id, Index: index, Partition: ledInEpoch(epoch)})
		}
		topic, _ := b.image.Topic(name)
		settings := replica.Settings{Log: engine.DefaultLogConfig(), MinISR: 1, Image: b.image}
		settings.Log.Compact = true
		b.must(b.replicas.Apply(topic, settings, false))
	}
	lead("t", metadata.UUID{1}, 1)
	lead(protocol.ConsumerOffsetsTopic, metadata.UUID{2}, 0)
	lead(protocol.ConsumerOffsetsTopic, metadata.UUID{2}, 2)
	b.clock.Advance(time.Second)
	for index := range int32(partitions) {
		p, _ := b.replicas.Partition(protocol.ConsumerOffsetsTopic, index)
		if b.must(p.Activate()); p.Restoring() {
			t.Fatalf("partition %d still waits", index)
		}
	}
}

// TestLostTieredPartitionAbortsOpenTransactions has a manifest that ends within a transaction, and no restore.
func TestLostTieredPartitionAbortsOpenTransactions(t *testing.T) {
	for _, interrupted := range []bool{false, true} {
		b := newWorld(t).newBroker()
		producers := producersAfter(t, batchOf(
			recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: 5}, Transactional: true}, []byte("k"), nil))
		x := manifest.Index{End: 1, Chunks: []manifest.Chunk{{Size: 100}}, Epochs: []engine.EpochEntry{{}}, Producers: producers}
		segment, index := x.Encode(fmt.Sprintf("%020d-0-%016x", 0, 0))
		m := &manifest.Manifest{Partition: partition, Topic: "t", Tail: []manifest.Segment{segment}}
		for key, object := range map[string][]byte{partition.IndexKey(segment): index, partition.ManifestKey(): m.Encode()} {
			_, err := b.store.Put(t.Context(), key, bytes.NewReader(object), int64(len(object)), objstore.Condition{})
			b.must(err)
		}
		p := b.lead("t", 1, true)
		if interrupted { // the first leader epoch ends before the abort marker is written
			r, err := p.BeginRestore()
			b.must(err)
			b.must(r.RestartAt(1, 0, x.Epochs, producers))
			b.lead("t", 2, true)
		}
		b.clock.Advance(maxFillBackoff)
		b.produce(p, 1)
		if stable, end := p.Log().LastStableOffset(), p.Log().LogEndOffset(); stable != 3 || end != 3 {
			t.Errorf("interrupted %v: the stable offset is %d of %d, want a record, a marker and a new record", interrupted, stable, end)
		}
		m, _, err := manifest.Load(t.Context(), b.store, partition)
		if b.must(err); len(m.Aborted) != 1 {
			t.Errorf("interrupted %v: readers of the remote records see the aborted transactions %v", interrupted, m.Aborted)
		}
	}
}

// producersAfter returns the producer snapshot of a log that has one transactional batch.
func producersAfter(t *testing.T, batch recordbatch.Batch) []byte {
	b := newWorld(t).newBroker()
	p := b.lead("t", 0, true)
	b.append(p, batch)
	b.must(p.Log().Seal())
	marker, _ := recordbatch.NewTxnMarker(0, batch.ProducerID(), 0, recordbatch.TxnMarker{Commit: true})
	b.append(p, marker)
	sealed, err := engine.UploadsOf(p.Log()).OpenSealed(0)
	if err != nil || sealed == nil {
		t.Fatalf("no sealed segment: %v", err)
	}
	defer sealed.Range.Release()
	return sealed.Producers
}

// The partition is filled before the image that creates it is published.
func TestRewindPrecedesThePublishedImage(t *testing.T) {
	b := afterLoss(t, "t", 3)
	published := b.image
	b.service.cfg.Image = func() *metadata.MetadataImage { return published }
	b.apply(metadata.RewindRecords(topicID, &operations.RestoredTopic{LeaderEpoch: EpochMargin, Marks: []operations.Mark{{}}})...)
	p := b.create(EpochMargin, 0)
	if b.clock.Advance(time.Second); p.Restoring() || p.Log().LogEndOffset() != 0 {
		t.Errorf("with %d records after the point, the partition waits: %v", p.Log().LogEndOffset(), p.Restoring())
	}
}
