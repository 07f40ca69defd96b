package partlog_test

import (
	"testing"
	"time"

	. "kserver/engine"
	"kserver/engine/internal/logtest"
	"kserver/engine/vfs"
)

const day = 24 * time.Hour

// agingLog is a log whose retention of seven days nobody has set.
type agingLog struct {
	*testing.T
	mem   *vfs.Mem
	clock *logtest.ManualClock
	cfg   LogConfig
	m     *LogManager
	l     *Log
}

func newAgingLog(t *testing.T, clock *logtest.ManualClock) *agingLog {
	x := &agingLog{T: t, mem: vfs.NewMem(), clock: clock, cfg: DefaultLogConfig()}
	x.cfg.RetentionFromAppend = true
	x.mem.SetClock(clock.Now)
	x.open()
	t.Cleanup(func() { must(t, x.m.Close()) })
	return x
}

func (x *agingLog) open() {
	x.m = openManager(x, Config{FS: x.mem, Clock: x.clock})
	x.l = create(x, x.m, testTP, x.cfg)
}

func (x *agingLog) restart() {
	must(x, x.m.Close())
	x.open()
}

func (x *agingLog) append(timestamp time.Time) {
	appendBatch(x, x.l, batchSpec{Records: 1, TS: timestamp.UnixMilli()})
	logtest.Settle(x, x.l)
}

// expectStart lets time pass, and checks what retention then leaves.
func (x *agingLog) expectStart(after time.Duration, want int64) {
	x.Helper()
	x.clock.Advance(after)
	must(x, x.l.Load())
	must(x, x.m.RunRetention())
	if got := x.l.LogStartOffset(); got != want {
		x.Fatalf("the log starts at %d, want %d", got, want)
	}
}

func TestDefaultRetentionCountsFromTheAppend(t *testing.T) {
	x := newAgingLog(t, logtest.NewManualClock())
	x.append(x.clock.Now().Add(-30 * day))
	x.expectStart(time.Minute, 0)
	x.restart()
	x.expectStart(6*day, 0)
	x.expectStart(day, 1)
}

func TestOnlyTimestampsCountElsewhere(t *testing.T) {
	for name, change := range map[string]func(*LogConfig){
		"a retention that is set": func(c *LogConfig) { c.RetentionFromAppend = false },
		"a mirror":                func(c *LogConfig) { c.Mirror = true },
	} {
		t.Run(name, func(t *testing.T) {
			x := newAgingLog(t, logtest.NewManualClock())
			change(&x.cfg)
			x.l.SetConfig(x.cfg)
			x.append(x.clock.Now().Add(-30 * day))
			x.l.SetSourceStart(1)
			x.expectStart(time.Minute, 1)
		})
	}
}

func TestCopiedReplicaKeepsRecordsNoLonger(t *testing.T) {
	clock := logtest.NewManualClock()
	leader, follower := newAgingLog(t, clock), newAgingLog(t, clock)
	leader.append(clock.Now().Add(-30 * day))
	appendedMs := func() int64 {
		info, err := leader.l.Read(0, 1<<20, 1, true)
		must(t, err)
		defer info.Range.Release()
		return info.Range.AppendedMs()
	}
	if ms := appendedMs(); ms != 0 {
		t.Errorf("a follower that is in sync is told the time %d", ms)
	}
	clock.Advance(5 * day)
	_, err := follower.l.AppendAsFollower(logtest.ReadAll(t, leader.l, 0), 1)
	must(t, err)
	must(t, follower.l.Unreplicated().Backdate(appendedMs()))
	logtest.Settle(t, follower.l)
	follower.restart()
	follower.expectStart(day, 0)
	follower.expectStart(day+time.Minute, 1)
}

// A device without a clock always sends the same timestamp, which never fills segment.ms.
func TestConstantTimestampsExpire(t *testing.T) {
	x := newAgingLog(t, logtest.NewManualClock())
	for range 14 {
		x.append(time.UnixMilli(1))
		x.expectStart(day, 0)
	}
	x.append(time.UnixMilli(1))
	x.expectStart(day, 8)
}

func TestAppendByAClockThatWasAheadExpires(t *testing.T) {
	x := newAgingLog(t, logtest.NewManualClock())
	now := x.clock.Now()
	x.clock.Advance(3650 * day)
	x.append(now)
	x.clock.Advance(-3650 * day)
	x.expectStart(0, 0)
	x.restart()
	x.expectStart(8*day, 1)
}
