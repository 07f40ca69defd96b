package interop

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/interop/broker"
)

// TestAmongKafkaDeadLetters rejects a record on a kserver broker whose dead-letter topic is on a Kafka
// broker, and the reverse. Both write the same dead letters.
func TestAmongKafkaDeadLetters(t *testing.T) {
	t.Parallel()
	if suite.spec.Kind != broker.Kserver {
		t.Skip("kserver is not what is tested")
	}
	c := newMixedCluster(t)
	c.startUnderKserver(map[string]string{
		"offsets.topic.num.partitions": "1", "offsets.topic.replication.factor": "1", "share.coordinator.state.topic.num.partitions": "2",
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
	})
	for _, leaders := range [][2]int32{{1, 2}, {2, 1}} {
		topic := fmt.Sprint("from-", leaders[0])
		group, letters := topic+"-group", "dlq."+topic
		c.create(topic, leaders[:1])
		c.create(letters, leaders[1:])
		c.awaitPartitions(letters, "the topic has a leader", func(p kadm.PartitionDetail) bool { return p.Leader == leaders[1] })
		client := newKgoAt(t, c.nodes[1].Addr(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ConsumeTopics(letters))
		alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
		alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: letters, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				{Name: "errors.deadletterqueue.group.enable", Value: new("true")},
			}},
			{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				{Name: "share.auto.offset.reset", Value: new("earliest")},
				{Name: "errors.deadletterqueue.topic.name", Value: &letters},
				{Name: "errors.deadletterqueue.copy.record.enable", Value: new("true")},
			}},
		}
		resp, err := alter.RequestWith(c.ctx, client)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range resp.Resources {
			wantCode(t, "alter "+r.ResourceName, r.ErrorCode, 0)
		}

		var want []string
		for p := range int32(groupPartitions) {
			r := &kgo.Record{Topic: topic, Partition: p, Key: []byte("k"), Value: []byte("v"), Headers: []kgo.RecordHeader{{Key: "own"}}}
			if err := client.ProduceSync(c.ctx, r).FirstErr(); err != nil {
				t.Fatal(err)
			}
			want = append(want, fmt.Sprintf("%d k v [{__dlq.errors.topic %s} {__dlq.errors.partition %[1]d} {__dlq.errors.offset 0} "+
				"{__dlq.errors.group %[3]s} {__dlq.errors.delivery.count 1} {__dlq.errors.message Offset rejected by client.}]", p, topic, group))
		}
		member := newKgoAt(t, c.nodes[1].Addr(), kgo.ShareGroup(group), kgo.ConsumeTopics(topic))
		for left := len(want); left > 0; {
			fetches := member.PollFetches(c.ctx)
			member.MarkAcks(kgo.AckReject, fetches.Records()...)
			if err := member.FlushAcks(c.ctx); err != nil || c.ctx.Err() != nil {
				t.Fatal(err, fetches.Err())
			}
			left -= fetches.NumRecords()
		}
		var got []string
		for len(got) < len(want) && c.ctx.Err() == nil {
			for _, r := range client.PollFetches(c.ctx).Records() {
				got = append(got, fmt.Sprintf("%d %s %s %s", r.Partition, r.Key, r.Value, r.Headers))
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("dead letters from broker %d:\n%q\nwant:\n%q", leaders[0], got, want)
		}
	}
}
