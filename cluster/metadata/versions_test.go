package metadata

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func imageWith(t *testing.T, records ...Record) *MetadataImage {
	t.Helper()
	x := NewDraft("c")
	applyRecords(t, x, records)
	return x.Image()
}

func TestCheckSupported(t *testing.T) {
	level := func(n int16) Record { return &FeatureLevelRecord{MetadataVersionFeature, n} }
	for _, test := range []struct {
		records []Record
		want    string
	}{
		{[]Record{level(20)}, "kafka-features.sh upgrade --feature metadata.version=21"},
		{[]Record{level(21), &ZKMigrationStateRecord{0}}, ""},
		{[]Record{level(21), &ZKMigrationStateRecord{zkPreMigration}}, "migrating from ZooKeeper"},
		{[]Record{level(21), &ZKMigrationStateRecord{zkMigration}}, "migrating from ZooKeeper"},
		{[]Record{level(21), &ZKMigrationStateRecord{zkMigration}, &ZKMigrationStateRecord{3}}, ""},
		{[]Record{level(33), &FeatureLevelRecord{ShareFeature, 2}}, ""},
		{[]Record{level(33), &FeatureLevelRecord{ShareFeature, 3}, &FeatureLevelRecord{"x", 1}}, "--feature share.version=2 --feature x=0"},
		{[]Record{level(34)}, "up to 33 (4.4-IV2): install a newer kserver"},
	} {
		err := imageWith(t, test.records...).CheckSupported()
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("got %v, want %q", err, test.want)
		}
	}
}

// The levels are those that kafka-storage.sh format --release-version gives, plus kserver.version.
func TestInitialFeatures(t *testing.T) {
	const elr = "eligible.leader.replicas.version:1 "
	for release, want := range map[string]string{
		"3.9": "kserver.version:3 metadata.version:21",
		"4.0": "group.version:1 kserver.version:3 metadata.version:25 transaction.version:2",
		"4.1": elr + "group.version:1 kserver.version:3 metadata.version:27 transaction.version:2",
		"4.2": elr + "group.version:1 kserver.version:3 metadata.version:29 share.version:1 streams.version:1 transaction.version:2",
		"4.3": elr + "group.version:1 kserver.version:3 metadata.version:30 share.version:1 streams.version:1 transaction.version:2",
		"4.4": elr + "group.version:1 kserver.version:3 metadata.version:33 share.version:2 streams.version:1 transaction.version:2",
	} {
		if got := fmt.Sprint(imageWith(t, InitialFeatures(ReleaseLevel(release))...).Features()); got != "map["+want+"]" {
			t.Errorf("%s: %s", release, got)
		}
	}
	newest := imageWith(t, InitialFeatures(MetadataVersion)...)
	for _, f := range SupportedFeatures() {
		if newest.Features()[f.Name] != f.Max {
			t.Errorf("a new cluster has %s=%d, not the latest level", f.Name, newest.Features()[f.Name])
		}
	}
}

func TestRequiredLevel(t *testing.T) {
	for _, test := range []struct {
		record Record
		want   int16
	}{
		{&RegisterBrokerRecord{Broker{LogDirs: []UUID{{1}}}}, 0},
		{&RegisterBrokerRecord{Broker{CordonedLogDirs: []UUID{}}}, 30},
		{&BrokerRegistrationChangeRecord{LogDirs: []UUID{}}, 0},
		{&BrokerRegistrationChangeRecord{CordonedLogDirs: []UUID{}}, 30},
		{&PartitionRecord{}, 0},
		{&PartitionRecord{Partition: Partition{LastKnownELR: []int32{}}}, 23},
		{&PartitionChangeRecord{Directories: []UUID{}}, 0},
		{&PartitionChangeRecord{ELR: []int32{}}, 23},
		{&ClearELRRecord{}, 23},
		{&RegisterControllerRecord{}, 0},
		{&UnregisterControllerRecord{}, 33},
	} {
		if got := RequiredLevel(test.record); got != test.want {
			t.Errorf("%T %+[1]v: level %d, want %d", test.record, got, test.want)
		}
	}
}

// Only the partitions that lose candidates get a new partition epoch. With any other epoch than the
// controller's, a leader could not change its ISR.
func TestClearELR(t *testing.T) {
	var records []Record
	for i, name := range []string{"a", "b"} {
		id, replicas := UUID{byte(i + 1)}, []int32{1, 2}
		records = append(records, &TopicRecord{name, id},
			&PartitionRecord{id, 0, Partition{Leader: 1, Replicas: replicas, ISR: []int32{1}, ELR: []int32{2}}},
			&PartitionRecord{id, 1, Partition{Leader: NoLeader, Replicas: replicas, LastKnownELR: []int32{2}}},
			&PartitionRecord{id, 2, Partition{Leader: 1, Replicas: replicas, ISR: replicas}})
	}
	const cleared, kept = "1[][] 1[][] 0[][] ", "0[2][] 0[][2] 0[][] "
	for topic, want := range map[string]string{"": cleared + cleared, "a": cleared + kept, "b": kept + cleared} {
		got := ""
		for topic := range imageWith(t, append(records, &ClearELRRecord{topic})...).Topics() {
			for _, p := range topic.Partitions {
				got += fmt.Sprintf("%d%v%v ", p.PartitionEpoch, p.ELR, p.LastKnownELR)
			}
		}
		if got != want {
			t.Errorf("topic %q: %s, want %s", topic, got, want)
		}
	}
	if err := NewDelta(NewImage("c")).Apply(0, &ClearELRRecord{"a"}); !errors.Is(err, ErrInconsistent) {
		t.Errorf("unknown topic: %v", err)
	}
}

func TestControllerRegistrations(t *testing.T) {
	register := func(id int32, start byte) Record {
		return &RegisterControllerRecord{Controller{ID: id, Incarnation: UUID{start}}}
	}
	before := imageWith(t, register(3, 1), register(1, 1), register(2, 1))
	d := NewDelta(before)
	if err := d.ApplyAll([]Record{register(3, 2), &UnregisterControllerRecord{1}, &ZKMigrationStateRecord{3}}); err != nil {
		t.Fatal(err)
	}
	after := d.Image()
	if want := []*Controller{{ID: 2, Incarnation: UUID{1}}, {ID: 3, Incarnation: UUID{2}}}; !reflect.DeepEqual(after.Controllers(), want) {
		t.Errorf("controllers %+v", after.Controllers())
	}
	if c, ok := before.Controller(3); !ok || c.Incarnation != (UUID{1}) || len(before.Controllers()) != 3 {
		t.Error("the earlier image has changed")
	}
	if err := NewDelta(after).Apply(9, &UnregisterControllerRecord{1}); !errors.Is(err, ErrInconsistent) {
		t.Errorf("unknown controller: %v", err)
	}
	d = NewDelta(before)
	if err := d.ApplyAll(Changes(before, after)); err != nil || !reflect.DeepEqual(state(t, d.Image()), state(t, after)) {
		t.Errorf("Changes leads to %+v, %v", d.Next, err)
	}
}
