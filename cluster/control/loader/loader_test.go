package loader

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	"kserver/cluster/metadata"
)

// steps implements serial.Executor: functions run when the test says so.
type steps []func()

func (s *steps) Post(f func()) { *s = append(*s, f) }

func (s *steps) run() {
	for len(*s) > 0 {
		f := (*s)[0]
		*s = (*s)[1:]
		f()
	}
}

// TestFirstPublished: the first image that a node publishes contains its registration. An older image
// could show it as the leader of partitions that have since moved.
func TestFirstPublished(t *testing.T) {
	var exec steps
	var published []int64
	topics := 0
	f := New(Config{
		Publish: func(d *metadata.Delta, image *metadata.MetadataImage) error {
			published = append(published, image.Version)
			topics += len(d.Topics())
			return nil
		},
		Failed:   func(err error) { t.Error(err) },
		Executor: &exec, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	topic := func(offset int64, name string) {
		f.Committed(metadata.Committed{BaseOffset: offset, LastOffset: offset, Records: []metadata.Record{
			&metadata.TopicRecord{Name: name, ID: metadata.UUID{byte(offset + 1)}},
		}})
	}
	topic(0, "a")
	before := f.Latest() // the broker reads it before it registers
	topic(1, "b")
	f.Latest()
	topic(2, "c")
	f.OpenAt(3)
	exec.run()
	topic(3, "d")
	exec.run()
	if len(published) != 1 || published[0] != 3 || topics != 4 {
		t.Errorf("versions %d with %d new topics were published, want version 3 with 4", published, topics)
	}
	if before.TopicCount() != 1 {
		t.Errorf("an image that was handed out has %d topics now, want 1", before.TopicCount())
	}
}

// TestCloseWaitsForChange: Close waits for the running change, because its caller next closes the
// components that the change uses.
func TestCloseWaitsForChange(t *testing.T) {
	var exec steps
	var happened []string
	f := New(Config{
		Publish: func(*metadata.Delta, *metadata.MetadataImage) error {
			happened = append(happened, "change")
			return nil
		},
		Failed:   func(err error) { t.Error(err) },
		Executor: &exec, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	f.OpenAt(0)
	for offset := range int64(2) { // the second change has not begun
		f.Committed(metadata.Committed{BaseOffset: offset, LastOffset: offset, Records: []metadata.Record{metadata.NoOpRecord{}}})
	}
	f.Close(func() { happened = append(happened, "closed") })
	exec.run()
	if want := []string{"change", "closed"}; !slices.Equal(happened, want) {
		t.Errorf("%q, want %q", happened, want)
	}
}

// TestContradictingRecords checks that only the records that do not apply are skipped, with a warning, and
// that a record of another cluster still stops the node.
func TestContradictingRecords(t *testing.T) {
	var logged strings.Builder
	var failed error
	f := New(Config{Failed: func(err error) { failed = err }, Executor: &steps{}, Logger: slog.New(slog.NewTextHandler(&logged, nil))})
	commit := func(records ...metadata.Record) {
		base := f.Latest().Version + 1
		f.Committed(metadata.Committed{BaseOffset: base, LastOffset: base + int64(len(records)) - 1, Records: records})
	}
	kept, dropped, one := metadata.UUID{1}, metadata.UUID{2}, metadata.Partition{Leader: 1, Replicas: []int32{1}, ISR: []int32{1}}
	commit(&metadata.QuorumRecord{ClusterID: "c"}, &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 1}},
		&metadata.TopicRecord{Name: "kept", ID: kept}, &metadata.PartitionRecord{TopicID: kept, Partition: one})
	commit(
		&metadata.BrokerRegistrationChangeRecord{ID: 1, Fenced: new(true)},
		&metadata.PartitionChangeRecord{TopicID: dropped, Leader: new(metadata.NoLeader)},
		&metadata.PartitionChangeRecord{TopicID: kept, Leader: new(metadata.NoLeader)},
		&metadata.PartitionChangeRecord{TopicID: kept, ISR: []int32{7}},
		&metadata.PartitionRecord{TopicID: kept, Index: 9000, Partition: one},
		&metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "dropped"}, Name: "k"},
		&metadata.RemoveAccessControlEntryRecord{ID: dropped},
		&metadata.RemoveUserScramCredentialRecord{User: "dropped"},
		&metadata.RemoveTopicRecord{ID: dropped},
	)
	image := f.Latest()
	topic, _ := image.Topic("kept")
	if p := topic.Partitions[0]; failed != nil || image.Version != 12 || !image.Brokers()[0].Fenced || len(topic.Partitions) != 1 ||
		p.Leader != metadata.NoLeader || p.PartitionEpoch != 1 {
		t.Errorf("failed: %v; at offset %d the partition is %+v", failed, image.Version, p)
	}
	if !strings.Contains(logged.String(), "offset=4 records=7") {
		t.Errorf("logged: %s", &logged)
	}
	if commit(&metadata.QuorumRecord{ClusterID: "another"}); failed == nil {
		t.Error("a record of another cluster was skipped")
	}
}
