package handlers

import (
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/quota"
	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// produceConn is a connection to the leader of t-0 that records where each Produce request runs.
type produceConn struct {
	adminResponder
	t       testing.TB
	logs    *engine.LogManager
	b       *Broker
	client  Client
	request *Request
	cost    produceCost
}

// produceCost is the work of a request besides validating each batch once.
type produceCost struct {
	loopBudget int64   // the decompression budget that the loop had used when the request left it
	tasks      []int64 // the memory estimates of the worker tasks
}

func newProduceConn(t testing.TB) *produceConn { return newProduceConnOn(t, vfs.NewMem(), "/data") }

func newProduceConnOn(t testing.TB, fsys vfs.FS, dir string) *produceConn {
	now := clock.NewManual(time.Unix(1_700_000_000, 0))
	logs, err := engine.OpenLogManager(engine.Config{Dirs: []string{dir}, FS: fsys, Clock: now, Stepped: true, DiskReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	c := &produceConn{t: t, logs: logs, b: newAdminBroker(t, nil), client: Client{From: Clients, Principal: protocol.Anonymous}}
	c.done = make(chan error, 1)
	c.b.Quotas = quota.NewManager()
	c.b.Replicas = replica.NewManager(replica.Config{NodeID: 1, Logs: logs, Clock: now, Logger: slog.New(slog.DiscardHandler)})
	c.b.Workers = func(bytes int64, f func()) {
		c.cost.tasks = append(c.cost.tasks, bytes)
		f()
	}
	topic := &metadata.Topic{
		Name: "t", ID: metadata.UUID{7}, Partitions: []*metadata.Partition{{Leader: 1, Replicas: []int32{1}, ISR: []int32{1}}},
	}
	if err := c.b.Replicas.Apply(topic, replica.Settings{Log: engine.DefaultLogConfig(), MinISR: 1}, false); err != nil {
		t.Fatal(err)
	}
	c.produce(batchWithRatio(t, recordbatch.CodecNone, 1, 1)) // loads the log
	return c
}

// Detach moves the body and overwrites its old place, as a connection may.
func (c *produceConn) Detach(body []byte) []byte {
	c.cost.loopBudget = loopBudget.left - c.request.produce.budget.left
	moved := slices.Clone(body)
	clear(body)
	return moved
}

// changeSettings changes the settings of t-0, and returns its log.
func (c *produceConn) changeSettings(change func(*engine.LogConfig)) *engine.Log {
	p, err := c.b.Replicas.Partition("t", 0)
	if err != nil {
		c.t.Fatal(err)
	}
	cfg := p.Log().Config()
	change(&cfg)
	p.Log().SetConfig(cfg)
	return p.Log()
}

// NoResponse ends a request with acks=0 whose appends all succeeded.
func (c *produceConn) NoResponse() { c.done <- nil }

// produceRequest encodes a request with one entry of t-0 for each batch.
func produceRequest(acks int16, batches ...[]byte) (protocol.RequestHeader, []byte) {
	topic := kmsg.ProduceRequestTopic{Topic: "t"}
	for _, batch := range batches {
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Records: batch})
	}
	req := kmsg.ProduceRequest{Version: 9, Acks: acks, Topics: []kmsg.ProduceRequestTopic{topic}}
	return protocol.RequestHeader{Key: req.Key(), Version: req.Version}, req.AppendTo(nil)
}

// tryProduce sends a request with acks=0, and returns the error that closes the connection.
func (c *produceConn) tryProduce(batches ...[]byte) error {
	header, body := produceRequest(0, batches...)
	c.cost, c.request = produceCost{}, NewRequest(header, body, &c.client, c, slog.New(slog.DiscardHandler))
	handle00Produce(c.b, c.request)
	return <-c.done
}

func (c *produceConn) produce(batch []byte) produceCost {
	c.t.Helper()
	if err := c.tryProduce(batch); err != nil {
		c.t.Fatal(err)
	}
	return c.cost
}

// batchWithRatio returns a batch that has about size bytes and compresses by about ratio.
func batchWithRatio(t testing.TB, codec recordbatch.Codec, size, ratio int) []byte {
	value, random := make([]byte, size*ratio), rand.New(rand.NewPCG(1, 2))
	for i := range size {
		value[i] = byte(random.Uint32())
	}
	w := recordbatch.NewBuilder(recordbatch.BuilderConfig{Codec: codec})
	w.Append(1, nil, value)
	batch, err := w.Build()
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

// A producer whose batches compress well costs one discarded attempt on the loop, and then one worker
// task for each request. It returns to the loop when its batches change.
func TestProduceBudgets(t *testing.T) {
	light, heavy := []int64{lightBudget.memory}, []int64{heavyBudget.memory}
	for _, tc := range []struct {
		codec recordbatch.Codec
		size  int
		tasks []int64
	}{
		{recordbatch.CodecGzip, 500, light},
		{recordbatch.CodecGzip, 16 << 10, heavy},
		{recordbatch.CodecSnappy, 16 << 10, light},
		{recordbatch.CodecLZ4, 2 << 10, light},
		{recordbatch.CodecLZ4, 16 << 10, heavy},
		{recordbatch.CodecZstd, 500, heavy},
	} {
		c := newProduceConn(t)
		low, high := batchWithRatio(t, tc.codec, tc.size, 4), batchWithRatio(t, tc.codec, tc.size, 30)
		for i, step := range []struct {
			batch []byte
			want  produceCost
		}{
			{low, produceCost{}},
			{high, produceCost{produceLoopRatio * int64(len(high)), tc.tasks}},
			{high, produceCost{0, tc.tasks}},
			{high, produceCost{0, tc.tasks}},
			{low, produceCost{0, tc.tasks}},
			{low, produceCost{}},
		} {
			if got := c.produce(step.batch); got.loopBudget != step.want.loopBudget || !slices.Equal(got.tasks, step.want.tasks) {
				t.Errorf("%s, %d bytes, request %d: %+v, want %+v", tc.codec, tc.size, i, got, step.want)
			}
		}
	}
}

// A batch that is not decompressed stays on the loop, however large it is and however well it compresses.
func TestHeaderOnlyNeedsNoWorker(t *testing.T) {
	c := newProduceConn(t)
	batch := batchWithRatio(t, recordbatch.CodecZstd, 100<<10, 30)
	if got := c.produce(batch); len(got.tasks) != 1 {
		t.Fatalf("with full validation: %+v", got)
	}
	c.changeSettings(func(cfg *engine.LogConfig) { cfg.HeaderOnly = true })
	recordbatch.Batch(batch).SetBaseOffset(0)
	if got := c.produce(batch); len(got.tasks) != 0 {
		t.Errorf("with header-only validation: %+v", got)
	}
}

func TestAppendsOffTheLoopAreMetered(t *testing.T) {
	c := newProduceConn(t)
	c.b.Quotas.Update([]quota.Quota{{Kind: quota.RequestTime, Bound: 1}})
	c.b.Workers = func(_ int64, f func()) {
		c.request.use.client = c.b.Quotas.Client("ann", "")
		f()
	}
	if c.produce(batchWithRatio(t, recordbatch.CodecGzip, 16<<10, 30)); c.request.use.resumed == 0 {
		t.Error("the worker's time does not count toward request_percentage")
	}
}

// A light task must not decompress zstd. So one such task is enough only if it keeps the loop's validation.
func TestBlockedAppendIsNotValidatedAgain(t *testing.T) {
	c := newProduceConn(t)
	batch := batchWithRatio(t, recordbatch.CodecZstd, 500, 4)
	log := c.changeSettings(func(cfg *engine.LogConfig) { cfg.SegmentBytes = len(batch) }) // each append rolls
	if got := c.produce(batch); !slices.Equal(got.tasks, []int64{lightBudget.memory}) || log.LogEndOffset() != 2 {
		t.Errorf("%+v, and the log ends at %d", got, log.LogEndOffset())
	}

	corrupt := slices.Clone(batch)
	corrupt[len(corrupt)-1]++
	if err := c.tryProduce(batch, corrupt); err == nil || log.LogEndOffset() != 3 {
		t.Errorf("a corrupt batch after a blocked one: %v, and the log ends at %d", err, log.LogEndOffset())
	}
}

// BenchmarkProduce measures a request with acks=all from its bytes to those of its response, without a socket. The topic
// is not synced, so that the device does not hide the work.
func BenchmarkProduce(b *testing.B) {
	for _, tc := range []struct {
		name        string
		codec       recordbatch.Codec
		size, ratio int
	}{
		{"100B", recordbatch.CodecNone, 100, 1},
		{"16KiB", recordbatch.CodecNone, 16 << 10, 1},
		{"8KiB-lz4", recordbatch.CodecLZ4, 8 << 10, 4},
	} {
		b.Run(tc.name, func(b *testing.B) {
			c := newProduceConnOn(b, vfs.OS, b.TempDir())
			defer c.logs.Close()
			log := c.changeSettings(func(cfg *engine.LogConfig) { cfg.FlushMessages = math.MaxInt64 })
			header, sent := produceRequest(-1, batchWithRatio(b, tc.codec, tc.size, tc.ratio))
			body := make([]byte, len(sent))
			b.SetBytes(int64(len(sent)))
			b.ReportAllocs()
			for b.Loop() {
				copy(body, sent) // an append changes the batch
				c.bytes, c.cost.tasks = c.bytes[:0], c.cost.tasks[:0]
				c.request.Reset(header, body, &c.client)
				handle00Produce(c.b, c.request)
				if err := <-c.done; err != nil {
					b.Fatal(err)
				}
			}
			if got := log.HighWatermark(); got != int64(b.N)+1 {
				b.Fatalf("the high watermark is %d after %d requests", got, b.N+1)
			}
		})
	}
}
