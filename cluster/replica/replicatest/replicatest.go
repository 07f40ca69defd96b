// Package replicatest hosts partitions with one replica, for the tests of package replica and those above it.
package replicatest

import (
	"log/slog"
	"slices"
	"testing"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/engine"
)

// Broker is broker 1, with one log directory.
type Broker struct {
	*replica.Manager
	Logs *engine.LogManager
	t    testing.TB
}

// NewBroker returns a Broker without topics, which is closed after the test.
func NewBroker(t testing.TB) *Broker {
	t.Helper()
	logs, err := engine.OpenLogManager(engine.Config{Dirs: []string{t.TempDir()}, ClusterID: "AAAAAAAAAAAAAAAAAAAAAA", DiskReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := logs.Close(); err != nil {
			t.Error(err)
		}
	})
	return &Broker{replica.NewManager(replica.Config{NodeID: 1, Logs: logs, Logger: slog.New(slog.DiscardHandler)}), logs, t}
}

// NewTopic returns a topic that broker 1 leads alone.
func NewTopic(name string, id metadata.UUID, partitions int) *metadata.Topic {
	one := &metadata.Partition{Leader: 1, LeaderEpoch: 1, Replicas: []int32{1}, ISR: []int32{1}}
	return &metadata.Topic{Name: name, ID: id, Partitions: slices.Repeat([]*metadata.Partition{one}, partitions)}
}

// Host applies a topic, and returns its partitions. They commit a write without a sync.
func (b *Broker) Host(t *metadata.Topic) []*replica.Partition {
	b.t.Helper()
	return b.HostMirror(t, metadata.Mirror{})
}

// HostMirror is Host for a topic of a cluster link.
func (b *Broker) HostMirror(t *metadata.Topic, mirror metadata.Mirror) []*replica.Partition {
	b.t.Helper()
	cfg := engine.DefaultLogConfig()
	cfg.FlushMessages, cfg.Mirror = 1<<40, mirror.ReadOnly()
	if err := b.Apply(t, replica.Settings{Log: cfg, MinISR: 1, Mirror: mirror}, false); err != nil {
		b.t.Fatal(err)
	}
	hosted, _ := b.Topic(t.Name) // it has just been applied
	return hosted.Partitions
}
