package partlog_test

import (
	"errors"
	"testing"
	"time"

	. "kserver/engine"
	"kserver/engine/vfs"
)

// TestSequenceAfterFailedVerification: the coordinator is away when the first batch of a transaction arrives, and
// back for the second. If the log took the second, it could never take the first.
func TestSequenceAfterFailedVerification(t *testing.T) {
	_, _, m, l := faultLog(t)
	defer m.Close()
	produce := func(spec batchSpec, verified bool) error {
		spec.PID, spec.Txn = 7, true
		b := spec.Build(t)
		guard, err := l.GuardTxn(b)
		if err == nil && verified {
			_, err = l.AppendAsLeader(b, AppendOptions{ProduceVersion: 11, CheckTxn: true, TxnGuard: guard})
		}
		return err
	}
	for i, step := range []struct {
		batchSpec
		verified bool
		want     error
	}{
		{batchSpec{Seq: 5}, false, nil},
		{batchSpec{Seq: 4}, false, nil},
		{batchSpec{Seq: 5}, true, ErrOutOfOrderSequence},
		{batchSpec{Epoch: 1, Seq: 0}, false, nil},
		{batchSpec{Epoch: 1, Seq: 1}, true, ErrOutOfOrderSequence},
		{batchSpec{Epoch: 1, Seq: 0}, true, nil},
		{batchSpec{Epoch: 1, Seq: 1}, true, nil},
	} {
		if err := produce(step.batchSpec, step.verified); !errors.Is(err, step.want) {
			t.Fatalf("step %d: %v, want %v", i, err, step.want)
		}
	}
}

// TestRetriesOfFiveBatches: however a log gets its producer state, it recognizes every batch that may be in flight.
func TestRetriesOfFiveBatches(t *testing.T) {
	newReplica := func(l *tieredLog) *tieredLog {
		s, err := UploadsOf(l.Log).OpenSealed(0)
		l.must(err)
		s.Range.Release()
		next := openTiered(t, vfs.NewMem())
		next.must(next.Unreplicated().RestartAt(s.End, 0, s.Epochs, s.Producers))
		return next
	}
	kill := func(l *tieredLog) *tieredLog {
		l.must(l.mem.SyncAll("/"))
		return openTiered(t, l.mem.Crash(1))
	}
	for name, reload := range map[string]func(*tieredLog) *tieredLog{
		"kill":               kill,
		"power loss":         func(l *tieredLog) *tieredLog { return openTiered(t, l.mem.Crash(1)) },
		"clean restart":      func(l *tieredLog) *tieredLog { l.must(l.close()); return openTiered(t, l.mem) },
		"truncation":         func(l *tieredLog) *tieredLog { l.must(l.TruncateTo(8)); return l },
		"new replica":        newReplica,
		"new replica killed": func(l *tieredLog) *tieredLog { return kill(newReplica(l)) },
	} {
		t.Run(name, func(t *testing.T) {
			l := openTiered(t, vfs.NewMem())
			for seq := range int32(7) {
				appendBatch(t, l.Log, batchSpec{PID: 7, Seq: seq})
			}
			l.must(l.Seal())
			appendBatch(t, l.Log, batchSpec{})
			appendBatch(t, l.Log, batchSpec{})
			l.m.Step()
			l.UpdateHighWatermark(7)
			l = reload(l)
			for seq := int32(2); seq < 7; seq++ {
				info, err := l.AppendAsLeader(batchSpec{PID: 7, Seq: seq}.Build(t), AppendOptions{LeaderEpoch: 9})
				if err != nil || !info.Duplicate || info.FirstOffset != int64(seq) {
					t.Errorf("retry of sequence %d: %+v, %v", seq, info, err)
				}
			}
		})
	}
}

// TestProducersOfAllLogsAreBounded: short-lived producers on many logs evict each other, and neither an open
// transaction nor a busy producer whose records have old timestamps.
func TestProducersOfAllLogsAreBounded(t *testing.T) {
	const most = 400
	mem, clock := vfs.NewMem(), newManualClock()
	cfg := Config{FS: mem, Clock: clock, Stepped: true, MaxProducers: most}
	open := func() (m *LogManager, logs []*Log) {
		m = openManager(t, cfg)
		for i := range int32(10) {
			logs = append(logs, create(t, m, TopicPartition{Topic: "t", Partition: i}, testLogConfig()))
		}
		return m, logs
	}
	m, logs := open()
	check := func(when string, most int) {
		t.Helper()
		n := 0
		for _, l := range m.Logs() {
			n += len(l.Producers())
		}
		if n > most {
			t.Fatalf("%s: %d producers, want at most %d", when, n, most)
		}
		if counted := m.Counts().Producers; counted != n {
			t.Fatalf("%s: %d producers are counted as %d", when, n, counted)
		}
	}
	id := int64(2)
	comeAndGo := func() {
		id++
		clock.Advance(time.Millisecond)
		for _, l := range logs {
			appendBatch(t, l, batchSpec{PID: id, TS: clock.Now().UnixMilli()})
		}
	}
	appendBatch(t, logs[0], batchSpec{PID: 1, TS: 1, Txn: true})
	for seq := range int32(200) {
		busy := batchSpec{PID: 2, TS: 1, Seq: seq}
		appendBatch(t, logs[1], busy)
		comeAndGo()
		m.Step()
		check("while producers come and go", most)
		if !appendBatch(t, logs[1], busy).Duplicate {
			t.Fatalf("sequence %d of the busy producer is stored twice", seq)
		}
	}
	if appendBatch(t, logs[2], batchSpec{PID: 3, Seq: 7}).Duplicate {
		t.Error("an evicted producer cannot continue")
	}
	for range 200 {
		comeAndGo()
	}
	check("while the janitor is busy", most+len(logs)*16)

	m.Step()
	cfg.FS = mem.Crash(1)
	defer m.Close()
	m, logs = open()
	defer m.Close()
	check("during recovery", 3*most)
	m.Step()
	check("after recovery", most)
	if len(logs[0].OpenTxns()) != 1 {
		t.Error("the open transaction is evicted")
	}
	for _, l := range logs {
		if !appendBatch(t, l, batchSpec{PID: id}).Duplicate {
			t.Errorf("%s has evicted its newest producer", l.TopicPartition())
		}
		if err := m.Delete(l.TopicPartition()); err != nil {
			t.Fatal(err)
		}
	}
	check("without logs", 0)
}
