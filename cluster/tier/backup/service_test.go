package backup

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/tier/manifest"
	"kserver/engine"
	"kserver/engine/objstore"
	"kserver/engine/objstore/objstoretest"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol/recordbatch"
)

const (
	interval = time.Minute
	grace    = 24 * time.Hour
)

// world is a bucket and the time.
type world struct {
	t     *testing.T
	clock *clock.Manual
	store *objstoretest.Store
}

func newWorld(t *testing.T) *world {
	c := clock.NewManual(time.Unix(1_800_000_000, 0))
	return &world{t, c, objstoretest.New(c.Now)}
}

// Post implements serial.Executor: the work runs when the clock advances.
func (w *world) Post(f func()) { w.clock.AfterFunc(0, f) }

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// broker is a Service with real logs, in a cluster of one node.
type broker struct {
	*world
	service      *Service
	replicas     *replica.Manager
	image        *metadata.MetadataImage
	current      bool
	restarted    bool // the partitions are older than replicas
	logs         *engine.LogManager
	snapshotters map[leadership]*Snapshotter
}

// newBroker forms a cluster. All clusters have the same id.
func (w *world) newBroker() *broker {
	b := &broker{world: w, image: metadata.NewImage("id"), current: true}
	b.apply(append(metadata.InitialFeatures(metadata.MetadataVersion), metadata.FormedRecord(w.clock.Now()),
		&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 1, Features: []metadata.FeatureRange{metadata.DeclareStore()}}})...)
	logs, err := engine.OpenLogManager(engine.Config{FS: vfs.NewMem(), Dirs: []string{"/d"}, NodeID: 1, ScrubInterval: -1, DiskReserveBytes: -1})
	w.must(err)
	b.logs = logs
	b.openReplicas()
	b.start()
	w.t.Cleanup(func() {
		b.replicas.Close()
		w.must(logs.Close())
	})
	return b
}

func (b *broker) openReplicas() {
	b.replicas = replica.NewManager(replica.Config{NodeID: 1, Logs: b.logs, Logger: slog.New(slog.DiscardHandler),
		Restore: func(p *replica.Partition) { b.service.Restore(p) }})
}

// restart keeps only the logs and the metadata.
func (b *broker) restart() {
	b.service.Close()
	b.replicas.Close()
	b.restarted = true
	b.openReplicas()
	b.start()
}

func (b *broker) start() {
	b.service = New(Config{
		NodeID: 1, Store: b.store, Replicas: b.replicas, Image: func() *metadata.MetadataImage { return b.image },
		LatestImage: func() *metadata.MetadataImage { return b.image },
		PointNeeds:  func(metadata.UUID) bool { return false },
		Current:     func() bool { return b.current }, MetadataInterval: interval, GracePeriod: func() time.Duration { return grace },
		Defaults: func() Defaults { return Defaults{} }, Generation: func() (int64, error) { return 1, nil },
		Clock: b.clock, Executor: func() serial.Executor { return b.world }, Logger: slog.New(slog.DiscardHandler),
	})
	b.startSnapshots()
}

func (b *broker) apply(records ...metadata.Record) {
	d := metadata.NewDelta(b.image)
	b.must(d.ApplyAll(records))
	b.image = d.Image()
}

var (
	topicID   = metadata.UUID{1, 2, 3}
	partition = manifest.Partition{TopicID: topicID}
)

func ledInEpoch(leaderEpoch int32) metadata.Partition {
	return metadata.Partition{Leader: 1, LeaderEpoch: leaderEpoch, Replicas: []int32{1}, ISR: []int32{1}}
}

// create creates the compacted topic t, and returns its partition.
func (b *broker) create(leaderEpoch int32, restoredEnds ...int64) *replica.Partition {
	b.apply(&metadata.TopicRecord{Name: "t", ID: topicID}, &metadata.PartitionRecord{TopicID: topicID, Partition: ledInEpoch(leaderEpoch)})
	t, _ := b.image.Topic("t")
	settings := replica.Settings{Log: engine.DefaultLogConfig(), MinISR: 1, RestoredEnds: restoredEnds}
	settings.Log.Compact = true
	b.must(b.replicas.Apply(t, settings, false))
	p, _ := b.replicas.Partition("t", 0)
	return p
}

func batchOf(cfg recordbatch.BuilderConfig, key, value []byte) recordbatch.Batch {
	builder := recordbatch.NewBuilder(cfg)
	builder.Append(time.Now().UnixMilli(), key, value)
	batch, _ := builder.Build()
	return batch
}

// produce appends batches of half a megabyte, and waits until they are committed.
func (b *broker) produce(p *replica.Partition, batches int) {
	b.t.Helper()
	for range batches {
		b.append(p, batchOf(recordbatch.BuilderConfig{}, []byte("k"), make([]byte, partBytes/8)))
	}
}

func (b *broker) append(p *replica.Partition, batch recordbatch.Batch) {
	b.t.Helper()
	info, err := p.Append(batch, replica.AnyEpoch, true, engine.AppendOptions{Origin: engine.OriginCoordinator})
	b.must(err)
	b.must(p.Log().WaitDurable(b.t.Context(), info.LastOffset+1))
	p.Durable()
}

// snapshotEnd reads the whole snapshot of the partition, and returns the number of its batches.
func (w *world) snapshotEnd() (end int64) {
	w.t.Helper()
	a, err := LoadSnapshot(w.t.Context(), w.store, partition)
	w.must(err)
	w.must(a.Read(w.t.Context(), w.store, 0, func(b recordbatch.Batch) error {
		if end++; b.NextOffset() != end {
			return fmt.Errorf("batch %d ends at %d", end, b.NextOffset())
		}
		return nil
	}))
	return end
}

func TestOnlyChangesAreWritten(t *testing.T) {
	b := newWorld(t).newBroker()
	p := b.create(0)
	b.produce(p, 20)
	b.clock.Advance(interval)
	puts := b.store.Calls(objstoretest.Put)
	b.apply(metadata.NoOpRecord{})
	b.clock.Advance(5 * interval)
	b.service.Close()
	b.start()
	b.clock.Advance(5 * interval)
	if n := b.store.Calls(objstoretest.Put) - puts; n != 0 {
		t.Errorf("%d writes without a change", n)
	}
	b.produce(p, 1)
	b.clock.Advance(interval)
	if n := b.store.Calls(objstoretest.Put) - puts; n != 2 || b.snapshotEnd() != 21 {
		t.Errorf("%d writes for offset %d, want a part and the head for 21", n, b.snapshotEnd())
	}
	if keys := b.store.Keys(snapshotsPrefix); len(keys) != 5 {
		t.Errorf("objects %v, want three parts, one with the new record, and the head", keys)
	}
}

// TestSnapshotSurvivesEveryFailure fails each call of a backup in each way.
func TestSnapshotSurvivesEveryFailure(t *testing.T) {
	for _, fault := range []objstoretest.Fault{objstoretest.FailBefore, objstoretest.FailAfter, objstoretest.Late} {
		b := newWorld(t).newBroker()
		p := b.create(0)
		b.produce(p, 7)
		b.clock.Advance(interval)
		for failing := range 6 {
			before, calls := b.snapshotEnd(), 0
			b.produce(p, 1)
			b.store.SetFaults(func(_ objstoretest.Op, key string) objstoretest.Fault {
				if strings.HasPrefix(key, snapshotsOf(topicID)) {
					if calls++; calls > failing {
						return fault
					}
				}
				return objstoretest.None
			})
			b.clock.Advance(interval)
			b.store.SetFaults(nil)
			if end := b.snapshotEnd(); end < before {
				t.Fatalf("fault %d in call %d: the snapshot ends at %d, before %d", fault, failing, end, before)
			}
			b.clock.Advance(interval)
			b.store.DeliverLate()
			if end := b.snapshotEnd(); end != before+1 {
				t.Fatalf("fault %d in call %d: the snapshot ends at %d, want %d", fault, failing, end, before+1)
			}
		}
	}
}

func TestLeaderServesOnlyWhenRestored(t *testing.T) {
	old := newWorld(t).newBroker()
	p := old.create(0)
	old.produce(p, 10)
	// The second transaction is open at the end of the snapshot.
	for _, id := range []int64{5, 6} {
		old.append(p, batchOf(recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: id}, Transactional: true}, []byte("k"), nil))
	}
	marker, _ := recordbatch.NewTxnMarker(0, 5, 0, recordbatch.TxnMarker{Commit: true})
	old.append(p, marker)
	old.clock.Advance(interval)
	old.service.Close()

	b := old.newBroker()
	stored := old.store.Keys(snapshotsPrefix)
	a, err := LoadSnapshot(t.Context(), b.store, partition)
	b.must(err)
	key := a.partKey(a.Parts[1])
	intact := bytes.Clone(b.store.Bytes(key))
	b.store.Alter(key, 100)
	p = b.create(1000, 13)
	b.clock.Advance(2 * interval)
	if _, err := p.Append(batchOf(recordbatch.BuilderConfig{}, []byte("k"), nil), replica.AnyEpoch, true, engine.AppendOptions{}); err == nil {
		t.Fatal("a partition with half of its records accepts a write")
	}
	if end := p.Log().LogEndOffset(); end != 8 || !slices.Equal(stored, b.store.Keys(snapshotsPrefix)) {
		t.Fatalf("the log ends at %d, want only the undamaged part, and no new snapshot", end)
	}
	_, err = b.store.Put(t.Context(), key, bytes.NewReader(intact), int64(len(intact)), objstore.Condition{})
	b.must(err)
	b.clock.Advance(maxFillBackoff)
	b.produce(p, 1)
	aborted, err := p.Log().AbortedTxns(0, 15)
	if end := p.Log().LastStableOffset(); err != nil || end != 15 || len(aborted) != 1 {
		t.Errorf("stable offset %d, aborted %v, %v: want 13 records, a marker and a new record", end, aborted, err)
	}
}

func TestEmptyTieredLeader(t *testing.T) {
	for _, c := range []struct {
		name    string
		prepare func(*broker, *replica.Partition)
		waits   bool
		start   int64
	}{
		{"a new replica", func(*broker, *replica.Partition) {}, true, 2},
		{"a new replica that knows the log start", func(b *broker, p *replica.Partition) {
			b.must(p.Log().AsLeader(0).TruncateFullyAndStartAt(3))
		}, true, 3},
		{"all records have expired", func(b *broker, p *replica.Partition) {
			b.produce(p, 10)
			b.must(p.Log().SetLogStartOffset(10))
		}, false, 10},
	} {
		b := newWorld(t).newBroker()
		x := manifest.Index{End: 10, Chunks: []manifest.Chunk{{Size: 100}}, Epochs: []engine.EpochEntry{{}}}
		segment, index := x.Encode(fmt.Sprintf("%020d-0-%016x", 0, 0))
		m := manifest.Manifest{Partition: partition, Topic: "t", Start: 2, Tail: []manifest.Segment{segment}}
		for key, object := range map[string][]byte{partition.IndexKey(segment): index, partition.ManifestKey(): m.Encode()} {
			_, err := b.store.Put(t.Context(), key, bytes.NewReader(object), int64(len(object)), objstore.Condition{})
			b.must(err)
		}
		p := b.create(0)
		c.prepare(b, p)
		b.restart()

		b.store.SetOutage(objstoretest.ErrInjected)
		b.apply(&metadata.PartitionRecord{TopicID: topicID, Partition: ledInEpoch(1)})
		topic, _ := b.image.Topic("t")
		settings := replica.Settings{Log: engine.DefaultLogConfig(), MinISR: 1}
		settings.Log.Tiered = true
		b.must(b.replicas.Apply(topic, settings, true))
		p, _ = b.replicas.Partition("t", 0)
		b.clock.Advance(interval)
		if p.Restoring() != c.waits {
			t.Errorf("%s: waits for the store: %v", c.name, !c.waits)
		}
		b.store.SetOutage(nil)
		b.clock.Advance(maxFillBackoff)
		b.produce(p, 1)
		if start, end := p.Log().LogStartOffset(), p.Log().LogEndOffset(); start != c.start || end != 11 {
			t.Errorf("%s: the log has the offsets %d to %d, want %d to 11", c.name, start, end, c.start)
		}
	}
}

// TestNextLeaderAbortsOpenTransactions ends the first leader's epoch between the last record and the abort markers.
func TestNextLeaderAbortsOpenTransactions(t *testing.T) {
	old := newWorld(t).newBroker()
	p := old.create(0)
	for _, id := range []int64{5, 6} {
		old.append(p, batchOf(recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: id}, Transactional: true}, []byte("k"), nil))
	}
	marker, _ := recordbatch.NewTxnMarker(0, 5, 0, recordbatch.TxnMarker{Commit: true})
	old.append(p, marker)
	old.clock.Advance(interval)
	old.service.Close()

	b := old.newBroker()
	a, err := LoadSnapshot(t.Context(), b.store, partition)
	b.must(err)
	p = b.create(1000, a.End)
	r, err := p.BeginRestore()
	b.must(err)
	b.must(b.service.copySnapshot(r, &copies{archive: a}))
	b.apply(&metadata.RemoveTopicRecord{ID: topicID})
	p = b.create(1001, a.End)
	b.clock.Advance(maxFillBackoff)
	b.produce(p, 1)
	if stable, end := p.Log().LastStableOffset(), p.Log().LogEndOffset(); stable != end {
		t.Errorf("the stable offset is %d of %d: a transaction hangs", stable, end)
	}
}

// withDeletedTopic returns a broker that has just noticed the deletion of a topic.
func withDeletedTopic(t *testing.T) *broker {
	b := newWorld(t).newBroker()
	b.produce(b.create(0), 1)
	b.clock.Advance(interval)
	b.apply(&metadata.RemoveTopicRecord{ID: topicID})
	b.clock.Advance(interval)
	return b
}

func (w *world) expectKept(want bool, when string) {
	w.t.Helper()
	if keys := w.store.Keys(snapshotsPrefix); len(keys) > 0 != want {
		w.t.Fatalf("%s: the topic has the objects %v", when, keys)
	}
}

func TestGracePeriodPassesWhileDown(t *testing.T) {
	b := withDeletedTopic(t)
	b.clock.Advance(grace / 2)
	b.expectKept(true, "within the grace period")
	b.service.Close()
	b.clock.Advance(grace / 2)
	b.start()
	b.current = false
	b.clock.Advance(interval)
	b.expectKept(true, "without a controller")
	b.current = true
	b.clock.Advance(interval)
	b.expectKept(false, "after the grace period")
	if keys := b.store.Keys(deletedPrefix); len(keys) > 0 {
		t.Errorf("the mark remains: %v", keys)
	}
}

func TestGracePeriodFollowsTheOtherClocks(t *testing.T) {
	b := withDeletedTopic(t)
	b.clock.Advance(interval)
	b.service.cfg.Majority = new(clock.Majority)
	b.service.cfg.Majority.Set(clock.Reading{Time: b.clock.Now().Add(-2 * grace), Received: b.clock.Now()})
	b.clock.Advance(2 * grace)
	b.expectKept(true, "while only this clock has passed the grace period")
	b.clock.Advance(grace + interval)
	b.expectKept(false, "after the grace period")
}

func TestHoldRacesWithRemoval(t *testing.T) {
	for _, c := range []struct {
		op       objstoretest.Op
		restores bool
	}{{objstoretest.Put, true}, {objstoretest.Delete, false}} {
		b := withDeletedTopic(t)
		var err error
		b.store.SetFaults(func(op objstoretest.Op, _ string) objstoretest.Fault {
			if op == c.op {
				b.store.SetFaults(nil)
				err = Hold(t.Context(), b.store, Topic{Name: "t", ID: topicID}, b.clock.Now())
			}
			return objstoretest.None
		})
		b.clock.Advance(grace + interval)
		if b.expectKept(c.restores, "a hold before the first "+string(c.op)); c.restores != (err == nil) {
			t.Errorf("a hold before the first %s: %v", c.op, err)
		}
	}
}

// A restore right after the deletion meets the broker that marks the topic as deleted.
func TestHoldRacesWithMark(t *testing.T) {
	b, topic := withDeletedTopic(t), Topic{Name: "t", ID: topicID}
	b.store.SetFaults(func(op objstoretest.Op, _ string) objstoretest.Fault {
		if op == objstoretest.Put {
			b.store.SetFaults(nil)
			if err := mark(t.Context(), b.store, topic, b.clock.Now().Add(time.Second), time.Time{}); err != nil {
				t.Error(err)
			}
		}
		return objstoretest.None
	})
	if err := Hold(t.Context(), b.store, topic, b.clock.Now()); err != nil {
		t.Error(err)
	}
}

func TestOtherMetadataChangesNothing(t *testing.T) {
	for _, name := range []string{"older", "of a new cluster with the same id"} {
		b := newWorld(t).newBroker()
		older := b.image
		b.produce(b.create(0), 1)
		b.clock.Advance(interval)
		if b.image = older; name != "older" {
			b.service.Close()
			b = b.newBroker()
			b.apply(slices.Repeat([]metadata.Record{metadata.NoOpRecord{}}, 100)...)
		}
		b.clock.Advance(2 * grace)
		b.expectKept(true, name)
		if m, err := LoadMetadata(t.Context(), b.store); err != nil || m.Image.TopicCount() != 1 {
			t.Errorf("%s: the backup was replaced: %v", name, err)
		}
	}
}

func TestTopicThatNoBackupKnows(t *testing.T) {
	b := newWorld(t).newBroker()
	b.produce(b.create(0), 1)
	b.snapshotAll()
	b.apply(&metadata.RemoveTopicRecord{ID: topicID})
	b.clock.Advance(interval)
	found := 0
	for d, err := range ListDeleted(t.Context(), b.store) {
		if found++; err != nil || d.Name != "t" || d.Partitions != 1 || d.Configs["cleanup.policy"] != "compact" {
			t.Errorf("mark %+v, %v", d, err)
		}
	}
	if found != 1 {
		t.Errorf("%d marks, want 1", found)
	}
	b.clock.Advance(3 * grace)
	b.expectKept(true, "without evidence of its deletion")
	b.must(ConfirmDeletion(t.Context(), b.store, topicID, b.clock.Now()))
	b.clock.Advance(grace + interval)
	b.expectKept(false, "after the grace period")
}

func TestFirstBackupDoesNotWaitForTheInterval(t *testing.T) {
	b := newWorld(t).newBroker()
	b.current = false
	b.clock.Advance(time.Second)
	b.current = true
	b.clock.Advance(time.Second)
	_, err := LoadMetadata(t.Context(), b.store)
	b.must(err)
}

// The broker with the lowest id cannot reach the store.
func TestAnyBrokerBacksUpTheMetadata(t *testing.T) {
	b := newWorld(t).newBroker()
	b.apply(&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 0, Features: []metadata.FeatureRange{metadata.DeclareStore()}}})
	b.create(0)
	if b.clock.Advance(interval); b.service.MetadataLag() != interval {
		t.Errorf("the lag is %v", b.service.MetadataLag())
	}
	b.clock.Advance(standbyRounds * interval)
	if m, err := LoadMetadata(t.Context(), b.store); err != nil || m.Image.TopicCount() != 1 || b.service.MetadataLag() != 0 {
		t.Errorf("%v, with a lag of %v", err, b.service.MetadataLag())
	}
}

func TestDamagedMetadata(t *testing.T) {
	for i := range 2 { // the part and the head
		b := newWorld(t).newBroker()
		b.clock.Advance(interval)
		b.store.Alter(b.store.Keys(metadataPrefix)[i], 60)
		if _, err := LoadMetadata(t.Context(), b.store); !errors.Is(err, manifest.ErrCorrupt) {
			t.Errorf("object %d: %v, want ErrCorrupt", i, err)
		}
		b.service.Close()
		b.start()
		b.clock.Advance(interval)
		if _, err := LoadMetadata(t.Context(), b.store); err != nil {
			t.Errorf("object %d was not written again: %v", i, err)
		}
	}
}

func TestCommits(t *testing.T) {
	b := newWorld(t).newBroker()
	p := b.create(0)
	commit := func(producer int64, group string, offset int64) {
		var cfg recordbatch.BuilderConfig
		if producer > 0 {
			cfg = recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: producer}, Transactional: true}
		}
		var value []byte
		if offset >= 0 {
			value = (&kmsg.OffsetCommitValue{Version: 4, Offset: offset}).AppendTo(nil)
		}
		b.append(p, batchOf(cfg, (&kmsg.OffsetCommitKey{Version: 1, Group: group, Topic: "x"}).AppendTo(nil), value))
	}
	end := func(producer int64, commit bool) {
		marker, _ := recordbatch.NewTxnMarker(0, producer, 0, recordbatch.TxnMarker{Commit: commit})
		b.append(p, marker)
	}
	commit(0, "deleted", 1)
	commit(0, "deleted", -1)
	commit(0, "aborted", 2)
	commit(1, "aborted", 9)
	commit(2, "committed", 3)
	commit(3, "overtaken", 9)
	commit(0, "overtaken", 4)
	end(1, false)
	end(2, true)
	end(3, true)
	b.clock.Advance(interval)
	a, err := LoadSnapshot(t.Context(), b.store, partition)
	b.must(err)
	commits, err := a.Commits(t.Context(), b.store)
	b.must(err)
	var got []string
	for _, c := range commits {
		got = append(got, fmt.Sprint(c.Group, "=", c.Offset))
	}
	if slices.Sort(got); fmt.Sprint(got) != "[aborted=2 committed=3 overtaken=4]" {
		t.Errorf("offsets %v", got)
	}
}
