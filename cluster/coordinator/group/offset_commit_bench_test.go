package group_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// commit stores offsets in the first partitions of the topic, for a group without members.
func (c *crowd) commit(version int16, retentionMs int64, partitions int32) func() {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.RetentionTimeMillis = version, "offsets", retentionMs
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t"}}
	for p := range partitions {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: 1})
	}
	reply := func(resp *kmsg.OffsetCommitResponse) {
		if code := resp.Topics[0].Partitions[0].ErrorCode; code != 0 {
			c.tb.Fatalf("error code %d", code)
		}
	}
	return func() { c.coordinator.OffsetCommit(req, reply) }
}

// BenchmarkOffsetCommit commits one offset of a group that has many. Offsets with a retention time do not note the topic's
// partition count, like those that Kafka has written.
func BenchmarkOffsetCommit(b *testing.B) {
	const none, hour = -1, 3_600_000
	for _, partitions := range []int32{1, 10_000} {
		for _, load := range []struct {
			name           string
			others, itself int64 // retention times
		}{{"plain", none, none}, {"inherited", hour, none}, {"retention", hour, hour}} {
			b.Run(fmt.Sprint(load.name, "/", partitions), func(b *testing.B) {
				c := newCrowd(b, 1, partitions)
				c.commit(4, load.others, partitions)()
				commit := c.commit(4, load.itself, 1)
				b.ReportAllocs()
				for b.Loop() {
					commit()
				}
			})
		}
	}
}
