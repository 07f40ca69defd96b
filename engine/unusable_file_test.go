package engine

import (
	"errors"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// ofSegment reports whether a file is a segment or one of its indexes, rather than a file that a log
// can do without.
func ofSegment(name string) bool {
	return slices.Contains([]string{".log", ".index", ".timeindex", ondisk.TxnIndexSuffix}, filepath.Ext(name))
}

// A file that cannot be opened or read affects at most its own log. The directory stays online, the
// other logs are served, and nothing is missing once the file is back.
func TestUnusableFileStopsOneLogAtMost(t *testing.T) {
	t.Parallel()
	other := TopicPartition{Topic: "other", Partition: 0}
	for _, clean := range []bool{true, false} {
		disk, _ := damageDisk(t, clean)
		truth, err := inspectLog(disk.Kill(), nil)
		if err != nil {
			t.Fatal(err)
		}
		files := 0
		for _, dir := range []string{"/data", "/data/" + testTP.String()} {
			entries, err := disk.List(dir)
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range entries {
				if e.Dir || e.Name == ondisk.LockFile || e.Name == ondisk.MetaPropertiesFile {
					continue
				}
				files++
				path := filepath.Join(dir, e.Name)
				for _, rule := range []vfs.Rule{{Op: vfs.OpOpen, Err: syscall.EACCES}, {Op: vfs.OpRead, Err: syscall.EIO}} {
					rule.Glob = path
					mem := disk.Kill()
					fault := vfs.NewFault(mem, rule)
					if rule.Op == vfs.OpOpen {
						rule.Op = vfs.OpCreate
						fault.AddRule(rule)
					}
					m := openManager(t, Config{FS: fault, Stepped: true})
					if err := create(t, m, testTP, testLogConfig()).Load(); err != nil && !ofSegment(e.Name) {
						t.Errorf("clean %v, %s, %s: its own log: %v", clean, path, rule.Err, err)
					}
					m.Step()
					l := create(t, m, other, testLogConfig())
					if _, err := l.AppendAsLeader(batchSpec{}.Build(t), AppendOptions{}); err != nil {
						t.Errorf("clean %v, %s, %s: another log: %v", clean, path, rule.Err, err)
					}
					m.Step()
					if err := m.Dirs()[0].Err; err != nil || l.DurableEndOffset() != 1 {
						t.Errorf("clean %v, %s, %s: %v", clean, path, rule.Err, err)
					}
					if err := m.Close(); err != nil {
						t.Errorf("clean %v, %s, %s: stop: %v", clean, path, rule.Err, err)
					}
					got, err := inspectLog(mem.Kill(), nil)
					if err == nil {
						err = got.compare(truth, "", 0)
					}
					if err != nil {
						t.Errorf("clean %v, %s, %s: started again: %v", clean, path, rule.Err, err)
					}
				}
			}
		}
		if files < 15 {
			t.Errorf("only %d files", files)
		}
	}
}

// A file that becomes unreadable while in use also affects at most its own log, whatever the operation.
func TestFileThatFailsInUseStopsOneLogAtMost(t *testing.T) {
	disk, _ := damageDisk(t, true)
	entries, err := disk.List("/data/" + testTP.String())
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		path := filepath.Join("/data", testTP.String(), e.Name)
		fault := vfs.NewFault(disk.Kill())
		m := openManager(t, Config{FS: fault, Stepped: true})
		cfg := testLogConfig()
		cfg.Compact, cfg.MinCleanableRatio, cfg.RetentionBytes = true, 0, 2000
		l := create(t, m, testTP, cfg)
		if err := l.Load(); err != nil {
			t.Fatal(err)
		}
		fault.AddRule(vfs.Rule{Op: vfs.OpRead, Glob: path, Err: syscall.EIO})
		marker := AppendOptions{LeaderEpoch: 9, Origin: OriginCoordinator}
		for _, use := range []func(){
			func() { _, _ = tryReadAll(l, 0) },
			func() { _, _ = l.AbortedTxns(0, l.LogEndOffset()) },
			func() { _, _, _, _, _ = l.OffsetForTimestamp(1_700_000_005_000, l.LogEndOffset()) },
			func() {
				_, _ = l.AppendAsLeader(batchSpec{PID: 9, Seq: 4, Txn: true}.Build(t), AppendOptions{LeaderEpoch: 9})
			},
			func() { _, _ = l.AppendAsLeader(txnMarker(t, 9, 0, false, 1_700_000_000_000), marker) },
			func() { m.Step(); l.UpdateHighWatermark(l.DurableEndOffset()) },
			func() { _ = m.Checkpoint() },
			func() { _ = m.RunCompaction() },
			func() { _ = m.RunRetention() },
		} {
			use()
			if err := m.Dirs()[0].Err; err != nil {
				t.Errorf("%s: %v", path, err)
				break
			}
		}
		_ = m.Close()
	}
}

// A load that lacks descriptors may be retried. A method that cannot report that waits, so that no caller takes the log for empty.
func TestLoadWaitsForDescriptors(t *testing.T) {
	disk, _ := damageDisk(t, true)
	for _, path := range []string{"/data/t-0/00000000000000000041.log", "/data/t-0/00000000000000000041.index"} {
		fault := vfs.NewFault(disk.Kill())
		m := openManager(t, Config{FS: fault, Stepped: true})
		l := create(t, m, testTP, testLogConfig())
		fault.AddRule(vfs.Rule{Op: vfs.OpOpen, Glob: path, Err: syscall.EMFILE, Count: 20})
		if err := l.Load(); !errors.Is(err, ErrStorage) || l.Err() != nil {
			t.Errorf("%s: %v, %v", path, err, l.Err())
		}
		if end := l.LogEndOffset(); end <= 41 || l.Err() != nil || m.Counts().Shortages < 10 {
			t.Errorf("%s: the log ends at %d after %d shortages: %v", path, end, m.Counts().Shortages, l.Err())
		}
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	}
}
