package partlog_test

import (
	"errors"
	"strings"
	"testing"

	. "kserver/engine"
	"kserver/engine/producer"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// A mirror begins at its source's offset, and may skip. After a producer reset and a crash, a producer with an earlier
// one's id and sequence is new, and no transaction is open.
func TestSkipsAndProducerReset(t *testing.T) {
	for _, gap := range []int64{5, 1<<31 - 1, 1 << 31, 1 << 40} {
		mem := vfs.NewMem()
		m := openManager(t, Config{FS: mem})
		l, open := create(t, m, testTP, testLogConfig()), batchSpec{Records: 1, PID: 7, Txn: true}.Build(t)
		open.SetBaseOffset(gap)
		for _, b := range []recordbatch.Batch{open, recordbatch.NewProducerReset(2 * gap)} {
			_, err := l.AppendAsFollower(b, 0)
			must(t, err)
		}
		waitDurable(t, l, 2*gap+1)
		for seed := range uint64(4) {
			again := create(t, openManager(t, Config{FS: mem.Crash(seed), Stepped: true}), testTP, testLogConfig())
			info := appendBatch(t, again, batchSpec{Records: 1, PID: 7})
			if info.Duplicate || info.FirstOffset != 2*gap+1 || len(again.OpenTxns()) > 0 {
				t.Errorf("gap %d, seed %d: %+v, open: %v", gap, seed, info, again.OpenTxns())
			}
		}
		must(t, m.Close())
	}
}

// Local producers have the ids of the source's: 1 is idempotent, 2 has ended its transaction, and that of 3 is aborted after the cut.
// At any step, the log may be reopened, and loaded before it knows the cut.
func TestForeignProducersAreForgotten(t *testing.T) {
	const cut = 5
	var l *Log
	produce := func(b batchSpec, duplicate bool) func() {
		return func() {
			if b.Records = 1; appendBatch(t, l, b).Duplicate != duplicate {
				t.Errorf("%+v: duplicate is not %t", b, duplicate)
			}
		}
	}
	mark := func(pid int64, epoch int16, coordinatorEpoch int32) func() {
		return func() { appendMarker(t, l, markerBatch(t, pid, epoch, false, coordinatorEpoch)) }
	}
	steps := []func(){
		produce(batchSpec{PID: 1}, false), produce(batchSpec{PID: 1, Seq: 1}, false),
		produce(batchSpec{PID: 2, Epoch: 8, Txn: true}, false), mark(2, 9, 9), produce(batchSpec{PID: 3, Epoch: 8, Txn: true}, false),
		mark(3, 9, 9),
		produce(batchSpec{PID: 1}, false), produce(batchSpec{PID: 1}, true), produce(batchSpec{PID: 1, Seq: 1}, false),
		produce(batchSpec{PID: 2, Txn: true}, false), mark(2, 1, 0), produce(batchSpec{PID: 3}, false),
		func() {
			_, err := l.AppendAsLeader(batchSpec{Records: 1, PID: 2, Seq: 1, Txn: true}.Build(t), AppendOptions{LeaderEpoch: 1})
			if !errors.Is(err, producer.ErrInvalidProducerEpoch) {
				t.Errorf("a local producer is not fenced: %v", err)
			}
		},
	}
	for reopenAt := range steps {
		for _, clean := range []bool{false, true} {
			mem := vfs.NewMem()
			m := openManager(t, Config{FS: mem})
			l = create(t, m, testTP, testLogConfig())
			for i, step := range steps {
				if i == reopenAt {
					waitDurable(t, l, l.LogEndOffset())
					disk := mem.Crash(uint64(i))
					if must(t, m.Close()); clean {
						disk = mem
					}
					m = openManager(t, Config{FS: disk})
					l = create(t, m, testTP, testLogConfig())
					must(t, l.Load())
				}
				if i >= cut {
					l.SetForeign(producer.Foreign{End: cut})
				}
				step()
			}
			must(t, m.Close())
		}
	}
}

func TestLogThatEndsBelowItsCutForgetsOnce(t *testing.T) {
	m := openManager(t, Config{FS: vfs.NewMem()})
	defer m.Close()
	l := create(t, m, testTP, testLogConfig())
	appendBatch(t, l, batchSpec{Records: 1, PID: 1})
	l.SetForeign(producer.Foreign{End: 3})
	for seq := range int32(4) {
		b := batchSpec{Records: 1, PID: 1, Seq: seq}
		if appendBatch(t, l, b).Duplicate || !appendBatch(t, l, b).Duplicate {
			t.Errorf("sequence %d is not written exactly once", seq)
		}
	}
}

// A failover aborts a transaction whose commit marker was not replicated. Its records must not have replaced older ones by then.
func TestMirrorDoesNotCompactByAnUnreplicatedMarker(t *testing.T) {
	mem, cfg := vfs.NewMem(), compactedConfig()
	cfg.Mirror = true
	m := openManager(t, Config{FS: mem, Stepped: true})
	l := create(t, m, testTP, cfg)
	appendKeyed(t, l, one("key", "older"))
	appendKeyed(t, l, keyedBatch{Records: []kv{{Key: "key", Value: "newer"}}, PID: 1, Txn: true})
	rollNow(t, l)
	appendMarker(t, l, markerBatch(t, 1, 0, true, 0))
	must(t, m.Close())
	m = openManager(t, Config{FS: mem, Stepped: true})
	defer m.Close()
	l = create(t, m, testTP, cfg)
	for _, replicated := range []bool{false, true} {
		if compactNow(t, m); strings.Contains(string(readAll(t, l, 0)), "older") == replicated {
			t.Errorf("the marker is replicated: %t\n%s", replicated, dump(t, l))
		}
		settle(t, l)
	}
}
