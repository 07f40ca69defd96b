//go:build e2e

package cluster

import (
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine/vfs"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// gateFS blocks syncs of the files under a path while its gate is closed.
type gateFS struct {
	vfs.FS
	under string

	mu   sync.Mutex
	open *sync.Cond
	shut bool
}

func newGateFS(fs vfs.FS, under string) *gateFS {
	g := &gateFS{FS: fs, under: under}
	g.open = sync.NewCond(&g.mu)
	return g
}

func (g *gateFS) setShut(shut bool) {
	g.mu.Lock()
	g.shut = shut
	g.open.Broadcast()
	g.mu.Unlock()
}

func (g *gateFS) wait() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.shut {
		g.open.Wait()
	}
}

func (g *gateFS) wrap(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil || !strings.Contains(name, g.under) {
		return f, err
	}
	return gateFile{f, g}, nil
}

func (g *gateFS) Create(name string) (vfs.File, error) {
	f, err := g.FS.Create(name)
	return g.wrap(name, f, err)
}

func (g *gateFS) Open(name string) (vfs.File, error) {
	f, err := g.FS.Open(name)
	return g.wrap(name, f, err)
}

func (g *gateFS) OpenReadWrite(name string, create bool) (vfs.File, error) {
	f, err := g.FS.OpenReadWrite(name, create)
	return g.wrap(name, f, err)
}

type gateFile struct {
	vfs.File
	g *gateFS
}

func (f gateFile) Sync() error {
	f.g.wait()
	return f.File.Sync()
}

// produceRequest makes a produce request of one record for partition 0.
func produceRequest(t *testing.T, topic string, acks int16, timeout time.Duration, value string) *kmsg.ProduceRequest {
	t.Helper()
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
	b.Append(time.Now().UnixMilli(), nil, []byte(value))
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 9, acks, int32(timeout.Milliseconds())
	rt := kmsg.NewProduceRequestTopic()
	rt.Topic = topic
	rp := kmsg.NewProduceRequestTopicPartition()
	rp.Records = batch
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	return req
}

func (c *rawConn) produced(correlation int32, req *kmsg.ProduceRequest) kmsg.ProduceResponseTopicPartition {
	c.t.Helper()
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	c.receive(correlation, resp)
	return resp.Topics[0].Partitions[0]
}

// With acks=1 and acks=all, records are acknowledged and visible to consumers only after they are synced.
func TestAcknowledgedAfterSync(t *testing.T) {
	t.Parallel()
	for _, acks := range []int16{1, -1} {
		gate := newGateFS(vfs.NewMem(), "/t-0/")
		b := serveOn(t, gate, "/data")
		createTopic(t, client(t, b), "t", 1, nil)
		p, perr := b.replicas.Partition("t", 0)
		if perr != nil {
			t.Fatal(perr)
		}
		gate.setShut(true)
		c := dialRaw(t, b)
		req := produceRequest(t, "t", acks, 20*time.Second, "x")
		c.send(1, req)
		waitFor(t, "the append", func() bool { return p.Log().LogEndOffset() == 1 })
		if hw := p.HighWatermark(); hw != 0 {
			t.Fatalf("acks=%d: high watermark %d before the sync", acks, hw)
		}
		if err := c.SetReadDeadline(time.Now().Add(50 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		if n, err := c.Read(make([]byte, 1)); err == nil {
			t.Fatalf("acks=%d: %d bytes of an answer before the sync", acks, n)
		}
		if err := c.SetReadDeadline(time.Now().Add(20 * time.Second)); err != nil {
			t.Fatal(err)
		}
		gate.setShut(false)
		if part := c.produced(1, req); part.ErrorCode != 0 || part.BaseOffset != 0 {
			t.Fatalf("acks=%d: answer %+v", acks, part)
		}
		stopBroker(t, b)
	}
}

// A produce request that is not acknowledged in time gets REQUEST_TIMED_OUT, and its record stays in the log.
func TestProduceTimesOut(t *testing.T) {
	t.Parallel()
	gate := newGateFS(vfs.NewMem(), "/t-0/")
	b := serveOn(t, gate, "/data")
	defer stopBroker(t, b)
	createTopic(t, client(t, b), "t", 1, nil)
	gate.setShut(true)
	c := dialRaw(t, b)
	req := produceRequest(t, "t", -1, 20*time.Millisecond, "late")
	c.send(1, req)
	if part := c.produced(1, req); protocol.ErrorCode(part.ErrorCode) != protocol.RequestTimedOut || part.BaseOffset != -1 {
		t.Fatalf("answer %+v, want REQUEST_TIMED_OUT", part)
	}
	gate.setShut(false)
	if got := consume(t, b, "t", 1); string(got[0].Value) != "late" {
		t.Fatalf("read %q", got[0].Value)
	}
}

// Requests that wait for a failed sync get KAFKA_STORAGE_ERROR, and so do later requests.
func TestFailedSyncFailsProduce(t *testing.T) {
	t.Parallel()
	fault := vfs.NewFault(vfs.NewMem())
	b := serveOn(t, fault, "/data")
	defer stopBroker(t, b)
	createTopic(t, client(t, b), "t", 1, nil)
	fault.AddRule(vfs.Rule{Op: vfs.OpSync, Glob: "/data/t-0/*", Nth: 1, Count: 1, Err: syscall.EIO})
	c := dialRaw(t, b)
	for i := range int32(2) {
		req := produceRequest(t, "t", 1, 10*time.Second, "x")
		c.send(i, req)
		if part := c.produced(i, req); protocol.ErrorCode(part.ErrorCode) != protocol.KafkaStorageError {
			t.Fatalf("produce %d: answer %+v, want KAFKA_STORAGE_ERROR", i, part)
		}
	}
}

// acks=0 gets no response; an error closes the connection.
func TestAcksZero(t *testing.T) {
	t.Parallel()
	onBothBackends(t, func(t *testing.T, backend string) {
		b := startBroker(t, backend, t.TempDir())
		defer stopBroker(t, b)
		createTopic(t, client(t, b), "t", 1, nil)
		c := dialRaw(t, b)
		c.send(1, produceRequest(t, "t", 0, time.Second, "silent"))
		c.send(2, kmsg.NewPtrApiVersionsRequest())
		c.receive(2, kmsg.NewPtrApiVersionsResponse()) // the first response is for the second request
		if got := consume(t, b, "t", 1); string(got[0].Value) != "silent" {
			t.Fatalf("read %q", got[0].Value)
		}
		c.send(3, produceRequest(t, "nowhere", 0, time.Second, "lost"))
		if n, err := c.Read(make([]byte, 1)); err == nil {
			t.Fatalf("%d bytes of an answer to a failed acks=0", n)
		}
	})
}

// With write.caching, or flush.messages above 1, an acknowledgement does not wait for the disk.
func TestRelaxedDurability(t *testing.T) {
	t.Parallel()
	for key, value := range map[string]string{"write.caching": "true", "flush.messages": "1000"} {
		t.Run(key, func(t *testing.T) { testRelaxedDurability(t, map[string]*string{key: &value}) })
	}
}

func testRelaxedDurability(t *testing.T, overrides map[string]*string) {
	gate := newGateFS(vfs.NewMem(), "/t-0/")
	b := serveOn(t, gate, "/data")
	defer stopBroker(t, b)
	createTopic(t, client(t, b), "t", 1, overrides)
	gate.setShut(true)
	defer gate.setShut(false)
	c := dialRaw(t, b)
	req := produceRequest(t, "t", -1, 20*time.Second, "x")
	c.send(1, req)
	if part := c.produced(1, req); part.ErrorCode != 0 {
		t.Fatalf("answer %+v", part)
	}
}
