package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The cost of a commit does not grow with the group's other offsets. Here those are nil, so a visit panics.
func TestCommitVisitsNoOtherOffset(t *testing.T) {
	const partitions = 10_000
	offsets := map[int32]*committedOffset{0: {accounted: partitions}, 1: {expireMs: 1}}
	for p := int32(2); p < partitions; p++ {
		offsets[p] = nil
	}
	s := &shard{offsets: map[string]topicOffsets{"g": {"t": offsets}}}
	note := func(partition int32, expireMs int64) int32 {
		it := commitItem{topic: "t", count: partitions, from: &kmsg.OffsetCommitRequestTopicPartition{Partition: partition}}
		return (&newPartitions{s: s, id: "g"}).toNote(it, expireMs)
	}
	if got := note(0, noTimestamp); got != partitions {
		t.Errorf("a repeated commit notes %d partitions", got)
	}
	if got := note(1, 1); got != 0 {
		t.Errorf("a commit with a retention time notes %d partitions", got)
	}
}
