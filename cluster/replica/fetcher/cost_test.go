package fetcher_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/internal/testkit/heaptest"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

var testID = [16]byte{1}

// fetchLoad is what a steadyLeader sends: in each of its responses, every partition has the same
// number of batches, each with one record of valueBytes.
type fetchLoad struct {
	partitions, batches, valueBytes, responses int
}

// fetchCost is what a follower has spent on a fetchLoad.
type fetchCost struct {
	bytes                  int64 // of records
	cpu                    time.Duration
	mallocs, mallocedBytes uint64 // includes the leader's few, small allocations
	rounds                 uint64 // commit rounds
}

// steadyLeader is a leader on a loopback socket that always has more records, until its load is sent.
type steadyLeader struct {
	tb   testing.TB
	load fetchLoad
	// measure is called after the warm-up and at the end, when the follower has synced all it was sent.
	measure func()

	mu       sync.Mutex
	response []byte   // a whole frame
	records  [][]byte // the batches in response, by partition
	sent     int
	cpu      time.Duration // spent on sending
}

// warmUpResponses are sent before the measurement, so that connections and segments exist.
const warmUpResponses = 4

func newSteadyLeader(tb testing.TB, load fetchLoad) *steadyLeader {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: 1})
	b.Append(time.Now().UnixMilli(), nil, make([]byte, load.valueBytes))
	batch, err := b.Build()
	if err != nil {
		tb.Fatal(err)
	}
	resp := kmsg.NewPtrFetchResponse()
	resp.Version, resp.SessionID, resp.Topics = 17, 1, []kmsg.FetchResponseTopic{{TopicID: testID}}
	for i := range load.partitions {
		p := kmsg.NewFetchResponseTopicPartition()
		p.Partition, p.LogStartOffset = int32(i), 0
		for range load.batches {
			p.RecordBatches = append(p.RecordBatches, batch...)
		}
		resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, p)
	}
	l := &steadyLeader{tb: tb, load: load, response: responseFrame(resp, 0)}
	if err := resp.ReadFrom(l.response[len(l.response)-len(resp.AppendTo(nil)):]); err != nil { // its records alias the frame
		tb.Fatal(err)
	}
	for _, p := range resp.Topics[0].Partitions {
		l.records = append(l.records, p.RecordBatches)
	}
	return l
}

func responseFrame(resp kmsg.Response, correlation int32) []byte {
	frame := resp.AppendTo(protocol.AppendResponseHeader(make([]byte, 4), resp.Key(), resp.GetVersion(), correlation))
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame
}

func (l *steadyLeader) serve(conn net.Conn) {
	runtime.LockOSThread() // for its CPU time
	defer runtime.UnlockOSThread()
	defer conn.Close()
	buf := make([]byte, 64<<10)
	for {
		began := cpuTime(unix.CLOCK_THREAD_CPUTIME_ID)
		if _, err := io.ReadFull(conn, buf[:4]); err != nil {
			return
		}
		frame := buf[:binary.BigEndian.Uint32(buf)]
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}
		h, body, err := protocol.ParseRequestHeader(frame)
		if err != nil {
			l.tb.Error(err)
			return
		}
		if h.Key == protocol.KeyApiVersions {
			resp := protocol.ApiVersionsResponse(h.Version, []protocol.VersionRange{{Key: int16(kmsg.Fetch), Max: 17}}, protocol.Features{})
			protocol.NodeIdentity{NodeID: 2}.AddTo(&resp.UnknownTags)
			_, _ = conn.Write(responseFrame(resp, h.CorrelationID))
			continue
		}
		l.mu.Lock()
		l.respond(conn, h.CorrelationID, body)
		l.cpu += cpuTime(unix.CLOCK_THREAD_CPUTIME_ID) - began
		l.mu.Unlock()
	}
}

// respond sends the next records. Until the follower has listed all partitions in one request, it makes
// the follower start a new session.
func (l *steadyLeader) respond(conn net.Conn, correlation int32, body []byte) {
	if l.sent == 0 {
		req := kmsg.FetchRequest{Version: 17}
		if err := req.ReadFrom(body); err != nil || len(req.Topics) == 0 || len(req.Topics[0].Partitions) < l.load.partitions {
			refusal := &kmsg.FetchResponse{Version: 17, ErrorCode: int16(protocol.FetchSessionIDNotFound)}
			_, _ = conn.Write(responseFrame(refusal, correlation))
			return
		}
	}
	last := warmUpResponses + l.load.responses
	if l.sent == warmUpResponses || l.sent == last {
		l.measure()
	}
	if l.sent < last {
		for _, records := range l.records {
			for i := range l.load.batches {
				recordbatch.Batch(records[i*len(records)/l.load.batches:]).SetBaseOffset(int64(l.sent*l.load.batches + i))
			}
		}
		binary.BigEndian.PutUint32(l.response[4:], uint32(correlation))
		_, _ = conn.Write(l.response)
	}
	l.sent++
}

func cpuTime(clock int32) time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(clock, &t) // both clocks always exist
	return time.Duration(t.Nano())
}

// follow replicates a load with one fetcher into a new log directory, and returns the follower's cost.
func follow(tb testing.TB, load fetchLoad) fetchCost {
	dir := tb.TempDir()
	defer os.RemoveAll(dir)
	logs, err := engine.OpenLogManager(engine.Config{
		Dirs: []string{dir}, NodeID: 1, ClusterID: "AAAAAAAAAAAAAAAAAAAAAA", DiskReserveBytes: -1, JournalBytes: -1, SyncThreads: 1,
	})
	if err != nil {
		tb.Fatal(err)
	}
	defer logs.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	defer listener.Close()
	leader, totals := newSteadyLeader(tb, load), make(chan fetchCost, 2)
	leader.measure = func() {
		var mem runtime.MemStats
		runtime.ReadMemStats(&mem)
		totals <- fetchCost{
			cpu: cpuTime(unix.CLOCK_PROCESS_CPUTIME_ID) - leader.cpu, mallocs: mem.Mallocs, mallocedBytes: mem.TotalAlloc,
			rounds: logs.PartitionDirs()[0].Commits.Rounds,
		}
	}
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			serving.Go(func() { leader.serve(conn) })
		}
	})

	peers := peer.New(peer.Config{NodeID: 1})
	defer peers.Close()
	node := peer.Node{ID: 2, Host: "127.0.0.1", Port: int32(listener.Addr().(*net.TCPAddr).Port)}
	m := replica.NewManager(replica.Config{
		NodeID: 1, Logs: logs, Logger: slog.New(slog.NewTextHandler(tb.Output(), nil)), Peers: peers,
		Nodes: func(int32) (peer.Node, bool) { return node, true }, BrokerEpoch: func() int64 { return 1 },
		Replication: configs.Replication{FetchWaitMax: time.Minute, SocketTimeout: time.Minute},
	})
	defer m.Close()
	topic, both := &metadata.Topic{Name: "t", ID: testID}, []int32{2, 1}
	for range load.partitions {
		topic.Partitions = append(topic.Partitions, &metadata.Partition{Leader: 2, LeaderEpoch: 1, Replicas: both, ISR: both})
	}
	if err := m.Apply(topic, replica.Settings{Log: engine.DefaultLogConfig(), MinISR: 1}, true); err != nil {
		tb.Fatal(err)
	}

	before, after := <-totals, <-totals
	for i := range load.partitions {
		p, _ := m.Partition("t", int32(i))
		if end, want := p.Log().DurableEndOffset(), int64((warmUpResponses+load.responses)*load.batches); end != want {
			tb.Fatalf("partition %d is durable up to %d, want %d", i, end, want)
		}
	}
	return fetchCost{
		bytes: int64(load.responses * load.partitions * len(leader.records[0])), cpu: after.cpu - before.cpu,
		mallocs: after.mallocs - before.mallocs, mallocedBytes: after.mallocedBytes - before.mallocedBytes,
		rounds: after.rounds - before.rounds,
	}
}

// BenchmarkFetcher measures the CPU time that a follower spends on one fetcher: receiving, checksums,
// appends and commit rounds. These steps follow each other, so one fetcher cannot replicate more than
// 1/(cpu-s/GB) GB/s. Set TMPDIR to a memory file system to leave out the disk.
func BenchmarkFetcher(b *testing.B) {
	for _, load := range []fetchLoad{
		{partitions: 1, batches: 1, valueBytes: 1 << 10, responses: 2000},
		{partitions: 32, batches: 1, valueBytes: 1 << 10, responses: 500},
		{partitions: 4, batches: 4, valueBytes: 16 << 10, responses: 500},
		{partitions: 8, batches: 32, valueBytes: 16 << 10, responses: 64},
	} {
		b.Run(fmt.Sprintf("%dx%dKiB", load.partitions, load.batches*load.valueBytes>>10), func(b *testing.B) {
			var sum fetchCost
			for b.Loop() {
				c := follow(b, load)
				sum.bytes, sum.cpu, sum.mallocs, sum.rounds = sum.bytes+c.bytes, sum.cpu+c.cpu, sum.mallocs+c.mallocs, sum.rounds+c.rounds
			}
			fetches := float64(b.N * load.responses)
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(sum.cpu.Seconds()/float64(sum.bytes)*1e9, "cpu-s/GB")
			b.ReportMetric(sum.cpu.Seconds()/fetches*1e6, "cpu-us/fetch")
			b.ReportMetric(float64(sum.mallocs)/fetches, "allocs/fetch")
			b.ReportMetric(float64(sum.rounds)/fetches, "rounds/fetch")
		})
	}
}

// TestFetcherCost: a response costs the follower one commit round, no memory for its records, and
// fewer than two allocations for each partition.
func TestFetcherCost(t *testing.T) {
	load := fetchLoad{partitions: 32, batches: 1, valueBytes: 8 << 10, responses: 10}
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection may free the response buffer
	cost := follow(t, load)
	if cost.rounds > uint64(load.responses)+1 { // a round is counted after it has let the next fetch go
		t.Errorf("%d commit rounds for %d responses", cost.rounds, load.responses)
	}
	if cost.mallocedBytes > uint64(cost.bytes)/4 {
		t.Errorf("%d bytes allocated for %d bytes of records", cost.mallocedBytes, cost.bytes)
	}
	if each := cost.mallocs / uint64(load.responses); each >= uint64(2*load.partitions) && !heaptest.Race {
		t.Errorf("%d allocations for each response", each)
	}
}
