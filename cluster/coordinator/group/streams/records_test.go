package streams

import (
	"reflect"
	"testing"

	"kserver/protocol/flexible"
)

func TestRecords(t *testing.T) {
	topology := &Topology{Epoch: 3, Subtopologies: []Subtopology{
		{
			ID: "0", SourceTopics: []string{"in"}, SourcePatterns: []string{"a.*"}, RepartitionSinks: []string{"rep"},
			Changelogs:         []InternalTopic{{Name: "store", ReplicationFactor: 2, Configs: []Config{{"cleanup.policy", "compact"}}}},
			RepartitionSources: []InternalTopic{{Name: "loop", Partitions: 5}},
			Copartitioned:      []CopartitionGroup{{SourceTopics: []int16{0}, SourcePatterns: []int16{0}, RepartitionSources: []int16{0}}},
		},
		{ID: "1", SourceTopics: []string{"rep"}, SourcePatterns: []string{}, RepartitionSinks: []string{}},
	}}
	r := flexible.NewReader(topology.Append(nil))
	if got := ReadTopology(r); r.Finish() != nil || !reflect.DeepEqual(got, topology) || !got.Equal(topology) {
		t.Errorf("read %+v, %v", got, r.Finish())
	}

	has := Assignment{
		Active: Tasks{{TaskID{"0", 0}, 4}, {TaskID{"0", 2}, 5}, {TaskID{"1", 0}, 4}}, Standby: tasks("0-1"), Warmup: tasks("1-1 1-2"),
	}
	r = flexible.NewReader(has.Append(nil))
	if got := ReadAssignment(r); r.Finish() != nil || !got.SameTasks(has) || got.Active[0].Epoch != 0 {
		t.Errorf("read %+v, %v", got, r.Finish())
	}
	current := Current{Epoch: 5, PreviousEpoch: 4, State: Unrevoked, Assigned: has, Revoking: work("1-4", "1-3")}
	r = flexible.NewReader(current.Append(nil))
	if got := ReadCurrent(r); r.Finish() != nil || !reflect.DeepEqual(got, current) {
		t.Errorf("read  %+v, %v\nwrote %+v", got, r.Finish(), current)
	}
}

// TestReadWithoutEpochs reads records of earlier releases, which have no assignment epochs for tasks.
func TestReadWithoutEpochs(t *testing.T) {
	old := flexible.AppendInt32(flexible.AppendInt32(nil, 7), 6)
	old = append(old, byte(Stable))
	old = work("0-0 0-1", "").appendTasks(old, false)
	old = flexible.NoTags(Assignment{}.appendTasks(old, false))
	r := flexible.NewReader(old)
	if got := ReadCurrent(r); r.Finish() != nil || got.Assigned.Active[1].Epoch != 7 {
		t.Errorf("read %+v, %v", got, r.Finish())
	}
}
