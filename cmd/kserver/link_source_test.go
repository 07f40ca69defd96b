//go:build e2e

package main

import (
	"encoding/binary"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client/cli"
	"kserver/internal/testkit"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// oddSource is a broker with one partition of the topic orders, for what no real one does on demand. It has the
// versions of Kafka 2.1, and no fetch sessions.
type oddSource struct {
	address *net.TCPAddr

	mu         sync.Mutex
	clusterID  string
	policy     string
	start, end int64
	batches    []recordbatch.Batch
	producer   *recordbatch.Producer // makes new batches transactional
	throttleMs int32
	// afterFetch, if not nil, runs after the next response to a fetch, whose connection is then closed.
	afterFetch func()
	// frame, if not nil, replaces the response to each fetch.
	frame   []byte
	fetches []time.Time
	// edit, if not nil, changes each response.
	edit func(kmsg.Response)
	// produces delays the responses to Produce, which are empty, until it is closed.
	produces chan struct{}
}

func (s *oddSource) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// add appends a record at an offset. mu is held.
func (s *oddSource) add(offset int64, value string) recordbatch.Batch {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{BaseOffset: offset, Producer: s.producer, Transactional: s.producer != nil})
	b.Append(time.Now().UnixMilli(), []byte(value), []byte(value))
	batch, _ := b.Build()
	s.batches, s.end = append(s.batches, batch), offset+1
	return batch
}

func newOddSource(t *testing.T, policy string, start int64) *oddSource {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	s := &oddSource{address: listener.Addr().(*net.TCPAddr), clusterID: "odd", policy: policy, start: start, produces: make(chan struct{})}
	s.add(start, "a")
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go s.serve(conn)
		}
	}()
	return s
}

// linkOddSource returns when a new broker has copied the record a.
func linkOddSource(t *testing.T, policy string) (*oddSource, user) {
	s, u := newOddSource(t, policy, 0), user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, words("link create prod --topics orders --source "+s.address.String())...)
	u.awaitMirrored(1)
	return s, u
}

func (s *oddSource) serve(conn net.Conn) {
	defer conn.Close()
	for size := int32(0); binary.Read(conn, binary.BigEndian, &size) == nil; {
		b := kbin.Reader{Src: make([]byte, size)}
		if _, err := io.ReadFull(conn, b.Src); err != nil {
			return
		}
		req, version, correlation, _ := kmsg.RequestForKey(b.Int16()), b.Int16(), b.Int32(), b.NullableString()
		if req.SetVersion(version); !req.IsFlexible() && req.ReadFrom(b.Src) != nil {
			return
		}
		if req.Key() == int16(kmsg.Produce) {
			<-s.produces
		}
		s.mu.Lock()
		frame := kbin.AppendBytes(nil, s.respond(req).AppendTo(kbin.AppendInt32(nil, correlation)))
		if _, fetch := req.(*kmsg.FetchRequest); fetch && s.frame != nil {
			frame = slices.Concat(s.frame[:4], frame[4:8], s.frame[4:])
		}
		closes := req.Key() == int16(kmsg.Fetch) && s.afterFetch != nil
		if closes {
			s.afterFetch()
			s.afterFetch = nil
		}
		s.mu.Unlock()
		if _, err := conn.Write(frame); err != nil || closes {
			return
		}
	}
}

func (s *oddSource) respond(req kmsg.Request) kmsg.Response {
	response := req.ResponseKind()
	switch resp := response.(type) {
	case *kmsg.ApiVersionsResponse:
		if resp.Version > 2 {
			return &kmsg.ApiVersionsResponse{ErrorCode: int16(protocol.UnsupportedVersion)}
		}
		for key, last := range map[int16]int16{0: 7, 1: 10, 2: 4, 3: 7, 9: 5, 15: 2, 16: 2, 32: 2} {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: last})
		}
	case *kmsg.MetadataResponse:
		resp.ClusterID, resp.Brokers = &s.clusterID, []kmsg.MetadataResponseBroker{{Host: "127.0.0.1", Port: int32(s.address.Port)}}
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new("orders"), Partitions: make([]kmsg.MetadataResponseTopicPartition, 1)}}
	case *kmsg.DescribeGroupsResponse:
		resp.Groups = make([]kmsg.DescribeGroupsResponseGroup, 1)
	case *kmsg.DescribeConfigsResponse:
		settings := []kmsg.DescribeConfigsResponseResourceConfig{
			{Name: "cleanup.policy", Value: &s.policy},
			{Name: "retention.ms", Value: new("-5")}, {Name: "segment.bytes", Value: new("100")}, // only old releases accept these
		}
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceName: "orders", Configs: settings}}
	case *kmsg.ListOffsetsResponse:
		offset := map[int64]int64{-2: s.start, -1: s.end}[req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0].Timestamp]
		partitions := []kmsg.ListOffsetsResponseTopicPartition{{Offset: offset}}
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "orders", Partitions: partitions}}
	case *kmsg.FetchResponse:
		p, offset := kmsg.FetchResponseTopicPartition{HighWatermark: s.end, LogStartOffset: s.start}, fetchOffsetOf(req)
		for _, b := range s.batches {
			if b.LastOffset() >= offset {
				p.RecordBatches = append(p.RecordBatches, b...)
			}
		}
		if offset < s.start || offset > s.end {
			p.ErrorCode = int16(protocol.OffsetOutOfRange)
		}
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: "orders", Partitions: []kmsg.FetchResponseTopicPartition{p}}}
		resp.ThrottleMillis, s.fetches = s.throttleMs, append(s.fetches, time.Now())
	}
	if s.edit != nil {
		s.edit(response)
	}
	return response
}

func fetchOffsetOf(req kmsg.Request) int64 {
	return req.(*kmsg.FetchRequest).Topics[0].Partitions[0].FetchOffset
}

// Each fault is named and leaves the mirror as it is. Copying continues when the fault is gone.
func TestLinkWithAFaultySource(t *testing.T) {
	t.Parallel()
	s, u := linkOddSource(t, "delete")
	want := "a\n"
	for _, fault := range []struct {
		says  string
		cause func()
	}{
		{"corrupt batch for offset 1", func() { s.add(s.end, "x")[recordbatch.HeaderSize]++ }},
		{"offset 2 has a record format from before", func() { s.add(s.end, "x")[16] = 1 }},
		{"a batch at offset 1000 instead of 3", func() { s.add(s.end, "x").SetBaseOffset(1000) }},
		{"exceeds the limit", func() { s.frame = []byte{0x7f, 0, 0, 0} }},
		{"invalid or too large", func() { s.frame = append([]byte{0, 0, 0, 18}, slices.Repeat([]byte{0x7f}, 14)...) }},
		{"another cluster (other)", func() { s.frame, s.clusterID = []byte{0x7f, 0, 0, 0}, "other" }},
		{"the source ends at offset 0", func() { s.end = 0 }},
		{"has deleted offsets 8 to 19", func() { s.start, s.end = 20, 20 }},
	} {
		end := int64(len(want) / 2)
		s.change(fault.cause)
		u.awaitOutput(fault.says, words("link status prod")...)
		u.prints(want, words("consume orders -e")...)
		s.change(func() {
			s.frame, s.clusterID, s.start, s.batches = nil, "odd", 0, s.batches[:end]
			s.add(end, "b")
		})
		want += "b\n"
		u.awaitMirrored(end + 1)
	}
	s.change(func() { s.start = s.add(20, "c").BaseOffset() })
	u.awaitOutput("link prod needs attention: copying has stopped in 1 topic", "cluster", "health")
	u.run(exitOK, words("link alter prod --skip-deleted orders")...)
	u.awaitMirrored(21)
	u.prints("c\n", words("consume orders -e")...)
}

func TestLinkObeysQuotaAndRate(t *testing.T) {
	t.Parallel()
	s, u := linkOddSource(t, "delete")
	pauses := func(cause func()) {
		t.Helper()
		s.change(func() { cause(); s.fetches = nil })
		var times []time.Time
		testkit.Slow.WaitFor(t, "two fetches", func() bool {
			s.change(func() { times = s.fetches })
			return len(times) >= 2
		})
		if pause := times[1].Sub(times[0]); pause < time.Second {
			t.Errorf("the next fetch came after %v", pause)
		}
	}
	pauses(func() { s.throttleMs = 1000 })
	u.run(exitOK, words("link alter prod --rate 100000")...)
	pauses(func() { s.throttleMs = 0; s.add(1, string(make([]byte, 50_000))) })
}

// Only compaction explains offsets for which the source sends nothing, and only an operator can vouch for it.
func TestLinkWithAGapAtTheEnd(t *testing.T) {
	t.Parallel()
	plain, waits := linkOddSource(t, "delete")
	compacted, fills := linkOddSource(t, "compact")
	busy, doubts := linkOddSource(t, "compact")
	busy.change(func() { busy.end = 5 })
	plain.change(func() { plain.end = 5 })
	fills.run(exitOK, words("link alter prod --skip-deleted orders")...)
	compacted.change(func() { compacted.end = 5 })
	fills.awaitMirrored(5)
	doubts.awaitOutput("sends nothing for offset 1", words("link status prod")...)
	waits.awaitOutput("sends nothing for offset 1", words("link status prod")...)
	plain.change(func() { plain.add(1, "b") })
	waits.prints("a\nb\n", words("consume orders -n 2")...)
	plain.change(func() { plain.add(7, "c") })
	waits.awaitOutput("1 unverified", words("link status prod")...)
}

// The mirror begins further from 0 than the offsets of one segment reach.
func TestLinkTieredAndRestored(t *testing.T) {
	t.Parallel()
	const start = 1 << 33
	s, u := newOddSource(t, "delete", start), newBucketUser(t)
	node := u.startOne()
	u.run(exitOK, words("link create prod --topics orders --config remote.storage.enable=true --source "+s.address.String())...)
	u.awaitMirrored(start + 1)
	node.kill()
	u.ageHeartbeat()
	s.change(func() { // a transaction that stays open must not hold back the recovery point
		s.add(start+1, "b")
		s.producer = &recordbatch.Producer{ID: 7}
		s.add(start+2, "open")
	})
	startAll(node)
	u.awaitMirrored(start + 3)
	u.awaitStored("orders", start+2)
	u.run(exitOK, words("topic create local --config remote.storage.enable=true")...)
	u.run(exitOK, words("produce local -v x")...)
	u.awaitStored("local", 1)
	u.run(exitOK, words("link delete prod --delete-mirrors")...)
	u.awaitOutput("Restored.", words("restore topic orders")...)
	u.prints("8589934592\ta\n8589934593\tb\n", words("consume orders -e --columns offset,value")...)
	u.run(exitOK, words("produce orders -v c")...)
}

func TestLinkComparesATieredBatch(t *testing.T) {
	t.Parallel()
	s, u, nodes := newOddSource(t, "delete", 0), newBucketUser(t), singleProcess(t, "1")
	nodes[0].args = append(nodes[0].args, "--log.retention.check.interval.ms", "100")
	u.start(nodes)
	u.run(exitOK, words("link create prod --topics orders --config remote.storage.enable=true --config local.retention.ms=1 --source "+
		s.address.String())...)
	u.awaitStored("orders", 1)
	u.await("local retention", func() bool {
		_, err := os.Stat(filepath.Join(nodes[0].dir, "orders-0/00000000000000000000.log"))
		return err != nil
	})
	s.change(func() { s.batches, s.end = nil, 0 })
	u.awaitOutput("the source ends at offset 0", words("link status prod")...)
	s.change(func() { s.add(0, "other") })
	u.awaitOutput("other records at offset 0", words("link status prod")...)
}

func TestLinkWithARestartBetweenFetches(t *testing.T) {
	t.Parallel()
	s, u := linkOddSource(t, "delete")
	s.change(func() {
		s.afterFetch = func() {
			s.batches = nil
			s.add(0, "other")
			s.add(1, "b")
		}
	})
	u.awaitOutput("other records at offset 0", words("link status prod")...)
	u.prints("a\n", words("consume orders -e")...)
}

// Compaction has removed the batch that would show the difference.
func TestLinkRemembersAShorterSource(t *testing.T) {
	t.Parallel()
	s, u := linkOddSource(t, "compact")
	s.change(func() { s.batches, s.end = nil, 0 })
	u.awaitOutput("the source ends at offset 0", words("link status prod")...)
	s.change(func() { s.add(1, "b") })
	u.awaitOutput("other records at offset 0", words("link status prod")...)
}
