package controller

import (
	"fmt"
	"strings"
	"testing"

	"kserver/cluster/control/quorum/quorumtest"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// withPartitions opens a controller on a log that has brokers 1 (this one), 2, 3
// (fenced) and a topic with the given partitions.
func withPartitions(t *testing.T, partitions ...metadata.Partition) *node {
	t.Helper()
	log := &quorumtest.Log{}
	records := []metadata.Record{
		&metadata.FeatureLevelRecord{Name: metadata.MetadataVersionFeature, Level: metadata.MetadataVersion},
		&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 1, Epoch: 1, LogDirs: []metadata.UUID{{1}}}},
		&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 2, Epoch: 1, LogDirs: []metadata.UUID{{2}}}},
		&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 3, Epoch: 2, Fenced: true, LogDirs: []metadata.UUID{{3}}}},
		&metadata.TopicRecord{Name: "t", ID: metadata.UUID{9}},
	}
	for i := range partitions {
		records = append(records, &metadata.PartitionRecord{TopicID: metadata.UUID{9}, Index: int32(i), Partition: partitions[i]})
	}
	b, err := metadata.EncodeBatch(records, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := log.Append(b); err != nil {
		t.Fatal(err)
	}
	return lead(t, log.Copy(), testConfig())
}

// placed returns a partition with one log directory for each replica.
func placed(leader int32, replicas, isr []int32) metadata.Partition {
	p := metadata.Partition{Leader: leader, LeaderEpoch: 4, Replicas: replicas, ISR: isr}
	for _, id := range replicas {
		p.Directories = append(p.Directories, metadata.UUID{byte(id)})
	}
	return p
}

func outcomes(list []PartitionsOutcome) string {
	var out []string
	for _, o := range list {
		for _, p := range o.Partitions {
			text := "ok"
			if p.Err != nil {
				text = p.Err.Error()
			}
			out = append(out, fmt.Sprintf("%s-%d %s", o.Topic, p.Index, text))
		}
	}
	return strings.Join(out, "\n")
}

func TestElectLeaders(t *testing.T) {
	c := withPartitions(t,
		placed(1, []int32{1, 2}, []int32{1, 2}),                 // 0: the preferred replica leads
		placed(2, []int32{1, 2}, []int32{2, 1}),                 // 1: the second replica leads
		placed(2, []int32{1, 2}, []int32{2}),                    // 2: the first is not in sync
		placed(2, []int32{3, 2}, []int32{2, 3}),                 // 3: the first is fenced
		placed(metadata.NoLeader, []int32{3, 1}, []int32{3}),    // 4: only an unclean election helps
		placed(metadata.NoLeader, []int32{3}, []int32{3}),       // 5: nothing helps
		placed(metadata.NoLeader, []int32{3, 2}, []int32{2, 3}), // 6: the second replica can lead
	)
	elect := func(kind ElectionType, topics []TopicPartitions) string {
		t.Helper()
		got, err := c.ElectLeaders(t.Context(), kind, topics)
		if err != nil {
			t.Fatal(err)
		}
		return outcomes(got)
	}
	notNeeded := "ELECTION_NOT_NEEDED: " + protocol.ElectionNotNeeded.Message()
	preferred := "PREFERRED_LEADER_NOT_AVAILABLE: " + protocol.PreferredLeaderNotAvailable.Message()
	eligible := "ELIGIBLE_LEADERS_NOT_AVAILABLE: " + protocol.EligibleLeadersNotAvailable.Message()
	if got, want := elect(ElectPreferred, []TopicPartitions{{"t", []int32{0, 7}}, {"nope", []int32{0}}}),
		"t-0 "+notNeeded+"\nt-7 UNKNOWN_TOPIC_OR_PARTITION: No such partition as t-7\nnope-0 UNKNOWN_TOPIC_OR_PARTITION: No such topic as nope"; got != want {
		t.Errorf("named:\n%s", got)
	}
	if got, want := elect(ElectPreferred, nil), "t-1 ok\nt-2 "+preferred+"\nt-3 "+preferred+"\nt-4 "+preferred+"\nt-5 "+preferred+"\nt-6 ok"; got != want {
		t.Errorf("all:\n%s", got)
	}
	if got, want := elect(ElectUnclean, nil), "t-4 ok\nt-5 "+eligible; got != want {
		t.Errorf("unclean:\n%s", got)
	}
	topic, _ := c.Image().Topic("t")
	for i, want := range []string{"1 4 [1 2]", "1 5 [2 1]", "2 4 [2]", "2 4 [2 3]", "1 5 [1]", "-1 4 [3]", "2 5 [2 3]"} {
		p := topic.Partitions[i]
		if got := fmt.Sprint(p.Leader, p.LeaderEpoch, p.ISR); got != want {
			t.Errorf("partition %d: leader, epoch, ISR %s, want %s", i, got, want)
		}
	}
}

// TestAlterReassignments expects the error messages of Kafka 4.3.1.
func TestAlterReassignments(t *testing.T) {
	moving := placed(2, []int32{1, 2}, []int32{1, 2})
	moving.Adding = []int32{2}
	lost := placed(2, []int32{1, 2}, []int32{2})
	lost.Adding = []int32{2}
	c := withPartitions(t, placed(1, []int32{1}, []int32{1}), moving, lost)
	got, err := c.AlterReassignments(t.Context(), []Reassignment{
		{Topic: "t", Partitions: []PartitionReassignment{
			{0, []int32{1}}, {0, nil}, {0, []int32{}}, {0, []int32{9}}, {0, []int32{1, 1}}, {0, []int32{2}}, {1, nil}, {2, nil}, {7, nil},
		}},
		{Topic: "nope", Partitions: []PartitionReassignment{{0, nil}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	const manual = "INVALID_REPLICA_ASSIGNMENT: The manual partition assignment includes "
	want := "t-0 ok\n" +
		"t-0 NO_REASSIGNMENT_IN_PROGRESS: " + protocol.NoReassignmentInProgress.Message() + "\n" +
		"t-0 " + manual + "an empty replica list.\n" +
		"t-0 " + manual + "broker 9, but no such broker is registered.\n" +
		"t-0 " + manual + "the broker 1 more than once.\n" +
		"t-0 ok\n" +
		"t-1 ok\n" +
		"t-2 INVALID_REPLICA_ASSIGNMENT: Unable to revert partition assignment for t:2 because it would require an unclean leader election.\n" +
		"t-7 UNKNOWN_TOPIC_OR_PARTITION: Unable to find partition t:7.\n" +
		"nope-0 UNKNOWN_TOPIC_OR_PARTITION: Unable to find a topic named nope."
	if text := outcomes(got); text != want {
		t.Errorf("%s\nwant\n%s", text, want)
	}
	topic, _ := c.Image().Topic("t")
	p := topic.Partitions[1]
	if p.Reassigning() || fmt.Sprint(p.Leader, p.Replicas, p.ISR, len(p.Directories)) != "1 [1] [1] 1" {
		t.Errorf("after a cancel: %+v", p)
	}
	if !topic.Partitions[2].Reassigning() {
		t.Error("a cancel that was refused took effect")
	}
}

// TestUpdateFeatures expects the error messages of Kafka 4.3.1.
func TestUpdateFeatures(t *testing.T) {
	c := open(t, &quorumtest.Log{}, testConfig())
	version := c.Image().Version
	for _, test := range []struct {
		update FeatureUpdate
		want   string
	}{
		{FeatureUpdate{metadata.MetadataVersionFeature, metadata.MetadataVersion, Upgrade}, ""},
		{FeatureUpdate{metadata.MetadataVersionFeature, metadata.MetadataVersion, SafeDowngrade}, ""},
		{FeatureUpdate{metadata.MetadataVersionFeature, metadata.MetadataVersion, 0}, "33 for feature metadata.version. The controller does not support the given upgrade type."},
		{FeatureUpdate{metadata.MetadataVersionFeature, -1, Upgrade}, "-1 for feature metadata.version. A feature version cannot be less than 0."},
		{FeatureUpdate{metadata.MetadataVersionFeature, 99, Upgrade}, "99 for feature metadata.version. Local controller 1 only supports versions 21-33"},
		{FeatureUpdate{"nope", 1, Upgrade}, "1 for feature nope. Local controller 1 does not support this feature."},
		{FeatureUpdate{"nope", 0, SafeDowngrade}, "0 for feature nope. Feature nope not found."},
	} {
		want := ""
		if test.want != "" {
			want = "INVALID_UPDATE_VERSION: Invalid update version " + test.want
		}
		got := ""
		if err := c.UpdateFeatures(t.Context(), []FeatureUpdate{test.update}, false); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%+v: %s", test.update, got)
		}
	}
	if c.Image().Version != version {
		t.Error("an update to the level there is wrote to the log")
	}
}
