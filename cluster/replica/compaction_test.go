package replica_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	. "kserver/cluster/replica"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// compactedTopic is a simulation of one compacted partition whose tombstones expire at once.
type compactedTopic struct{ *simulation }

func newCompactedTopic(t *testing.T) compactedTopic {
	s := compactedTopic{simulate(t, 1, 3, 1)}
	log := &s.settings.Log
	log.Compact, log.Delete, log.DeleteRetentionMs, log.MinCleanableRatio = true, false, 0, 0
	for _, n := range s.nodes {
		n.publish()
	}
	s.run(100 * time.Millisecond)
	return s
}

func (s compactedTopic) replica(id int32) *Partition {
	p, err := s.nodes[id-1].m.Partition("t", 0)
	if err != nil {
		s.t.Fatal(err)
	}
	return p
}

func (s compactedTopic) append(batch []byte, err error) {
	s.t.Helper()
	if err == nil {
		_, err = s.replica(s.state(0).Leader).Append(batch, AnyEpoch, true, engine.AppendOptions{Origin: engine.OriginCoordinator})
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.run(20 * time.Millisecond)
}

// put writes one record; a nil value is a tombstone.
func (s compactedTopic) put(key string, value []byte, cfg recordbatch.BuilderConfig) {
	s.t.Helper()
	b := recordbatch.NewBuilder(cfg)
	b.Append(s.clock.Now().UnixMilli(), []byte(key), value)
	s.append(b.Build())
}

// compact rolls the log and cleans it on every running broker, often enough to remove tombstones and markers.
func (s compactedTopic) compact() {
	s.t.Helper()
	for range 4 {
		for range 2 {
			s.put("filler", make([]byte, 3<<10), recordbatch.BuilderConfig{})
		}
		for _, n := range s.nodes {
			if n.crashed {
				continue
			}
			if err := n.logs.RunCompaction(); err != nil {
				s.t.Fatal(err)
			}
		}
	}
}

// batches reads the log of a broker.
func (s compactedTopic) batches(id int32) (all []recordbatch.Batch) {
	log := s.replica(id).Log()
	for offset, end := int64(0), log.LogEndOffset(); offset < end; {
		info, err := log.Read(offset, 1, end, true)
		if err != nil {
			s.t.Fatal(err)
		}
		data := make([]byte, info.Range.Len())
		_, err = info.Range.ReadAt(data, info.Range.Offset())
		info.Range.Release()
		if err != nil {
			s.t.Fatal(err)
		}
		b := recordbatch.Batch(data)
		all, offset = append(all, b), b.NextOffset()
	}
	return all
}

// keys lists the keys of the records in the log of a broker.
func (s compactedTopic) keys(id int32) (found []string) {
	for _, b := range s.batches(id) {
		for r := range b.Records(0) {
			found = append(found, string(r.Key))
		}
	}
	return found
}

// deletions lists the tombstones and markers in the log of a broker.
func (s compactedTopic) deletions(id int32) (found []string) {
	for _, b := range s.batches(id) {
		for r := range b.Records(0) {
			if b.IsControl() {
				found = append(found, "marker")
			} else if r.Value == nil {
				found = append(found, fmt.Sprintf("tombstone %s", r.Key))
			}
		}
	}
	return found
}

// TestTombstonesWaitForAllReplicas: a replica that was offline for longer than delete.retention.ms still
// gets the tombstones and markers of the records that it has, from whichever replica leads by then.
func TestTombstonesWaitForAllReplicas(t *testing.T) {
	for name, test := range map[string]struct {
		deaf  []int32 // brokers that receive no metadata meanwhile
		event func(compactedTopic)
	}{
		"same leader": {event: func(compactedTopic) {}},
		"follower leads later": {event: func(s compactedTopic) {
			s.compact()
			s.change(&metadata.PartitionChangeRecord{TopicID: testID, Leader: new(int32(2))})
			s.run(time.Second)
		}},
		"follower restarts": {event: func(s compactedTopic) {
			s.crash(2)
			s.restart(2)
			s.run(time.Second)
		}},
		"follower has stale metadata": {deaf: []int32{2}, event: func(compactedTopic) {}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newCompactedTopic(t)
			s.put("deleted", []byte("old"), recordbatch.BuilderConfig{})
			s.put("aborted", []byte("x"), recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: 7}, Transactional: true})
			s.deaf = test.deaf
			s.crash(3)
			s.run(time.Second)
			s.put("deleted", nil, recordbatch.BuilderConfig{})
			s.append(recordbatch.NewTxnMarker(s.clock.Now().UnixMilli(), 7, 1, recordbatch.TxnMarker{}))
			test.event(s)
			s.compact()
			for _, n := range s.nodes[:2] {
				if held := n.logs.CleanerStats().Held; held != 1 {
					t.Errorf("broker %d counts %d logs that keep expired tombstones", n.id, held)
				}
			}
			s.deaf = nil
			s.restart(3)
			s.run(time.Second)
			for _, n := range s.nodes {
				if got := s.deletions(n.id); !slices.Equal(got, []string{"tombstone deleted", "marker"}) {
					t.Errorf("broker %d has %q", n.id, got)
				}
			}
			s.compact()
			for _, n := range s.nodes {
				if got, held := s.deletions(n.id), n.logs.CleanerStats().Held; len(got) > 0 || held > 0 {
					t.Errorf("with all replicas in sync broker %d keeps %q, and counts %d logs", n.id, got, held)
				}
			}
		})
	}
}

// TestFirstCopySurvivesLeaderChange: an empty replica copies a record from one leader, and the next leader has already
// removed that record with its tombstone.
func TestFirstCopySurvivesLeaderChange(t *testing.T) {
	s := newCompactedTopic(t)
	s.put("deleted", []byte("old"), recordbatch.BuilderConfig{})
	s.put("filler", make([]byte, 4000), recordbatch.BuilderConfig{}) // a fetch ends with its segment
	s.put("deleted", nil, recordbatch.BuilderConfig{})
	for range 4 {
		s.put("filler", make([]byte, 4000), recordbatch.BuilderConfig{})
		if err := s.nodes[1].logs.RunCompaction(); err != nil {
			t.Fatal(err)
		}
	}
	if got := s.deletions(2); len(got) > 0 {
		t.Fatalf("broker 2 still has %q", got)
	}
	s.crash(3)
	s.nodes[2].fs = vfs.NewMem()
	s.run(time.Second)
	s.restart(3)
	log := s.replica(3).Log()
	for i := 0; log.LogEndOffset() == 0 && i < 100_000; i++ {
		s.run(10 * time.Microsecond)
	}
	s.crash(1)
	s.run(time.Second)
	if end := s.replica(2).Log().LogEndOffset(); log.LogEndOffset() != end {
		t.Fatalf("broker 3 has %d of %d offsets", log.LogEndOffset(), end)
	}
	if keys := s.keys(3); slices.Contains(keys, "deleted") && len(s.deletions(3)) == 0 {
		t.Errorf("broker 3 has %q, and no tombstone", keys)
	}
}

// crashDuringFirstCopy erases the disk of broker 3, lets it copy a record from broker 1 that broker 2
// has removed with its tombstone, and crashes it.
func (s compactedTopic) crashDuringFirstCopy() {
	s.put("deleted", []byte("old"), recordbatch.BuilderConfig{})
	s.put("filler", make([]byte, 4000), recordbatch.BuilderConfig{})
	s.put("deleted", nil, recordbatch.BuilderConfig{})
	for range 4 {
		s.put("filler", make([]byte, 4000), recordbatch.BuilderConfig{})
		if err := s.nodes[1].logs.RunCompaction(); err != nil {
			s.t.Fatal(err)
		}
	}
	s.crash(3)
	s.nodes[2].fs = vfs.NewMem()
	s.run(time.Second)
	s.restart(3)
	for i := 0; s.replica(3).Log().DurableEndOffset() == 0 && i < 100_000; i++ {
		s.run(10 * time.Microsecond)
	}
	s.crash(3)
}

// restartKeepsLog restarts broker 3 and checks that it catches up without dropping its records.
func (s compactedTopic) restartKeepsLog() {
	s.t.Helper()
	s.restart(3)
	log := s.replica(3).Log()
	had := log.LogEndOffset()
	for i := 0; !slices.Contains(s.state(0).ISR, 3); i++ {
		if end := log.LogEndOffset(); had == 0 || end < had || i == 200_000 {
			s.t.Fatalf("broker 3 had %d offsets and has %d; the ISR is %v", had, end, s.state(0).ISR)
		}
		s.run(10 * time.Microsecond)
	}
	s.run(time.Second)
}

// TestFirstCopySurvivesRestart is TestFirstCopySurvivesLeaderChange with a follower that restarts in between.
func TestFirstCopySurvivesRestart(t *testing.T) {
	s := newCompactedTopic(t)
	s.crashDuringFirstCopy()
	s.crash(1)
	s.run(time.Second)
	s.restart(3)
	s.run(time.Second)
	if got, want := s.keys(3), s.keys(2); !slices.Equal(got, want) {
		t.Errorf("broker 3 has %q, its leader %q; the ISR is %v", got, want, s.state(0).ISR)
	}
}

// TestFirstCopySurvivesLeaderRestart: the next leader has crashed before it checkpointed its high watermark, so the
// partial copy seems to have reached it.
func TestFirstCopySurvivesLeaderRestart(t *testing.T) {
	s := newCompactedTopic(t)
	s.crashDuringFirstCopy()
	s.crash(1)
	s.run(time.Second)
	s.crash(2)
	s.restart(2)
	s.run(time.Second)
	s.restart(3)
	s.run(time.Second)
	if got, want := s.keys(3), s.keys(2); !slices.Equal(got, want) {
		t.Errorf("broker 3 has %q, its leader %q; the ISR is %v", got, want, s.state(0).ISR)
	}
}

// TestRestartDoesNotCopyAgain: a first copy resumes under the same leader, and a finished one under any.
func TestRestartDoesNotCopyAgain(t *testing.T) {
	s := newCompactedTopic(t)
	s.crashDuringFirstCopy()
	s.run(time.Second)
	s.restartKeepsLog()

	s.crash(3)
	s.crash(1)
	s.run(time.Second)
	s.restart(1)
	s.run(time.Second)
	s.put("missed", []byte("x"), recordbatch.BuilderConfig{})
	s.restartKeepsLog()
}

// TestCompleteCopyDoesNotWaitForTheStore elects a new replica as soon as it is in sync, as a reassignment does.
func TestCompleteCopyDoesNotWaitForTheStore(t *testing.T) {
	s := newCompactedTopic(t)
	s.restore = func(*Partition) {} // the store is down
	s.put("k", []byte("v"), recordbatch.BuilderConfig{})
	s.crash(3)
	s.nodes[2].fs = vfs.NewMem()
	s.run(time.Second)
	s.restart(3)
	for i := 0; !slices.Contains(s.state(0).ISR, 3) && i < 100_000; i++ {
		s.run(10 * time.Microsecond)
	}
	s.change(&metadata.PartitionChangeRecord{TopicID: testID, Leader: new(int32(3))})
	s.run(time.Second)
	if p := s.replica(3); !p.Leadership().IsLeader || p.Restoring() {
		t.Errorf("broker 3 leads: %v, and waits for the store: %v", p.Leadership().IsLeader, p.Restoring())
	}
}

// TestPartialCopyIsNotServedAfterCrash: the mark of a log that may have lost records must not hide that of its copy.
func TestPartialCopyIsNotServedAfterCrash(t *testing.T) {
	s := newCompactedTopic(t)
	s.restore = func(*Partition) {}
	s.settings.Log.FlushMessages = 1000
	for _, n := range s.nodes {
		n.publish()
	}
	s.put("k", []byte("v"), recordbatch.BuilderConfig{})
	s.crash(2)
	s.crash(3)
	s.run(time.Second)
	// The log is now like that of a leader that has copied a part of a snapshot.
	w := s.replica(1).Log().AsLeader(s.state(0).LeaderEpoch)
	if err := errors.Join(w.BeginFirstCopy(), w.EndFirstCopy(), w.BeginFirstCopy()); err != nil { // the end syncs
		t.Fatal(err)
	}
	s.crash(1)
	s.restart(1)
	s.run(time.Second)
	if p := s.replica(1); p.Log().LogEndOffset() != 1 || !p.Restoring() {
		t.Errorf("the log ends at %d, and waits for the rest: %v", p.Log().LogEndOffset(), p.Restoring())
	}
}

// losePowerUnsynced makes broker 3 acknowledge a tombstone without syncing it, and lose it in a power
// loss. beforeLoss runs while broker 3 is in sync.
func (s compactedTopic) losePowerUnsynced(beforeLoss func()) {
	s.put("deleted", []byte("old"), recordbatch.BuilderConfig{})
	s.settings.Log.FlushMessages = math.MaxInt64
	for _, n := range s.nodes {
		n.publish()
	}
	disk := s.nodes[2].fs.Kill()
	s.put("deleted", nil, recordbatch.BuilderConfig{})
	beforeLoss()
	s.crash(3)
	s.nodes[2].fs = disk
	s.run(time.Second)
}

// TestLostTombstoneIsNotSkipped: the leader removes a tombstone while all replicas have it, and then one loses it.
func TestLostTombstoneIsNotSkipped(t *testing.T) {
	s := newCompactedTopic(t)
	s.losePowerUnsynced(s.compact)
	s.restart(3)
	s.run(time.Second)
	if got, want := s.keys(3), s.keys(1); !slices.Equal(got, want) {
		t.Errorf("broker 3 has %q, its leader %q; the ISR is %v", got, want, s.state(0).ISR)
	}
}

// TestPowerLossDoesNotCopyAgain: a replica keeps its log if the leader still has every record that it lost.
func TestPowerLossDoesNotCopyAgain(t *testing.T) {
	s := newCompactedTopic(t)
	s.losePowerUnsynced(func() {})
	s.restartKeepsLog()
	if s.replica(3).Log().Completeness().State != engine.Complete {
		t.Error("the log is still marked after it has caught up")
	}
}
