//go:build e2e

package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/share/state"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// shareMember sends the requests of one member of a share group.
type shareMember struct {
	t     *testing.T
	cl    *kgo.Client
	id    string
	topic [16]byte
	epoch int32
}

func (m *shareMember) request(req kmsg.Request) kmsg.Response {
	m.t.Helper()
	resp, err := m.cl.SeedBrokers()[0].Request(testContext(m.t), req)
	if err != nil {
		m.t.Fatal(err)
	}
	return resp
}

// fetch acquires records of partition 0 and acknowledges earlier ones. It returns the acquired values.
func (m *shareMember) fetch(wait time.Duration, acks ...kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch) (got []string, p kmsg.ShareFetchResponseTopicPartition) {
	m.t.Helper()
	req := kmsg.NewPtrShareFetchRequest()
	group := "g"
	req.GroupID, req.MemberID, req.ShareSessionEpoch = &group, &m.id, m.epoch
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = int32(wait.Milliseconds()), 1, 1<<20, 500, 500
	if m.epoch == 0 || len(acks) > 0 {
		one := kmsg.NewShareFetchRequestTopicPartition()
		one.AcknowledgementBatches = acks
		req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: m.topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{one}}}
	}
	m.epoch++
	resp := m.request(req).(*kmsg.ShareFetchResponse)
	if resp.ErrorCode != 0 {
		m.t.Fatalf("share fetch: %v", protocol.ErrorCode(resp.ErrorCode))
	}
	for _, topic := range resp.Topics {
		for _, p = range topic.Partitions {
			for rest := p.Records; len(rest) > 0; {
				var b recordbatch.Batch
				var err error
				if b, rest, err = recordbatch.Next(rest); err != nil {
					m.t.Fatal(err)
				}
				for r := range b.Records(0) {
					offset := b.BaseOffset() + int64(r.OffsetDelta)
					if slices.ContainsFunc(p.AcquiredRecords, func(a kmsg.ShareFetchResponseTopicPartitionAcquiredRecord) bool {
						return a.FirstOffset <= offset && offset <= a.LastOffset
					}) {
						got = append(got, string(r.Value))
					}
				}
			}
		}
	}
	return got, p
}

// accept acknowledges records.
func accept(first, last int64) kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch {
	return kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: first, LastOffset: last, AcknowledgeTypes: []int8{1}}
}

// beginShareGroup makes the share group g read a topic from the beginning.
func beginShareGroup(t *testing.T, b *Broker, topic [16]byte) {
	t.Helper()
	beginShareGroupAt(t, b, topic, 0)
}

func beginShareGroupAt(t *testing.T, b *Broker, topic [16]byte, start int64) {
	t.Helper()
	done := make(chan *protocol.Error, 1)
	b.shareClient.Initialize(state.Key{Group: "g", Topic: topic}, 1, start, func(err *protocol.Error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// Members of a share group get each record once. Unacknowledged records are redelivered, also after a restart.
func TestShareFetch(t *testing.T) {
	t.Parallel()
	onBothBackends(t, func(t *testing.T, backend string) {
		dir := t.TempDir()
		b := startBroker(t, backend, dir)
		cl := client(t, b, kgo.DefaultProduceTopic("t"), kgo.ProducerBatchMaxBytes(1000))
		createTopic(t, cl, "t", 1, nil)
		produce := func(from, to int) (all []string) {
			t.Helper()
			for i := from; i < to; i++ {
				all = append(all, fmt.Sprint(i))
				if err := cl.ProduceSync(testContext(t), kgo.StringRecord(fmt.Sprint(i))).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			return all
		}
		topic, _ := b.image().Topic("t")
		beginShareGroup(t, b, topic.ID)
		member := func(b *Broker, id string) *shareMember {
			return &shareMember{t: t, cl: client(t, b), id: id, topic: topic.ID}
		}
		all := produce(0, 20)
		a := member(b, "a")
		if got, _ := a.fetch(5 * time.Second); !slices.Equal(got, all) {
			t.Fatalf("a got %q", got)
		}
		other := member(b, "b")
		if got, _ := other.fetch(0); len(got) > 0 {
			t.Fatalf("b got %q", got)
		}
		arrived := make(chan []string)
		go func() {
			got, _ := other.fetch(20 * time.Second)
			arrived <- got
		}()
		late := produce(20, 21)
		if got := <-arrived; !slices.Equal(got, late) {
			t.Fatalf("b got %q", got)
		}
		if _, p := a.fetch(0, accept(0, 9)); p.AcknowledgeErrorCode != 0 {
			t.Fatalf("acknowledge: %v", protocol.ErrorCode(p.AcknowledgeErrorCode))
		}
		if _, p := a.fetch(0, accept(20, 20)); protocol.ErrorCode(p.AcknowledgeErrorCode) != protocol.InvalidRecordState {
			t.Fatalf("a acknowledges what b has: %v", protocol.ErrorCode(p.AcknowledgeErrorCode))
		}
		a.cl.Close() // this releases its other records
		if got, _ := other.fetch(10 * time.Second); !slices.Equal(got, all[10:]) {
			t.Fatalf("b got %q after a has gone", got)
		}
		stopBroker(t, b)
		b = startBroker(t, backend, dir)
		defer stopBroker(t, b)
		if got, _ := member(b, "c").fetch(10 * time.Second); !slices.Equal(got, append(all[10:], late...)) {
			t.Fatalf("c got %q after a restart", got)
		}
	})
}

// TestShareGroupsMove: the leaders of the topic and of the share state change while members read.
// Every record is eventually accepted, and none is redelivered after its acknowledgement succeeded.
func TestShareGroupsMove(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3, "share.coordinator.state.topic.num.partitions", "1", "min.insync.replicas", "2")
	cl := client(t, nodes[0], kgo.DefaultProduceTopic("t"))
	admin := kadm.NewClient(cl)
	createOnNodes(t, nodes, cl, "t", 1, 3, nil)
	topic, _ := nodes[0].image().Topic("t")
	beginShareGroup(t, nodes[0], topic.ID)
	const n = 1000
	go func() {
		for i := range n {
			if err := cl.ProduceSync(testContext(t), kgo.StringRecord(fmt.Sprint(i))).FirstErr(); err != nil {
				t.Errorf("produce: %v", err)
				return
			}
		}
	}()
	// moves triggers the next leader change each time some more records are accepted.
	moves := make(chan string)
	var moving sync.WaitGroup
	moving.Go(func() {
		for name := range moves {
			now, _ := nodes[0].image().Topic(name)
			moveLeader(t, admin, nodes[0], name, 0, now.Partitions[0].Leader%3+1)
		}
	})
	accepted, twice := make(map[int64]bool), 0
	seen := make(map[int64]bool)
	const stalled = 100 * time.Second // without an accepted record
	deadline := time.Now().Add(stalled)
	for life := 0; len(accepted) < n; life++ { // each iteration has a session on one broker
		now, _ := nodes[0].image().Topic("t")
		m := &shareMember{t: t, cl: client(t, nodes[now.Partitions[0].Leader-1]), id: fmt.Sprint("m", life), topic: topic.ID}
		var acks []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch
		for len(accepted) < n {
			if time.Now().After(deadline) {
				t.Fatalf("%d of %d records are accepted", len(accepted), n)
			}
			_, p := m.fetch(100*time.Millisecond, acks...)
			if p.AcknowledgeErrorCode == 0 {
				for _, a := range acks {
					deadline = time.Now().Add(stalled)
					for o := a.FirstOffset; o <= a.LastOffset; o++ {
						if accepted[o] = true; len(accepted)%50 == 0 {
							select {
							case moves <- []string{"t", state.TopicName}[len(accepted)/50%2]:
							default: // the previous move is still running
							}
						}
					}
				}
			}
			acks = nil
			for _, a := range p.AcquiredRecords {
				for o := a.FirstOffset; o <= a.LastOffset; o++ {
					if accepted[o] {
						t.Fatalf("offset %d comes again after it was acknowledged", o)
					}
					if seen[o] {
						twice++
					}
					seen[o] = true
				}
				acks = append(acks, accept(a.FirstOffset, a.LastOffset))
			}
			if p.ErrorCode != 0 || p.AcknowledgeErrorCode != 0 {
				break // the leader has changed
			}
		}
		m.cl.Close()
	}
	close(moves)
	moving.Wait()
	t.Logf("%d records were delivered twice", twice)
}

// Two franz-go members of a share group read a topic together. Rejected records are not redelivered;
// released records are.
func TestShareConsumers(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir(), "group.share.min.heartbeat.interval.ms", "100", "group.share.heartbeat.interval.ms", "100")
	defer stopBroker(t, b)
	cl := client(t, b, kgo.DefaultProduceTopic("t"))
	createTopic(t, cl, "t", 2, nil)
	earliest := "earliest"
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: &earliest}},
	}}
	if resp, err := alter.RequestWith(testContext(t), cl); err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatal(err, resp)
	}
	const n = 400
	for i := range n {
		cl.Produce(t.Context(), kgo.StringRecord(fmt.Sprint(i)), nil)
	}
	if err := cl.Flush(testContext(t)); err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	accepted, released := make(map[string]int), make(map[string]bool)
	ctx, stop := context.WithCancel(testContext(t))
	defer stop()
	var members sync.WaitGroup
	var all []*kgo.Client
	for range 2 {
		member := client(t, b, kgo.ShareGroup("g"), kgo.ConsumeTopics("t"), kgo.ShareMaxRecords(20))
		all = append(all, member)
		members.Go(func() {
			for {
				fetches := member.PollFetches(ctx)
				if ctx.Err() != nil {
					return
				}
				mu.Lock()
				for _, r := range fetches.Records() {
					value := string(r.Value)
					if !released[value] && len(value) == 2 {
						released[value] = true
						member.MarkAcks(kgo.AckRelease, r)
						continue
					}
					accepted[value]++
					member.MarkAcks(kgo.AckAccept, r)
				}
				done := len(accepted) == n
				mu.Unlock()
				if err := member.FlushAcks(ctx); err != nil && ctx.Err() == nil {
					t.Errorf("acknowledge: %v", err)
				}
				if done {
					stop()
				}
			}
		})
	}
	members.Wait()
	for _, member := range all {
		member.Close()
	}
	waitFor(t, "the end of all sessions and partitions", func() bool {
		sessions, partitions := b.shares.Count()
		return sessions+partitions == 0
	})
	if len(accepted) != n || len(released) != 90 {
		t.Errorf("%d records are accepted, %d were released", len(accepted), len(released))
	}
	for value, times := range accepted {
		if times != 1 {
			t.Errorf("record %s was accepted %d times", value, times)
		}
	}
}

func TestShareGroupStoresTheMarkersThatItPasses(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir())
	stopLater(t, b)
	cl := client(t, b, kgo.DefaultProduceTopic("t"), kgo.TransactionalID("x"))
	createTopic(t, cl, "t", 1, nil)
	topic, _ := b.image().Topic("t")
	beginShareGroup(t, b, topic.ID)
	if err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(testContext(t), kgo.StringRecord("a")).FirstErr()); err != nil {
		t.Fatal(err)
	}
	m := &shareMember{t: t, cl: client(t, b), id: "a", topic: topic.ID}
	m.fetch(time.Minute)
	m.fetch(0, accept(0, 0))
	if err := cl.EndTransaction(testContext(t), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "a start offset after the marker", func() bool {
		m.fetch(0)
		start := make(chan int64, 1)
		b.shareClient.ReadSummary(state.Key{Group: "g", Topic: topic.ID}, func(s state.Summary, _ *protocol.Error) { start <- s.Start })
		return <-start == 2
	})
}

func TestShareGroupBeyondTheLogEndWaits(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir())
	stopLater(t, b)
	cl := client(t, b, kgo.DefaultProduceTopic("t"))
	createTopic(t, cl, "t", 1, nil)
	topic, _ := b.image().Topic("t")
	beginShareGroupAt(t, b, topic.ID, 1)
	m := &shareMember{t: t, cl: cl, id: "a", topic: topic.ID}
	if got, p := m.fetch(300 * time.Millisecond); len(got) > 0 || p.ErrorCode != 0 {
		t.Fatalf("%q, %v", got, protocol.ErrorCode(p.ErrorCode))
	}
	if err := cl.ProduceSync(testContext(t), kgo.StringRecord("a"), kgo.StringRecord("b")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if got, _ := m.fetch(time.Minute); !slices.Equal(got, []string{"b"}) {
		t.Errorf("%q", got)
	}
}
