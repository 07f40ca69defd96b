package engine

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// The damage matrix corrupts every file of a log directory in every way, and reopens the directory.
// Damage to derived files must be detected and the files rebuilt. The log itself must never lose or
// change a record silently.

// fileDamage is one kind of corruption. It returns false if it leaves the given contents unchanged.
type fileDamage struct {
	name  string
	apply func(b []byte) ([]byte, bool)
}

// page is the unit in which disks lose and repeat data.
const page = 4096

// damages are the kinds of damage of a file of size bytes: single bits all over it, and whole pages.
func damages(size int) []fileDamage {
	list := []fileDamage{
		{"zero page", func(b []byte) ([]byte, bool) {
			at := len(b) / 2 / page * page
			n := min(page, len(b)-at)
			changed := !ondisk.AllZero(b[at : at+n])
			clear(b[at : at+n])
			return b, changed
		}},
		{"zero half", func(b []byte) ([]byte, bool) { clear(b[len(b)/2:]); return b, true }},
		{"truncate", func(b []byte) ([]byte, bool) { return b[:len(b)/2], len(b) > 0 }},
		{"truncate 1", func(b []byte) ([]byte, bool) { return b[:max(0, len(b)-1)], len(b) > 0 }},
		{"empty", func(b []byte) ([]byte, bool) { return nil, len(b) > 0 }},
		{"extend zeros", func(b []byte) ([]byte, bool) { return append(b, make([]byte, 100)...), true }},
		{"extend", func(b []byte) ([]byte, bool) { return append(b, "what is this doing here?"...), true }},
		{"far too large", func(b []byte) ([]byte, bool) { return append(b, make([]byte, 2<<20)...), true }},
		{"duplicate", func(b []byte) ([]byte, bool) { return append(b, b...), len(b) > 0 }},
		{"duplicate within", func(b []byte) ([]byte, bool) {
			before := bytes.Clone(b)
			copy(b[len(b)/2:], before)
			return b, !bytes.Equal(before, b)
		}},
		{"swap halves", func(b []byte) ([]byte, bool) {
			swapped := append(bytes.Clone(b[len(b)/2:]), b[:len(b)/2]...)
			return swapped, !bytes.Equal(swapped, b)
		}},
		{"missing", nil},
	}
	for _, at := range []int{0, 1, size / 7, size / 5, size / 3, size / 2, size * 3 / 5, size * 5 / 7, size - 9, size - 2, size - 1} {
		if at < 0 || at >= size {
			continue
		}
		for _, bit := range []byte{0x01, 0x40} {
			list = append(list, fileDamage{fmt.Sprintf("flip %#x at %d", bit, at), func(b []byte) ([]byte, bool) {
				b[at] ^= bit
				return b, true
			}})
		}
	}
	return list
}

// flips returns every single-bit flip of a file of size bytes.
func flips(size int) (list []fileDamage) {
	for bit := range size * 8 {
		list = append(list, fileDamage{fmt.Sprintf("flip bit %d at %d", bit%8, bit/8), func(b []byte) ([]byte, bool) {
			b[bit/8] ^= 1 << (bit % 8)
			return b, true
		}})
	}
	return list
}

// damageDisk creates a log directory with segments, epochs, producers, a raised log start offset and
// aborted transactions, one of them after the last checkpoint. It ends with a clean shutdown, or with
// a crash a few appends after the last checkpoint. old is the disk a few appends and one checkpoint
// earlier.
func damageDisk(t testing.TB, clean bool) (mem, old *vfs.Mem) {
	mem = vfs.NewMem()
	m, err := tryOpen(Config{FS: mem, Stepped: true})
	if err != nil {
		t.Fatal(err)
	}
	l := create(t, m, testTP, testLogConfig())
	txn := func(seq int32) batchSpec { return batchSpec{Records: 2, Value: "txn", PID: 9, Seq: seq, Txn: true} }
	for i := range 30 {
		spec := batchSpec{Records: 2, Value: "filled", TS: 1_700_000_000_000 + int64(i)*1000}
		if i%3 == 0 {
			spec.PID, spec.Seq = 4, int32(i/3*2)
		}
		epoch := AppendOptions{LeaderEpoch: int32(i / 10 * 2)}
		switch i {
		case 7:
			spec = txn(0)
		case 28:
			spec = txn(2)
		}
		if _, err := l.AppendAsLeader(spec.Build(t), epoch); err != nil {
			t.Fatal(err)
		}
		if i == 8 || i == 29 {
			if _, err := l.AppendAsLeader(txnMarker(t, 9, 0, false, 1_700_000_000_000), AppendOptions{LeaderEpoch: epoch.LeaderEpoch, Origin: OriginCoordinator}); err != nil {
				t.Fatal(err)
			}
		}
		m.Step()
		if i == 20 {
			l.UpdateHighWatermark(l.DurableEndOffset())
			if err := l.SetLogStartOffset(3); err != nil {
				t.Fatal(err)
			}
		}
		if i == 22 {
			old = mem.Kill()
		}
		if i == 15 || i == 25 {
			l.UpdateHighWatermark(l.DurableEndOffset())
			if err := m.Checkpoint(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if !clean {
		mem = mem.Kill()
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	return mem, old
}

// logState is the observable state of a log.
type logState struct {
	start, end int64
	id         [16]byte
	idKnown    bool
	batches    map[int64][]byte // what reads return, by base offset, good batches only
	bad        int              // batches that readers detect as corrupt
	readErr    error            // the error that ended the read
	facts      string           // epochs, producers, transactions, searches
}

// inspectLog opens the directory and returns the log's state. err is the directory's error. If hurt is
// set, inspectLog calls it while the log is open and reads the state again.
func inspectLog(mem *vfs.Mem, hurt func() error) (s *logState, err error) {
	m, err := tryOpen(Config{FS: mem, Stepped: true})
	if err != nil {
		return nil, err
	}
	defer m.Close()
	s = &logState{batches: map[int64][]byte{}}
	l, ok := m.Log(testTP)
	if !ok {
		s.readErr = errors.New("the log is gone")
		return s, nil
	}
	l.SetConfig(testLogConfig())
	if s.readErr = l.Load(); s.readErr != nil {
		return s, nil
	}
	s.id, s.idKnown = l.TopicID()
	s.look(l)
	if hurt != nil {
		if err := hurt(); err != nil {
			return nil, err
		}
		s.batches, s.bad = map[int64][]byte{}, 0
		s.look(l)
	}
	return s, nil
}

// look reads the observable state of l.
func (s *logState) look(l *Log) {
	s.start, s.end = l.LogStartOffset(), l.LogEndOffset()
	if s.readErr = s.readAll(l); s.readErr == nil {
		s.facts = logFacts(l)
	}
}

// readAll reads every batch in order, as a consumer does.
func (s *logState) readAll(l *Log) error {
	for next := s.start; next < s.end; {
		info, err := l.Read(next, 1, s.end, true)
		if err != nil {
			return err
		}
		if info.Range == nil {
			return fmt.Errorf("nothing to read at %d", next)
		}
		b, err := readRange(info.Range)
		info.Range.Release()
		if err != nil && err != io.EOF {
			return err
		}
		batch, _, err := recordbatch.Next(b)
		if err == nil {
			err = batch.CheckCRC()
		}
		if err != nil { // the client sees it
			s.bad++
			return fmt.Errorf("%w: at %d: %w", ErrCorrupt, next, err)
		}
		if batch.BaseOffset() > next {
			return fmt.Errorf("SILENT: offset %d was skipped, the next batch is at %d", next, batch.BaseOffset())
		}
		kept := recordbatch.Batch(bytes.Clone(batch))
		kept.SetPartitionLeaderEpoch(0) // not covered by the checksum, and not part of the records
		s.batches[batch.BaseOffset()] = kept
		next = batch.NextOffset()
	}
	return nil
}

func logFacts(l *Log) string {
	var b strings.Builder
	for epoch := range int32(6) {
		found, end := l.EndOffsetForEpoch(epoch, -1)
		fmt.Fprintln(&b, "epoch", epoch, found, end)
	}
	for i := range int64(32) {
		offset, ts, epoch, ok, err := l.OffsetForTimestamp(1_700_000_000_000+i*1000, l.LogEndOffset())
		fmt.Fprintln(&b, "time", i, offset, ts, epoch, ok, err)
	}
	offset, ts, _, ok, err := l.MaxTimestampOffset(l.LogEndOffset())
	fmt.Fprintln(&b, "max", offset, ts, ok, err)
	aborted, err := l.AbortedTxns(0, l.LogEndOffset())
	fmt.Fprintln(&b, "aborted", aborted, err)
	again := batchSpec{Records: 2, Value: "filled", TS: 1_700_000_000_000 + 27*1000, PID: 4, Seq: 18}
	if batch, _, err := recordbatch.Next(builtBatch(again)); err == nil {
		info, err := l.AppendAsLeader(batch, AppendOptions{LeaderEpoch: 4})
		fmt.Fprintln(&b, "duplicate", info.Duplicate, info.FirstOffset, err)
	}
	late := builtBatch(batchSpec{Records: 2, PID: 4, Seq: 24})
	_, err = l.AppendAsLeader(late, AppendOptions{LeaderEpoch: 4})
	fmt.Fprintln(&b, "late", errors.Is(err, ErrOutOfOrderSequence))
	return b.String()
}

// builtBatch is batchSpec.build where there is no test to fail.
func builtBatch(s batchSpec) recordbatch.Batch { return s.Build(panicking{}) }

// panicking is a testing.TB for code that must not fail.
type panicking struct{ testing.TB }

func (panicking) Helper()           {}
func (panicking) Fatal(args ...any) { panic(fmt.Sprint(args...)) }

// damage corrupts a file on the disk.
func (how *fileDamage) damage(mem *vfs.Mem, path string) error {
	if how.apply == nil {
		err := mem.Remove(path)
		if vfs.IsNotExist(err) { // the startup has removed it
			err = nil
		}
		return err
	}
	b, err := vfs.ReadFile(mem, path, 1<<20)
	if vfs.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return err
	}
	b, changed := how.apply(b)
	if !changed {
		return nil
	}
	return vfs.WriteFile(mem, path, b)
}

// damageCase corrupts one file on a copy of the disk, before startup or while the log is open, and
// checks how the broker handles it.
func damageCase(mem *vfs.Mem, truth *logState, path string, how fileDamage, open bool, recoveryPoint int64) error {
	mem = mem.Kill()
	var got *logState
	var err error
	if open {
		got, err = inspectLog(mem, func() error { return how.damage(mem, path) })
	} else if err = how.damage(mem, path); err == nil {
		got, err = inspectLog(mem, nil)
	}
	if err == nil {
		err = got.compare(truth, filepath.Base(path), recoveryPoint)
	} else if filepath.Base(path) == ondisk.MetaPropertiesFile {
		err = nil // no other file records the directory's owner
	}
	if err != nil {
		return fmt.Errorf("%s, %s, open %v: %w", path, how.name, open, err)
	}
	return nil
}

// compare returns an error if anything was silently lost or changed.
func (s *logState) compare(truth *logState, file string, recoveryPoint int64) error {
	if s.readErr != nil && strings.Contains(s.readErr.Error(), "SILENT") {
		return s.readErr
	}
	for base, b := range s.batches {
		if want, ok := truth.batches[base]; base >= truth.start && (!ok || !bytes.Equal(b, want)) {
			return fmt.Errorf("another batch at offset %d", base)
		}
	}
	if s.idKnown && s.id != truth.id {
		return fmt.Errorf("topic id %x", s.id)
	}
	if strings.HasSuffix(file, ".log") {
		// The log may be partly or fully unreadable, but it must not end early as if nothing were missing.
		if s.readErr == nil && s.end < min(recoveryPoint, truth.end) {
			return fmt.Errorf("ends at %d without an error, %d was durable", s.end, recoveryPoint)
		}
		if s.readErr != nil && !errors.Is(s.readErr, ErrCorrupt) {
			return fmt.Errorf("not told as damage: %w", s.readErr)
		}
		return nil
	}
	if s.readErr != nil {
		return fmt.Errorf("a file that can be made anew: %w", s.readErr)
	}
	// Without log-start-offset-checkpoint, deleted records reappear, as in Kafka. That is better than
	// losing records.
	startKnown := file != ondisk.LogStartFile
	if startKnown && s.start != truth.start || s.start > truth.start || s.end != truth.end {
		return fmt.Errorf("offsets [%d, %d), not [%d, %d)", s.start, s.end, truth.start, truth.end)
	}
	if startKnown && s.facts != truth.facts {
		return fmt.Errorf("shows other facts:\n%s", diffLines(truth.facts, s.facts))
	}
	return nil
}

func diffLines(want, got string) string {
	a, b := strings.Split(want, "\n"), strings.Split(got, "\n")
	var out strings.Builder
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			fmt.Fprintf(&out, "- %s\n+ %s\n", a[i], b[i])
		}
	}
	return out.String()
}

// damageMatrix runs all cases; with first set it returns at the first finding.
func damageMatrix(t testing.TB, first bool) (cases int, err error) {
	var errs []error
	for _, clean := range []bool{true, false} {
		mem, old := damageDisk(t, clean)
		truth, err := inspectLog(mem.Kill(), nil)
		if err == nil {
			err = truth.readErr
		}
		if err != nil {
			return cases, err
		}
		points, err := ondisk.ReadOffsetCheckpoint(mem, "/data/"+ondisk.RecoveryPointFile)
		if err != nil {
			return cases, err
		}
		files := 0
		for _, dir := range []string{"/data", "/data/" + testTP.String()} {
			entries, err := mem.List(dir)
			if err != nil {
				return cases, err
			}
			for _, e := range entries {
				if e.Dir || e.Name == ondisk.LockFile {
					continue
				}
				files++
				path := filepath.Join(dir, e.Name)
				info, err := mem.Stat(path)
				if err != nil {
					return cases, err
				}
				list := damages(int(info.Size))
				if everyBit := strings.HasSuffix(e.Name, ondisk.TxnIndexSuffix) || e.Name == ondisk.TxnChecksumsFile; everyBit {
					list = append(list, flips(int(info.Size))...)
				}
				if b, err := vfs.ReadFile(old, path, 1<<20); err == nil {
					list = append(list, fileDamage{"restore old", func(now []byte) ([]byte, bool) { return bytes.Clone(b), !bytes.Equal(b, now) }})
				}
				for i := range 2 * len(list) {
					if cases++; cases%stride() != 0 {
						continue
					}
					if err := damageCase(mem, truth, path, list[i/2], i%2 == 1, points[testTP]); err != nil {
						errs = append(errs, fmt.Errorf("clean %v: %w", clean, err))
						if first {
							return cases, err
						}
					}
				}
			}
		}
		if files < 17 {
			return cases, fmt.Errorf("only %d files to hurt", files)
		}
	}
	return cases, errors.Join(errs...)
}

func TestEveryDamageToEveryFile(t *testing.T) {
	t.Parallel()
	cases, err := damageMatrix(t, false)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d cases", cases/stride())
}

// The base offset of the last batch has neither a checksum nor a successor.
func TestRotInTheLastBaseOffset(t *testing.T) {
	for _, clean := range []bool{true, false} {
		for _, bit := range []byte{1, 16} {
			mem := vfs.NewMem()
			m := openManager(t, Config{FS: mem, Stepped: true})
			l, batch := create(t, m, testTP, DefaultLogConfig()), batchSpec{Records: 2}.Build(t)
			for range 3 {
				if _, err := l.AppendAsLeader(batchSpec{Records: 2}.Build(t), AppendOptions{}); err != nil {
					t.Fatal(err)
				}
				m.Step()
			}
			err := m.Checkpoint()
			if clean {
				err = errors.Join(err, m.Close())
			}
			mem = mem.Kill()
			flip := fileDamage{"flip", func(b []byte) ([]byte, bool) { b[2*len(batch)+7] ^= bit; return b, true }}
			if err = errors.Join(err, flip.damage(mem, filepath.Join(dirOf(l).Path, testTP.String(), "00000000000000000000.log"))); err != nil {
				t.Fatal(err)
			}
			if got, err := inspectLog(mem, nil); err != nil || !errors.Is(got.readErr, ErrCorrupt) {
				t.Errorf("clean %v, bit %d: %v, %+v", clean, bit, err, got)
			}
		}
	}
}
