package engine

import (
	"syscall"
	"testing"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// TestPreviousBrokerEpoch checks that the broker epoch is known after a clean shutdown of all directories.
func TestPreviousBrokerEpoch(t *testing.T) {
	fs := vfs.NewMem()
	start := func(want int64, dirs ...string) *LogManager {
		t.Helper()
		m, err := OpenLogManager(Config{FS: fs, Dirs: dirs, NodeID: 1})
		if err != nil {
			t.Fatal(err)
		}
		if got := m.PreviousBrokerEpoch(); got != want {
			t.Errorf("epoch %d, want %d", got, want)
		}
		return m
	}
	stop := func(m *LogManager) {
		t.Helper()
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
	m := start(-1, "/a", "/b")
	m.SetBrokerEpoch(77)
	stop(m)
	stop(start(77, "/a", "/b"))
	m = start(77, "/a", "/b") // the broker did not register in between
	m.SetBrokerEpoch(78)
	stop(m)
	stop(start(-1, "/a", "/b", "/c"))
	for _, text := range []string{"", "{", `{"version":1,"brokerEpoch":5}`} {
		if err := vfs.WriteFile(fs, "/a/"+ondisk.CleanShutdownFile, []byte(text)); err != nil {
			t.Fatal(err)
		}
		stop(start(-1, "/a"))
	}
}

// The snapshot of a log without producers only saves time.
func TestShutdownIsCleanWithoutRoomForASnapshot(t *testing.T) {
	fsys := vfs.NewFault(vfs.NewMem(), vfs.Rule{Op: vfs.OpCreate, Glob: "*.snapshot", Err: syscall.ENOSPC})
	m := openManager(t, Config{FS: fsys, Stepped: true})
	const worthASnapshot = 8 << 10
	appendBatch(t, create(t, m, testTP, DefaultLogConfig()), batchSpec{PadBytes: worthASnapshot})
	must(t, m.Close())
}
