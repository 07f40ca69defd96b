package metadata

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

func TestTimingsInAHeartbeat(t *testing.T) {
	sent := BrokerReport{
		Timings: &Timings{Exempt: true, Bytes: 7, Dirs: []DirWaits{{UUID{1}, Waits{2, 3}}}, Followers: []FollowerWaits{{4, Waits{5, 6}}}},
		Slow:    SlowSet{{1, UUID{}}, {2, UUID{3}}}, ShortOfCPU: true,
	}
	var tags kmsg.Tags
	sent.Encode(&tags)
	if got, _ := DecodeBrokerReport(&tags); !reflect.DeepEqual(got, sent) {
		t.Errorf("got %+v, sent %+v", got, sent)
	}
	whole, _ := protocol.Tag(&tags, protocol.TagTimings)
	for n := range whole {
		if tags.Set(protocol.TagTimings, whole[:n]); decodeTimings(&tags) != nil {
			t.Errorf("%d of %d bytes are accepted", n, len(whole))
		}
	}
}

func TestSlowReplicaIsExcluded(t *testing.T) {
	type ids = []int32
	all, image := ids{1, 2, 3, 4}, imageWith(t, &RegisterBrokerRecord{Broker: Broker{ID: 3}})
	for name, c := range map[string]struct {
		p      Partition
		minISR int
		want   bool
	}{
		"two others remain":    {Partition{ISR: ids{1, 2, 3}}, 1, true},
		"one other remains":    {Partition{ISR: ids{1, 2}}, 1, false},
		"the third is slow":    {Partition{ISR: ids{1, 2, 4}}, 1, false},
		"below min ISR":        {Partition{ISR: ids{1, 2, 3}}, 3, false},
		"it is being added":    {Partition{ISR: ids{2, 3}, Adding: ids{1}}, 1, false},
		"it is being replaced": {Partition{ISR: ids{2, 3}, Adding: ids{4}, Removing: ids{1}}, 1, true},
		"Kafka leads":          {Partition{Leader: 3, ISR: ids{1, 2, 3}}, 1, false},
		"the factor shrinks":   {Partition{ISR: ids{2, 3}, Removing: ids{4}}, 1, false},
	} {
		c.p.Replicas = all
		if got := (SlowSet{{Broker: 1}, {Broker: 4}}).Excludes(image, PartitionID{}, &c.p, 1, c.minISR); got != c.want {
			t.Errorf("%s: excluded %t", name, got)
		}
	}
}
