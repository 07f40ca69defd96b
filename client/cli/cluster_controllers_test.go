package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestSilentControllersAreDown(t *testing.T) {
	type state = kmsg.DescribeQuorumResponseTopicPartitionReplicaState
	fetched := func(id int32, ms int64) state { return state{ReplicaID: id, LogEndOffset: 9, LastFetchTimestamp: ms} }
	quorum := kmsg.DescribeQuorumResponseTopicPartition{
		LeaderID: 1, HighWatermark: 9,
		CurrentVoters: []state{fetched(1, 20_000), fetched(2, 5_000), fetched(3, 19_500)},
		Observers:     []state{fetched(4, 5_000), fetched(5, 19_500)},
	}
	topic := kmsg.DescribeQuorumResponseTopic{Partitions: []kmsg.DescribeQuorumResponseTopicPartition{quorum}}
	lines := controllerLines(&kmsg.DescribeQuorumResponse{Version: 2, Topics: []kmsg.DescribeQuorumResponseTopic{topic}})
	if len(lines) != 5 {
		t.Fatal(lines)
	}
	for _, c := range lines {
		if silent := c.ID%2 == 0; c.Down != silent || (c.Lag < 0) != silent {
			t.Errorf("%+v", c)
		}
	}
}
