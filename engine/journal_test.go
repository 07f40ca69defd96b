package engine

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"kserver/engine/internal/commit"
	"kserver/engine/internal/ondisk"
	"kserver/engine/journal"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// journalConfig enables the journal from the first round in which it saves a sync.
func journalConfig(fsys vfs.FS) Config {
	return Config{FS: fsys, Stepped: true, journalAfter: 1, JournalBytes: commit.MinJournalFiles * 8 * journal.BlockBytes, SyncThreads: 1}
}

// journaledLogs opens a manager with n logs, and appends rounds batches to each, one per commit round.
func journaledLogs(t testing.TB, fsys vfs.FS, n, rounds int) (*LogManager, []*Log) {
	t.Helper()
	return journaledLogsOf(t, journalConfig(fsys), n, rounds)
}

func journaledLogsOf(t testing.TB, cfg Config, n, rounds int) (*LogManager, []*Log) {
	t.Helper()
	m, err := tryOpen(cfg)
	if err != nil {
		t.Fatal(err)
	}
	logs := make([]*Log, n)
	for i := range logs {
		logs[i] = create(t, m, TopicPartition{Topic: "j", Partition: int32(i)}, testLogConfig())
	}
	for r := range rounds {
		for i, l := range logs {
			appendBatch(t, l, batchSpec{Value: fmt.Sprint(r, "-", i), PadBytes: 40})
		}
		m.Step()
	}
	return m, logs
}

// unflushed cuts the power while some records are durable only in the journal. It returns the disk and
// the number of records in each log.
func unflushed(t testing.TB, n, rounds int) (disk *vfs.Mem, each int) {
	t.Helper()
	mem := vfs.NewMem()
	m, logs := journaledLogs(t, mem, n, rounds)
	if m.Dirs()[0].Commits.Journal.Rounds == 0 {
		t.Fatal("nothing was journaled")
	}
	disk = mem.Crash(0)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	return disk, int(logs[0].LogEndOffset())
}

// Only commit rounds that save syncs use the journal. A power loss loses nothing, with or without it.
func TestJournalIsReplayed(t *testing.T) {
	disk, each := unflushed(t, 5, 6)
	short := 0
	for i := range 5 {
		if info, err := disk.Stat(fmt.Sprintf("/data/j-%d/%s.log", i, ondisk.OffsetFileName(0))); err != nil || info.Size < 300 {
			short++
		}
	}
	if short == 0 {
		t.Fatal("all segments were synced, so nothing is to be shown")
	}
	for range 2 { // the second start has nothing to replay
		m := openManager(t, Config{FS: disk, Stepped: true})
		for i := range 5 {
			l, ok := m.Log(TopicPartition{Topic: "j", Partition: int32(i)})
			if !ok {
				t.Fatalf("log %d is gone", i)
			}
			if id, ok := l.TopicID(); !ok || id != testTID {
				t.Errorf("topic id %x %v", id, ok)
			}
			if got := batches(t, readAll(t, l, 0)); len(got) != each || l.DurableEndOffset() != int64(each) {
				t.Errorf("log %d has %d batches, not %d", i, len(got), each)
			}
		}
		if _, err := disk.Stat("/data/" + journal.DirName); !vfs.IsNotExist(err) {
			t.Error("the journal is still there", err)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A journal frame proves that the log's earlier bytes were durable. Damage to those bytes is not
// treated as a torn tail, even if no checkpoint covers them.
func TestJournalProvesEarlierBytesDurable(t *testing.T) {
	mem := vfs.NewMem()
	m, logs := journaledLogs(t, mem, 4, 2)
	flushed := segmentsOf(logs[1])[0].Size()
	if err := m.dirs[0].Committer.Flush(); err != nil { // syncs the segments, so their frames are no longer needed
		t.Fatal(err)
	}
	for _, l := range logs {
		appendBatch(t, l, batchSpec{Value: "more"})
	}
	m.Step()
	for name, hurt := range map[string]func(b []byte) []byte{
		"bit":  func(b []byte) []byte { b[flushed-3] ^= 1; return b },
		"zero": func(b []byte) []byte { clear(b[flushed/2 : flushed]); return b },
	} {
		disk := mem.Crash(0)
		path := filepath.Join("/data", logs[1].TopicPartition().String(), ondisk.OffsetFileName(0)+".log")
		b, err := vfs.ReadFile(disk, path, 1<<20)
		if err == nil {
			err = vfs.WriteFile(disk, path, hurt(b))
		}
		if err != nil {
			t.Fatal(err)
		}
		again := openManager(t, Config{FS: disk, Stepped: true})
		l, _ := again.Log(logs[1].TopicPartition())
		if err := l.Load(); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
		if l, _ = again.Log(logs[2].TopicPartition()); len(batches(t, readAll(t, l, 0))) != 3 {
			t.Errorf("%s: another log has suffered", name)
		}
		if err := again.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
}

// A clean shutdown leaves only the files that Kafka expects.
func TestJournalGoesWithACleanStop(t *testing.T) {
	mem := vfs.NewMem()
	m, logs := journaledLogs(t, mem, 4, 5)
	if _, err := mem.Stat("/data/" + journal.DirName); err != nil {
		t.Fatal(err)
	}
	end := logs[0].LogEndOffset()
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{journal.DirName, journal.DeletedDirName} {
		if _, err := mem.Stat("/data/" + name); !vfs.IsNotExist(err) {
			t.Error(name, err)
		}
	}
	disk := mem.Crash(0) // all of it was synced
	m = openManager(t, Config{FS: disk, Stepped: true})
	defer m.Close()
	for _, l := range m.Logs() {
		if got := batches(t, readAll(t, l, 0)); len(got) != int(end) {
			t.Errorf("%d batches, want %d", len(got), end)
		}
	}
}

// If another program used the directory and shut down cleanly after our crash, our stale journal must
// not overwrite it.
func TestJournalOfAnotherTimeIsRefused(t *testing.T) {
	disk, _ := unflushed(t, 4, 4)
	if err := vfs.WriteFile(disk, "/data/"+ondisk.CleanShutdownFile, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := tryOpen(Config{FS: disk, Stepped: true}); err == nil || !errors.Is(err, ErrStorage) {
		t.Fatal(err)
	}
	if _, err := disk.Stat("/data/" + journal.DirName); err != nil {
		t.Error("the journal went", err)
	}
}

// Segments are synced after the journal, so that the journal never fills the disk and the recovery
// points advance.
func TestJournalIsFlushed(t *testing.T) {
	mem := vfs.NewMem()
	m, logs := journaledLogs(t, mem, 4, 60)
	defer m.Close()
	s := m.Dirs()[0].Commits.Journal
	if s.Flushes == 0 || s.Rounds < 50 || s.Size > journalConfig(nil).JournalBytes {
		t.Errorf("%+v", s)
	}
	if err := m.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	points, err := ondisk.ReadOffsetCheckpoint(mem, "/data/"+ondisk.RecoveryPointFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range logs {
		if points[l.TopicPartition()] != l.LogEndOffset() {
			t.Errorf("%s: recovery point %d, log end %d", l.TopicPartition(), points[l.TopicPartition()], l.LogEndOffset())
		}
	}
}

// Any damage to a journal is detected or harmless: it cannot make a log lose acknowledged records or
// return wrong ones. The exception is the loss of the newest round, which looks the same as a write
// torn by the crash.
func TestJournalDamageAtEveryByte(t *testing.T) {
	t.Parallel()
	if err := journalDamageFinding(t); err != nil {
		t.Fatal(err)
	}
}

func journalDamageFinding(t testing.TB) error {
	const logs, rounds = 3, 5
	disk, each := unflushed(t, logs, rounds)
	dir := "/data/" + journal.DirName
	j, err := journal.Read(disk, journal.Location{LogDir: "/data"})
	if err != nil || len(j.Frames) < 3 {
		return fmt.Errorf("%d frames, %w", len(j.Frames), err)
	}
	newest := j.Frames[len(j.Frames)-1]
	want := logBytes(t, disk.Kill(), logs)
	for i := range j.Frames {
		frame := &j.Frames[i]
		end := frame.PayloadPosition() + frame.PayloadBytes
		for at := frame.Position; at < end; at += int64(stride()) {
			for _, flip := range []byte{0x01, 0xff} {
				damaged := disk.Kill()
				if err := flipByte(damaged, filepath.Join(dir, frame.File), at, flip); err != nil {
					return err
				}
				if err := journalDamageHarmless(damaged, want, each, frame.Seq == newest.Seq); err != nil {
					return fmt.Errorf("byte %d of frame %d: %w", at-frame.Position, frame.Seq, err)
				}
			}
		}
	}
	return nil
}

// logBytes returns the contents of all logs after a replay.
func logBytes(t testing.TB, disk *vfs.Mem, logs int) (all [][]byte) {
	t.Helper()
	m := openManager(t, Config{FS: disk, Stepped: true})
	defer m.Close()
	for i := range logs {
		l, _ := m.Log(TopicPartition{Topic: "j", Partition: int32(i)})
		all = append(all, readAll(t, l, 0))
	}
	return all
}

func flipByte(fsys vfs.FS, path string, at int64, flip byte) error {
	f, err := fsys.OpenReadWrite(path, false)
	if err != nil {
		return err
	}
	var b [1]byte
	if _, err = f.ReadAt(b[:], at); err == nil {
		b[0] ^= flip
		_, err = f.WriteAt(b[:], at)
	}
	return errors.Join(err, f.Close())
}

// journalDamageHarmless opens a disk with a damaged journal, which must be rejected or lose nothing.
// If the newest frame is damaged, its round may be missing.
func journalDamageHarmless(disk *vfs.Mem, want [][]byte, each int, newest bool) error {
	m, err := tryOpen(Config{FS: disk, Stepped: true})
	if errors.Is(err, ErrCorrupt) && !newest {
		return nil
	}
	if err != nil {
		return err
	}
	defer m.Close()
	if !newest {
		return errors.New("not detected")
	}
	for i := range want {
		l, ok := m.Log(TopicPartition{Topic: "j", Partition: int32(i)})
		if !ok {
			return fmt.Errorf("log %d is gone", i)
		}
		got, err := tryReadAll(l, 0)
		if err != nil {
			return err
		}
		if !bytes.HasPrefix(want[i], got) || l.LogEndOffset() < int64(each-1) {
			return fmt.Errorf("log %d ends at %d of %d, with other records", i, l.LogEndOffset(), each)
		}
		for rest := got; len(rest) > 0; {
			var batch recordbatch.Batch
			if batch, rest, err = recordbatch.Next(rest); err != nil || batch.CheckCRC() != nil {
				return fmt.Errorf("log %d has a damaged batch", i)
			}
		}
	}
	return nil
}

// An interrupted replay starts over, and a completed one is durable.
func TestCrashDuringJournalReplay(t *testing.T) {
	t.Parallel()
	if err := replayCrashes(t); err != nil {
		t.Fatal(err)
	}
}

func replayCrashes(t testing.TB) error {
	disk, each := unflushed(t, 4, 6)
	for n := 0; ; n++ {
		mem := disk.Kill()
		fault := vfs.NewFault(mem)
		fault.CrashAfter(n)
		m, err := tryOpen(Config{FS: fault, Stepped: true, SyncThreads: 1})
		finished := err == nil && !fault.Crashed()
		for seed := range uint64(6) {
			if err := allThere(mem.Crash(seed), 4, each); err != nil {
				return fmt.Errorf("operation %d, seed %d: %w", n, seed, err)
			}
		}
		if err == nil {
			_ = m.Close() // refused, or unrecovered
		}
		if finished {
			return nil
		}
	}
}

// allThere opens a disk and checks that each of the logs has the expected number of batches.
func allThere(disk *vfs.Mem, logs, each int) error {
	m, err := tryOpen(Config{FS: disk, Stepped: true})
	if err != nil {
		return err
	}
	defer m.Close()
	if n := len(m.Logs()); n != logs {
		return fmt.Errorf("%d logs", n)
	}
	for _, l := range m.Logs() {
		if end := l.LogEndOffset(); end != int64(each) {
			return fmt.Errorf("%s ends at %d, not %d", l.TopicPartition(), end, each)
		}
	}
	return nil
}

// FuzzJournalFrame: a startup with any journal succeeds or returns an error.
func FuzzJournalFrame(f *testing.F) {
	disk, _ := unflushed(f, 3, 4)
	j, err := journal.Read(disk, journal.Location{LogDir: "/data"})
	if err != nil {
		f.Fatal(err)
	}
	for i := range j.Frames {
		b, err := vfs.ReadFile(disk, filepath.Join(j.Dir, j.Frames[i].File), 1<<20)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b[j.Frames[i].Position:][:j.Frames[i].Size()], true)
	}
	f.Fuzz(func(t *testing.T, b []byte, sealed bool) {
		if len(b) > 1<<16 {
			return
		}
		if sealed { // else nothing gets past the checksum
			sealJournalHeader(b)
		}
		mem := vfs.NewMem()
		if err := errors.Join(mem.MkdirAll("/data/"+journal.DirName), vfs.WriteFile(mem, "/data/"+journal.DirName+"/journal-0", b)); err != nil {
			t.Fatal(err)
		}
		m, err := tryOpen(Config{FS: mem, Stepped: true})
		if err != nil {
			return
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// An append that arrives after a round has picked its log, but before the round reads it, joins that
// round and requests another. The second round has nothing to sync, and the data must still be tracked
// as durable only in the journal.
func TestRoundWithoutNewBytesSyncsNothing(t *testing.T) {
	mem := vfs.NewMem()
	m, logs := journaledLogs(t, mem, 3, 2)
	fresh := create(t, m, TopicPartition{Topic: "j", Partition: 3}, testLogConfig()) // not even its name is synced
	appendBatch(t, fresh, batchSpec{Value: "first"})
	m.Step()
	before := m.Dirs()[0].Commits
	for _, l := range append(logs, fresh) {
		cfg, relaxed := l.Config(), l.Config()
		relaxed.FlushMessages = 2
		l.SetConfig(relaxed)
		l.SetConfig(cfg) // requests a round
	}
	m.Step()
	if now := m.Dirs()[0].Commits; now.Rounds == before.Rounds || now.Files != before.Files {
		t.Errorf("%d rounds have synced %d files", now.Rounds-before.Rounds, now.Files-before.Files)
	}

	if err := m.dirs[0].Committer.Flush(); err != nil {
		t.Fatal(err)
	}
	appendBatch(t, logs[0], batchSpec{Value: "its frame tells that those before are not needed"})
	m.Step()
	after := openManager(t, Config{FS: mem.Crash(0), Stepped: true})
	for _, l := range append(logs, fresh) {
		if found, ok := after.Log(l.TopicPartition()); !ok || found.LogEndOffset() != l.LogEndOffset() {
			t.Errorf("%s has lost records", l.TopicPartition())
		}
	}
	if err := errors.Join(m.Close(), after.Close()); err != nil {
		t.Fatal(err)
	}
}

func TestErasedRecordsLeaveTheJournal(t *testing.T) {
	mem, now, cfg := vfs.NewMem(), newManualClock(), journalConfig(nil)
	cfg.FS, cfg.Clock = mem, now
	m, _ := journaledLogsOf(t, cfg, 2, 2)
	defer m.Close()
	topic := compactedConfig()
	topic.MaxCompactionLagMs = 1000
	l := create(t, m, testTP, topic)
	journaled := func() bool {
		m.Step()
		files, _ := mem.List("/data/" + journal.DirName)
		return slices.ContainsFunc(files, func(f vfs.Entry) bool {
			b, _ := vfs.ReadFile(mem, "/data/"+journal.DirName+"/"+f.Name, 1<<20)
			return bytes.Contains(b, []byte("secret"))
		})
	}
	const renewalInterval = time.Hour
	for _, wait := range []time.Duration{0, renewalInterval} {
		for _, value := range []string{"first", "secret", "last"} {
			appendKeyed(t, l, one("k", value))
			m.Step()
		}
		if settle(t, l); !journaled() {
			t.Fatal("the record is not in the journal")
		}
		now.Advance(time.Minute)
		if compactNow(t, m); wait > 0 && !journaled() {
			t.Error("the journal is renewed twice in a minute")
		}
		if now.Advance(wait); journaled() {
			t.Errorf("the record is still in the journal after %v", wait)
		}
	}
}

// Rounds go on using the journal while it is renewed: a sync for each of their logs would take seconds.
func TestRenewalKeepsTheJournalInUse(t *testing.T) {
	fsys := &watchedFS{FS: vfs.NewMem()}
	m, logs := manyJournaledLogs(t, fsys, 100, 1)
	c := m.dirs[0].Committer
	before := c.Stats().Files
	round := func() {
		for _, l := range logs[:50] {
			appendBatch(t, l, batchSpec{})
		}
		c.RunRound()
	}
	fsys.once(vfs.OpSync, "j-99/"+ondisk.OffsetFileName(0)+".log", round)
	c.Renew()
	m.Step()
	if round(); logs[0].DurableEndOffset() != 4 || c.Stats().Files != before+2 {
		t.Errorf("durable up to %d, after %d syncs in two rounds", logs[0].DurableEndOffset(), c.Stats().Files-before)
	}
}
