package handlers

import (
	"log/slog"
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

// stagesConn is a connection to the leader of t-0 that records where each Produce request runs.
type stagesConn struct {
	adminResponder
	t       *testing.T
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

func newStagesConn(t *testing.T) *stagesConn {
	now := clock.NewManual(time.Unix(1_700_000_000, 0))
	logs, err := engine.OpenLogManager(engine.Config{
		Dirs: []string{"/data"}, FS: vfs.NewMem(), Clock: now, Stepped: true, DiskReserveBytes: -1,
	})
	if err != nil {
		t.Fatal(err)
	}
	c := &stagesConn{t: t, b: newAdminBroker(t, nil), client: Client{From: Clients, Principal: protocol.Anonymous}}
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

func (c *stagesConn) Hold(body []byte) []byte {
	c.cost.loopBudget = produceLoopDecompressed - c.request.produce.budget
	return body
}

// NoResponse ends a request with acks=0 whose appends all succeeded.
func (c *stagesConn) NoResponse() { c.done <- nil }

func (c *stagesConn) produce(batch []byte) produceCost {
	c.t.Helper()
	req := kmsg.ProduceRequest{
		Version: 9, Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}},
	}
	header := protocol.RequestHeader{Key: req.Key(), Version: req.Version}
	c.cost, c.request = produceCost{}, NewRequest(header, req.AppendTo(nil), &c.client, c, slog.New(slog.DiscardHandler))
	handle00Produce(c.b, c.request)
	if err := <-c.done; err != nil {
		c.t.Fatal(err)
	}
	return c.cost
}

// batchWithRatio returns a batch that has about size bytes and compresses by about ratio.
func batchWithRatio(t *testing.T, codec recordbatch.Codec, size, ratio int) []byte {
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
func TestProduceStages(t *testing.T) {
	light, heavy := []int64{produceLightDecompressed}, []int64{produceWorkerBytes}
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
		c := newStagesConn(t)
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
	c := newStagesConn(t)
	batch := batchWithRatio(t, recordbatch.CodecZstd, 100<<10, 30)
	if got := c.produce(batch); len(got.tasks) != 1 {
		t.Fatalf("with full validation: %+v", got)
	}
	p, err := c.b.Replicas.Partition("t", 0)
	if err != nil {
		t.Fatal(err)
	}
	cfg := p.Log().Config()
	cfg.HeaderOnly = true
	p.Log().SetConfig(cfg)
	recordbatch.Batch(batch).SetBaseOffset(0)
	if got := c.produce(batch); len(got.tasks) != 0 {
		t.Errorf("with header-only validation: %+v", got)
	}
}

func TestAppendsOffTheLoopAreMetered(t *testing.T) {
	c := newStagesConn(t)
	c.b.Quotas.Update([]quota.Quota{{Kind: quota.RequestTime, Bound: 1}})
	c.b.Workers = func(_ int64, f func()) {
		c.request.use.client = c.b.Quotas.Client("ann", "")
		f()
	}
	if c.produce(batchWithRatio(t, recordbatch.CodecGzip, 16<<10, 30)); c.request.use.resumed == 0 {
		t.Error("the worker's time does not count toward request_percentage")
	}
}
