//go:build e2e

package cluster

import (
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/quorum"
	"kserver/engine/vfs"
)

// startWithOpenFiles starts a broker that assumes the given limit of open files.
func startWithOpenFiles(t *testing.T, fs vfs.FS, limit int, settings ...string) *Broker {
	t.Helper()
	return start(t, Config{FS: fs, OpenFiles: limit}, append(onDisk("/data", "log.dir.reserve.bytes", "0"), settings...)...)
}

// A client that leaks connections on one listener stays within the share of the connections, and
// locks nobody out of another listener. If other nodes use the listener, they can still connect to it.
func TestLeakedConnections(t *testing.T) {
	t.Parallel()
	for leaky, open := range map[string][]string{
		"OUTER": {"INNER", "CONTROLLER"}, "INNER": {"OUTER", "CONTROLLER", "INNER"}, "CONTROLLER": {"OUTER", "INNER", "CONTROLLER"},
	} {
		t.Run(leaky, func(t *testing.T) {
			t.Parallel()
			const limit = 128
			b := startWithOpenFiles(t, vfs.NewMem(), limit,
				"listeners", "OUTER://127.0.0.1:0,INNER://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "inter.broker.listener.name", "INNER",
				"controller.listener.names", "CONTROLLER",
				"listener.security.protocol.map", "OUTER:PLAINTEXT,INNER:PLAINTEXT,CONTROLLER:PLAINTEXT")
			defer stopBroker(t, b)
			dial := func(listener string) *rawConn {
				c, err := net.Dial("tcp", b.listener(t, listener).Addr())
				if err == nil {
					t.Cleanup(func() { c.Close() })
					err = c.SetDeadline(time.Now().Add(time.Minute))
				}
				if err != nil {
					t.Fatal(err)
				}
				return &rawConn{c, t}
			}
			share := DivideDescriptors(b.cfg.Broker, limit).Front.Connections
			for range share + 8 {
				dial(leaky)
			}
			waitFor(t, "the listener to be full", func() bool { return b.front.Stats().AcceptsFull > 0 })
			for _, listener := range open {
				c := dial(listener)
				c.send(1, kmsg.NewPtrApiVersionsRequest())
				c.receive(1, kmsg.NewPtrApiVersionsResponse())
			}
			if n := int(b.front.Stats().Connections); n > share {
				t.Errorf("%d connections, and their share is %d", n, share)
			}
		})
	}
}

// Sockets that never log in cost no authenticated connection. Leaked connections that have logged in
// replace each other, but not a connection that waits for a response.
func TestCrowdedListenerSparesItsUsers(t *testing.T) {
	t.Parallel()
	const limit = 128
	b := startWithOpenFiles(t, vfs.NewMem(), limit,
		"listeners", "INNER://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "inter.broker.listener.name", "INNER",
		"controller.listener.names", "CONTROLLER", "listener.security.protocol.map", "INNER:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"sasl.enabled.mechanisms", "PLAIN", "sasl.mechanism.inter.broker.protocol", "PLAIN", "listener.name.inner.plain.sasl.jaas.config",
		`org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b" user_a="b";`)
	defer stopBroker(t, b)
	ask := func(c *rawConn, req kmsg.Request) *rawConn {
		c.send(1, req)
		c.receive(1, req.ResponseKind())
		return c
	}
	logIn := func() *rawConn {
		c := ask(dialRaw(t, b), &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
		return ask(c, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00a\x00b")})
	}
	waiting, idle := logIn(), logIn()
	ask(idle, &kmsg.CreateTopicsRequest{
		Version: 4, TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 1}},
	})
	waitFor(t, "the partition", func() bool { return fetchFrom(idle, fetchOf("t", 0, 1))[0].ErrorCode == 0 })
	poll := fetchOf("t", 0, 1)
	poll.MinBytes, poll.MaxWaitMillis = 1, 600_000
	waiting.send(1, poll)

	share := DivideDescriptors(b.cfg.Broker, limit).Front.Connections
	var silent []*rawConn
	for range share {
		silent = append(silent, dialRaw(t, b))
	}
	if !silent[0].ended() {
		t.Fatal("a socket that does not log in stays open")
	}
	ask(idle, kmsg.NewPtrApiVersionsRequest())
	for _, c := range silent {
		c.Close()
	}
	for range share {
		logIn()
	}
	ask(logIn(), &kmsg.DeleteTopicsRequest{Version: 3, TimeoutMillis: 60_000, TopicNames: []string{"t"}})
	waiting.receive(1, poll.ResponseKind())
}

// fetchOf returns a request for n partitions of a topic, from their start.
func fetchOf(topic string, first, n int32) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxBytes, req.SessionEpoch, req.Topics = 11, 50<<20, -1, []kmsg.FetchRequestTopic{{Topic: topic}}
	for i := range n {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.PartitionMaxBytes = first+i, 1<<20
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	return req
}

func fetchFrom(c *rawConn, req *kmsg.FetchRequest) []kmsg.FetchResponseTopicPartition {
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	c.send(1, req)
	c.receive(1, resp)
	return resp.Topics[0].Partitions
}

// stallConsumers starts a broker on which consumers have asked for more segments than may be open, and read
// nothing. No consumer has asked for partition 0 of topic "t". Topic "tail" is empty.
func stallConsumers(t *testing.T, stallTimeoutMs string) *Broker {
	const limit, consumers, each = 256, 12, 12
	disk := vfs.NewMem()
	b := startWithOpenFiles(t, disk, 0)
	cl := client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	createTopic(t, cl, "t", 1+consumers*each, nil)
	createTopic(t, cl, "tail", 1, nil)
	var records []*kgo.Record
	for i := range int32(1 + consumers*each) {
		records = append(records, &kgo.Record{Topic: "t", Partition: i, Value: make([]byte, 300<<10)}) // too large to be copied at once
	}
	if err := cl.ProduceSync(testContext(t), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	stopBroker(t, b)

	scarce := &scarceFS{FS: disk}
	scarce.free.Store(limit / 2)
	b = startWithOpenFiles(t, scarce, limit, "socket.send.buffer.bytes", "4096", "connection.input.stall.timeout.ms", stallTimeoutMs)
	t.Cleanup(func() { stopBroker(t, b) })
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error { // no range fits in the socket buffers
		return c.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 4096) })
	}}
	for i := range int32(consumers) {
		conn, err := dialer.Dial("tcp", b.address())
		if err == nil {
			t.Cleanup(func() { conn.Close() })
			err = conn.SetDeadline(time.Now().Add(20 * time.Second))
		}
		if err != nil {
			t.Fatal(err)
		}
		c := &rawConn{conn, t}
		c.send(1, fetchOf("t", 1+i*each, each))
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		if scarce.refused.Load() > 0 {
			t.Fatalf("%d consumers exceed the share of the segments", i+1)
		}
	}
	return b
}

// Consumers that do not read stay within the share of the segments, and do not hold up producers and tail consumers.
func TestUnreadFetchesStayWithinTheOpenFiles(t *testing.T) {
	t.Parallel()
	b := stallConsumers(t, "3600000")
	cl := client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: "tail"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	c := dialRaw(t, b)
	cold := fetchOf("t", 0, 1)
	cold.MinBytes, cold.MaxWaitMillis = 1, 600_000
	if p := fetchFrom(c, cold)[0]; p.ErrorCode != 0 || len(p.RecordBatches) > 0 {
		t.Errorf("a closed segment: error %d, %d bytes", p.ErrorCode, len(p.RecordBatches))
	}
	if p := fetchFrom(c, fetchOf("tail", 0, 1))[0]; len(p.RecordBatches) == 0 {
		t.Errorf("the tail: error %d, no records", p.ErrorCode)
	}
}

// Consumers that do not read are disconnected when others need their descriptors.
func TestUnreadFetchesGiveWay(t *testing.T) {
	t.Parallel()
	c := dialRaw(t, stallConsumers(t, "2000"))
	waitFor(t, "records of a closed segment", func() bool { return len(fetchFrom(c, fetchOf("t", 0, 1))[0].RecordBatches) > 0 })
}

// scarceFS has a limit on the files that are opened for reading and writing, as segments are.
type scarceFS struct {
	vfs.FS
	free, refused atomic.Int64
}

type scarceFile struct {
	vfs.File
	fs *scarceFS
}

func (s *scarceFS) OpenReadWrite(path string, create bool) (f vfs.File, err error) {
	if err = syscall.EMFILE; s.free.Add(-1) >= 0 {
		f, err = s.FS.OpenReadWrite(path, create)
	} else {
		s.refused.Add(1)
	}
	if err != nil {
		s.free.Add(1)
		return nil, err
	}
	return scarceFile{f, s}, nil
}

func (f scarceFile) Close() error {
	f.fs.free.Add(1)
	return f.File.Close()
}

// A fetch of more partitions than files may be open returns them in turns, without errors.
func TestFetchWithinTheOpenFiles(t *testing.T) {
	t.Parallel()
	const limit, partitions = 800, 600
	disk := vfs.NewMem()
	b := startWithOpenFiles(t, disk, 0)
	cl := client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	createTopic(t, cl, "t", partitions, nil)
	var records []*kgo.Record
	topic := kmsg.FetchRequestTopic{Topic: "t"}
	for i := range int32(partitions) {
		records = append(records, &kgo.Record{Topic: "t", Partition: i})
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.PartitionMaxBytes = i, 1<<20
		topic.Partitions = append(topic.Partitions, p)
	}
	if err := cl.ProduceSync(testContext(t), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	stopBroker(t, b)

	scarce := &scarceFS{FS: disk}
	scarce.free.Store(limit/2 + limit/16) // the segments' share, and what the listeners leave of the reserve
	b = startWithOpenFiles(t, scarce, limit)
	defer stopBroker(t, b)
	c := dialRaw(t, b)
	for len(topic.Partitions) > 0 {
		req := kmsg.NewPtrFetchRequest()
		req.Version, req.MaxBytes, req.SessionEpoch, req.Topics = 11, 50<<20, -1, []kmsg.FetchRequestTopic{topic}
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		c.send(1, req)
		c.receive(1, resp)
		read := 0
		for _, p := range resp.Topics[0].Partitions {
			if p.ErrorCode != 0 {
				t.Fatalf("partition %d: error %d", p.Partition, p.ErrorCode)
			}
			if len(p.RecordBatches) > 0 {
				read++
			}
		}
		if read < min(len(topic.Partitions), 100) {
			t.Fatalf("a fetch returns %d of %d partitions", read, len(topic.Partitions))
		}
		topic.Partitions = topic.Partitions[read:]
	}
	if b.requests.Metrics.FetchesCut.Load() == 0 {
		t.Error("the limit is not counted")
	}
}

// The voters cannot store their first votes for lack of descriptors. They form the cluster when that has passed.
func TestQuorumOutlastsAShortage(t *testing.T) {
	t.Parallel()
	var disks []vfs.FS
	var refused atomic.Int64
	for range 3 {
		fault := vfs.NewFault(vfs.OS)
		fault.AddRule(vfs.Rule{
			Op: vfs.OpCreate, Glob: quorum.StateFile + ".tmp", Count: 2, Err: syscall.EMFILE, Fired: func(vfs.Op, string) { refused.Add(1) },
		})
		disks = append(disks, fault)
	}
	for i, b := range startNodesOn(t, disks) {
		createTopic(t, client(t, b), fmt.Sprint("t", i), 1, nil)
	}
	if n := refused.Load(); n != 6 {
		t.Errorf("%d operations were refused", n)
	}
}

// The metadata log rolls, and snapshots replace its start, while every third attempt to open one of their files fails.
func TestMetadataLogOutlastsAShortage(t *testing.T) {
	t.Parallel()
	fault := vfs.NewFault(vfs.NewMem())
	b := serveOn(t, fault, "/data", append([]string{"log.dir.reserve.bytes", "0"}, frequentSnapshots...)...)
	defer stopBroker(t, b)
	for _, op := range []vfs.Op{vfs.OpCreate, vfs.OpOpen} {
		calls := 0
		fault.AddRule(vfs.Rule{
			Op: op, Glob: "/data/__cluster_metadata-0/*", Err: syscall.EMFILE, When: func() bool { calls++; return calls%3 == 1 },
		})
	}
	cl := client(t, b)
	for i := range 60 {
		createTopic(t, cl, fmt.Sprint("t", i), 2, nil)
	}
	waitFor(t, "a log that was cut", func() bool { return b.metadataStart() > 50 })
	if len(b.Failed()) > 0 {
		t.Error(<-b.Failed())
	}
}
