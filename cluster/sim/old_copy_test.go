package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol/recordbatch"
)

var compacted = partition{compactedTopic, 0}

// put writes one record to the compacted partition. A nil value is a tombstone.
func (w *world) put(key string, value []byte) {
	builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: -1})
	builder.Append(w.Now().UnixMilli(), []byte(key), value)
	req := plainProduce(compacted, w.Now(), "").(*kmsg.ProduceRequest)
	req.Topics[0].Partitions[0].Records, _ = builder.Build()
	resp, _ := w.call(w.checks.logNamed(compacted).state.Leader, clientPort, req).(*kmsg.ProduceResponse)
	if resp == nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		w.failf("cannot write the key %s: %+v", key, resp)
	}
}

// overwrite writes one key for long enough that compaction leaves gaps, and earlier tombstones expire.
func (w *world) overwrite() {
	for range 15 {
		w.put("counter", []byte("value"))
		w.run(time.Second, nil)
	}
}

// runCompacted runs a story on a compacted partition with two replicas, and compares their keys with the committed records.
// It returns how often a replica was copied again.
func runCompacted(t *testing.T, story func(w *world, leader, follower *machine)) (copies int) {
	t.Helper()
	return runCompactedOn(t, 2, story)
}

func runCompactedOn(t *testing.T, replicas int, story func(w *world, leader, follower *machine)) (copies int) {
	t.Helper()
	var log strings.Builder
	r := simulate(Config{Log: &log}, func(w *world) {
		s := plainShape(3)
		s.Roles, s.Replicas, s.MinISR, s.Compacts = layout(1, 0, replicas), replicas, 1, true
		w.begin(s)
		w.createTopic(newTopic(compactedTopic, 1, replicas, "cleanup.policy", "compact", "segment.ms", "500"))
		w.run(time.Second, nil)
		w.put("kept", []byte("value"))
		w.put("deleted", []byte("value"))
		w.overwrite()
		leader := w.machine(w.checks.logNamed(compacted).state.Leader)
		story(w, leader, w.brokersExcept(leader)[0])
		w.expect("replicas do not catch up", w.unequalReplicas)
		w.checks.compareAtEnd()
	})
	if r.Err != nil {
		t.Error(r.Err)
	}
	copies = strings.Count(log.String(), "the leader may have removed tombstones")
	if saved := strings.Count(log.String(), "truncating committed records"); replicas == 2 && saved != copies {
		t.Errorf("the only spare copy is discarded %d times, and saved %d times", copies, saved)
	}
	return copies
}

func TestOldCopyRevivesNoKeys(t *testing.T) {
	t.Parallel()
	for i := range 8 {
		stopped, leaderRestarts, skew := i&1 != 0, i&2 != 0, time.Duration(i/4)*-24*time.Hour
		t.Run(fmt.Sprintf("copied while stopped %t, leader restarts %t, clock %v", stopped, leaderRestarts, skew), func(t *testing.T) {
			copies := runCompacted(t, func(w *world, a, b *machine) {
				if stopped {
					w.stopInTurn(b)
				}
				old := b.disk.Kill()
				if stopped {
					w.startInTurn(b)
				}
				w.put("deleted", nil)
				w.overwrite()
				b.die(true)
				if w.run(10*time.Second, nil); leaderRestarts {
					w.stopInTurn(a)
					w.startInTurn(a)
				}
				b.disk, b.shown, b.skew = old, -1, skew
				w.startInTurn(b)
			})
			if copies != 1 {
				t.Errorf("the replica is copied %d times", copies)
			}
		})
	}
}

func TestIntactReplicaIsNotCopiedAgain(t *testing.T) {
	t.Parallel()
	away := func(w *world) {
		w.run(10*time.Second, nil)
		w.put("deleted", nil)
		w.overwrite()
	}
	for name, story := range map[string]func(w *world, a, b *machine){
		"the follower crashes": func(w *world, _, b *machine) {
			b.die(true)
			away(w)
			w.startInTurn(b)
		},
		"the leader crashes": func(w *world, a, _ *machine) {
			a.die(true)
			away(w)
			w.startInTurn(a)
		},
		"the follower crashes, and the leader restarts": func(w *world, a, b *machine) {
			b.die(true)
			away(w)
			w.stopInTurn(a)
			w.startInTurn(a, b)
		},
		"both restart": func(w *world, a, b *machine) {
			w.stopInTurn(b)
			away(w)
			w.stopInTurn(a)
			w.startInTurn(a, b)
		},
		"both crash": func(w *world, a, b *machine) {
			b.die(true)
			w.run(10*time.Second, nil)
			w.put("deleted", nil)
			a.die(true)
			w.startInTurn(a, b)
		},
	} {
		t.Run(name, func(t *testing.T) {
			if copies := runCompacted(t, story); copies != 0 {
				t.Errorf("a replica is copied %d times", copies)
			}
		})
	}
}

// TestIntactReplicaOutlivesARollingRestart: each leader tells the next what all replicas once had.
func TestIntactReplicaOutlivesARollingRestart(t *testing.T) {
	t.Parallel()
	copies := runCompactedOn(t, 3, func(w *world, a, b *machine) {
		b.die(true)
		w.run(10*time.Second, nil)
		w.overwrite()
		for _, m := range []*machine{a, w.thirdBroker(a, b)} {
			w.stopInTurn(m)
			w.startInTurn(m)
		}
		w.startInTurn(b)
	})
	if copies != 0 {
		t.Errorf("a replica is copied %d times", copies)
	}
}
