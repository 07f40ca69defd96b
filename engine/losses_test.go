package engine

import (
	"fmt"
	"testing"

	"kserver/engine/vfs"
)

// TestUnsyncedTopicsAreTracked checks that the topics written without a sync are known after a crash,
// until they are reported.
func TestUnsyncedTopicsAreTracked(t *testing.T) {
	relaxed := testLogConfig()
	relaxed.FlushMessages = 1000
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true})
	restart := func(tracked int64) {
		t.Helper()
		mem = mem.Kill()
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		if m = openManager(t, Config{FS: mem, Stepped: true}); m.TrackedBrokerEpoch() != tracked {
			t.Errorf("epoch %d is tracked, want %d", m.TrackedBrokerEpoch(), tracked)
		}
	}
	defer func() { m.Close() }()
	early, changed, synced := TopicPartition{Topic: "early"}, TopicPartition{Topic: "changed"}, TopicPartition{Topic: "synced"}
	create(t, m, early, relaxed)
	create(t, m, synced, testLogConfig())
	m.SetBrokerEpoch(5)
	m.Step()
	l := create(t, m, changed, testLogConfig())
	l.SetConfig(relaxed)
	l.SetConfig(testLogConfig())
	for range 2 {
		restart(5)
		if !m.MayHaveLostRecords(early) || !m.MayHaveLostRecords(changed) || m.MayHaveLostRecords(synced) {
			t.Error("not the unsynced topics may be short")
		}
	}
	m.SetBrokerEpoch(6)
	m.Step()
	restart(6)
	if m.MayHaveLostRecords(early) {
		t.Error("a loss is reported twice")
	}
	m.SetBrokerEpoch(7)
	m.Step()
	for i := range maxUnsyncedTopics + 1 {
		create(t, m, TopicPartition{Topic: fmt.Sprint("t", i)}, relaxed)
	}
	restart(-1)
}

// TestGivenUpUntilReported checks that the directory with which an operator gives up a partition is
// kept across restarts until the loss is reported.
func TestGivenUpUntilReported(t *testing.T) {
	mem := vfs.NewMem()
	oneRecord(t, mem, testTP)
	if err := mem.Rename("/data/t-0", "/data/t-0-delete"); err != nil {
		t.Fatal(err)
	}
	for start, want := range []bool{true, true, false} {
		m := openManager(t, Config{FS: mem, Stepped: true})
		if m.GivenUp(testTP) != want {
			t.Errorf("start %d: given up is not %t", start, want)
		}
		create(t, m, testTP, testLogConfig())
		m.Step()
		if start == 1 {
			m.SetBrokerEpoch(1) // and shut down before the janitor runs
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A start that stops before it has registered must not make the next one forget the crash.
func TestCrashIsRememberedUntilTheBrokerRegisters(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, Config{FS: mem, Stepped: true})
	defer m.Close()
	cached := testLogConfig()
	cached.FlushMessages = 1000
	create(t, m, testTP, cached)
	m.SetBrokerEpoch(1)
	m.Step()
	disk := mem.Crash(0)
	for start, want := range []bool{true, true, false} {
		again := openManager(t, Config{FS: disk, Stepped: true})
		if again.CrashedUnsynced() != want {
			t.Errorf("start %d: CrashedUnsynced is %t", start, !want)
		}
		if start == 1 {
			again.SetBrokerEpoch(2)
		}
		again.Step()
		must(t, again.Close())
	}
}
