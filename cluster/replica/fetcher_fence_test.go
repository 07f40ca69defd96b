package replica

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
)

// TestLateFetcherChangesNothing: a fetcher is still busy with a response of the previous leader when its
// broker leads the partition and has acknowledged records.
func TestLateFetcherChangesNothing(t *testing.T) {
	for name, late := range map[string]func(*fetcher, *fetcherPartition, *kmsg.FetchResponseTopicPartition){
		"truncation": func(f *fetcher, part *fetcherPartition, data *kmsg.FetchResponseTopicPartition) {
			data.DivergingEpoch.Epoch, data.DivergingEpoch.EndOffset = part.epoch, 1
			f.processPartition(part, data)
			f.truncate()
		},
		"full truncation": func(f *fetcher, part *fetcherPartition, _ *kmsg.FetchResponseTopicPartition) {
			f.truncateFully(part, 100, noSharedOffsets)
		},
		"log start offset": func(f *fetcher, part *fetcherPartition, data *kmsg.FetchResponseTopicPartition) {
			data.LogStartOffset = 3
			f.processPartition(part, data)
		},
		"remote restart": func(f *fetcher, part *fetcherPartition, _ *kmsg.FetchResponseTopicPartition) {
			f.failed(part, f.restart(part, &RemoteState{End: 100}, 0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := simulate(t, 1, 3, 1)
			s.run(100 * time.Millisecond)
			s.produce(0)
			s.run(100 * time.Millisecond)
			p, f := s.replicaOn(2), newFetcher(s.nodes[1].m, 1, 0)
			part := f.takeOver(p, s.state(0).LeaderEpoch)
			s.change(&metadata.PartitionChangeRecord{TopicID: testID, Leader: new(int32(2))})
			s.run(time.Second)
			for range 5 {
				s.produce(0)
			}
			s.run(100 * time.Millisecond)

			late(f, part, new(kmsg.NewFetchResponseTopicPartition()))
			s.expectReplica(2, true, 0, 0, 6)
			if part.state != ended {
				t.Error("the fetcher keeps the partition")
			}
		})
	}
}

// TestElectedDuringTruncation: a follower becomes the leader after it has truncated its log, and before its
// fetcher has told the partition. It must not take the offsets that it has removed for durable.
func TestElectedDuringTruncation(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.settings.MinISR = 1
	s.run(100 * time.Millisecond)
	s.idleDisks = []int32{3}
	for range 5 {
		s.produce(0)
	}
	s.run(20 * time.Millisecond)
	p, next := s.replicaOn(2), *s.state(0)
	if err := p.log.AsFollower(next.LeaderEpoch).TruncateTo(0); err != nil {
		t.Fatal(err)
	}
	next.Leader, next.LeaderEpoch, next.ISR = 2, next.LeaderEpoch+1, []int32{2}
	p.m.assign(p, &next, &s.settings, nil)
	if already, err := p.WaitCommitted(1, whenReached(func(error) {}), 0); already || err != nil {
		t.Errorf("a removed record counts as committed: %v, %v", already, err)
	}
}

// heldExecutor runs nothing until the test does.
type heldExecutor struct{ posted []func() }

func (e *heldExecutor) Post(f func()) { e.posted = append(e.posted, f) }

// TestReplacedFetcherFinishesFirst: when num.replica.fetchers changes, the old and the new fetcher of a partition
// have the same leader epoch. The new one must not report records that the old one may still truncate.
func TestReplacedFetcherFinishesFirst(t *testing.T) {
	s := simulate(t, 1, 3, 1)
	s.run(100 * time.Millisecond)
	n, busy := s.nodes[1], new(heldExecutor)
	for _, f := range n.m.fetchers.all {
		f.exec, f.pair.exec = busy, busy
	}
	n.m.Configure(&configs.Replication{Fetchers: 2})
	s.produce(0)
	s.run(50 * time.Millisecond)
	s.expectReplica(2, true, 0, 0, 0)
	for _, f := range busy.posted {
		f()
	}
	s.run(100 * time.Millisecond)
	s.expectReplica(2, true, 0, 0, 1)
}
