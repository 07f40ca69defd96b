package engine

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"

	"kserver/engine/internal/disk"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// limitedFS has as many descriptors as its limit, like a process. It can open directories.
type limitedFS struct {
	vfs.FS
	free atomic.Int64
}

type limitedFile struct {
	vfs.File
	fs *limitedFS
}

func (f limitedFile) Close() error {
	f.fs.free.Add(1)
	return f.File.Close()
}

func (f *limitedFS) take(open func() (vfs.File, error)) (vfs.File, error) {
	if f.free.Load() == 0 {
		return nil, syscall.EMFILE
	}
	file, err := open()
	if err != nil {
		return nil, err
	}
	f.free.Add(-1)
	return limitedFile{file, f}, nil
}

func (f *limitedFS) Open(path string) (vfs.File, error) {
	if info, err := f.Stat(path); err == nil && info.Dir {
		path = filepath.Join(path, ".lock")
	}
	return f.take(func() (vfs.File, error) { return f.FS.Open(path) })
}

func (f *limitedFS) Create(path string) (vfs.File, error) {
	return f.take(func() (vfs.File, error) { return f.FS.Create(path) })
}

func (f *limitedFS) OpenReadWrite(path string, create bool) (vfs.File, error) {
	return f.take(func() (vfs.File, error) { return f.FS.OpenReadWrite(path, create) })
}

func (f *limitedFS) SyncDir(path string) error {
	if f.free.Load() == 0 {
		return syscall.EMFILE
	}
	return f.FS.SyncDir(path)
}

// Appends may take every descriptor but the spares, with which the commit round then frees them.
func TestUnsyncedSegmentsCannotStarveTheirCommit(t *testing.T) {
	fsys := &limitedFS{FS: vfs.NewMem()}
	fsys.free.Store(disk.SpareDescriptors + 8)
	m := openManager(t, Config{FS: fsys, Stepped: true, SyncThreads: 1, JournalBytes: -1})
	var logs []*Log
	for i := range int32(30) {
		logs = append(logs, create(t, m, TopicPartition{Topic: "t", Partition: i}, testLogConfig()))
		must(t, logs[i].Load())
	}
	refused := 0
	for _, l := range logs {
		if _, err := l.AppendAsLeader(batchSpec{}.Build(t), AppendOptions{LeaderEpoch: 1}); err != nil {
			if refused++; !errors.Is(err, ErrStorage) {
				t.Fatal(err)
			}
			m.Step()
			appendBatch(t, l, batchSpec{})
		}
	}
	if m.Step(); refused == 0 || m.Dirs()[0].Err != nil {
		t.Errorf("%d appends were refused, want some; the directory: %v", refused, m.Dirs()[0].Err)
	}
	for _, l := range logs {
		if l.DurableEndOffset() != 1 {
			t.Errorf("%s is durable up to %d, want 1", l.TopicPartition(), l.DurableEndOffset())
		}
	}
	must(t, m.Close())
}

// Each class of writers stops at its part of the reserve, also on a disk that fills between two periodic checks.
func TestEveryWriterRespectsTheReserve(t *testing.T) {
	const capacity, reserve, batchBytes = 1 << 20, 200_000, 10_000
	mem := vfs.NewMem()
	mem.SetCapacity(capacity)
	m := openManager(t, Config{
		FS: mem, Stepped: true, DiskReserveBytes: reserve, InternalTopic: func(topic string) bool { return topic == "internal" },
	})
	metadata, err := m.CreateMetadataLog(TopicPartition{Topic: "metadata"}, testTID, DefaultLogConfig())
	must(t, err)
	for _, c := range []struct {
		log   *Log
		floor int64
	}{
		{create(t, m, testTP, DefaultLogConfig()), reserve * 3 / 4},
		{create(t, m, TopicPartition{Topic: "internal"}, DefaultLogConfig()), reserve / 4},
		{metadata, 0},
	} {
		for err = nil; err == nil; m.Step() {
			b := batchSpec{PadBytes: batchBytes}.Build(t)
			b.SetBaseOffset(c.log.LogEndOffset())
			_, err = c.log.AppendAsFollower(b, 1)
		}
		if free, _, _ := mem.FreeBytes("/"); !errors.Is(err, ErrDiskFull) || free < c.floor-2*batchBytes || free > c.floor+2*batchBytes {
			t.Errorf("the follower of %s stops with %d bytes free, want about %d: %v", c.log.TopicPartition(), free, c.floor, err)
		}
	}
	must(t, m.Delete(testTP))
	_ = m.Close() // the disk is still full
}

// allocatingMem gives Mem the ability to keep a ballast.
type allocatingMem struct{ *vfs.Mem }

func (m allocatingMem) Allocate(path string, size int64) error {
	return vfs.WriteFile(m, path, make([]byte, size))
}

// After another program has filled the disk, the metadata log can still learn of a deletion.
func TestFullDiskMakesRoomForMetadata(t *testing.T) {
	for _, ballast := range []bool{true, false} {
		mem, clock := vfs.NewMem(), newManualClock()
		mem.SetCapacity(8 << 20)
		cfg := Config{FS: mem, Clock: clock, Stepped: true, DiskReserveBytes: 2 << 20, JournalBytes: -1}
		if ballast {
			cfg.FS = allocatingMem{mem}
		}
		m := openManager(t, cfg)
		metadata, err := m.CreateMetadataLog(TopicPartition{Topic: "metadata"}, testTID, DefaultLogConfig())
		must(t, err)
		logCfg := DefaultLogConfig()
		logCfg.IndexIntervalBytes = 0
		l := create(t, m, testTP, logCfg)
		for range 1000 {
			appendBatch(t, l, batchSpec{})
		}
		if err := vfs.WriteFile(mem, "/other", make([]byte, 8<<20)); !vfs.IsDiskFull(err) {
			t.Fatal(err)
		}
		clock.Advance(disk.SpaceCheckInterval)
		m.Step()
		if _, err := metadata.AppendAsLeader(batchSpec{}.Build(t), AppendOptions{Origin: OriginCoordinator}); err != nil {
			t.Errorf("ballast %v: %v", ballast, err)
		}
		if indexed := indexEntries(t, activeSegment(l)) > 0; indexed != ballast {
			t.Errorf("ballast %v: the index is kept: %v", ballast, indexed)
		}
		if got := batches(t, readAll(t, l, 500)); len(got) != 500 {
			t.Errorf("ballast %v: %d batches from offset 500 on, want 500", ballast, len(got))
		}
		_ = m.Close() // the disk is still full
	}
}

// Reads are slow without indexes, so a disk without the metadata log gives up only its ballast.
func TestFullDataDiskKeepsItsIndexes(t *testing.T) {
	mem, clock := vfs.NewMem(), newManualClock()
	mem.SetCapacity(8 << 20)
	m := openManager(t, Config{
		FS: allocatingMem{mem}, MetadataDir: "/metadata", Clock: clock, Stepped: true, DiskReserveBytes: 2 << 20, JournalBytes: -1,
	})
	logCfg := DefaultLogConfig()
	logCfg.IndexIntervalBytes = 0
	l := create(t, m, testTP, logCfg)
	for range 1000 {
		appendBatch(t, l, batchSpec{})
	}
	for i, want := range []bool{true, false, false} {
		clock.Advance(disk.SpaceCheckInterval)
		m.Step()
		if _, err := mem.Stat(filepath.Join(l.Dir(), disk.BallastFile)); (err == nil) != want || indexEntries(t, activeSegment(l)) == 0 {
			t.Errorf("check %d: the ballast: %v; %d index entries", i, err, indexEntries(t, activeSegment(l)))
		}
		if err := vfs.WriteFile(mem, fmt.Sprint("/other", i), make([]byte, 8<<20)); !vfs.IsDiskFull(err) {
			t.Fatal(err)
		}
	}
	_ = m.Close() // the disk is still full
}

func TestStartWithAFullDataDisk(t *testing.T) {
	mem := vfs.NewMem()
	mem.SetCapacity(8 << 20)
	cfg := Config{FS: allocatingMem{mem}, Dirs: []string{"/one", "/two"}, Stepped: true, DiskReserveBytes: 2 << 20, JournalBytes: -1}
	must(t, openManager(t, cfg).Close())
	must(t, errors.Join(mem.Remove("/one/"+disk.BallastFile), vfs.WriteFile(mem, "/two/"+disk.BallastFile, make([]byte, 1<<17))))
	if err := vfs.WriteFile(mem, "/other", make([]byte, 8<<20)); !vfs.IsDiskFull(err) {
		t.Fatal(err)
	}
	m := openManager(t, cfg)
	if _, err := mem.Stat("/two/" + disk.BallastFile); !vfs.IsNotExist(err) || m.Dirs()[1].Err != nil {
		t.Errorf("the ballast of the second disk: %v; that disk: %v", err, m.Dirs()[1].Err)
	}
	_ = m.Close() // the disk is still full
}

// Renaming a directory can need space.
func TestDeleteOnAFullDisk(t *testing.T) {
	fault := vfs.NewFault(vfs.NewMem())
	m := openManager(t, Config{FS: fault, Stepped: true})
	appendBatch(t, create(t, m, testTP, testLogConfig()), batchSpec{})
	fault.AddRule(vfs.Rule{Op: vfs.OpRename, Glob: testTP.String(), Count: 1, Err: syscall.ENOSPC})
	must(t, m.Delete(testTP))
	must(t, m.Dirs()[0].Err)
	must(t, m.Close())
}

// A node that starts on a full disk has loaded no log yet.
func TestStartOnAFullDisk(t *testing.T) {
	mem := vfs.NewMem()
	mem.SetCapacity(4 << 20)
	cfg, logCfg := Config{FS: mem, Stepped: true, DiskReserveBytes: 1 << 20, JournalBytes: -1}, DefaultLogConfig()
	logCfg.IndexIntervalBytes = 0
	m := openManager(t, cfg)
	l := create(t, m, testTP, logCfg)
	for range 1000 {
		appendBatch(t, l, batchSpec{})
	}
	must(t, m.Close())
	if err := vfs.WriteFile(mem, "/other", make([]byte, 4<<20)); !vfs.IsDiskFull(err) {
		t.Fatal(err)
	}
	m = openManager(t, cfg)
	metadata, err := m.CreateMetadataLog(TopicPartition{Topic: "metadata"}, testTID, DefaultLogConfig())
	must(t, err)
	_, err = metadata.AppendAsLeader(batchSpec{PadBytes: 4000}.Build(t), AppendOptions{Origin: OriginCoordinator})
	must(t, err)
	if got := batches(t, readAll(t, create(t, m, testTP, logCfg), 0)); len(got) != 1000 {
		t.Errorf("%d batches, want 1000", len(got))
	}
	_ = m.Close() // the disk is still full
}

// While a spare is missing, appends that need no further descriptor go on.
func TestOpenSegmentsTakeAppendsDuringAShortage(t *testing.T) {
	fsys := &limitedFS{FS: vfs.NewMem()}
	fsys.free.Store(100)
	m := openManager(t, Config{FS: fsys, Stepped: true, SyncThreads: 1, JournalBytes: -1})
	l := create(t, m, testTP, testLogConfig())
	appendBatch(t, l, batchSpec{})
	m.Step()
	read, err := l.Read(0, 1000, 1, true) // keeps the segment open
	must(t, err)
	defer read.Range.Release()
	fsys.free.Store(0)
	must(t, m.fs.SyncDir("/data")) // takes the spares
	fsys.free.Add(-1)              // a connection takes one of them
	appendBatch(t, l, batchSpec{})
	if m.Step(); l.DurableEndOffset() != 2 {
		t.Errorf("durable up to %d, want 2", l.DurableEndOffset())
	}
	fsys.free.Add(100)
}

// renameHookFS calls a function before its next rename.
type renameHookFS struct {
	vfs.FS
	before func()
}

func (f *renameHookFS) Rename(from, to string) error {
	if before := f.before; before != nil {
		f.before = nil
		before()
	}
	return f.FS.Rename(from, to)
}

// The new segment of a truncation may have the name of an old one. A reader must not reopen it as that file.
func TestTruncationKeepsItsNewSegmentOpen(t *testing.T) {
	mem := vfs.NewMem()
	fsys := &renameHookFS{FS: mem}
	m := openManager(t, Config{FS: fsys, Stepped: true, JournalBytes: -1})
	l := create(t, m, testTP, testLogConfig())
	appendBatch(t, l, batchSpec{})
	m.Step()
	fsys.before = func() {
		for range 8 {
			m.env.Pool.Shrink()
		}
		s := segmentsOf(l)[0]
		_, err := s.Acquire()
		must(t, err)
		s.Release()
	}
	must(t, l.TruncateTo(0))
	appendBatch(t, l, batchSpec{})
	m.Step()
	m = openManager(t, Config{FS: mem.Kill(), Stepped: true})
	if end := create(t, m, testTP, testLogConfig()).LogEndOffset(); end != 1 {
		t.Errorf("the log ends at %d after a restart, want 1", end)
	}
}

// A start on a full disk makes room, but keeps the evidence that a truncation was interrupted.
func TestFullDiskAfterAnInterruptedTruncation(t *testing.T) {
	const capacity = 4 << 20
	for n := 1; ; n++ {
		mem := vfs.NewMem()
		fault := vfs.NewFault(mem)
		cfg := Config{FS: fault, Stepped: true, DiskReserveBytes: 1 << 20, JournalBytes: -1}
		m := openManager(t, cfg)
		l := create(t, m, testTP, testLogConfig())
		must(t, l.TruncateFullyAndStartAt(100))
		appendBatch(t, l, batchSpec{})
		m.Step()
		must(t, m.Checkpoint())
		fault.CrashAfter(n)
		if _ = l.TruncateFullyAndStartAt(500); !fault.Crashed() {
			return
		}
		_ = mem.Remove(filepath.Join("/data", disk.BallastFile)) // it may not exist
		disk := mem.Kill()
		disk.SetCapacity(capacity)
		if err := vfs.WriteFile(disk, "/other", make([]byte, capacity)); !vfs.IsDiskFull(err) {
			t.Fatalf("filling the disk: %v", err)
		}
		cfg.FS = disk
		m = openManager(t, cfg)
		must(t, disk.Remove("/other"))
		l, err := m.Reopen(testTP, testTID, testLogConfig())
		must(t, err)
		if err := l.Load(); err != nil {
			t.Errorf("crash after %d operations: %v", n, err)
		}
	}
}

// A read ties up the file that an append has left open, unless it is in use already.
func TestTailReadsNeedFiles(t *testing.T) {
	const limit = 16
	m := openManager(t, Config{FS: vfs.NewMem(), Stepped: true, JournalBytes: -1, MaxOpenFiles: limit})
	for i := range int32(4 * limit) {
		l := create(t, m, TopicPartition{Topic: "t", Partition: i}, testLogConfig())
		appendBatch(t, l, batchSpec{})
		if m.Step(); l.FilesFor(0) != NoFiles {
			continue
		}
		read, err := l.Read(0, 1000, 1, true)
		must(t, err)
		defer read.Range.Release()
	}
	if m.UsesFiles(limit + 1) {
		t.Errorf("reads that need no files keep %d open, want at most %d", m.OpenFiles(), limit)
	}
}

func TestJournalsShareTheOpenFiles(t *testing.T) {
	const limit = 40
	m := openManager(t, Config{
		FS: vfs.NewMem(), Dirs: []string{"/a", "/b", "/c"}, Stepped: true, journalAfter: 1, JournalBytes: 16 << 20, MaxOpenFiles: limit,
	})
	var logs []*Log
	for i := range int32(57) { // each directory has less than half of the limit
		logs = append(logs, create(t, m, TopicPartition{Topic: "t", Partition: i}, testLogConfig()))
	}
	for range 6 {
		for _, l := range logs {
			appendBatch(t, l, batchSpec{})
		}
		m.Step()
		if m.Step(); m.UsesFiles(limit + 1) {
			t.Fatalf("%d files stay open without a reader, want at most %d", m.OpenFiles(), limit)
		}
	}
}

// A follower takes what its leader has taken, also if its disk is a little fuller.
func TestFollowersTakeWhatLeadersTake(t *testing.T) {
	const reserve = 1 << 20
	records, marker := batchSpec{}.Build(t), txnMarker(t, 7, 0, true, 1)
	for _, c := range []struct {
		free          int64
		batch         recordbatch.Batch
		led, followed error
	}{
		{reserve * 9 / 10, records, ErrDiskFull, nil},
		{reserve * 4 / 10, records, ErrDiskFull, ErrDiskFull},
		{reserve * 4 / 10, marker, nil, nil},
	} {
		mem := vfs.NewMem()
		mem.SetCapacity(c.free)
		m := openManager(t, Config{FS: mem, Stepped: true, DiskReserveBytes: reserve})
		_, led := create(t, m, testTP, testLogConfig()).AppendAsLeader(c.batch, AppendOptions{Origin: OriginCoordinator})
		_, followed := create(t, m, TopicPartition{Topic: "u"}, testLogConfig()).AppendAsFollower(c.batch, 0)
		if !errors.Is(led, c.led) || !errors.Is(followed, c.followed) {
			t.Errorf("%d free, marker %v: the leader gets %v, and the follower %v", c.free, c.batch.IsControl(), led, followed)
		}
		must(t, m.Close())
	}
}
