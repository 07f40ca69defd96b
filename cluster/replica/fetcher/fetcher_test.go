package fetcher

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/replica/purgatory"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol/recordbatch"
)

// The tests with leaders and followers are in package replica.

// logOnly is a Replica that admits every response, and takes no notice of its leader.
type logOnly struct {
	Replica
	log *engine.Log
}

func (r logOnly) Log() *engine.Log                                              { return r.log }
func (logOnly) Role() Role                                                      { return Role{} }
func (logOnly) Admit(int32, *kmsg.FetchResponseTopicPartition) (Verdict, error) { return Append, nil }
func (logOnly) LeaderResponded(int32, *kmsg.FetchResponseTopicPartition)        {}
func (r logOnly) CaughtUp(highWatermark int64) bool                             { return r.log.LogEndOffset() >= highWatermark }
func (logOnly) Appended(int32, int64) error                                     { return nil }
func (logOnly) WaitSynced(int64, purgatory.Reached) (bool, error)               { return false, nil }
func (logOnly) Truncated()                                                      {}

// following returns a fetcher with one empty partition, in leader epoch 1.
func following(t *testing.T) (*fetcher, *partition) { return followingOn(t, vfs.NewMem()) }

func followingOn(t *testing.T, disk vfs.FS) (*fetcher, *partition) {
	logs, err := engine.OpenLogManager(engine.Config{FS: disk, Dirs: []string{"/data"}, DiskReserveBytes: -1, Stepped: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = logs.Close() })
	log, err := logs.Create(engine.TopicPartition{Topic: "t"}, [16]byte{1}, engine.DefaultLogConfig())
	if err != nil {
		t.Fatal(err)
	}
	log.Follow(1)
	f := NewSet(Config{
		Logs: logs, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)), Executor: serial.New, Yield: func(string) {},
		Clock: clock.System, BrokerEpoch: func() int64 { return 1 }, Replication: configs.Replication{FetchMaxBytes: 1, LargeFetchBytes: 4},
	}).newFetcher(2, 0, false)
	return f, f.add(logOnly{log: log}, 1)
}

// TestLateFetcherChangesNothing: a fetcher is still busy with a response of the previous leader when its
// broker leads the partition and has acknowledged records.
func TestLateFetcherChangesNothing(t *testing.T) {
	for name, late := range map[string]func(*fetcher, *partition, *kmsg.FetchResponseTopicPartition){
		"truncation": func(f *fetcher, part *partition, data *kmsg.FetchResponseTopicPartition) {
			data.DivergingEpoch.Epoch, data.DivergingEpoch.EndOffset = part.epoch, 1
			f.processPartition(part, data)
			f.truncate()
		},
		"full truncation": func(f *fetcher, part *partition, _ *kmsg.FetchResponseTopicPartition) {
			f.truncateFully(part, 100, noSharedOffsets)
		},
		"log start offset": func(f *fetcher, part *partition, data *kmsg.FetchResponseTopicPartition) {
			data.LogStartOffset = 3
			f.processPartition(part, data)
		},
		"remote restart": func(f *fetcher, part *partition, _ *kmsg.FetchResponseTopicPartition) {
			f.failed(part, f.restart(part, &RemoteState{End: 100}, 0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			f, part := following(t)
			part.log.Lead(2)
			for range 6 {
				b := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: -1})
				b.Append(1_700_000_000_000, nil, nil)
				batch, err := b.Build()
				if err == nil {
					_, err = part.log.AppendAsLeader(batch, engine.AppendOptions{LeaderEpoch: 2})
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			f.cfg.Logs.Step()
			part.log.UpdateHighWatermark(6)

			late(f, part, new(kmsg.NewFetchResponseTopicPartition()))
			if start, end := part.log.LogStartOffset(), part.log.LogEndOffset(); start != 0 || end != 6 {
				t.Errorf("the log has the offsets %d to %d, want 0 to 6", start, end)
			}
			if part.state != ended {
				t.Error("the fetcher keeps the partition")
			}
		})
	}
}

func TestFetchSize(t *testing.T) {
	f, part := following(t)
	asked := func() int32 { return f.newRequest([]*partition{part}).Topics[0].Partitions[0].PartitionMaxBytes }
	for _, step := range []struct {
		lag       int64
		throttled bool
		want      int32
	}{{100, false, 1}, {90, false, 1}, {95, false, 4}, {50, false, 4}, {60, true, 1}, {40, false, 1}, {0, false, 4}} {
		if part.size = part.size.after(step.lag, step.throttled); asked() != step.want {
			t.Errorf("%+v: asks for %d", step, asked())
		}
	}
	if f.markAllChanged(); asked() != 1 {
		t.Error("a new session begins with a large fetch")
	}
}

// TestFetchersShareTheLoad: the partitions of a leader are spread over all its fetchers, although
// each of n brokers leads every n-th partition.
func TestFetchersShareTheLoad(t *testing.T) {
	for _, perLeader := range []int{2, 3, 4, 6, 8} {
		for brokers := 1; brokers <= 12; brokers++ {
			const each = 20
			partitions := make([]int, perLeader)
			for i := range each * perLeader {
				partitions[fetcherIndex(metadata.PartitionID{TopicID: metadata.UUID{1}, Index: int32(i * brokers)}, perLeader)]++
			}
			if slices.Max(partitions) > each*3/2 {
				t.Errorf("with %d brokers, %d fetchers have %v partitions", brokers, perLeader, partitions)
			}
		}
	}
}
