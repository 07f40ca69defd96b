package engine

import (
	"errors"
	"testing"
	"time"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// finishes fails the test if f is blocked.
func finishes(t *testing.T, what string, f func() error) {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		if err != nil {
			t.Errorf("%s: %v", what, err)
		}
	case <-time.After(20 * time.Second):
		t.Errorf("%s is blocked", what)
	}
}

// A checkpoint syncs a file for each log with a new leader epoch. Other logs do not wait for that, and the checkpoint does not
// undo what happens to them meanwhile.
func TestCheckpointHoldsUpNoOtherLog(t *testing.T) {
	mem := vfs.NewMem()
	fsys := &watchedFS{FS: mem}
	m, logs := manyJournaledLogs(t, fsys, 200, 1)
	others := []*Log{logs[0], logs[199]} // the checkpoint has passed one of them
	fsys.once(vfs.OpSync, "j-100/"+ondisk.LeaderEpochFile+ondisk.TmpSuffix, func() {
		finishes(t, "a change of other logs", func() error {
			_, err := m.Create(testTP, testTID, testLogConfig())
			for _, l := range others {
				l.UpdateHighWatermark(1)
				err = errors.Join(err, l.TruncateTo(1), l.SetLogStartOffset(1))
			}
			return errors.Join(err, m.Delete(logs[100].tp))
		})
	})
	must(t, m.Checkpoint())
	after := openManager(t, Config{FS: mem.Crash(0), Stepped: true})
	defer after.Close()
	for _, l := range others {
		l, _ = after.Log(l.tp)
		if must(t, l.Load()); l.LogStartOffset() != 1 || l.LogEndOffset() != 1 {
			t.Errorf("%s has the offsets %d to %d", l.tp, l.LogStartOffset(), l.LogEndOffset())
		}
	}
}

// A new partition does not even wait while the checkpoint files are written.
func TestCreateDoesNotWaitForCheckpointFiles(t *testing.T) {
	fsys := &watchedFS{FS: vfs.NewMem()}
	m, _ := manyJournaledLogs(t, fsys, 2, 1)
	fsys.once(vfs.OpSync, ondisk.RecoveryPointFile+ondisk.TmpSuffix, func() {
		finishes(t, "a new partition", func() error { return create(t, m, testTP, testLogConfig()).Load() })
	})
	if must(t, m.Checkpoint()); len(m.Logs()) != 3 {
		t.Error("no partition was created")
	}
}
