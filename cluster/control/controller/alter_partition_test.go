package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// TestAlterPartitionVersion2: the ISR has no broker epochs, and a recovered leader cannot return to
// the recovering state.
func TestAlterPartitionVersion2(t *testing.T) {
	f := newFleet(t)
	topic := f.topic("t", 2, 3, 4)
	for _, test := range []struct {
		recovering int8
		isr        []int32
		want       protocol.ErrorCode
	}{
		{1, []int32{2}, protocol.InvalidRequest},
		{0, []int32{2, 3}, protocol.None},
	} {
		req := &kmsg.AlterPartitionRequest{Version: 2, BrokerID: 2, BrokerEpoch: f.epochs[2]}
		req.Topics = []kmsg.AlterPartitionRequestTopic{{
			TopicID: topic.ID, Partitions: []kmsg.AlterPartitionRequestTopicPartition{{NewISR: test.isr, LeaderRecoveryState: test.recovering}},
		}}
		if got := protocol.ErrorCode(serve[*kmsg.AlterPartitionResponse](f.node, req).Topics[0].Partitions[0].ErrorCode); got != test.want {
			t.Errorf("%+v: %v", test, got)
		}
	}
	f.expect("t", "2 0 [2 3]")
}
