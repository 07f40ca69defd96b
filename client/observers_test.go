package client

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

func TestControllersAreListedOnce(t *testing.T) {
	entry := func(id int32, directory byte, fetched int64) replicaState {
		return replicaState{ReplicaID: id, ReplicaDirectoryID: [16]byte{directory}, LastFetchTimestamp: fetched}
	}
	replacedDisk, broker := entry(5, 50, 100), entry(6, 60, 100)
	got := CurrentObservers(&kmsg.DescribeQuorumResponseTopicPartition{
		CurrentVoters: []replicaState{entry(1, 1, 100), entry(2, 2, 100), entry(3, 0, -1), entry(4, 40, 100), entry(5, 5, 10)},
		Observers: []replicaState{
			entry(protocol.StandbyID(1), 1, 10), // was a standby
			entry(2, 2, 10),                     // ran Kafka after the takeover
			entry(3, 3, 100),                    // still runs Kafka
			entry(4, 4, 10), entry(6, 6, 10),    // their former disks
			replacedDisk, broker,
		},
	})
	same := func(a, b replicaState) bool { return a.ReplicaDirectoryID == b.ReplicaDirectoryID }
	if !slices.EqualFunc(got, []replicaState{replacedDisk, broker}, same) {
		t.Errorf("observers: %+v", got)
	}
}
