package partlog_test

import (
	"path/filepath"
	"testing"

	. "kserver/engine"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
)

// TestTailLoadsOnlyWhatItMust checks that after a clean shutdown a log's tail is read from its small files.
func TestTailLoadsOnlyWhatItMust(t *testing.T) {
	mem := vfs.NewMem()
	open := func() (*LogManager, *Log) {
		m := openManager(t, Config{FS: mem, Stepped: true})
		return m, create(t, m, testTP, testLogConfig())
	}
	check := func(l *Log, wantEnd int64, wantEpoch int32, wantLoaded bool) {
		t.Helper()
		if end, epoch, err := l.Tail(); end != wantEnd || epoch != wantEpoch || err != nil || partlog.ViewOf(l).IsLoaded() != wantLoaded {
			t.Errorf("end %d, epoch %d, loaded %t, %v; want %d, %d, %t",
				end, epoch, partlog.ViewOf(l).IsLoaded(), err, wantEnd, wantEpoch, wantLoaded)
		}
	}
	m, l := open()
	check(l, 0, -1, true)
	for epoch := range int32(3) {
		if _, err := l.AppendAsLeader(batchSpec{Records: 2}.Build(t), AppendOptions{LeaderEpoch: epoch}); err != nil {
			t.Fatal(err)
		}
	}
	check(l, 6, 2, true)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}

	m, l = open()
	check(l, 6, 2, false)
	if err := m.Close(); err != nil { // the unused log keeps its checkpoint entries
		t.Fatal(err)
	}
	m, l = open()
	check(l, 6, 2, false)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}

	if err := mem.Remove(filepath.Join("/data", testTP.String(), ondisk.LeaderEpochFile)); err != nil {
		t.Fatal(err)
	}
	m, l = open()
	check(l, 6, 2, true)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
}
