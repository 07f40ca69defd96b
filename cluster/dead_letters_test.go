//go:build e2e

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

const (
	letterRejected  = "Offset rejected by client."
	letterExhausted = "Offset delivery count exceeded the threshold."
)

// alterSettings sets keys of a resource, given as pairs of key and value.
func alterSettings(t *testing.T, cl *kgo.Client, kind kmsg.ConfigResourceType, name string, settings ...string) {
	t.Helper()
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for pair := range slices.Chunk(settings, 2) {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: pair[0], Value: &pair[1]})
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, resource)
	if resp, err := req.RequestWith(testContext(t), cl); err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatal(err, resp)
	}
}

// describeLetter returns the key, the start of the value and the headers of a dead letter.
func describeLetter(r *kgo.Record) string {
	text := fmt.Sprintf("%s=%.10s", r.Key, r.Value)
	for _, h := range r.Headers {
		text += fmt.Sprintf(" %s:%s", strings.TrimPrefix(h.Key, "__dlq.errors."), h.Value)
	}
	return text
}

// shareStart returns the stored start offset of the share group g on a partition.
func shareStart(b *Broker, topic [16]byte, partition int32) int64 {
	start := make(chan int64, 1)
	b.shareClient.ReadSummary(state.Key{Group: "g", Topic: topic, Partition: partition}, func(s state.Summary, _ *protocol.Error) {
		start <- s.Start
	})
	return <-start
}

// rejectAll acquires n records of partition 0 and rejects them.
func (m *shareMember) rejectAll(n int) {
	m.t.Helper()
	got, p := m.fetch(20 * time.Second)
	if len(got) != n {
		m.t.Fatalf("acquired %d records, want %d", len(got), n)
	}
	reject := accept(p.AcquiredRecords[0].FirstOffset, p.AcquiredRecords[len(p.AcquiredRecords)-1].LastOffset)
	reject.AcknowledgeTypes = []int8{3}
	if _, p = m.fetch(0, reject); p.AcknowledgeErrorCode != 0 {
		m.t.Fatalf("reject: %v", protocol.ErrorCode(p.AcknowledgeErrorCode))
	}
}

// A franz-go member rejects some records and releases another until the delivery limit. They arrive in a
// dead-letter topic that the broker creates.
func TestDeadLetters(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir(), "group.share.min.heartbeat.interval.ms", "100", "group.share.heartbeat.interval.ms", "100",
		"num.partitions", "2", "share.coordinator.state.topic.num.partitions", "1", "offsets.topic.num.partitions", "1")
	defer stopBroker(t, b)
	cl := client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.GzipCompression()),
		kgo.ProducerBatchMaxBytes(8<<20))
	createTopic(t, cl, "t", 4, map[string]*string{"max.message.bytes": new("8000000")})
	alterSettings(t, cl, kmsg.ConfigResourceTypeBroker, "", "errors.deadletterqueue.auto.create.topics.enable", "true")
	alterSettings(t, cl, kmsg.ConfigResourceTypeGroupConfig, "g", "share.auto.offset.reset", "earliest", "share.delivery.count.limit", "2",
		"errors.deadletterqueue.topic.name", "dlq.g", "errors.deadletterqueue.copy.record.enable", "true")
	var records []*kgo.Record
	for i, value := range []string{"accept", "reject", strings.Repeat("x", 2<<20), strings.Repeat("y", 700<<10), strings.Repeat("z", 700<<10), "release"} {
		records = append(records, &kgo.Record{
			Topic: "t", Partition: 3, Key: fmt.Append(nil, "k", i), Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "own"}},
		})
	}
	if err := cl.ProduceSync(testContext(t), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	member := client(t, b, kgo.ShareGroup("g"), kgo.ConsumeTopics("t"), kgo.FetchMaxWait(100*time.Millisecond))
	for ctx, deliveries := testContext(t), 0; deliveries < len(records)+1; {
		fetches := member.PollFetches(ctx)
		for _, r := range fetches.Records() {
			deliveries++
			how, ok := map[string]kgo.AckStatus{"accept": kgo.AckAccept, "release": kgo.AckRelease}[string(r.Value)]
			if !ok {
				how = kgo.AckReject
			}
			member.MarkAcks(how, r)
		}
		if err := member.FlushAcks(ctx); err != nil || fetches.Err() != nil {
			t.Fatal(err, fetches.Err())
		}
	}
	member.Close() // the dead letters do not depend on it
	waitFor(t, "the end of all records", func() bool { return shareStart(b, b.topic(t, "t").ID, 3) == 6 })
	var got []string
	for _, r := range consume(t, b, "dlq.g", 5) {
		if got = append(got, describeLetter(r)); r.Partition != 1 {
			t.Errorf("a dead letter of partition 3 is in partition %d of 2", r.Partition)
		}
	}
	want := []string{
		"k1=reject topic:t partition:3 offset:1 group:g delivery.count:1 message:" + letterRejected,
		"= topic:t partition:3 offset:2 group:g delivery.count:1 message:" + letterRejected, // too large to copy
		"k3=yyyyyyyyyy topic:t partition:3 offset:3 group:g delivery.count:1 message:" + letterRejected,
		"k4=zzzzzzzzzz topic:t partition:3 offset:4 group:g delivery.count:1 message:" + letterRejected,
		"k5=release topic:t partition:3 offset:5 group:g delivery.count:2 message:" + letterExhausted,
	}
	if !slices.Equal(got, want) {
		t.Errorf("dead letters:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	m := b.shares.DeadLetterMetrics()
	if got := [...]int64{m.Written.Load(), m.Uncopied.Load(), m.Dropped.Load(), m.Waiting.Load()}; got != [...]int64{5, 1, 0, 0} {
		t.Errorf("written, uncopied, dropped and waiting: %v", got)
	}
	waitFor(t, "the end of all share-partitions", func() bool { _, n := b.shares.Count(); return n == 0 })
}

// A group cannot write to a topic that the operator has not opened for dead letters. The record waits until the
// group names a topic that takes it, or none.
func TestDeadLetterTopicNotAllowed(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir(), "errors.deadletterqueue.topic.name.prefix", "dead.", "share.coordinator.state.topic.num.partitions", "1")
	defer stopBroker(t, b)
	cl := client(t, b, kgo.DefaultProduceTopic("t"))
	open := map[string]*string{"errors.deadletterqueue.group.enable": new("true")}
	for name, settings := range map[string]map[string]*string{
		"t": nil, "dead.closed": nil, "dlq.open": open, "dead.open": open,
		"dead.valid": {"errors.deadletterqueue.group.enable": new("true"), "confluent.value.schema.validation": new("true")},
		"dead.small": {"errors.deadletterqueue.group.enable": new("true"), "max.message.bytes": new("100")},
	} {
		createTopic(t, cl, name, 1, settings)
	}
	topic := b.topic(t, "t").ID
	beginShareGroup(t, b, topic)
	member, metrics := &shareMember{t: t, cl: client(t, b), id: "m", topic: topic}, b.shares.DeadLetterMetrics()
	next := int64(0)
	sendTo := func(name string) {
		t.Helper()
		alterSettings(t, cl, kmsg.ConfigResourceTypeGroupConfig, "g", "errors.deadletterqueue.topic.name", name)
	}
	rejectOne := func(to string) {
		t.Helper()
		sendTo(to)
		if err := cl.ProduceSync(testContext(t), kgo.KeyStringRecord("key", "secret")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		member.rejectAll(1)
	}
	stalls := func(to string) {
		t.Helper()
		rejectOne(to)
		waitFor(t, "the stall", func() bool { return metrics.Stalled.Load() == 1 || shareStart(b, topic, 0) > next })
		if shareStart(b, topic, 0) > next {
			t.Fatalf("a record for %q was archived without a dead letter", to)
		}
	}
	ends := func(written, dropped int64) {
		t.Helper()
		next++
		waitFor(t, "the end of the record", func() bool { return shareStart(b, topic, 0) == next })
		if w, d := metrics.Written.Load(), metrics.Dropped.Load(); w != written || d != dropped {
			t.Fatalf("after %d records, %d were written and %d dropped, want %d and %d", next, w, d, written, dropped)
		}
	}
	rejectOne("")
	ends(0, 0)
	for i, name := range []string{"dead.missing", "dead.closed", "dlq.open", "dead.small", "dead.valid"} {
		stalls(name)
		sendTo("dead.open")
		ends(int64(i+1), 0)
	}
	for i, r := range consume(t, b, "dead.open", 5) {
		want := fmt.Sprintf("= topic:t partition:0 offset:%d group:g delivery.count:1 message:%s", i+1, letterRejected)
		if got := describeLetter(r); got != want {
			t.Errorf("dead letter %q, want %q", got, want)
		}
	}
	stalls("dead.missing")
	sendTo("")
	ends(5, 1)
	down := kmsg.NewPtrUpdateFeaturesRequest()
	down.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: metadata.ShareFeature, MaxVersionLevel: 1, UpgradeType: 2}}
	if resp, err := down.RequestWith(testContext(t), cl); err != nil || resp.ErrorCode != 0 {
		t.Fatal(err, resp)
	}
	waitFor(t, "share.version 1", func() bool { return b.image().Features()[metadata.ShareFeature] == 1 })
	rejectOne("dead.open")
	ends(5, 1)
}

// Records are rejected while their dead-letter topic has too few replicas. The leaders of the source
// partition and of the share state change before it recovers. The new leader writes every dead letter.
func TestDeadLettersSurviveFailover(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3, "share.coordinator.state.topic.num.partitions", "1")
	cl := client(t, nodes[0], kgo.DefaultProduceTopic("t"))
	admin := kadm.NewClient(cl)
	createOnNodes(t, nodes, cl, "t", 1, 3, nil)
	createOnNodes(t, nodes, cl, "dlq.g", 1, 3, map[string]*string{"errors.deadletterqueue.group.enable": new("true"), "min.insync.replicas": new("3")})
	alterSettings(t, cl, kmsg.ConfigResourceTypeGroupConfig, "g",
		"errors.deadletterqueue.topic.name", "dlq.g", "errors.deadletterqueue.copy.record.enable", "true")
	topic := nodes[0].topic(t, "t").ID
	beginShareGroup(t, nodes[0], topic)
	const n = 20
	for i := range n {
		if err := cl.ProduceSync(testContext(t), kgo.StringRecord(fmt.Sprint(i))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for name, leader := range map[string]int32{"t": 1, state.TopicName: 1, "dlq.g": 1} {
		moveLeader(t, admin, nodes[0], name, 0, leader)
	}
	stopBroker(t, nodes[2])
	nodes[2] = nil
	waitFor(t, "a smaller ISR", func() bool { return len(nodes[0].topic(t, "dlq.g").Partitions[0].ISR) == 2 })
	awaitMetadata(t, nodes)

	(&shareMember{t: t, cl: client(t, nodes[0]), id: "a", topic: topic}).rejectAll(n)
	first := nodes[0].shares.DeadLetterMetrics()
	waitFor(t, "failed attempts", func() bool { return first.Failures.Load() >= 2 })
	if start, waiting := shareStart(nodes[0], topic, 0), first.Waiting.Load(); start != 0 || waiting != n {
		t.Fatalf("without dead letters the start offset is %d, and %d records wait", start, waiting)
	}
	moveLeader(t, admin, nodes[0], "t", 0, 2)
	moveLeader(t, admin, nodes[0], state.TopicName, 0, 2)
	waitFor(t, "the former leader's last attempt", func() bool { return first.Waiting.Load() == 0 })
	alterSettings(t, cl, kmsg.ConfigResourceTypeTopic, "dlq.g", "min.insync.replicas", "2")
	awaitMetadata(t, nodes)

	if got, _ := (&shareMember{t: t, cl: client(t, nodes[1]), id: "b", topic: topic}).fetch(100 * time.Millisecond); len(got) > 0 {
		t.Fatalf("rejected records are delivered again: %q", got)
	}
	for i, r := range consume(t, nodes[0], "dlq.g", n) {
		want := fmt.Sprintf("=%d topic:t partition:0 offset:%d group:g delivery.count:1 message:%s", i, i, letterRejected)
		if got := describeLetter(r); got != want {
			t.Errorf("dead letter %q, want %q", got, want)
		}
	}
	waitFor(t, "the end of all records", func() bool { return shareStart(nodes[1], topic, 0) == n })
	if dropped := first.Dropped.Load(); dropped != 0 {
		t.Errorf("the former leader dropped %d records", dropped)
	}
}

// startDeadLetters starts a broker on which the group g copies the failed records of the topic t to dlq.g. It produces
// one record, and returns a member that has not fetched yet.
func startDeadLetters(t *testing.T, value []byte, topicSettings map[string]*string) (*Broker, *shareMember) {
	t.Helper()
	b := startBroker(t, "epoll", t.TempDir(), "share.coordinator.state.topic.num.partitions", "1", "message.max.bytes", "4000000")
	cl := client(t, b, kgo.DefaultProduceTopic("t"), kgo.ProducerBatchMaxBytes(4000000))
	topicSettings["errors.deadletterqueue.group.enable"] = new("true")
	createTopic(t, cl, "t", 1, nil)
	createTopic(t, cl, "dlq.g", 1, topicSettings)
	alterSettings(t, cl, kmsg.ConfigResourceTypeGroupConfig, "g",
		"errors.deadletterqueue.topic.name", "dlq.g", "errors.deadletterqueue.copy.record.enable", "true")
	topic := b.topic(t, "t").ID
	beginShareGroup(t, b, topic)
	if err := cl.ProduceSync(testContext(t), kgo.SliceRecord(value)).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return b, &shareMember{t: t, cl: client(t, b), id: "m", topic: topic}
}

// The last member rejects a record in the request that closes its session, as a consumer does in close().
func TestDeadLetterOfClosingMember(t *testing.T) {
	t.Parallel()
	b, member := startDeadLetters(t, []byte("last"), map[string]*string{})
	defer stopBroker(t, b)
	if got, _ := member.fetch(20 * time.Second); len(got) != 1 {
		t.Fatalf("acquired %q", got)
	}
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = new("g"), &member.id, -1
	req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: member.topic, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
		AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{AcknowledgeTypes: []int8{3}}},
	}}}}
	if resp := member.request(req).(*kmsg.ShareAcknowledgeResponse); resp.ErrorCode != 0 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatal(resp)
	}
	waitFor(t, "the end of all share-partitions", func() bool { _, n := b.shares.Count(); return n == 0 })
	if written, start := b.shares.DeadLetterMetrics().Written.Load(), shareStart(b, member.topic, 0); written != 1 || start != 1 {
		t.Errorf("%d dead letters were written, and the start offset is %d", written, start)
	}
}

// A record that fits max.message.bytes of the dead-letter topic, but not its segment.bytes, gets a dead letter without a copy.
func TestDeadLetterLargerThanSegment(t *testing.T) {
	t.Parallel()
	b, member := startDeadLetters(t, make([]byte, 1<<20), map[string]*string{"segment.bytes": new("1048576")})
	defer stopBroker(t, b)
	member.rejectAll(1)
	waitFor(t, "the end of the record", func() bool { return shareStart(b, member.topic, 0) == 1 })
	m := b.shares.DeadLetterMetrics()
	if got := [...]int64{m.Written.Load(), m.Uncopied.Load(), m.Dropped.Load()}; got != [...]int64{1, 1, 0} {
		t.Errorf("written, uncopied and dropped: %v", got)
	}
}
