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

// A mirror may have grown between its last report and the first that is missing.
func TestStallOfAMirrorThatDoesNotReport(t *testing.T) {
	m := &mirror{Topic: &metadata.Topic{Name: "t", Partitions: []*metadata.Partition{{}}}}
	type look struct {
		second          int64
		reports, passes bool
	}
	for name, looks := range map[string][]look{
		"it never reports":      {{0, false, false}, {11, false, false}, {12, false, true}},
		"its reports end":       {{0, true, false}, {13, false, false}, {24, false, false}, {25, false, true}},
		"it has not grown":      {{0, true, false}, {5, false, false}, {12, true, true}},
		"it was passed before":  {{0, true, false}, {12, true, true}, {13, false, true}, {14, true, true}},
		"its reports end twice": {{0, true, false}, {1, false, false}, {2, true, false}, {13, false, false}},
	} {
		var all stalls
		s := &snapshot{groups: []*sourceGroup{{}}, ends: newAnswers[operations.Partition, int64]()}
		s.ends.values[m.partition(0)] = 1000
		for _, l := range looks {
			s.read = time.Unix(l.second, 0)
			v := &view{reports: map[reportKey]progress{}}
			if l.reports {
				v.reports[reportKey{m.partitionID(0), 0}] = progress{}
			}
			if got := all.judge(v, []*mirror{m}, s, s.read); got.wait == l.passes || (len(got.passed.faults) > 0) != l.passes {
				t.Errorf("%s, after %d s: %+v", name, l.second, got)
			}
		}
	}
}
