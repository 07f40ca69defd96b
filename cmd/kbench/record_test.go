//go:build e2e

package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cmd/kbench/process"
	"kserver/cmd/kbench/scenario"
	"kserver/internal/testkit/heaptest"
)

// front passes all requests to a broker, and counts those of kbench.
type front struct {
	address string // the broker advertises it

	paused   atomic.Bool  // no request gets a response
	delay    atomic.Int64 // of each Produce and EndTxn request
	addDelay atomic.Int64 // of each AddPartitionsToTxn request

	mu sync.Mutex
	// beforeEnds is called before kbench gets end offsets, so that records are written during a recording, however slow the machine is.
	beforeEnds  func(round int)
	beforeFetch func() // may be nil
	// onProduce, if set, is called before the nth Produce request is passed on. It decides what happens to the response.
	onProduce func(n int) fate
	requests  map[kmsg.Key]int
	asked     int // the partitions of all Fetch requests
	fetched   int // the bytes of the records in the responses to Fetch
}

// fate is what a front does with a response.
type fate int

const (
	passed fate = iota // after those that are held
	withheld
	lost // with the connection, and those that are held
)

func startFront(t *testing.T, settings ...string) *front {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	f := &front{address: listener.Addr().String(), beforeEnds: func(int) {}, requests: map[kmsg.Key]int{}}
	broker := startForReplay(t, append(settings, "advertised.listeners", "PLAINTEXT://"+f.address)...)
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go f.serve(conn, broker)
		}
	}()
	return f
}

func (f *front) serve(client net.Conn, address string) {
	defer client.Close()
	broker, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer broker.Close()
	var unsent []byte
	for request := readFrame(client); request != nil; request = readFrame(client) {
		if f.paused.Load() {
			continue
		}
		const keyAt, clientIDAt = 4, 14
		key, counted := kmsg.Key(binary.BigEndian.Uint16(request[keyAt:])), bytes.HasPrefix(request[clientIDAt:], []byte("kbench"))
		fate := passed
		if counted {
			f.mu.Lock()
			if key == kmsg.Produce && f.onProduce != nil {
				fate = f.onProduce(f.requests[key])
			}
			if key == kmsg.ListOffsets {
				f.beforeEnds(f.requests[key])
			}
			if key == kmsg.Fetch && f.beforeFetch != nil {
				f.beforeFetch()
			}
			f.requests[key]++
			f.mu.Unlock()
		}
		if key == kmsg.Produce || key == kmsg.EndTxn {
			time.Sleep(time.Duration(f.delay.Load()))
		}
		if key == kmsg.AddPartitionsToTxn {
			time.Sleep(time.Duration(f.addDelay.Load()))
		}
		_, _ = broker.Write(request) // the read fails too
		response := readFrame(broker)
		if counted && key == kmsg.Fetch {
			f.mu.Lock()
			partitions, bytes := fetchedIn(request, response)
			f.asked, f.fetched = f.asked+partitions, f.fetched+bytes
			f.mu.Unlock()
		}
		unsent = append(unsent, response...)
		if fate == withheld {
			continue
		}
		if fate == lost || response == nil {
			return
		}
		if _, err := client.Write(unsent); err != nil {
			return
		}
		unsent = nil
	}
}

func fetchedIn(request, response []byte) (partitions, bytes int) {
	const versionAt, bodyAt = 6, 9
	resp := kmsg.FetchResponse{Version: int16(binary.BigEndian.Uint16(request[versionAt:]))}
	_ = resp.ReadFrom(response[min(bodyAt, len(response)):]) // the connection may have ended
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			partitions, bytes = partitions+1, bytes+len(p.RecordBatches)
		}
	}
	return partitions, bytes
}

// readFrame returns a frame with its size, or nil.
func readFrame(r io.Reader) []byte {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	if _, err := io.ReadFull(r, frame[4:]); err != nil {
		return nil
	}
	return frame
}

// record sets beforeEnds, and returns the command line of a recording.
func (f *front) record(beforeEnds func(round int), flags ...string) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.beforeEnds = beforeEnds
	return append([]string{"record", "-b", f.address, "-d", "1s", "--timeout", "2m"}, flags...)
}

func (f *front) client(t *testing.T, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(f.address), kgo.MetadataMinAge(leaderPoll))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func TestRecordKeepsSecretsAndOnlyReads(t *testing.T) {
	t.Parallel()
	const mark, topic = "SECRET", "SECRET-topic"
	f, ctx := startFront(t), t.Context()
	if _, err := adminOf(t, f.address).CreateTopic(ctx, 2, 1, map[string]*string{"cleanup.policy": new("compact")}, topic); err != nil {
		t.Fatal(err)
	}
	producer := f.client(t, kgo.ClientID(mark+"-client"), kgo.TransactionalID(mark+"-transaction"),
		kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	value := strings.Repeat(mark, 50)
	produce := func(int) {
		var records []*kgo.Record
		for i := range 20 {
			records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, mark, i%10), Value: []byte(value),
				Headers: []kgo.RecordHeader{{Key: mark + "-name", Value: []byte(mark + "-header")}}})
		}
		err := errors.Join(producer.BeginTransaction(), producer.ProduceSync(ctx, records...).FirstErr())
		if err = errors.Join(err, producer.EndTransaction(ctx, kgo.TryCommit)); err != nil {
			t.Error(err)
		}
	}
	produce(0)
	consumer := f.client(t, kgo.ClientID(mark+"-client"), kgo.ConsumerGroup(mark+"-group"), kgo.InstanceID(mark+"-instance"),
		kgo.ConsumeTopics(topic), kgo.FetchMaxWait(100*time.Millisecond))
	if err := consumer.PollFetches(ctx).Err(); err != nil {
		t.Fatal(err)
	}

	for _, names := range []bool{false, true} {
		file := filepath.Join(t.TempDir(), "recorded.scenario")
		out, err := execute(t, f.record(produce, "--out", file, fmt.Sprint("--names=", names))...)
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		s, err := scenario.Read(file)
		if err != nil {
			t.Fatal(err)
		}
		wantFile(t, file, "partitions=2", "groups=1 cleanup.policy=compact", "size=300 ", "codec=zstd", "transaction=", "keys=10 key-size=7",
			"headers=1 header-size=24")
		text := out + s.Text
		if names {
			wantFile(t, file, "topics    "+topic+" ")
			text = strings.Replace(text, topic, "", 1)
		}
		if strings.Contains(strings.ToUpper(text), mark) || strings.Contains(text, "127.0.0.1") {
			t.Errorf("with --names=%t:\n%s", names, text)
		}
	}
	reads := []kmsg.Key{kmsg.ApiVersions, kmsg.Metadata, kmsg.DescribeConfigs, kmsg.ListOffsets, kmsg.Fetch, kmsg.FindCoordinator,
		kmsg.ListGroups, kmsg.DescribeGroups, kmsg.OffsetFetch}
	f.mu.Lock()
	defer f.mu.Unlock()
	for key := range f.requests {
		if !slices.Contains(reads, key) {
			t.Errorf("kbench record has sent %s", key.Name())
		}
	}
}

// recorded records with the names of the topics, and returns the file.
func (f *front) recorded(t *testing.T, beforeEnds func(round int)) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "recorded.scenario")
	if out, err := execute(t, f.record(beforeEnds, "--out", file, "--names")...); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return file
}

func TestRecordFollowsNewPartitions(t *testing.T) {
	t.Parallel()
	f, ctx := startFront(t), t.Context()
	admin := adminOf(t, f.address)
	if _, err := admin.CreateTopic(ctx, 1, 1, nil, "old"); err != nil {
		t.Fatal(err)
	}
	producer := f.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	file := f.recorded(t, func(round int) {
		if round == 0 {
			_, createErr := admin.CreateTopic(ctx, 1, 1, map[string]*string{"retention.ms": new("5000000")}, "new")
			added, err := admin.CreatePartitions(ctx, 2, "old")
			if err = errors.Join(createErr, err, added.Error()); err != nil {
				t.Error(err)
			}
		}
		records := []*kgo.Record{{Topic: "old", Partition: 2, Value: make([]byte, 111)}, {Topic: "new", Value: make([]byte, 222)}}
		if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
			t.Error(err)
		}
	})
	wantFile(t, file, "old partitions=3", "size=111", "retention.ms=5000000", "size=222", "3 partition(s) that appeared")
}

// Both topics get a batch with three keys in every partition. Only the times show which batches were sent together.
func TestRecordEstimatesBatchesPerRequest(t *testing.T) {
	t.Parallel()
	const partitions, keys = 200, 3
	topics := map[string]struct {
		gap      time.Duration // from one partition's batch to the next
		from, to float64
	}{"round-robin": {time.Millisecond, 2, 6}, "all-at-once": {0, 150, partitions}}
	f, ctx, start := startFront(t), t.Context(), time.Now()
	for name := range topics {
		if _, err := adminOf(t, f.address).CreateTopic(ctx, partitions, 1, nil, name); err != nil {
			t.Fatal(err)
		}
	}
	producers := map[string]*kgo.Client{}
	for name := range topics {
		producers[name] = f.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing())
	}
	s, err := scenario.Read(f.recorded(t, func(round int) {
		for name, topic := range topics {
			producer := producers[name]
			for i := range partitions * keys {
				at := start.Add(time.Duration(round)*time.Second + time.Duration(i/keys)*topic.gap)
				producer.Produce(ctx, &kgo.Record{Topic: name, Partition: int32(i / keys), Key: fmt.Append(nil, i), Timestamp: at}, nil)
			}
			if err := producer.Flush(ctx); err != nil {
				t.Error(err)
			}
		}
	}))
	if err != nil || len(s.Traffic) != len(topics) {
		t.Fatal(s, err)
	}
	for _, set := range s.Traffic {
		if got, want := set.Producers[0].Request, topics[set.Name]; got < want.from || got > want.to {
			t.Errorf("%s: %v batches in a request, want %v to %v", set.Name, got, want.from, want.to)
		}
	}
}

func TestRecordManyTopics(t *testing.T) {
	t.Parallel()
	const topics, valueBytes, maxBytes, maxMemory = 3000, 4000, 1 << 20, 256 << 20
	f := startFront(t)
	var names []string
	for i := range topics {
		names = append(names, fmt.Sprint("t-", i))
	}
	admin := adminOf(t, f.address)
	admin.SetTimeoutMillis(120_000)
	for chunk := range slices.Chunk(names, 200) {
		if created, err := admin.CreateTopics(t.Context(), 1, 1, nil, chunk...); err != nil || created.Error() != nil {
			t.Fatal(err, created.Error())
		}
	}
	producer := f.client(t, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableIdempotentWrite())
	produce := func(round int) {
		var records []*kgo.Record
		for i := 0; round == 4 && i < topics; i++ { // by then most of the budget is due
			records = append(records, &kgo.Record{Topic: names[i], Value: make([]byte, valueBytes)})
		}
		if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Error(err)
		}
	}

	// A process of its own keeps the broker's memory apart.
	var out, progress bytes.Buffer
	cmd := exec.CommandContext(t.Context(), executable(t), f.record(produce, "--max-bytes", fmt.Sprint(maxBytes))...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), asKbench+"=1"), &out, &progress
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	exited, peak := make(chan error, 1), int64(0)
	go func() { exited <- cmd.Wait() }()
	for ; len(exited) == 0; time.Sleep(10 * time.Millisecond) {
		usage, _ := process.Read(cmd.Process.Pid) // it may have exited
		peak = max(peak, usage.PeakRSSBytes)
	}
	if err := <-exited; err != nil {
		t.Fatalf("%v\n%s", err, &progress)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	const framing = 200 // of a batch
	fetches := f.requests[kmsg.Fetch]
	t.Logf("%d fetches with %d bytes, %d MiB of memory:\n%s", fetches, f.fetched, peak>>20, &out)
	if fetches == 0 || f.fetched > maxBytes+valueBytes+framing || (peak > maxMemory && !heaptest.Race) {
		t.Error("too much is used, or nothing is sampled")
	}
	s, err := scenario.Read(writeScenario(t, "many", out.String()))
	if err != nil {
		t.Fatal(err)
	}
	if sum := s.Traffic.Totals(); sum.Topics != topics || len(s.Traffic) > 15 || out.Len() > 4000 {
		t.Errorf("%d bytes with %d sets: %+v", out.Len(), len(s.Traffic), sum)
	}
}

func TestRecordFollowsARecreatedTopic(t *testing.T) {
	t.Parallel()
	f, ctx := startFront(t), t.Context()
	admin := adminOf(t, f.address)
	if _, err := admin.CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	file := f.recorded(t, func(round int) {
		if round == 1 {
			_, deleteErr := admin.DeleteTopic(ctx, "t")
			if _, err := admin.CreateTopic(ctx, 1, 1, map[string]*string{"retention.ms": new("5000000")}, "t"); err != nil || deleteErr != nil {
				t.Error(err, deleteErr)
			}
		}
		if round >= 1 {
			f.produce(t, &kgo.Record{Topic: "t", Value: make([]byte, 222)})
		}
	})
	wantFile(t, file, "size=222", "retention.ms=5000000", "1 topic(s) that were deleted and created again", "fetch(es) that failed")
}

// produce sends records to their partitions, with a new client.
func (f *front) produce(t *testing.T, records ...*kgo.Record) {
	producer := f.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Error(err)
	}
}

func TestRecordKeepsTheRoundsBeforeAFailure(t *testing.T) {
	t.Parallel()
	f := startFront(t)
	admin := adminOf(t, f.address)
	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	file := f.recorded(t, func(round int) {
		if round < 3 {
			f.produce(t, &kgo.Record{Topic: "t", Value: make([]byte, 222)})
		} else if _, err := admin.DeleteTopic(t.Context(), "t"); err != nil && round == 3 {
			t.Error(err)
		}
	})
	wantFile(t, file, "size=222", " of 5 rounds")
}

// The quota delays each fetch by at least a second, so a round has time for only a few.
func TestRecordUnderAQuota(t *testing.T) {
	t.Parallel()
	const partitions = 8
	f := startFront(t)
	admin := adminOf(t, f.address)
	_, createErr := admin.CreateTopic(t.Context(), partitions, 1, nil, "t")
	_, err := admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("kbench")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 1000}},
	}})
	if err != nil || createErr != nil {
		t.Fatal(err, createErr)
	}
	file := f.recorded(t, func(round int) {
		for i := int32(0); round == 5 && i < partitions; i++ {
			f.produce(t, &kgo.Record{Topic: "t", Partition: i, Value: make([]byte, 13_000)})
		}
	})
	wantFile(t, file, "a quota throttled")
	f.mu.Lock()
	defer f.mu.Unlock()
	if n := f.requests[kmsg.Fetch]; n >= partitions {
		t.Errorf("%d fetches", n)
	}
}

func TestRecordJoinsClientsAcrossTopics(t *testing.T) {
	t.Parallel()
	topics := strings.Fields("a b c d e f")
	f, ctx := startFront(t), t.Context()
	if _, err := adminOf(t, f.address).CreateTopics(ctx, 1, 1, nil, topics...); err != nil {
		t.Fatal(err)
	}
	producer := f.client(t, kgo.TransactionalID("t"))
	committed := f.client(t, kgo.ConsumerGroup("g"), kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	commit := func(int) {
		var records []*kgo.Record
		for _, topic := range topics {
			records = append(records, &kgo.Record{Topic: topic, Value: []byte("v")})
		}
		err := errors.Join(producer.BeginTransaction(), producer.ProduceSync(ctx, records...).FirstErr())
		err = errors.Join(err, producer.EndTransaction(ctx, kgo.TryCommit))
		for n := 0; err == nil && n < len(topics); { // then all markers are written
			fetches := committed.PollFetches(ctx)
			n, err = n+fetches.NumRecords(), fetches.Err()
		}
		if err != nil {
			t.Error(err)
		}
	}
	commit(0)
	s, err := scenario.Read(f.recorded(t, commit))
	if err != nil {
		t.Fatal(err)
	}
	// A transaction has six records, but a pause of the broker between two markers makes it look like two.
	if sum := s.Traffic.Totals(); sum.Producers != 1 || sum.Groups != 1 || s.Traffic[0].Producers[0].Transaction < 2 {
		t.Errorf("%+v\n%s", sum, s.Text)
	}
}

// All records are gone at the end of their round.
func TestRecordFollowsAPurgedTopic(t *testing.T) {
	t.Parallel()
	f, ctx := startFront(t), t.Context()
	admin := adminOf(t, f.address)
	if _, err := admin.CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	produce := func() { f.produce(t, &kgo.Record{Topic: "t", Value: make([]byte, 10_000)}) }
	file := f.recorded(t, func(round int) {
		if round == 1 {
			produce()
		}
		if _, err := admin.DeleteRecords(ctx, kadm.Offsets{"t": {0: {Topic: "t", At: -1}}}); err != nil {
			t.Error(err)
		}
		if round >= 2 { // the first fetch may still look for the record of round 1
			f.beforeFetch = produce
		}
	})
	wantFile(t, file, "size=10000")
}

func TestRecordOneBatchPerRequest(t *testing.T) {
	t.Parallel()
	const partitions = 8
	f := startFront(t)
	if _, err := adminOf(t, f.address).CreateTopic(t.Context(), partitions, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	produce := func(int) {
		var records []*kgo.Record
		for i, now := 0, time.Now(); i < 5*partitions; i++ {
			records = append(records, &kgo.Record{Topic: "t", Partition: int32(i % partitions), Key: fmt.Append(nil, i), Timestamp: now})
		}
		f.produce(t, records...)
	}
	for _, one := range []bool{false, true} {
		out, err := execute(t, f.record(produce, fmt.Sprint("--one-batch-per-request=", one))...)
		if err != nil || strings.Contains(out, " request=") == one || !strings.Contains(out, "--one-batch-per-request") {
			t.Errorf("%t: %v\n%s", one, err, out)
		}
	}
}

// Each round has more records than its share of the budget, and the last but one also has a burst of larger ones.
func TestRecordSamplesALateBurst(t *testing.T) {
	t.Parallel()
	f := startFront(t)
	if _, err := adminOf(t, f.address).CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	producer := f.client(t, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(8000), kgo.DefaultProduceTopic("t"))
	produce := func(n, size int) {
		var records []*kgo.Record
		for range n {
			records = append(records, &kgo.Record{Value: make([]byte, size)})
		}
		if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Error(err)
		}
	}
	file := filepath.Join(t.TempDir(), "recorded.scenario")
	out, err := execute(t, f.record(func(round int) {
		produce(100, 1000)
		if round == 4 {
			produce(500, 5000)
		}
	}, "--out", file, "--max-bytes", "256KiB")...)
	s, readErr := scenario.Read(file)
	if err != nil || readErr != nil {
		t.Fatal(err, readErr, out)
	}
	if size := s.Traffic[0].Producers[0].Size.Mean(); size < 2550 || size > 3450 {
		t.Errorf("values of %.0f bytes, want about 3000:\n%s", size, s.Text)
	}
}

// A slow machine has fewer polls, which only lowers the count.
func TestRecordSparesQuietPartitions(t *testing.T) {
	t.Parallel()
	const partitions = 200
	f := startFront(t)
	if _, err := adminOf(t, f.address).CreateTopic(t.Context(), partitions, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	file := f.recorded(t, func(round int) {
		var records []*kgo.Record
		for i := int32(0); round == 1 && i < partitions; i++ {
			records = append(records, &kgo.Record{Topic: "t", Partition: i, Value: make([]byte, 222)})
		}
		f.produce(t, records...)
	})
	wantFile(t, file, "size=222")
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.asked > 3*partitions {
		t.Errorf("%d partitions in %d fetches", f.asked, f.requests[kmsg.Fetch])
	}
}
