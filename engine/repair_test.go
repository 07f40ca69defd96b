package engine

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"syscall"
	"testing"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

const (
	repairBatches = 30
	damagedOffset = 17
)

// repairCase is a log with one record in each batch, of which all are committed.
type repairCase struct {
	t       *testing.T
	mem     *vfs.Mem
	fault   *vfs.Fault
	m       *LogManager
	l       *Log
	batches []recordbatch.Batch // by offset
}

func newRepairCase(t *testing.T, cfg LogConfig) *repairCase {
	c := &repairCase{t: t}
	c.open(vfs.NewMem())
	c.l = create(t, c.m, testTP, cfg)
	for i := range repairBatches {
		appendBatch(t, c.l, batchSpec{Value: fmt.Sprint(i), PID: 7, Seq: int32(i)})
		c.m.Step()
	}
	c.l.UpdateHighWatermark(repairBatches)
	c.batches = batches(t, readAll(t, c.l, 0))
	return c
}

// open starts a manager on mem.
func (c *repairCase) open(mem *vfs.Mem) {
	c.mem, c.fault = mem, vfs.NewFault(mem)
	c.m = openManager(c.t, Config{FS: c.fault, Stepped: true})
	c.l, _ = c.m.Log(testTP)
}

// flip durably flips a bit, at the given byte of the batch at offset.
func (c *repairCase) flip(offset, at int64) {
	base := partlog.ViewOf(c.l).SegmentAt(offset).Base
	for _, b := range c.batches[base:offset] {
		at += int64(len(b))
	}
	flipLog(c.t, c.mem, base, at)
	c.must(c.mem.SyncAll("/"))
}

// damage damages a record, and lets the scrub find it.
func (c *repairCase) damage() *repairCase {
	c.flip(damagedOffset, 65)
	c.m.RunScrub()
	c.m.Step()
	return c
}

func (c *repairCase) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// begin begins a repair and copies the first n batches.
func (c *repairCase) begin(n int) (err error) {
	if c.l, err = c.m.BeginRepair(c.l, testTID, 5); err != nil {
		return err
	}
	for _, b := range c.batches[:n] {
		if _, err := c.l.AppendAsFollower(slices.Clone(b), 5); err != nil {
			return err
		}
		c.m.Step()
	}
	return c.l.Err()
}

// wantDamage checks that the first damage of the only damaged log is at offset.
func (c *repairCase) wantDamage(offset int64) {
	c.t.Helper()
	if list := c.m.Damaged(); len(list) != 1 || !list[0].Found() || list[0].Offset != offset {
		c.t.Fatalf("damage: %+v, want offset %d", list, offset)
	}
}

// lacks lists the offsets that neither the log nor its old copy has.
func (c *repairCase) lacks() (offsets []int64) {
	for i, want := range c.batches {
		b, _ := c.l.ReadBatches(int64(i), 1)
		if !bytes.Equal(b, want) {
			b, _ = ReadOldCopy(c.l, int64(i), 1)
		}
		if !bytes.Equal(b, want) {
			offsets = append(offsets, int64(i))
		}
	}
	return offsets
}

// strays counts the directories of stray logs.
func (c *repairCase) strays() (n int) {
	entries, err := c.mem.List("/data")
	c.must(err)
	for _, e := range entries {
		if strings.HasSuffix(e.Name, ondisk.StrayDirSuffix) {
			n++
		}
	}
	return n
}

func TestDamageIsFoundAndRemembered(t *testing.T) {
	const magic, record = 16, 65
	for name, test := range map[string]struct {
		at   int64
		find func(c *repairCase)
	}{
		"scrub":  {record, func(c *repairCase) { c.m.RunScrub() }},
		"doubt":  {record, func(c *repairCase) { c.l.Verify(damagedOffset-1, 1<<20) }},
		"replay": {record, func(c *repairCase) { _ = c.l.Replay(repairBatches, func(recordbatch.Batch) error { return nil }) }},
		"read": {magic, func(c *repairCase) {
			c.must(errors.Join(c.m.Checkpoint(), c.m.Checkpoint())) // an idle log forgets where its newest batches are
			if _, err := c.l.ReadBatches(damagedOffset, 1); !errors.Is(err, ErrCorrupt) {
				c.t.Fatal(err)
			}
		}},
		"cleaner": {record, func(c *repairCase) {
			cfg := c.l.Config()
			cfg.Compact = true
			c.l.SetConfig(cfg)
			if err := c.m.RunCompaction(); !errors.Is(err, ErrCorrupt) {
				c.t.Fatal(err)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRepairCase(t, testLogConfig())
			c.must(c.m.Checkpoint())
			told := 0
			c.m.cfg.OnDamage = func() { told++ }
			c.flip(damagedOffset, test.at)
			test.find(c)
			c.m.Step()
			c.wantDamage(damagedOffset)
			if told != 1 {
				t.Errorf("OnDamage was called %d times", told)
			}
			c.open(c.mem.Crash(1))
			c.wantDamage(damagedOffset)
			if _, err := c.l.ReadBatches(damagedOffset, 1); !errors.Is(err, ErrCorrupt) {
				t.Errorf("read of the damage after a restart: %v", err)
			}
		})
	}
}

// No checksum covers a base offset, and no later segment bounds the offsets of the active one.
func TestScrubFindsAnOffsetBeyondTheLogEnd(t *testing.T) {
	for _, offset := range []int64{repairBatches - 2, repairBatches - 1} {
		c := newRepairCase(t, testLogConfig())
		c.flip(offset, 5)
		c.m.RunScrub()
		c.wantDamage(offset)
	}
}

// A reader can keep a segment open after a truncation has deleted it, and the scrub may have listed it before.
func TestScrubIgnoresTheOffsetsOfATruncatedSegment(t *testing.T) {
	c := newRepairCase(t, testLogConfig())
	s := partlog.ViewOf(c.l).SegmentAt(repairBatches - 1)
	_, err := s.Acquire()
	c.must(err)
	defer s.Release()
	c.must(c.l.TruncateTo(damagedOffset))
	if c.m.scrub.CheckSegment(c.l, s); c.m.ScrubStats().Damaged > 0 {
		t.Fatal("damage was reported")
	}
}

func TestScrubFindsMissingBatches(t *testing.T) {
	for _, kept := range []int{-1, 0, 2} { // batches of a sealed segment; -1 removes its file
		c := newRepairCase(t, testLogConfig())
		s := partlog.ViewOf(c.l).SegmentAt(damagedOffset)
		c.must(c.m.Close())
		c.must(c.mem.Remove(s.Path()))
		if kept >= 0 {
			c.must(vfs.WriteFile(c.mem, s.Path(), slices.Concat(c.batches[s.Base:][:kept]...)))
		}
		c.open(c.mem)
		c.m.RunScrub()
		c.wantDamage(s.Base + int64(max(0, kept)))
	}
}

func TestDamageThatIsGoneIsForgotten(t *testing.T) {
	for name, remove := range map[string]func(c *repairCase){
		"truncation": func(c *repairCase) { c.must(c.l.TruncateTo(damagedOffset)) },
		"log start":  func(c *repairCase) { c.must(c.l.Unreplicated().FollowLogStart(damagedOffset + 1)) },
		"deletion":   func(c *repairCase) { c.must(c.m.Delete(testTP)) },
		"restored from a backup": func(c *repairCase) {
			c.must(c.m.Close())
			c.flip(damagedOffset, 65)
			c.open(c.mem)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRepairCase(t, testLogConfig()).damage()
			remove(c)
			c.m.reviewDamage()
			if _, err := c.mem.Stat("/data/" + damageFile); len(c.m.Damaged()) > 0 || !vfs.IsNotExist(err) {
				t.Fatalf("damage %+v, file: %v", c.m.Damaged(), err)
			}
		})
	}
}

// A power loss after any file operation of a repair loses no record but the damaged one, and the
// damage is either still known or repaired.
func TestRepairSurvivesCrashes(t *testing.T) {
	t.Parallel()
	undo := func(c *repairCase) (err error) {
		if err = c.begin(damagedOffset - 2); err == nil {
			c.l, err = c.m.UndoRepair(c.l, false)
		}
		return err
	}
	finish := func(c *repairCase) error {
		if err := c.begin(repairBatches); err != nil {
			return err
		}
		return c.m.FinishRepair(c.l, false)
	}
	for name, test := range map[string]struct {
		steps         func(*repairCase) error
		flushMessages int64
	}{"finish": {finish, 1}, "undo": {undo, 1}, "finish unsynced": {finish, math.MaxInt64}, "undo unsynced": {undo, math.MaxInt64}} {
		t.Run(name, func(t *testing.T) {
			cfg := testLogConfig()
			cfg.FlushMessages = test.flushMessages
			for point, crashed := 1, true; crashed; point++ {
				c := newRepairCase(t, cfg)
				c.must(partlog.UploadingOf(c.l).SyncTo(repairBatches)) // recovery would truncate damage that is above the recovery point
				c.must(c.m.Checkpoint())
				c.damage().fault.CrashAfter(point)
				err := test.steps(c)
				c.m.Step()
				if crashed = c.fault.Crashed(); !crashed {
					c.must(err)
				}
				for seed, disk := uint64(0), c.mem; seed < 3; seed++ {
					c.open(disk.Crash(seed))
					if c.l == nil || c.l.Load() != nil {
						t.Fatalf("point %d, seed %d: no usable log: %+v", point, seed, c.m.Damaged())
					}
					d, _ := c.m.DamageOf(testTP)
					lacks := c.lacks()
					if len(lacks) > 0 && (!slices.Equal(lacks, []int64{damagedOffset}) || !d.Found() && d.Old == nil) {
						t.Fatalf("point %d, seed %d: offsets %v are lost; %+v", point, seed, lacks, d)
					}
					if strays := c.strays(); strays > 1 || (strays == 1) != (d.Old != nil) || !crashed && (d.Old != nil || d.Repairs != 1) {
						t.Fatalf("point %d, seed %d: %d strays; %+v", point, seed, strays, d)
					}
				}
			}
		})
	}
}

// Whichever operation finds the disk full, the records are there after a restart.
func TestRepairOnAFullDisk(t *testing.T) {
	for point, full := 1, true; full; point++ {
		c := newRepairCase(t, testLogConfig())
		c.must(c.m.Checkpoint())
		c.damage()
		full = false
		ops := 0
		for _, op := range []vfs.Op{vfs.OpCreate, vfs.OpWrite, vfs.OpMkdir} {
			c.fault.AddRule(vfs.Rule{Op: op, Err: syscall.ENOSPC, When: func() bool {
				ops++
				full = ops >= point
				return full
			}})
		}
		if _ = c.begin(3); oldCopyOf(c.l) != nil {
			c.l, _ = c.m.UndoRepair(c.l, false)
		}
		if current, _ := c.m.Log(testTP); current != c.l {
			t.Fatalf("point %d: the caller has another log than the manager", point)
		}
		c.open(c.mem.Kill())
		if lacks := c.lacks(); !slices.Equal(lacks, []int64{damagedOffset}) || !c.m.UnderRepair(testTP) {
			t.Fatalf("point %d: offsets %v are lost; %+v", point, lacks, c.m.Damaged())
		}
	}
}

func TestUndoRepairRestoresTheLog(t *testing.T) {
	c := newRepairCase(t, testLogConfig())
	c.must(c.l.Unreplicated().FollowLogStart(3))
	c.must(c.damage().begin(5))
	back, err := c.m.UndoRepair(c.l, true)
	c.must(err)
	if start, hw, end := back.LogStartOffset(), back.HighWatermark(), back.LogEndOffset(); start != 3 || hw != repairBatches || end != hw {
		t.Errorf("offsets %d, %d, %d", start, hw, end)
	}
	c.wantDamage(damagedOffset)
	if info := appendBatch(t, back, batchSpec{PID: 7, Seq: repairBatches}); info.FirstOffset != repairBatches || c.strays() != 1 {
		t.Errorf("append at %d, %d strays", info.FirstOffset, c.strays())
	}
}

func TestRepairOfALogThatCannotBeOpened(t *testing.T) {
	c := newRepairCase(t, testLogConfig())
	c.must(c.m.Close())
	c.flip(repairBatches-1, 16)
	for range 2 { // the second start needs no load by the caller
		c.open(c.mem.Kill())
		if len(c.m.Damaged()) == 0 && c.l.Load() == nil {
			t.Fatal("the log opens")
		}
		c.m.Step()
	}
	c.open(c.mem.Kill())
	if d, _ := c.m.DamageOf(testTP); !d.Unusable {
		t.Fatalf("%+v", d)
	}
	c.must(c.begin(0))
	if lacks := c.lacks(); !slices.Equal(lacks, []int64{repairBatches - 1}) {
		t.Errorf("the old copy lacks %v", lacks)
	}
}

func TestDeleteRemovesTheOldCopy(t *testing.T) {
	c := newRepairCase(t, testLogConfig()).damage()
	c.must(c.begin(2))
	c.must(c.m.Delete(testTP))
	c.m.Step()
	if c.open(c.mem.Crash(1)); c.strays() != 0 || c.l != nil || len(c.m.Damaged()) > 0 {
		t.Fatalf("%d strays, log %v, %+v", c.strays(), c.l != nil, c.m.Damaged())
	}
}

// flipLog flips a byte of a log file.
func flipLog(t *testing.T, mem *vfs.Mem, base, at int64) {
	t.Helper()
	flipBits(t, mem, "/data/t-0/"+ondisk.OffsetFileName(base)+".log", at, 0x10)
}
