package controller

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

func (s *stage) restore(req operations.Restore) (result operations.Restored, err *protocol.Error) {
	s.Restore(time.Minute, req, func(r operations.Restored, e *protocol.Error) { result, err = r, e })
	s.drain()
	return result, err
}

// newRestoreStage returns a cluster whose brokers have a store.
func newRestoreStage(t *testing.T) *stage {
	s := newStage(t, 2)
	if _, err := s.restore(operations.Restore{}); err == nil {
		t.Error("a cluster without a store accepts a restore")
	}
	for _, b := range s.draft.Brokers() {
		with := *b
		with.Features = append([]metadata.FeatureRange{metadata.DeclareStore()}, b.Features...)
		s.write(&metadata.RegisterBrokerRecord{Broker: with})
	}
	return s
}

func restoredTopic() *operations.RestoredTopic {
	return &operations.RestoredTopic{Name: "t", ID: metadata.UUID{7}.String(), ReplicationFactor: 3, LeaderEpoch: 1005, Ends: []int64{9, 0}}
}

func TestRestoreAdaptsTheTopic(t *testing.T) {
	s, want := newRestoreStage(t), restoredTopic()
	s.cfg.ValidateTopic = func(configs map[string]string) error {
		if configs["obsolete"] != "" || configs["needs.z"] != "" && configs["z"] == "" {
			return protocol.Errorf(protocol.InvalidConfig, "No.")
		}
		return nil
	}
	valid := map[string]string{tieringKey: "true", "needs.z": "1", "z": "1"}
	want.Configs = maps.Clone(valid)
	want.Configs["obsolete"] = "1"
	result, err := s.restore(operations.Restore{Topic: want})
	if changes := strings.Join(result.Changes, "; "); err != nil ||
		changes != "the replication factor is 2 instead of 3; the setting obsolete is left out: No." {
		t.Fatalf("changes %q, error %v", changes, err)
	}
	got, _ := s.draft.TopicByID(metadata.UUID{7})
	if goal := s.draft.TopicNotes(got).Values[noteGrows]; goal != "3" {
		t.Errorf("when brokers join, the topic grows to %q replicas", goal)
	}
	if p := got.Partitions[1]; !maps.Equal(got.Configs, valid) || p.LeaderEpoch != 1005 || fmt.Sprint(s.draft.RestoredEnds(got.ID)) != "[9 0]" {
		t.Errorf("settings %v, partition %+v, ends %v", got.Configs, p, s.draft.RestoredEnds(got.ID))
	}
	version := s.draft.Version
	if _, err := s.restore(operations.Restore{Topic: want}); err != nil || s.draft.Version != version {
		t.Errorf("a repeated restore writes %d records, error %v", s.draft.Version-version, err)
	}
}

func TestRestoreRefusesBadInput(t *testing.T) {
	s := newRestoreStage(t)
	s.create("live", 1, 1)
	live, _ := s.draft.Topic("live")
	for name, spoil := range map[string]func(*operations.Restore){
		"the id of another topic": func(r *operations.Restore) { r.Topic.ID = live.ID.String() },
		"a name that is taken":    func(r *operations.Restore) { r.Topic.Name = "live" },
		"an internal topic":       func(r *operations.Restore) { r.Topic.Name = protocol.ConsumerOffsetsTopic },
		"a reserved id":           func(r *operations.Restore) { r.Topic.ID = metadata.MetadataTopicID.String() },
		"no partitions":           func(r *operations.Restore) { r.Topic.Ends = nil },
		"a negative offset":       func(r *operations.Restore) { r.Topic.Ends[1] = -1 },
		"the last leader epoch":   func(r *operations.Restore) { r.Topic.LeaderEpoch = 1<<31 - 1 },
		"the last producer id":    func(r *operations.Restore) { r.NextProducerID = 1<<63 - 1 },
		"a user without keys": func(r *operations.Restore) {
			r.Credentials = []operations.RestoredUser{{Name: "u", Mechanism: 1, Iterations: 4096}}
		},
	} {
		req, version := operations.Restore{Topic: restoredTopic()}, s.draft.Version
		spoil(&req)
		if _, err := s.restore(req); err == nil || s.draft.Version != version {
			t.Errorf("%s: error %v, %d records", name, err, s.draft.Version-version)
		}
	}
}

func TestRestoredEndsFitInKafkaStrings(t *testing.T) {
	s, want := newRestoreStage(t), restoredTopic()
	want.Ends = make([]int64, 3001)
	for i := range want.Ends {
		want.Ends[i] = math.MaxInt64 - int64(i)
		want.Marks = append(want.Marks, operations.Mark{Start: int64(i), End: want.Ends[i], LastEpoch: 1, Snapshot: 2})
	}
	if _, err := s.restore(operations.Restore{Topic: want}); err != nil {
		t.Fatal(err)
	}
	for name, value := range s.draft.Notes(want.ID).Values {
		if len(value) > protocol.MaxStringBytes {
			t.Errorf("the note %s has %d bytes", name, len(value))
		}
	}
	if got := s.draft.RestoredEnds(metadata.UUID{7}); !slices.Equal(got, want.Ends) {
		t.Errorf("the %d end offsets differ from the %d that were restored", len(got), len(want.Ends))
	}
	for i, mark := range append(want.Marks, operations.Mark{}) { // the last partition was added later
		if got := s.draft.Rewind(metadata.PartitionID{TopicID: metadata.UUID{7}, Index: int32(i)}).Mark; got != mark {
			t.Fatalf("partition %d returns to %+v, want %+v", i, got, mark)
		}
	}
}

func TestRestoreWriteCaching(t *testing.T) {
	s, want := newRestoreStage(t), restoredTopic()
	want.Configs = map[string]string{"write.caching": "false"}
	result, err := s.restore(operations.Restore{Topic: want})
	if err != nil {
		t.Fatal(err)
	}
	if got, _ := s.draft.Topic("t"); !maps.Equal(got.Configs, want.Configs) {
		t.Errorf("settings %v, changes %q", got.Configs, result.Changes)
	}
}

func TestRestoreValidateOnly(t *testing.T) {
	s := newRestoreStage(t)
	version := s.draft.Version
	_, err := s.restore(operations.Restore{Topic: restoredTopic(), Rehearsal: true, ReservedSchemaID: 5, ValidateOnly: true})
	if err != nil || s.draft.Version != version {
		t.Errorf("error %v, and the metadata went from offset %d to %d", err, version, s.draft.Version)
	}
}

func TestRehearsalHasOneReplica(t *testing.T) {
	s := newRestoreStage(t)
	if _, err := s.restore(operations.Restore{Topic: restoredTopic(), Rehearsal: true}); err != nil {
		t.Fatal(err)
	}
	if got, _ := s.draft.Topic("t"); !s.draft.Rehearsal() || len(got.Partitions[0].Replicas) != 1 {
		t.Errorf("rehearsal: %t, replicas %v", s.draft.Rehearsal(), got.Partitions[0].Replicas)
	}
}

func TestRestoreReplacesOnlyAnEarlyRegistry(t *testing.T) {
	s, want := newRestoreStage(t), restoredTopic()
	if _, err := s.restore(operations.Restore{Topic: want}); err != nil {
		t.Fatal(err)
	}
	want.ID, want.ReplaceRegistry = metadata.UUID{8}.String(), true
	if _, err := s.restore(operations.Restore{Topic: want}); err == nil || err.Code != protocol.TopicAlreadyExists {
		t.Errorf("replacing another topic: %v", err)
	}
}
