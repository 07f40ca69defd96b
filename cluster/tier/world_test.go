package tier

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/cluster/tier/cache"
	"kserver/cluster/tier/manifest"
	"kserver/cluster/tier/reader"
	"kserver/engine"
	"kserver/engine/objstore"
	"kserver/engine/objstore/objstoretest"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol/recordbatch"
)

const (
	interval = time.Second
	grace    = 10 * time.Minute
	// sweepTime is enough for the sweep that follows a failure or an election.
	sweepTime = (sweepIntervals + 2) * interval
)

var (
	topicID = metadata.UUID{1}
	first   = manifest.Partition{TopicID: topicID}
)

// world runs brokers with real logs and one store on the test's goroutine, in virtual time. The test plays the
// controller and the replica fetchers.
type world struct {
	*testing.T
	clock  *clock.Manual
	store  *objstoretest.Store
	queue  []func()
	image  *metadata.MetadataImage
	polls  int             // reads of the recovery points
	output strings.Builder // the brokers' log

	config    engine.LogConfig
	settings  Settings
	retention *time.Duration // remote.log.backup.retention.ms, or nil
	unclean   bool           // there has been an unclean election
	tune      func(*Config)  // changes the Config of new brokers; may be nil
	logs      func(*engine.Config)
}

func newWorld(t *testing.T) *world {
	w := &world{T: t, clock: clock.NewManual(time.UnixMilli(1_800_000_000_000)), config: engine.DefaultLogConfig()}
	w.image, w.retention = metadata.NewImage("c"), new(time.Duration(0))
	w.store, w.settings = objstoretest.New(w.clock.Now), Settings{Enabled: true}
	w.config.Tiered, w.config.RetentionMs, w.config.LocalRetentionMs, w.config.LocalRetentionBytes = true, -1, -1, 0
	w.config.SegmentIndexBytes, w.config.FileDeleteDelayMs = 1024, 0
	return w
}

// Post implements serial.Executor.
func (w *world) Post(f func()) { w.queue = append(w.queue, f) }

func (w *world) run(d time.Duration) {
	for end := w.clock.Now().Add(d); ; {
		for n := 0; len(w.queue) > 0; n++ {
			if n > 1e5 {
				w.Fatal("the brokers never become idle")
			}
			f := w.queue[0]
			w.queue = w.queue[1:]
			f()
		}
		if !w.clock.Step(end) {
			return
		}
	}
}

type broker struct {
	w        *world
	id       int32
	disk     *vfs.Mem
	logs     *engine.LogManager
	replicas *replica.Manager
	*Manager
	topic *metadata.Topic
}

func (w *world) broker(id int32) *broker { return w.brokerOn(id, vfs.NewMem()) }

func (w *world) brokerOn(id int32, disk *vfs.Mem) *broker {
	b := &broker{w: w, id: id, disk: disk}
	b.disk.SetClock(w.clock.Now)
	logger, executor := slog.New(slog.NewTextHandler(&w.output, nil)), func() serial.Executor { return w }
	logsCfg := engine.Config{
		Dirs: []string{"/data"}, FS: b.disk, Clock: w.clock, NodeID: id, DiskReserveBytes: -1, JournalBytes: -1,
		Background: w, SyncThreads: 1, RetentionCheckInterval: interval, Logger: logger,
	}
	if w.logs != nil {
		w.logs(&logsCfg)
	}
	logs, err := engine.OpenLogManager(logsCfg)
	w.must(err)
	remote := &reader.Reader{Cache: cache.New(cache.Config{
		Store: w.store, FS: vfs.NewMem(), Dir: "/cache", Bytes: 1 << 20, ValueBytes: 1 << 20, Threads: 1, MaxQueued: 10,
		Executor: executor, Clock: w.clock, Logger: logger,
	})}
	b.logs = logs
	b.replicas = replica.NewManager(replica.Config{NodeID: id, Logs: logs, Remote: remote, Logger: logger, Clock: w.clock, Executor: executor})
	image := func() *metadata.MetadataImage { return w.image }
	cfg := Config{
		NodeID: id, Image: image, LatestImage: image, HasSession: func() bool { return true }, SnapshotInterval: snapshotInterval,
		Store: countsPolls{w.store, &w.polls}, Generation: func() (int64, error) { return 1, nil },
		ClusterID: func() string { return "c" }, Replicas: b.replicas,
		UncleanSince: func(metadata.PartitionID, int32) bool { return w.unclean },
		Interval:     interval, TimeLimit: -1, Grace: func() time.Duration { return grace }, Workers: 1, BytesPerSecond: math.MaxInt64,
		Retention: func(byDefault time.Duration) time.Duration { return *cmp.Or(w.retention, &byDefault) },
		Clock:     w.clock, Executor: executor, Random: rand.NewChaCha8([32]byte{byte(id)}), Logger: logger,
	}
	if w.tune != nil {
		w.tune(&cfg)
	}
	b.Manager = New(cfg)
	remote.Manifests = b.Manager
	return b
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// assign tells the broker who leads the topic's partitions. The leader is alone in the ISR.
func (b *broker) assign(leader, epoch int32, partitions int) *broker {
	b.topic = &metadata.Topic{Name: "t", ID: topicID}
	for range partitions {
		b.topic.Partitions = append(b.topic.Partitions, &metadata.Partition{
			Leader: leader, LeaderEpoch: epoch, PartitionEpoch: epoch, Replicas: []int32{1, 2, 3}, ISR: []int32{leader},
		})
	}
	b.configure()
	return b
}

func (b *broker) lead(epoch int32) *broker { return b.assign(b.id, epoch, 1) }

// configure applies the world's settings.
func (b *broker) configure() {
	b.w.must(b.replicas.Apply(b.topic, replica.Settings{Log: b.w.config, MinISR: 1}, false))
	b.Apply(b.topic, b.w.settings)
}

func (b *broker) partition(i int) *replica.Partition {
	p, _ := b.replicas.Partition("t", int32(i))
	return p
}

func (b *broker) log() *engine.Log { return b.partition(0).Log() }

func batchOf(timestamp int64, valueBytes int) recordbatch.Batch {
	builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: -1})
	builder.Append(timestamp, nil, bytes.Repeat([]byte{'v'}, valueBytes))
	batch, err := builder.Build()
	if err != nil {
		panic(err)
	}
	return batch
}

// batchBytes is the size of the batches that produce appends.
var batchBytes = int64(len(batchOf(0, 100)))

// produce appends n batches of one record to a partition, and returns them as they are stored.
func (b *broker) produce(partition, n int, timestamp time.Time) (stored []byte) {
	for range n {
		batch := batchOf(timestamp.UnixMilli(), 100)
		_, err := b.partition(partition).Append(batch, replica.AnyEpoch, false, engine.AppendOptions{})
		b.w.must(err)
		stored = append(stored, batch...)
	}
	return stored
}

// beginTxn appends the first batch of a transaction of producer 7, and returns it as it is stored.
func (b *broker) beginTxn() []byte {
	builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: 7}, Transactional: true})
	builder.Append(b.w.clock.Now().UnixMilli(), nil, nil)
	batch, err := builder.Build()
	b.w.must(err)
	_, err = b.log().AppendAsLeader(batch, engine.AppendOptions{})
	b.w.must(err)
	return batch
}

func (b *broker) abortTxn(leaderEpoch int32) {
	marker, err := recordbatch.NewTxnMarker(b.w.clock.Now().UnixMilli(), 7, 0, recordbatch.TxnMarker{})
	b.w.must(err)
	_, err = b.log().AppendAsLeader(marker, engine.AppendOptions{Origin: engine.OriginCoordinator, LeaderEpoch: leaderEpoch})
	b.w.must(err)
}

// segments appends n sealed segments of two records to the first partition.
func (b *broker) segments(n int) (stored []byte) {
	for range n {
		stored = append(stored, b.produce(0, 2, b.w.clock.Now())...)
		b.w.must(b.log().Seal())
	}
	return stored
}

// copy appends committed batches to a follower, and seals its segment after every perSegment of them.
func (b *broker) copy(batches []byte, perSegment int) {
	for i := 1; len(batches) > 0; i, batches = i+1, batches[batchBytes:] {
		_, err := b.log().AppendAsFollower(slices.Clone(batches[:batchBytes]), b.topic.Partitions[0].LeaderEpoch)
		b.w.must(err)
		if i%perSegment == 0 {
			b.w.must(b.log().Seal())
		}
	}
	b.w.run(0)
	b.log().UpdateHighWatermark(b.log().LogEndOffset())
}

func (w *world) manifest() *manifest.Manifest {
	w.Helper()
	m, err := manifest.Decode(w.store.Bytes(first.ManifestKey()))
	w.must(err)
	return m
}

// remote returns the verified records of the first partition in the store, and the keys that its manifest names.
func (w *world) remote() (records []byte, keys []string) {
	w.Helper()
	m, ctx := w.manifest(), context.Background()
	keys = append(keys, first.ManifestKey())
	var segments []manifest.Segment
	for _, p := range m.Pages {
		inPage, err := manifest.LoadPage(ctx, w.store, first, p)
		w.must(err)
		segments, keys = append(segments, inPage...), append(keys, first.PageKey(p))
	}
	for _, s := range append(segments, m.Tail...) {
		x, err := manifest.LoadIndex(ctx, w.store, first, s)
		w.must(err)
		b := w.store.Bytes(first.LogKey(s))
		if int64(len(b)) != s.Bytes {
			w.Fatalf("segment %s has %d bytes, expected %d", s.Name, len(b), s.Bytes)
		}
		for _, c := range x.Chunks {
			w.must(c.Verify(b[c.Position:][:c.Size]))
		}
		records, keys = append(records, b...), append(keys, first.LogKey(s), first.IndexKey(s))
	}
	slices.Sort(keys)
	return records, keys
}

// expectRemote checks the first partition's records in the store.
func (w *world) expectRemote(want []byte) {
	w.Helper()
	if got, _ := w.remote(); !bytes.Equal(got, want) {
		w.Fatalf("the store has %d records, expected %d, or other ones\n%s",
			int64(len(got))/batchBytes, int64(len(want))/batchBytes, &w.output)
	}
}

// leftovers returns the number of objects that the manifest does not name.
func (w *world) leftovers() int {
	w.Helper()
	_, named := w.remote()
	return len(w.store.Keys(first.Prefix())) - len(named)
}

type countsPolls struct {
	objstore.Store
	polls *int
}

func (s countsPolls) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, objstore.Info, error) {
	if key == "backup/points" {
		*s.polls++
	}
	return s.Store.Get(ctx, key, offset, length)
}

// calls counts the calls to the store, except the one that each broker makes in each interval.
func (w *world) calls() int {
	n := -w.polls
	for _, op := range []objstoretest.Op{objstoretest.Put, objstoretest.Get, objstoretest.List, objstoretest.Delete} {
		n += w.store.Calls(op)
	}
	return n
}

func expect[T comparable](w *world, what string, got, want T) {
	w.Helper()
	if got != want {
		w.Fatalf("%s: %v, expected %v\n%s", what, got, want, &w.output)
	}
}

func (w *world) expectLogged(text string) {
	w.Helper()
	if !strings.Contains(w.output.String(), text) {
		w.Fatalf("the log lacks %q:\n%s", text, &w.output)
	}
}
