// Package logtest holds what the tests of the engine and of its layers share: batches, settings, a clock, and steps on a log.
package logtest

import (
	"context"
	"sync"
	"testing"
	"time"

	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// Manager is the part of engine.LogManager that this package uses. It cannot import engine, whose own tests import it.
type Manager interface {
	Create(partlog.TopicPartition, [16]byte, partlog.LogConfig) (*partlog.Log, error)
	RunCompaction() error
	Step()
}

// CompactedConfig configures a log with small segments that is always eligible for compaction.
func CompactedConfig() partlog.LogConfig {
	cfg := SmallConfig()
	cfg.Compact, cfg.Delete = true, false
	cfg.MinCleanableRatio = 0
	cfg.FileDeleteDelayMs = 0
	return cfg
}

// AppendKeyed appends a batch as the leader of epoch 1.
func AppendKeyed(t testing.TB, l *partlog.Log, k KeyedBatch) partlog.AppendInfo {
	t.Helper()
	info, err := l.AppendAsLeader(k.Build(t), partlog.AppendOptions{LeaderEpoch: 1})
	if err != nil {
		t.Fatal(err)
	}
	return info
}

// AppendMarker appends a control batch as the coordinator.
func AppendMarker(t testing.TB, l *partlog.Log, b recordbatch.Batch) partlog.AppendInfo {
	t.Helper()
	info, err := l.AppendAsLeader(b, partlog.AppendOptions{LeaderEpoch: 1, Origin: partlog.OriginCoordinator})
	if err != nil {
		t.Fatal(err)
	}
	return info
}

// Settle makes everything appended durable and stable.
func Settle(t testing.TB, l *partlog.Log) {
	t.Helper()
	WaitDurable(t, l, l.LogEndOffset())
	l.UpdateHighWatermark(l.LogEndOffset())
}

// RollNow rolls a new segment, so that the existing records can be compacted.
func RollNow(t testing.TB, l *partlog.Log) {
	t.Helper()
	Settle(t, l)
	must(t, l.Seal())
}

// CompactNow compacts all logs that are due.
func CompactNow(t testing.TB, m Manager) {
	t.Helper()
	if err := m.RunCompaction(); err != nil {
		t.Fatal(err)
	}
}

// ManualClock advances only when it is set. Its timers never fire, so tests run background work by hand.
type ManualClock struct {
	mu  sync.Mutex
	now time.Time
}

// NewManualClock returns a clock at the default timestamp of the batches.
func NewManualClock() *ManualClock { return &ManualClock{now: time.UnixMilli(1_700_000_000_000)} }

func (c *ManualClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

func (c *ManualClock) Advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

func (c *ManualClock) AfterFunc(time.Duration, func()) func() { return func() {} }

// The partition and the topic id of most tests.
var (
	TP      = partlog.TopicPartition{Topic: "t", Partition: 0}
	TopicID = [16]byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}
)

// SmallConfig has tiny segments and indexes, so that tests reach their limits quickly.
func SmallConfig() partlog.LogConfig {
	cfg := partlog.DefaultLogConfig()
	cfg.SegmentBytes = 1000
	cfg.IndexIntervalBytes = 100
	cfg.SegmentIndexBytes = 480
	cfg.RetentionMs = -1
	return cfg
}

// Create creates a log with TopicID.
func Create(t testing.TB, m Manager, tp partlog.TopicPartition, cfg partlog.LogConfig) *partlog.Log {
	t.Helper()
	l, err := m.Create(tp, TopicID, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// AppendBatch appends a batch as the leader of epoch 1.
func AppendBatch(t testing.TB, l *partlog.Log, s BatchSpec) partlog.AppendInfo {
	t.Helper()
	info, err := l.AppendAsLeader(s.Build(t), partlog.AppendOptions{LeaderEpoch: 1})
	if err != nil {
		t.Fatal(err)
	}
	return info
}

// WaitDurable waits until the offsets below end are durable.
func WaitDurable(t testing.TB, l *partlog.Log, end int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := l.WaitDurable(ctx, end); err != nil {
		t.Fatal(err)
	}
}

// DurableFuncs adapts two functions to a DurableListener; either may be nil.
type DurableFuncs struct {
	OnDurable func()
	OnFailed  func(err error)
}

// Durable implements DurableListener.
func (f DurableFuncs) Durable() {
	if f.OnDurable != nil {
		f.OnDurable()
	}
}

// Failed implements DurableListener.
func (f DurableFuncs) Failed(err error) {
	if f.OnFailed != nil {
		f.OnFailed(err)
	}
}

// WhileLocked calls f while the log's append lock has a holder that may wait for the disk.
func WhileLocked(l *partlog.Log, f func()) error {
	_, err := partlog.MovingOf(l).WhileStopped(func(partlog.CopyState) error { f(); return nil })
	return err
}

// AbortTxn appends an aborted transaction with one record.
func AbortTxn(t *testing.T, l *partlog.Log, pid int64) {
	t.Helper()
	AppendBatch(t, l, BatchSpec{PID: pid, Txn: true})
	AppendMarker(t, l, MarkerBatch(t, pid, 0, false, 1))
}

// CachedConfig configures a log whose appends are not synced one by one.
func CachedConfig() partlog.LogConfig {
	cfg := SmallConfig()
	cfg.FlushMessages = 1000
	return cfg
}

// RunFor advances the clock by d, and runs the background work on the way.
func RunFor(m Manager, clock *ManualClock, d time.Duration) {
	for m.Step(); d > 0; d -= 100 * time.Millisecond {
		clock.Advance(100 * time.Millisecond)
		m.Step()
	}
}

// FlipBits inverts bits of one byte of a file.
func FlipBits(t *testing.T, fsys vfs.FS, path string, at int64, bits byte) {
	t.Helper()
	f, err := fsys.OpenReadWrite(path, false)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, at); err != nil {
		t.Fatal(err)
	}
	b[0] ^= bits
	if _, err := f.WriteAt(b, at); err != nil {
		t.Fatal(err)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
