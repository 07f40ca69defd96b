package membership

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/cluster/replica"
	"kserver/cluster/replica/state"
	"kserver/internal/clock"
	"kserver/protocol"
)

// TestISRs: changes submitted while a request is in flight go into the next request, and each
// partition gets its own result.
func TestISRs(t *testing.T) {
	now := clock.NewManual(time.Unix(1_000_000, 0))
	var asked []*kmsg.AlterPartitionRequest
	var answer []func(kmsg.Response)
	s := &ISRs{
		NodeID: 1, BrokerEpoch: func() int64 { return 77 },
		Controller: &ToController{
			Clock: now, Active: func(int) (peer.Node, bool, bool) { return peer.Node{}, true, true },
			Local: func(req kmsg.Request, done func(kmsg.Response)) {
				asked, answer = append(asked, req.(*kmsg.AlterPartitionRequest)), append(answer, done)
			},
		},
	}
	var results []string
	for i := range int32(3) {
		s.AlterISR(replica.ISRChange{TopicID: [16]byte{9}, Partition: i, ISR: []state.Member{{ID: 1, Epoch: 77}, {ID: 2, Epoch: 78}}}, func(r replica.ISRResult) {
			code := protocol.None
			if r.Err != nil {
				code = r.Err.Code
			}
			results = append(results, fmt.Sprint(i, " ", code, " ", r.ISR))
		})
	}
	if len(asked) != 1 || len(asked[0].Topics[0].Partitions) != 1 || asked[0].BrokerEpoch != 77 {
		t.Fatalf("%d requests, the first %+v", len(asked), asked[0])
	}
	if isr := asked[0].Topics[0].Partitions[0].NewEpochISR; len(isr) != 2 || isr[1].BrokerID != 2 || isr[1].BrokerEpoch != 78 {
		t.Errorf("asked for %+v", isr)
	}
	reply := func(n int, partitions ...kmsg.AlterPartitionResponseTopicPartition) {
		resp := kmsg.NewPtrAlterPartitionResponse()
		resp.Topics = []kmsg.AlterPartitionResponseTopic{{TopidID: [16]byte{9}, Partitions: partitions}}
		answer[n](resp)
	}
	reply(0, kmsg.AlterPartitionResponseTopicPartition{Partition: 0, ISR: []int32{1, 2}})
	if len(asked) != 2 || len(asked[1].Topics) != 1 || len(asked[1].Topics[0].Partitions) != 2 {
		t.Fatalf("%d requests, the last %+v", len(asked), asked[len(asked)-1])
	}
	reply(1, kmsg.AlterPartitionResponseTopicPartition{Partition: 2, ErrorCode: int16(protocol.InvalidUpdateVersion)})
	if want := []string{"0 NONE [1 2]", "1 UNKNOWN_SERVER_ERROR []", "2 INVALID_UPDATE_VERSION []"}; !slices.Equal(results, want) {
		t.Errorf("%q, want %q", results, want)
	}
}
