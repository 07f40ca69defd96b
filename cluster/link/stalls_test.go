package link

import (
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol/operations"
)

func TestSnapshotWaitsWhileAMirrorIsCopying(t *testing.T) {
	m := &mirror{Topic: &metadata.Topic{Name: "t", Partitions: []*metadata.Partition{{}}}}
	for _, c := range []struct {
		name           string
		growth         int64
		queued, passes bool
	}{
		{name: "it grows", growth: 1},
		{name: "it awaits its turn", queued: true},
		{name: "it is stalled", passes: true},
	} {
		var all stalls
		var got verdict
		s := &snapshot{groups: []*sourceGroup{{}}, ends: newAnswers[operations.Partition, int64]()}
		s.ends.values[m.partition(0)] = 1000
		for round := range int64(4) {
			s.read = time.Unix(0, 0).Add(time.Duration(round) * refreshInterval)
			p := progress{MirrorPartition: operations.MirrorPartition{End: round * c.growth}, Queued: c.queued}
			got = all.judge(&view{reports: map[reportKey]progress{{m.partitionID(0), 0}: p}}, []*mirror{m}, s, s.read)
		}
		if got.wait == c.passes || (len(got.passed.faults) > 0) != c.passes || got.retake != nil {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
}
