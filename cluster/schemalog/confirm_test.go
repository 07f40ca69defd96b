package schemalog

import (
	"testing"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/internal/clock"
)

// An unclean election can replace the only in-sync replica while it is paused or cut off.
func TestOnlyInSyncReplicaNeedsConfirmation(t *testing.T) {
	for _, c := range []struct {
		replicas           []int32
		inTouch, confirmed bool
	}{
		{[]int32{1, 2}, false, false},
		{[]int32{1, 2}, true, true},
		{[]int32{1}, false, true},
	} {
		l := &Log{
			NodeID: 1, Leader: &Leader{Clock: clock.System}, InTouch: func() bool { return c.inTouch },
			Nodes: func(int32) (peer.Node, bool) { return peer.Node{}, false },
		}
		topic := &metadata.Topic{Partitions: []*metadata.Partition{{Leader: 1, Replicas: c.replicas, ISR: []int32{1}}}}
		if err := l.confirmLeader(t.Context(), topic); (err == nil) != c.confirmed {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
