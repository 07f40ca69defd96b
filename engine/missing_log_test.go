package engine

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"

	"kserver/engine/inspect"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// oneRecord makes a log with one durable record and stops cleanly.
func oneRecord(t *testing.T, fsys vfs.FS, tp TopicPartition) {
	t.Helper()
	m := openManager(t, Config{FS: fsys, Stepped: true})
	appendBatch(t, create(t, m, tp, testLogConfig()), batchSpec{})
	m.Step()
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
}

// A partition whose directory is missing is not recreated. It stays offline until the directory is back.
func TestMissingDirectoryOfAPartition(t *testing.T) {
	mem := vfs.NewMem()
	oneRecord(t, mem, testTP)
	if err := mem.Rename("/data/t-0", "/saved"); err != nil {
		t.Fatal(err)
	}
	d, err := inspect.LogDir(mem, "/data", inspect.Options{})
	if err != nil || !slices.Equal(d.Missing, []string{"t-0"}) {
		t.Errorf("an inspection misses %v, %v", d.Missing, err)
	}
	for range 2 { // the second start also reports it as missing
		m := openManager(t, Config{FS: mem, Stepped: true})
		l, err := m.Reopen(testTP, testTID, testLogConfig())
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Err(); !errors.Is(err, ErrStorage) || !strings.Contains(err.Error(), "/data/t-0 is missing") {
			t.Errorf("the log says %v", err)
		}
		if info, err := l.AppendAsLeader(batchSpec{}.Build(t), AppendOptions{LeaderEpoch: 1}); !errors.Is(err, ErrStorage) {
			t.Errorf("offset %d was given out a second time: %v", info.FirstOffset, err)
		}
		if _, err := m.Create(testTP, testTID, testLogConfig()); !errors.Is(err, ErrStorage) {
			t.Errorf("made anew: %v", err)
		}
		if err := m.Checkpoint(); err != nil {
			t.Fatal(err)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if err := mem.Rename("/saved", "/data/t-0"); err != nil {
		t.Fatal(err)
	}
	m := openManager(t, Config{FS: mem, Stepped: true})
	defer m.Close()
	if l, err := m.Reopen(testTP, testTID, testLogConfig()); err != nil || l.LogEndOffset() != 1 {
		t.Fatalf("the directory is back, and the log: %v", err)
	}
}

// An empty directory named like that of a deleted partition allows the partition to start again empty.
func TestMissingDirectoryIsGivenUp(t *testing.T) {
	mem := vfs.NewMem()
	oneRecord(t, mem, testTP)
	if err := errors.Join(mem.RemoveAll("/data/t-0"), mem.MkdirAll("/data/t-0-delete")); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the first start removes the marker directory
		m := openManager(t, Config{FS: mem, Stepped: true})
		m.SetBrokerEpoch(1)
		m.Step()
		if _, ok := m.Log(testTP); ok {
			t.Error("the partition is missing")
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
	m := openManager(t, Config{FS: mem, Stepped: true})
	defer m.Close()
	if l, err := m.Reopen(testTP, testTID, testLogConfig()); err != nil || l.Err() != nil || l.LogEndOffset() != 0 {
		t.Fatalf("the partition does not begin anew: %v", err)
	}
}

// A deleted partition is not missing, even if a crash left its entries in the checkpoints.
func TestDeletedPartitionIsNotMissing(t *testing.T) {
	for _, tp := range []TopicPartition{testTP, {Topic: strings.Repeat("long", 60), Partition: 7}} {
		for _, aside := range []bool{false, true} {
			mem := vfs.NewMem()
			oneRecord(t, mem, tp)
			m := openManager(t, Config{FS: mem, Stepped: true})
			retire := func(tp TopicPartition) error { return m.Delete(tp) }
			if aside {
				retire = func(tp TopicPartition) error { _, err := m.SetAside(tp); return err }
			}
			if err := retire(tp); err != nil {
				t.Fatal(err)
			}
			after := mem.Kill()
			if err := m.Close(); err != nil {
				t.Fatal(err)
			}
			m = openManager(t, Config{FS: after, Stepped: true})
			if l, ok := m.Log(tp); ok {
				t.Errorf("%s is there after its deletion: %v", tp, l.Err())
			}
			if err := m.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// A deleted partition is not missing even if its renamed directory, the evidence of the deletion, is
// removed before the next checkpoint.
func TestRemovedPartitionIsNotMissing(t *testing.T) {
	mem := vfs.NewMem()
	oneRecord(t, mem, testTP)
	m := openManager(t, Config{FS: mem, Stepped: true})
	cfg := testLogConfig()
	cfg.FileDeleteDelayMs = 0
	create(t, m, testTP, cfg)
	if err := m.Delete(testTP); err != nil {
		t.Fatal(err)
	}
	m.Step()
	if l, ok := openManager(t, Config{FS: mem.Kill(), Stepped: true}).Log(testTP); ok {
		t.Errorf("%s is there after its deletion: %v", testTP, l.Err())
	}
}

// A missing partition can be deleted, and its name be used again in another directory.
func TestMissingPartitionIsDeleted(t *testing.T) {
	mem := vfs.NewMem()
	oneRecord(t, mem, testTP)
	if err := mem.RemoveAll("/data/t-0"); err != nil {
		t.Fatal(err)
	}
	cfg := Config{FS: mem, Dirs: []string{"/data", "/more"}, Stepped: true}
	m := openManager(t, cfg)
	if dir, err := m.SetAside(testTP); err != nil || dir != "" {
		t.Fatalf("set aside %q: %v", dir, err)
	}
	create(t, m, TopicPartition{Topic: "other", Partition: 0}, testLogConfig())
	if l := create(t, m, testTP, testLogConfig()); l.Dir() != "/more" {
		t.Fatalf("made in %s", l.Dir())
	}
	after := mem.Kill()
	if err := errors.Join(m.Close(), after.RemoveAll("/more/t-0")); err != nil { // its name was never durable
		t.Fatal(err)
	}
	m = openManager(t, Config{FS: after, Dirs: cfg.Dirs, Stepped: true})
	defer m.Close()
	if l, ok := m.Log(testTP); ok {
		t.Errorf("an empty partition is missing: %v", l.Err())
	}
}

// Deleting a log that never had a directory does not remove a later directory of the same name.
func TestDeleteOfALogWithoutDirectory(t *testing.T) {
	fault := vfs.NewFault(vfs.NewMem())
	m := openManager(t, Config{FS: fault, Stepped: true})
	defer m.Close()
	fault.AddRule(vfs.Rule{Op: vfs.OpMkdir, Err: syscall.ENOSPC})
	lc := testLogConfig()
	lc.FileDeleteDelayMs = 0
	create(t, m, testTP, lc)
	if err := m.Delete(testTP); err != nil {
		t.Fatal(err)
	}
	fault.ClearRules()
	create(t, m, testTP, lc)
	m.Step()
	if _, err := fault.Stat("/data/t-0"); err != nil {
		t.Fatalf("the deletion took the directory of the new log: %v", err)
	}
}

// Partitions without meta.properties have no known owner, and no cluster id is generated for them.
func TestMissingMetaProperties(t *testing.T) {
	mem := vfs.NewMem()
	oneRecord(t, mem, testTP)
	if err := mem.Remove("/data/" + ondisk.MetaPropertiesFile); err != nil {
		t.Fatal(err)
	}
	cfg := Config{FS: mem, Dirs: []string{"/new", "/data"}, Clock: newManualClock(), DiskReserveBytes: -1, Stepped: true}
	for range 2 {
		if m, err := OpenLogManager(cfg); err == nil {
			m.Close()
			t.Fatal("opened as another cluster's")
		} else if !strings.Contains(err.Error(), "/data holds partitions but no meta.properties") {
			t.Fatal(err)
		}
	}
	cfg.ClusterID = "AAAAAAAAAAAAAAAAAAAAAA"
	m, err := OpenLogManager(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	if l, ok := m.Log(testTP); !ok || l.LogEndOffset() != 1 {
		t.Fatal("the partition is gone")
	}
}

// A stray log is restored when its topic returns, but not for another topic of the same name.
func TestStrayLogComesBack(t *testing.T) {
	mem := vfs.NewMem()
	oneRecord(t, mem, testTP)
	m := openManager(t, Config{FS: mem, Stepped: true})
	if _, err := m.SetAside(testTP); err != nil {
		t.Fatal(err)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = openManager(t, Config{FS: mem.Kill(), Stepped: true})
	if l, err := m.ReopenStray(testTP, [16]byte{1}, testLogConfig()); err != nil || l.LogEndOffset() != 0 {
		t.Errorf("another topic gets the records: %v", err)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = openManager(t, Config{FS: mem, Stepped: true})
	l, err := m.ReopenStray(testTP, testTID, testLogConfig())
	if err != nil || l.LogEndOffset() != 1 {
		t.Fatalf("the records do not come back: %v", err)
	}
	appendBatch(t, l, batchSpec{})
	m.Step()
	after := mem.Crash(1)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = openManager(t, Config{FS: after, Stepped: true})
	defer m.Close()
	if l, err := m.Reopen(testTP, testTID, testLogConfig()); err != nil || l.LogEndOffset() != 2 {
		t.Errorf("a crash took what was durable: %v", err)
	}
}

// A replica that is assigned to the broker again starts empty. The stray log of its earlier assignment may
// have keys whose tombstones the other replicas have dropped since.
func TestStrayLogStaysAsideAfterTheStart(t *testing.T) {
	mem := vfs.NewMem()
	oneRecord(t, mem, testTP)
	m := openManager(t, Config{FS: mem, Stepped: true})
	if _, err := m.SetAside(testTP); err != nil {
		t.Fatal(err)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = openManager(t, Config{FS: mem, Stepped: true})
	defer m.Close()
	m.AllFound()
	if l, err := m.ReopenStray(testTP, testTID, testLogConfig()); err != nil || l.LogEndOffset() != 0 {
		t.Errorf("the old records come back: %v", err)
	}
}

// A new node loses power before its first metadata record, and another of its disks dies.
func TestEmptyMetadataLogIsDurable(t *testing.T) {
	mem, dirs := vfs.NewMem(), []string{"/a", "/b"}
	_, err := openManager(t, Config{FS: mem, Dirs: dirs, Stepped: true}).CreateMetadataLog(testTP, testTID, testLogConfig())
	must(t, err)
	dead := vfs.NewFault(mem.Crash(0), vfs.Rule{Glob: "/b", Err: syscall.EIO})
	_, err = openManager(t, Config{FS: dead, Dirs: dirs, Stepped: true}).CreateMetadataLog(testTP, testTID, testLogConfig())
	must(t, err)
}

// A topic is deleted and created again while its first directory is offline. Later that directory is back.
func TestPartitionInTwoDirectories(t *testing.T) {
	for _, current := range [][16]byte{testTID, {9}} {
		cfg := Config{FS: vfs.NewMem(), Dirs: moveDirs, Stepped: true}
		m := openManager(t, cfg)
		l := create(t, m, testTP, testLogConfig())
		appendBatch(t, l, batchSpec{})
		m.Step()
		_ = dirOf(l).Fail(syscall.EIO)
		must(t, m.Delete(testTP))
		l, err := m.Create(testTP, [16]byte{9}, testLogConfig())
		must(t, err)
		appendBatch(t, l, batchSpec{Records: 5})
		settle(t, l)
		must(t, l.SetLogStartOffset(3))
		must(t, m.Close())
		for range 2 {
			m = openManager(t, cfg)
			m.Step()
			must(t, m.Checkpoint())
			must(t, m.ResolveDuplicates(func(_ string, id [16]byte) bool { return id == current }, nil))
			l, err = m.Reopen(testTP, current, testLogConfig())
			must(t, err)
			want := map[[16]byte][2]int64{testTID: {0, 1}, {9}: {3, 5}}[current]
			if got := [2]int64{l.LogStartOffset(), l.LogEndOffset()}; got != want {
				t.Errorf("topic id %x: the log is %v, want %v", current, got, want)
			}
			must(t, m.Close())
		}
	}
}
