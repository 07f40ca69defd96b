package interop

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/interop/broker"
)

// TestSelfOperation only starts and kills nodes, and damages a file. Meanwhile idempotent producers write
// and a group reads. The cluster must fill new nodes, replace a lost one and repair the damage, without
// losing or repeating a record. The settings only shorten the waits.
func TestSelfOperation(t *testing.T) {
	if suite.spec.Kind != broker.Kserver {
		t.Skip("needs kserver")
	}
	var spec broker.Spec
	nodes := startClusterWith(t, 3, func(s *broker.Spec) {
		maps.Copy(s.Settings, map[string]string{
			"balancer.delay.ms": "3000", "balancer.heal.delay.ms": "10000", "log.scrub.interval.ms": "10000", "log.segment.bytes": "1048576",
		})
		spec = *s
	})
	retryEOF(nodes...)
	everywhere := addresses(nodes)
	admin := kadm.NewClient(newKgoAt(t, everywhere, kgo.MetadataMinAge(10*time.Millisecond)))
	load := startNumberedLoad(t, everywhere, admin)
	load.phase(t, "quiet", func() { load.awaitRecords(t, 1000) })

	load.phase(t, "three nodes grow to five", func() {
		added, err := broker.AddBrokers(testContext(t), spec, 2, nodes)
		if err != nil {
			t.Fatal(err)
		}
		killWithTest(t, added, filepath.Join(spec.Dir, "none"))
		nodes = append(nodes, added...)
		awaitBalance(t, admin, 1, 2, 3, 4, 5)
	})
	load.phase(t, "a node is destroyed", func() {
		if err := errors.Join(nodes[1].Kill(), os.RemoveAll(nodes[1].DataDir())); err != nil {
			t.Fatal(err)
		}
		awaitBalance(t, admin, 1, 3, 4, 5)
	})
	load.phase(t, "a byte is flipped", func() {
		awaitRepair(t, nodes[3].DataDir())
		awaitBalance(t, admin, 1, 3, 4, 5)
	})
	load.verify(t, everywhere)
}

// awaitBalance waits until every partition has three in-sync replicas on the given brokers, and these are
// within 10 % of each other in replicas, leaders and bytes.
func awaitBalance(t *testing.T, admin *kadm.Client, brokers ...int32) {
	t.Helper()
	var figures map[string][]int64
	eventually(t, "balance", func() error {
		time.Sleep(200 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		topics, err := admin.ListTopicsWithInternal(ctx)
		if err != nil {
			return err
		}
		figures = map[string][]int64{}
		for _, name := range []string{"replicas", "leaders", "bytes"} {
			figures[name] = make([]int64, len(brokers))
		}
		for _, topic := range topics {
			for _, p := range topic.Partitions {
				elsewhere := slices.ContainsFunc(p.Replicas, func(id int32) bool { return !slices.Contains(brokers, id) })
				if elsewhere || len(p.Replicas) != 3 || len(p.ISR) != 3 || p.Leader < 0 {
					return fmt.Errorf("%s-%d has replicas %v and ISR %v", p.Topic, p.Partition, p.Replicas, p.ISR)
				}
				figures["leaders"][slices.Index(brokers, p.Leader)]++
				for _, id := range p.Replicas {
					figures["replicas"][slices.Index(brokers, id)]++
				}
			}
		}
		for i, id := range brokers {
			dirs, err := admin.DescribeBrokerLogDirs(ctx, id, topics.TopicsSet())
			if err != nil {
				return err
			}
			figures["bytes"][i] = dirs.Size()
		}
		for _, values := range figures {
			if high := slices.Max(values); high-slices.Min(values) > high/10 {
				return fmt.Errorf("uneven: %v", figures)
			}
		}
		return nil
	})
	t.Logf("brokers %v: %v", brokers, figures)
}

// awaitRepair flips a byte in the first segment of a replica, and waits until that segment begins with
// the original bytes again and the damaged copy is gone.
func awaitRepair(t *testing.T, dataDir string) {
	t.Helper()
	const at = 5000
	segments, _ := filepath.Glob(filepath.Join(dataDir, "large-*", "00000000000000000000.log"))
	if len(segments) == 0 {
		t.Fatalf("no segment in %s", dataDir)
	}
	segment := segments[0]
	original, err := os.ReadFile(segment)
	if err != nil {
		t.Fatal(err)
	}
	file, err := os.OpenFile(segment, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = file.WriteAt([]byte{^original[at]}, at)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the repair", func() error {
		time.Sleep(200 * time.Millisecond)
		if now, err := os.ReadFile(segment); err != nil || !bytes.HasPrefix(now, original[:2*at]) {
			return fmt.Errorf("%s is still damaged (%v)", segment, err)
		}
		return nil
	})
}

// numberedLoad writes consecutive numbers to each partition of topics with different record sizes, and
// reads them with a group. The number of a record must equal its offset.
type numberedLoad struct {
	stop      context.CancelFunc
	producers sync.WaitGroup

	mu        sync.Mutex
	acked     int
	latencies []time.Duration
	written   map[topicPartition]int64
	read      map[topicPartition]int64 // by the group
}

type topicPartition struct {
	topic     string
	partition int32
}

const numberedPartitions = 24

var numberedSizes = map[string]int{"small": 100, "medium": 1000, "large": 4000}

func startNumberedLoad(t *testing.T, addr string, admin *kadm.Client) *numberedLoad {
	l := &numberedLoad{written: map[topicPartition]int64{}, read: map[topicPartition]int64{}}
	var running context.Context
	running, l.stop = context.WithCancel(t.Context())
	var filled sync.WaitGroup
	for topic, size := range numberedSizes {
		if _, err := admin.CreateTopic(testContext(t), numberedPartitions, 3, nil, topic); err != nil {
			t.Fatal(err)
		}
		client := newKgoAt(t, addr, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(100*time.Millisecond))
		filled.Add(1)
		l.producers.Go(func() {
			// A backlog of about 120 MB in all, then 100 records per second for each topic.
			n := 0
			for ; n < 1000*numberedPartitions; n++ {
				l.produce(t, client, topic, size, n)
			}
			client.Flush(t.Context())
			filled.Done()
			for ; running.Err() == nil; n++ {
				l.produce(t, client, topic, size, n)
				time.Sleep(10 * time.Millisecond)
			}
			client.Flush(t.Context())
		})
	}
	t.Cleanup(l.producers.Wait)
	filled.Wait()
	group := newKgoAt(t, addr, kgo.ConsumerGroup("numbers"), kgo.ConsumeTopics(slices.Collect(maps.Keys(numberedSizes))...))
	var reading sync.WaitGroup
	t.Cleanup(reading.Wait)
	reading.Go(func() {
		for t.Context().Err() == nil {
			fetches := group.PollFetches(t.Context())
			l.mu.Lock()
			checkNumbers(t, fetches, l.read)
			l.mu.Unlock()
		}
	})
	l.awaitGroup(t)
	return l
}

func (l *numberedLoad) produce(t *testing.T, client *kgo.Client, topic string, size, n int) {
	r := &kgo.Record{Topic: topic, Partition: int32(n % numberedPartitions), Value: make([]byte, size)}
	binary.BigEndian.PutUint64(r.Value, uint64(n/numberedPartitions))
	start := time.Now()
	client.Produce(t.Context(), r, func(r *kgo.Record, err error) {
		if err != nil {
			if t.Context().Err() == nil {
				t.Errorf("%s-%d: %v", r.Topic, r.Partition, err)
			}
			return
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.acked++
		l.written[topicPartition{r.Topic, r.Partition}]++
		l.latencies = append(l.latencies, time.Since(start))
	})
}

// checkNumbers fails the test unless each record is the next one of its partition.
func checkNumbers(t *testing.T, fetches kgo.Fetches, next map[topicPartition]int64) {
	fetches.EachRecord(func(r *kgo.Record) {
		key, number := topicPartition{r.Topic, r.Partition}, int64(binary.BigEndian.Uint64(r.Value))
		if r.Offset != next[key] || number != r.Offset {
			t.Errorf("%v: got number %d at offset %d, want both to be %d", key, number, r.Offset, next[key])
		}
		next[key] = r.Offset + 1
	})
}

func (l *numberedLoad) awaitRecords(t *testing.T, n int) {
	acked := func() int { l.mu.Lock(); defer l.mu.Unlock(); return l.acked }
	want := acked() + n
	eventually(t, "more records", func() error {
		if now := acked(); now < want {
			return fmt.Errorf("%d of %d are acknowledged", now, want)
		}
		return nil
	})
}

// awaitGroup waits until the group has read what has been acknowledged so far.
func (l *numberedLoad) awaitGroup(t *testing.T) {
	l.mu.Lock()
	written := maps.Clone(l.written)
	l.mu.Unlock()
	eventually(t, "the group", func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for key, n := range written {
			if l.read[key] < n {
				return fmt.Errorf("%v: read %d of %d", key, l.read[key], n)
			}
		}
		return nil
	})
}

// phase runs a step of the test, and logs its duration and the producers' latency meanwhile.
func (l *numberedLoad) phase(t *testing.T, name string, run func()) {
	take := func() (latencies []time.Duration) {
		l.mu.Lock()
		defer l.mu.Unlock()
		latencies, l.latencies = l.latencies, nil
		return latencies
	}
	take()
	start := time.Now()
	run()
	l.awaitRecords(t, 100)
	sorted := slices.Sorted(slices.Values(take()))
	at := func(percent int) time.Duration {
		return sorted[(len(sorted)-1)*percent/100].Round(100 * time.Microsecond)
	}
	t.Logf("%s: %v; produce latency p50 %v, p99 %v, max %v", name, time.Since(start).Round(time.Second), at(50), at(99), at(100))
}

// verify stops the producers, and checks that the group and a new consumer get exactly the acknowledged records.
func (l *numberedLoad) verify(t *testing.T, addr string) {
	l.stop()
	l.producers.Wait()
	l.awaitGroup(t)
	ctx, read := testContext(t), map[topicPartition]int64{}
	client := newKgoAt(t, addr, kgo.ConsumeTopics(slices.Collect(maps.Keys(numberedSizes))...))
	for !maps.Equal(read, l.written) && !t.Failed() {
		if checkNumbers(t, client.PollFetches(ctx), read); ctx.Err() != nil {
			t.Fatalf("read %v, want %v", read, l.written)
		}
	}
	t.Logf("%d records were read once and in order", l.acked)
}
